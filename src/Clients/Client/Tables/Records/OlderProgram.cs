using System.Text.Json.Nodes;

namespace TiKvActors.Client.Tables;

/// <summary>Predicts what a program without the pending migrations does with a record that it rewrites.</summary>
/// <param name="stored">The shape of the active form.</param>
/// <param name="written">The newer program's shape in that form. What it converts back is opaque.</param>
internal sealed class OlderProgram(RecordShape stored, RecordShape written)
{
    private readonly ILookup<string, string> _children = stored.Members.Keys.ToLookup(RecordShape.ParentOf);

    /// <summary>Removes the members that a conversion has left behind, and of which no program is told.</summary>
    /// <returns>False if the program cannot read the node, or loses items.</returns>
    public bool Rewrite(JsonNode? node, string path = "", bool isConverted = false)
    {
        isConverted |= written.KindOf(path) == RecordShape.Opaque;
        var itemPath = RecordShape.Join(path, "*");
        return (node, stored.KindOf(path)) switch
        {
            (JsonArray items, "list") => KeepsAll(items, path)
                && items.All(item => Rewrite(item, itemPath, isConverted)),
            (JsonObject entries, "dictionary") => entries.All(entry => Rewrite(entry.Value, itemPath, isConverted)),
            (JsonObject owner, "object") => RewriteMembers(owner, path, isConverted),
            (JsonObject owner, RecordShape.Union) when isConverted => stored
                .CasesOf(path)
                .Exists(unionCase => stored.Fits(unionCase, owner)),
            _ => true,
        };
    }

    private bool KeepsAll(JsonArray items, string path) =>
        stored.KindOf(path, RecordShape.As) != RecordShape.Set
        || items.DistinctBy(item => item?.ToJsonString()).Count() == items.Count;

    private bool RewriteMembers(JsonObject owner, string path, bool isConverted)
    {
        var types = _children[path]
            .Where(type => RecordShape.IsDerivedType(type) && MigrationStep.IsOfType(owner, RecordShape.NameOf(type)))
            .ToList();
        var members = types.Append(path).SelectMany(type => _children[type]).Where(RecordShape.IsMember).ToList();
        if (isConverted)
        {
            var known = members.Select(RecordShape.JsonNameOf).Concat(types.Select(RecordShape.DiscriminatorOf));
            foreach (var name in owner.Select(member => member.Key).Except(known).ToList())
                owner.Remove(name);
        }

        return members.TrueForAll(member =>
            owner.TryGetPropertyValue(RecordShape.JsonNameOf(member), out var value)
                ? Rewrite(value, member, isConverted)
                : !stored.Has(member, RecordShape.Required) || stored.AddedAt.ContainsKey(member)
        );
    }
}

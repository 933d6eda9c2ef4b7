using System.Text.Json.Nodes;

namespace TiKvActors.Client.Tables;

/// <summary>
/// Carries the members that a class lacks over to the record that replaces theirs. It compares three versions of each
/// node: the stored one, what the class knows of that, and the new one.
/// </summary>
internal sealed class UnknownMembers(IEnumerable<string> missingPaths, RecordShape stored)
{
    /// <summary>The paths of the objects that have an unknown member, by its name.</summary>
    private readonly ILookup<string, string> _owners = missingPaths.ToLookup(
        RecordShape.JsonNameOf,
        RecordShape.ParentOf
    );

    private readonly HashSet<string> _discriminators =
    [
        .. stored.Members.Keys.Where(RecordShape.IsDerivedType).Select(RecordShape.DiscriminatorOf),
    ];

    /// <summary>Adds the unknown members to the new node.</summary>
    /// <returns>The path of a list or object in which that is impossible; null if all are kept.</returns>
    public string? CarryOver(JsonNode? old, JsonNode? known, JsonNode? next) =>
        (old, known, next) switch
        {
            (JsonObject a, JsonObject b, JsonObject c) => CarryOverMembers(a, b, c),
            (JsonArray a, JsonArray b, JsonArray c) => CarryOverItems(a, b, c),
            _ => null,
        };

    private string? CarryOverMembers(JsonObject old, JsonObject known, JsonObject next)
    {
        // The class has read an unknown derived type as its base.
        if (_discriminators.Any(name => old.ContainsKey(name) && !known.ContainsKey(name)))
            return old.GetPath();
        // An object that has vanished may have moved to another member, or to another key of a dictionary.
        var hasNewObjects = next.Any(member => member.Value is JsonObject or JsonArray && known[member.Key] is null);
        if (hasNewObjects && known.Any(member => next[member.Key] is null && HasUnknown(old[member.Key], member.Value)))
            return old.GetPath();
        foreach (var (name, value) in old)
        {
            if (BelongsTo(next, name) && !known.ContainsKey(name) && !next.ContainsKey(name))
                next[name] = value?.DeepClone();
            else if (CarryOver(value, known[name], next[name]) is { } path)
                return path;
        }

        return null;
    }

    /// <summary>Items have no identity, so only an unchanged one is known to be the same.</summary>
    private string? CarryOverItems(JsonArray old, JsonArray known, JsonArray next)
    {
        if (!HasUnknown(old, known))
            return null;
        if (old.Count != known.Count)
            return old.GetPath();
        var before = Enumerable.Range(0, old.Count).ToLookup(i => TextOf(known[i]));
        var after = next.ToLookup(TextOf);
        var hasNewItems = after.Any(items => items.Count() > before[items.Key].Count());
        foreach (var equal in before.Where(items => items.Any(i => HasUnknown(old[i], known[i]))))
        {
            // A vanished item may have been changed, and of several equal ones any may have been removed.
            var remaining = after[equal.Key].Count();
            if (remaining < equal.Count() && (hasNewItems || remaining > 0))
                return old.GetPath();
            foreach (var (i, item) in equal.Zip(after[equal.Key]))
            {
                if (CarryOver(old[i], known[i], item) is { } path)
                    return path;
            }
        }

        return null;

        static string TextOf(JsonNode? item) => item?.ToJsonString() ?? "null";
    }

    private bool HasUnknown(JsonNode? old, JsonNode? known) =>
        (old, known) switch
        {
            (JsonObject a, JsonObject b) => a.Any(member =>
                b.ContainsKey(member.Key) ? HasUnknown(member.Value, b[member.Key]) : IsUnknown(member.Key)
            ),
            (JsonArray a, JsonArray b) => a.Count != b.Count
                || a.Zip(b).Any(pair => HasUnknown(pair.First, pair.Second)),
            _ => false,
        };

    /// <summary>The member of one case of a union would make the object of another one unreadable.</summary>
    private bool BelongsTo(JsonObject next, string name) =>
        _owners[name].Any(owner => !UnionShapes.IsCase(owner) || stored.Fits(owner, next));

    private bool IsUnknown(string name) => _owners.Contains(name) || _discriminators.Contains(name);
}

using System.Text.Json.Nodes;

namespace TiKvActors.Client.Tables;

internal enum StepKind
{
    Rename,
    Add,
    Remove,
    Convert,
}

/// <summary>One change of the records' JSON, and of their shape.</summary>
/// <param name="Path">The member that changes: see <see cref="RecordShape"/>.</param>
internal sealed record MigrationStep(StepKind Kind, string Path)
{
    /// <summary>The member's name after a rename.</summary>
    public string NewName { get; init; } = "";

    /// <summary>Computes an added member from its object, or a converted member from its old value.</summary>
    public Func<JsonNode?, ITikvSerializer, JsonNode?>? Function { get; init; }

    /// <summary>Reverses the function of a conversion; null if the application has given none.</summary>
    public Func<JsonNode?, ITikvSerializer, JsonNode?>? Back { get; init; }

    /// <summary>Tells whether the function of an added member reads its argument; null for other steps.</summary>
    public Lazy<bool>? IsComputed { get; init; }

    /// <summary>Tells whether an added member also takes the place of a null; null for other steps.</summary>
    public Func<ITikvSerializer, bool>? ReplacesNull { get; init; }

    public string NewPath => RecordShape.Join(RecordShape.ParentOf(Path), NewName);

    /// <summary>
    /// The step that gives a record its older form; null for a removed member, which only the old record can supply.
    /// </summary>
    public MigrationStep? Inverse =>
        Kind switch
        {
            StepKind.Rename => new(Kind, NewPath) { NewName = RecordShape.NameOf(Path) },
            StepKind.Convert => this with { Function = Back },
            StepKind.Add => new(StepKind.Remove, Path),
            _ => null,
        };

    /// <summary>Returns the text by which programs compare their migrations. It is stored.</summary>
    public override string ToString() => Kind == StepKind.Rename ? $"Rename({Path}, {NewName})" : $"{Kind}({Path})";

    public void Apply(RecordShape shape)
    {
        shape.Separate(Path);
        if (Kind == StepKind.Add)
            shape.Members.TryAdd(Path, RecordShape.Opaque);
        foreach (var path in shape.Find(Path))
        {
            switch (Kind)
            {
                case StepKind.Rename:
                    shape.CopyFrom(shape, path, RecordShape.Join(RecordShape.ParentOf(path), NewName));
                    shape.Remove(path);
                    break;
                case StepKind.Add:
                    shape.AddedAt.Remove(path);
                    shape.Remove(RecordShape.Join(path, RecordShape.Null));
                    break;
                case StepKind.Remove:
                    shape.Remove(path);
                    break;
                case StepKind.Convert:
                    shape.MakeOpaque(path);
                    break;
            }
        }
    }

    /// <summary>Changes a record. Returns another node only if the record is converted as a whole.</summary>
    public JsonNode? Apply(JsonNode? record, ITikvSerializer serializer)
    {
        var target = Kind == StepKind.Convert ? Path : RecordShape.ParentOf(Path);
        return Visit(record, target.Split('.', StringSplitOptions.RemoveEmptyEntries), serializer);
    }

    /// <summary>Returns whether an object is of the derived type that a segment such as [$type=dog] names.</summary>
    public static bool IsOfType(JsonObject node, string segment)
    {
        var parts = Array.ConvertAll(segment[1..^1].Split('=', 2), RecordShape.Unescape);
        return parts is [var discriminator, var type] && $"{node[discriminator]}" == type;
    }

    private JsonNode? Visit(JsonNode? node, string[] segments, ITikvSerializer serializer)
    {
        switch (node, segments)
        {
            case (_, []) when Kind == StepKind.Convert:
                return Function!(node, serializer);
            case (JsonValue value, []) when Kind == StepKind.Rename && RecordShape.IsEnumValue(Path):
                return value.TryGetValue(out string? text) ? RenameValue(text) : value;
            case (JsonObject owner, []):
                Change(owner, serializer);
                break;
            case (JsonObject owner, [['[', ..] type, .. var rest]):
                return IsOfType(owner, type) ? Visit(owner, rest, serializer) : owner;
            case (JsonObject entries, [RecordShape.Key, .. var rest]):
                var before = entries.ToList();
                entries.Clear();
                foreach (var (key, value) in before)
                    entries.Add($"{Visit(key, rest, serializer)}", value);
                break;
            case (JsonArray items, ["*", .. var rest]):
                for (var i = 0; i < items.Count; i++)
                {
                    var item = Visit(items[i], rest, serializer);
                    if (item != items[i])
                        items[i] = item;
                }

                break;
            case (JsonObject owner, [var segment, .. var rest]):
                var name = RecordShape.Unescape(segment);
                foreach (var member in owner.Where(member => segment == "*" || member.Key == name).ToList())
                    owner[member.Key] = Visit(member.Value, rest, serializer);
                break;
        }

        return node;
    }

    /// <param name="text">One name, or those of several flags.</param>
    private string RenameValue(string text)
    {
        var old = RecordShape.JsonNameOf(Path)[1..];
        var names = text == old ? [text] : text.Split(", ");
        return string.Join(", ", names.Select(name => name == old ? RecordShape.Unescape(NewName[1..]) : name));
    }

    private void Change(JsonObject owner, ITikvSerializer serializer)
    {
        var name = RecordShape.JsonNameOf(Path);
        if (Kind == StepKind.Add && owner[name] is null && (!owner.ContainsKey(name) || ReplacesNull!(serializer)))
            owner[name] = Function!(owner, serializer);
        if (Kind == StepKind.Add || !owner.TryGetPropertyValue(name, out var value))
            return;
        owner.Remove(name);
        if (Kind == StepKind.Rename)
            owner[RecordShape.Unescape(NewName)] = value;
    }
}

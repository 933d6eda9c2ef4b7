namespace TiKvActors.Client.Tables;

/// <summary>
/// Compares the shape of stored records with that of a class. It lists only the outermost differences.
/// </summary>
internal sealed class ShapeDifference
{
    private readonly RecordShape _stored;
    private readonly RecordShape _own;

    public ShapeDifference(RecordShape stored, RecordShape own)
    {
        _stored = stored;
        _own = own;
        Added = [.. own.Members.Keys.Where(path => !stored.Has(path) && HasSameParent(path))];
        Missing = [.. stored.Members.Keys.Where(path => !own.Has(path) && HasSameParent(path))];
    }

    /// <summary>The paths that only the class has.</summary>
    public List<string> Added { get; }

    /// <summary>The paths that the class lacks.</summary>
    public List<string> Missing { get; }

    /// <summary>
    /// Returns why the class would misread or lose stored values, each time with the migration's step that resolves it.
    /// A class that only adds members is a newer version, and one that only lacks some is an older one.
    /// </summary>
    public List<(string Reason, string Step)> FindConflicts()
    {
        var conflicts = new List<(string Path, string Reason, string Step)>();
        foreach (var (path, kind) in _own.Members.Where(member => HasSameParent(member.Key)))
        {
            var storedKind = _stored.KindOf(path) ?? kind;
            if (storedKind == kind || storedKind == RecordShape.Opaque || kind == RecordShape.Opaque)
                continue;
            var member = RecordShape.IsVariant(path) ? RecordShape.ParentOf(path) : path;
            conflicts.Add((member, $"{Quote(path)} is stored as {storedKind}, but is now {kind}", ConvertStep(member)));
        }

        foreach (var path in Missing.Where(RecordShape.IsVariant))
        {
            var member = RecordShape.ParentOf(path);
            var isReplaced = Added.Exists(other =>
                RecordShape.IsVariant(other) && RecordShape.ParentOf(other) == member
            );
            if (isReplaced && _stored.KindOf(member) != RecordShape.Enum)
                conflicts.Add((member, $"{Quote(path)} is stored, but now has another name", ConvertStep(member)));
        }

        var added = Added.FindAll(path => !RecordShape.IsVariant(path));
        var missing = added.Count == 0 ? [] : Missing.FindAll(path => !RecordShape.IsVariant(path));
        foreach (var path in missing)
        {
            var successor = added.Find(other => IsRename(path, other));
            added.Remove(successor ?? path);
            conflicts.Add(
                successor is null
                    ? (path, $"{Quote(path)} is stored, but the class lacks it", $".Remove({Quote(path)})")
                    : (
                        path,
                        $"{Quote(path)} is stored, but the class has {Quote(successor)} instead",
                        $".Rename({Quote(path)}, {Quote(RecordShape.NameOf(successor))})"
                    )
            );
        }

        foreach (var path in _own.Required.Where(path => added.Contains(path) || _stored.AddedAt.ContainsKey(path)))
            conflicts.Add(
                (path, $"{Quote(path)} is required, but older records lack it", $".Add({Quote(path)}, _ => …)")
            );
        return
        [
            .. conflicts
                .Select(c =>
                    (c.Reason, Step: _stored.FindRecursionAround(c.Path) is { } outer ? ConvertStep(outer) : c.Step)
                )
                .DistinctBy(conflict => conflict.Step),
        ];
    }

    private static string Quote(string path) => $"\"{path}\"";

    private static string TypeOf(string? kind) =>
        kind switch
        {
            RecordShape.Enum => "long",
            "enum by name" => "string",
            "object" or "list" or "dictionary" or null => "JsonNode",
            _ when kind.StartsWith(RecordShape.Recursive, StringComparison.Ordinal) => "JsonNode",
            _ => kind,
        };

    private string ConvertStep(string path) =>
        $".Convert<{TypeOf(_stored.KindOf(path))}, {TypeOf(_own.KindOf(path))}>"
        + $"({Quote(path)}, old => …, back: now => …)";

    private bool IsRename(string path, string newPath) =>
        RecordShape.ParentOf(path) == RecordShape.ParentOf(newPath) && _stored.KindOf(path) == _own.KindOf(newPath);

    private bool HasSameParent(string path)
    {
        var parent = RecordShape.ParentOf(path);
        return path.Length == 0 || _stored.KindOf(parent) == _own.KindOf(parent);
    }
}

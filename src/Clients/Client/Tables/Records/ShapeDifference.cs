namespace TiKvActors.Client.Tables;

/// <param name="Step">The C# code of the migration's step that would resolve the conflict.</param>
internal sealed record ShapeConflict(string Path, string Reason, string Step);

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
    /// Returns why the class would misread or lose stored values.
    /// A class that only adds members is a newer version, and one that only lacks some is an older one.
    /// </summary>
    public List<ShapeConflict> FindConflicts()
    {
        var conflicts = FindChangedKinds().Concat(FindReplacedVariants()).Concat(FindReplacedMembers());
        return [.. conflicts.Select(AvoidRecursion)];
    }

    private static string Quote(string path) => $"\"{path}\"";

    private static string TypeOf(string? kind) =>
        kind switch
        {
            RecordShape.Enum => "long",
            RecordShape.EnumByName => "string",
            "object" or "list" or "dictionary" or null => "JsonNode",
            _ when kind.StartsWith(RecordShape.Recursive, StringComparison.Ordinal) => "JsonNode",
            _ => kind,
        };

    private static ShapeConflict Rename(string path, string newPath) =>
        new(
            path,
            $"{Quote(path)} is stored, but the class has {Quote(newPath)} instead",
            $".Rename({Quote(path)}, {Quote(RecordShape.NameOf(newPath))})"
        );

    private ShapeConflict Convert(string path, string reason)
    {
        var member = RecordShape.IsVariant(path) ? RecordShape.ParentOf(path) : path;
        var types = $"{TypeOf(_stored.KindOf(member))}, {TypeOf(_own.KindOf(member))}";
        return new(member, reason, $".Convert<{types}>({Quote(member)}, old => …, back: now => …)");
    }

    /// <summary>
    /// A path names only the first level of a recursive type, so that has to be converted as a whole.
    /// </summary>
    private ShapeConflict AvoidRecursion(ShapeConflict conflict) =>
        _stored.FindRecursionAround(conflict.Path) is { } outer ? Convert(outer, conflict.Reason) : conflict;

    private IEnumerable<ShapeConflict> FindChangedKinds()
    {
        foreach (var (path, kind) in _own.Members.Where(member => HasSameParent(member.Key)))
        {
            var stored = _stored.KindOf(path) ?? kind;
            if (stored != kind && stored != RecordShape.Opaque && kind != RecordShape.Opaque)
                yield return Convert(path, $"{Quote(path)} is stored as {stored}, but is now {kind}");
        }
    }

    private IEnumerable<ShapeConflict> FindReplacedVariants()
    {
        foreach (var path in Missing.Where(RecordShape.IsVariant))
        {
            var member = RecordShape.ParentOf(path);
            var added = Added.FindAll(other => RecordShape.IsVariant(other) && RecordShape.ParentOf(other) == member);
            if (RecordShape.IsEnumValue(path) && added.Find(other => IsRename(path, other)) is { } successor)
                yield return Rename(path, successor);
            else if (added.Count > 0 && _stored.KindOf(member) != RecordShape.Enum)
                yield return Convert(path, $"{Quote(path)} is stored, but the class has {Quote(added[0])} instead");
            else if (IsRenumbered(member))
                yield return Convert(
                    path,
                    $"{Quote(path)} is stored as {_stored.KindOf(path)}, but the class lacks it"
                );
        }
    }

    private IEnumerable<ShapeConflict> FindReplacedMembers()
    {
        var added = Added.FindAll(path => !RecordShape.IsVariant(path));
        foreach (var path in added.Count == 0 ? [] : Missing.FindAll(path => !RecordShape.IsVariant(path)))
        {
            if (added.Find(other => IsRename(path, other)) is not { } successor)
            {
                yield return new(path, $"{Quote(path)} is stored, but the class lacks it", $".Remove({Quote(path)})");
                continue;
            }

            added.Remove(successor);
            yield return Rename(path, successor);
        }

        foreach (var path in _own.Required.Where(path => added.Contains(path) || _stored.AddedAt.ContainsKey(path)))
            yield return new(
                path,
                $"{Quote(path)} is required, but older records lack it",
                $".Add({Quote(path)}, _ => …)"
            );
    }

    private bool IsRenumbered(string member) =>
        _own.Members.Any(value =>
            RecordShape.IsEnumValue(value.Key)
            && RecordShape.ParentOf(value.Key) == member
            && (_stored.KindOf(value.Key) ?? value.Value) != value.Value
        );

    private bool IsRename(string path, string newPath) =>
        RecordShape.ParentOf(path) == RecordShape.ParentOf(newPath) && _stored.KindOf(path) == _own.KindOf(newPath);

    private bool HasSameParent(string path)
    {
        var parent = RecordShape.ParentOf(path);
        return path.Length == 0 || _stored.KindOf(parent) == _own.KindOf(parent);
    }
}

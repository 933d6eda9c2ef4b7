namespace TiKvActors.Client.Tables;

/// <param name="Step">The C# code of a step that would resolve the conflict. It is never a Remove.</param>
internal sealed record ShapeConflict(string Path, string Reason, string Step);

/// <summary>
/// Compares the shape of stored records with that of a class. It lists only the outermost differences.
/// </summary>
internal sealed class ShapeDifference
{
    private readonly List<(string Path, Lazy<bool> Varies)> _defaults;

    public ShapeDifference(RecordShape stored, RecordShape own)
    {
        _defaults = own.Defaults;
        Stored = stored.Copy();
        Own = own.Copy();
        AlignDerivedTypes();
        Added = [.. Own.Members.Keys.Where(path => !Stored.Has(path) && HasSameParent(path))];
        Missing = [.. Stored.Members.Keys.Where(path => !Own.Has(path) && HasSameParent(path))];
    }

    /// <summary>The stored shape. Members that have moved from or to a base type are in its derived types.</summary>
    public RecordShape Stored { get; }

    /// <summary>The shape of the class, with such members in the same places.</summary>
    public RecordShape Own { get; }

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
        var conflicts = FindChangedKinds()
            .Concat(FindReplacedVariants())
            .Concat(FindMisreadCases())
            .Concat(FindReplacedMembers())
            .Concat(FindForbiddenNulls());
        return [.. conflicts.Select(Widen)];
    }

    private static string Quote(string path) => $"\"{path}\"";

    private static string TypeOf(string? kind) =>
        kind switch
        {
            RecordShape.Enum => "long",
            RecordShape.EnumByName => "string",
            "object" or "list" or "dictionary" or RecordShape.Union or null => "JsonNode",
            _ when kind.StartsWith(RecordShape.Recursive, StringComparison.Ordinal) => "JsonNode",
            _ => kind,
        };

    private static ShapeConflict Add(string path, string reason) =>
        new(path, $"{Quote(path)} {reason}", $".Add({Quote(path)}, _ => …)");

    /// <summary>Returns whether two members are in one object, or in a type and one that derives from it.</summary>
    private static bool AreSiblings(string path, string other) =>
        RecordShape.ParentOf(path) == RecordShape.ParentOf(other)
        || RecordShape.ParentOf(RecordShape.InBase(path)) == RecordShape.ParentOf(other)
        || RecordShape.ParentOf(path) == RecordShape.ParentOf(RecordShape.InBase(other));

    private void AlignDerivedTypes()
    {
        var inDerivedTypes = Stored
            .Members.Keys.Union(Own.Members.Keys)
            .Where(path => RecordShape.InBase(path) != path);
        foreach (var path in inDerivedTypes.Select(RecordShape.InBase).Distinct().ToList())
        {
            if (!Stored.Has(path) && !Own.Has(path))
                continue;
            Stored.CopyToDerivedTypes(path);
            Own.CopyToDerivedTypes(path);
            if (!Own.Has(RecordShape.ParentOf(path), RecordShape.Abstract))
                continue;
            Stored.Remove(path);
            Own.Remove(path);
        }
    }

    private ShapeConflict Rename(string path, string newPath)
    {
        var isNowInBase = RecordShape.InBase(newPath) == newPath && !Own.Overlaps(RecordShape.InBase(path));
        return new(
            path,
            $"{Quote(path)} is stored, but the class has {Quote(newPath)} instead",
            $".Rename({Quote(isNowInBase ? RecordShape.InBase(path) : path)}, {Quote(RecordShape.NameOf(newPath))})"
        );
    }

    private ShapeConflict Convert(string path, string reason)
    {
        if (RecordShape.IsVariant(path) || RecordShape.NameOf(path) == RecordShape.As)
            return Convert(RecordShape.ParentOf(path), reason);
        var isKey = RecordShape.NameOf(path) == RecordShape.Key;
        var types = isKey ? "string, string" : $"{TypeOf(Stored.KindOf(path))}, {TypeOf(Own.KindOf(path))}";
        return new(path, reason, $".Convert<{types}>({Quote(path)}, old => …, back: now => …)");
    }

    /// <summary>Converts as a whole what no path can reach into, such as a recursive type.</summary>
    private ShapeConflict Widen(ShapeConflict conflict) =>
        Stored.FindIndivisibleAround(conflict.Path) is { } outer ? Convert(outer, conflict.Reason) : conflict;

    private IEnumerable<ShapeConflict> FindChangedKinds()
    {
        foreach (var (path, kind) in Own.Members.Where(member => HasSameParent(member.Key)))
        {
            if (RecordShape.NameOf(path) == RecordShape.Null)
                continue;
            var stored = Stored.KindOf(path) ?? kind;
            var isNameOfKey = RecordShape.IsEnumValue(path) && RecordShape.IsDetail(path);
            var subject = RecordShape.NameOf(path) == RecordShape.As ? RecordShape.ParentOf(path) : path;
            if (stored != kind && stored != RecordShape.Opaque && kind != RecordShape.Opaque && !isNameOfKey)
                yield return Convert(path, $"{Quote(subject)} is stored as {stored}, but is now {kind}");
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
            else if (added.Count > 0 && Stored.KindOf(member) != RecordShape.Enum)
                yield return Convert(path, $"{Quote(path)} is stored, but the class has {Quote(added[0])} instead");
            else if (IsRenumbered(member))
                yield return Convert(path, $"{Quote(path)} is stored as {Stored.KindOf(path)}, but the class lacks it");
        }
    }

    private IEnumerable<ShapeConflict> FindMisreadCases()
    {
        foreach (var path in Added.Concat(Missing).Where(UnionShapes.IsCase))
        {
            var other = Own.Has(path) ? Stored.FindLookalike(Own, path) : Own.FindLookalike(Stored, path);
            if (other is not null)
                yield return Convert(path, $"a class that lacks {Quote(path)} reads it as {Quote(other)}");
        }
    }

    private IEnumerable<ShapeConflict> FindForbiddenNulls() =>
        Own
            .Members.Keys.Where(path => Own.KindOf(path, RecordShape.Null) == RecordShape.Never)
            .Where(path => Stored.KindOf(path, RecordShape.Null) == RecordShape.Allowed)
            .Select(path => Add(path, "can no longer be null, but may be in older records"));

    private IEnumerable<ShapeConflict> FindReplacedMembers()
    {
        var added = Added.FindAll(RecordShape.IsMember);
        var unmatched = added.ToList();
        var missing = Missing.FindAll(path => added.Count > 0 && RecordShape.IsMember(path) && !Own.Overlaps(path));
        var replaced = new List<string>();
        foreach (var path in missing)
        {
            // A member of a base type can succeed one of each derived type.
            var inherited = added.Where(other => RecordShape.ParentOf(other) != RecordShape.ParentOf(path));
            if (unmatched.Concat(inherited).FirstOrDefault(other => IsRename(path, other)) is not { } successor)
            {
                replaced.Add(path);
                continue;
            }

            unmatched.Remove(successor);
            yield return Rename(path, successor);
        }

        foreach (var path in replaced)
            yield return Explain(path, unmatched);

        var absent = Own.Members.Keys.Where(path => unmatched.Contains(path) || Stored.AddedAt.ContainsKey(path));
        foreach (var path in absent)
        {
            if (Own.Has(path, RecordShape.Required))
                yield return Add(path, "is required, but older records lack it");
            else if (_defaults.Exists(member => RecordShape.Covers(member.Path, path) && member.Varies.Value))
                yield return Add(path, "has a default that differs at each read, but older records lack it");
        }
    }

    /// <summary>Only the developer knows whether a member that the class lacks is still needed.</summary>
    private ShapeConflict Explain(string path, List<string> added)
    {
        var reason = $"{Quote(path)} is stored, but the class lacks it";
        var moved = added
            .SelectMany(Own.PathsWithin)
            .FirstOrDefault(other => RecordShape.NameOf(other) == RecordShape.NameOf(path));
        if (moved is null)
            return new(
                path,
                $"{reason}. If a newer release has it, add it to the class. If another member replaces it, use Rename "
                    + "and Convert. Only if no release needs its values, discard them with Remove",
                Step: ""
            );
        var parent = RecordShape.ParentOf(path);
        while (!RecordShape.IsWithin(moved, parent))
            parent = RecordShape.ParentOf(parent);
        return Convert(parent, $"{reason}, and has {Quote(moved)}");
    }

    private bool IsRenumbered(string member) =>
        !RecordShape.IsDetail(member)
        && Own.Members.Any(value =>
            RecordShape.IsEnumValue(value.Key)
            && RecordShape.ParentOf(value.Key) == member
            && (Stored.KindOf(value.Key) ?? value.Value) != value.Value
        );

    private bool IsRename(string path, string newPath) =>
        AreSiblings(path, newPath)
        && Stored.KindOf(path) == Own.KindOf(newPath)
        && !(RecordShape.IsEnumValue(path) && (HasOtherText(Stored, path) || HasOtherText(Own, newPath)));

    /// <summary>Returns whether the JSON of an enum's value differs from its path, so that Rename misses it.</summary>
    private static bool HasOtherText(RecordShape shape, string path) =>
        shape.KindOf(path, RecordShape.As) is not (null or RecordShape.OwnName);

    private bool HasSameParent(string path)
    {
        var parent = RecordShape.ParentOf(path);
        return path.Length == 0 || Stored.KindOf(parent) == Own.KindOf(parent);
    }
}

namespace TiKvActors.Client.Tables;

/// <summary>
/// The members of a table's records, at any depth, as a class declares them or as a definition stores them.
/// <para>
/// A path joins JSON names with dots, and the record itself has the empty one. Besides names, it can contain
/// <c>*</c> for the items of a list or the values of a dictionary, <c>[$type=dog]</c> for a derived type, and
/// <c>=Open</c> for a value of an enum. Within names, these signs are percent-encoded: <c>odata%2Etype</c>.
/// </para>
/// </summary>
internal sealed class RecordShape
{
    /// <summary>The kind of what a custom converter or a migration writes. It matches any other kind.</summary>
    public const string Opaque = "opaque";

    /// <summary>The kind of an enum that is stored as a number.</summary>
    public const string Enum = "enum";

    public const string EnumByName = "enum by name";

    /// <summary>Begins the kind of an object that has the type of an ancestor. Their distance follows.</summary>
    public const string Recursive = "recursive ";

    /// <summary>The kind of each path. That of an enum's value is its number.</summary>
    public OrderedDictionary<string, string> Members { get; set; } = [];

    /// <summary>The stored members that older records lack, with the timestamps at which they were added.</summary>
    public Dictionary<string, ulong> AddedAt { get; set; } = [];

    /// <summary>The members without which a class cannot read a record.</summary>
    internal HashSet<string> Required { get; } = [];

    /// <summary>Returns a JSON name as a part of a path.</summary>
    public static string Escape(string name) =>
        string.Concat(name.Select(c => "%.*[=".Contains(c) ? $"%{(int)c:X2}" : $"{c}"));

    /// <summary>Reverses <see cref="Escape"/>.</summary>
    public static string Unescape(string part) => Uri.UnescapeDataString(part);

    /// <summary>Returns the JSON name with which a path ends.</summary>
    public static string JsonNameOf(string path) => Unescape(NameOf(path));

    public static string Join(string parent, string name) => parent.Length == 0 ? name : $"{parent}.{name}";

    public static string ParentOf(string path) => path[..Math.Max(0, path.LastIndexOf('.'))];

    public static string NameOf(string path) => path[(path.LastIndexOf('.') + 1)..];

    /// <summary>Returns whether a path ends with a derived type or a value of an enum.</summary>
    public static bool IsVariant(string path) => NameOf(path) is ['[' or '=', ..];

    public static bool IsEnumValue(string path) => NameOf(path) is ['=', ..];

    public bool Has(string path) => Members.ContainsKey(path);

    public string? KindOf(string path) => Members.GetValueOrDefault(path);

    /// <summary>Returns the outermost recursive object that contains a member; null if there is none.</summary>
    public string? FindRecursionAround(string path) =>
        Members
            .Where(member => member.Value.StartsWith(Recursive, StringComparison.Ordinal))
            .Select(member => AncestorOf(member.Key, int.Parse(member.Value[Recursive.Length..], provider: null)))
            .Where(ancestor => ancestor != path && IsWithin(path, ancestor))
            .MinBy(ancestor => ancestor.Length);

    /// <summary>Returns a copy without <see cref="Required"/>.</summary>
    public RecordShape Copy() => new() { Members = new(Members), AddedAt = new(AddedAt) };

    /// <summary>Removes a member with all that it contains.</summary>
    public void Remove(string path)
    {
        foreach (var inner in PathsWithin(path))
        {
            Members.Remove(inner);
            AddedAt.Remove(inner);
        }
    }

    /// <summary>Copies a member of another shape, with all that it contains.</summary>
    public void CopyFrom(RecordShape source, string path, string newPath)
    {
        foreach (var inner in source.PathsWithin(path))
        {
            var copy = newPath + inner[path.Length..];
            Members[copy] = source.Members[inner];
            if (source.AddedAt.TryGetValue(inner, out var timestamp))
                AddedAt[copy] = timestamp;
        }
    }

    /// <summary>Forgets what a member contains.</summary>
    public void MakeOpaque(string path)
    {
        PathsWithin(path).FindAll(inner => inner != path).ForEach(Remove);
        Members[path] = Opaque;
    }

    private static bool IsWithin(string path, string ancestor) =>
        ancestor.Length == 0 || $"{path}.".StartsWith($"{ancestor}.", StringComparison.Ordinal);

    private static string AncestorOf(string path, int distance) =>
        distance == 0 ? path : AncestorOf(ParentOf(path), distance - 1);

    private List<string> PathsWithin(string path) => [.. Members.Keys.Where(inner => IsWithin(inner, path))];
}

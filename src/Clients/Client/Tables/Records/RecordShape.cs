using System.Text.Json.Serialization;

namespace TiKvActors.Client.Tables;

/// <summary>
/// The members of a table's records, at any depth, as a class declares them or as a definition stores them.
/// <para>
/// A path joins JSON names with dots, and the record itself has the empty one. Besides names, it can contain
/// <c>*</c> for the items of a list or the values of a dictionary, <c>[$type=dog]</c> for a derived type,
/// <c>[$case=Dog]</c> for a case of a union, and <c>=Open</c> for a value of an enum. Within names, these signs are
/// percent-encoded: <c>odata%2Etype</c>.
/// </para>
/// <para>
/// A <i>detail</i>, such as <c>tags.*as</c>, says more about its parent. A shape that lacks one matches any value.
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

    /// <summary>The detail that has the kind of a dictionary's keys, and contains their enum's values.</summary>
    public const string Key = "*key";

    /// <summary>The detail that tells a set from a list, or has the JSON of an enum's value.</summary>
    public const string As = "*as";

    /// <summary>The detail of a member without which a class cannot read a record.</summary>
    public const string Required = "*required";

    /// <summary>The detail of an object that always has a derived type.</summary>
    public const string Abstract = "*abstract";

    /// <summary>
    /// The detail that says whether a member can be null. The stored one is that of the member's first class, because
    /// programs with that class may still run after a later one has allowed null.
    /// </summary>
    public const string Null = "*null";

    public const string Allowed = "allowed";

    public const string Never = "never";

    public const string Union = "union";

    public const string Set = "set";

    /// <summary>Marks an F# option of a collection. Its paths have one level more than its JSON.</summary>
    public const string Option = "option";

    /// <summary>The text of an enum's value that a property's converter writes by its name.</summary>
    public const string OwnName = "its name";

    /// <summary>Makes a stored detail look like an enum's value without an enum, which 1.0.0-rc.2 ignores.</summary>
    private const string DetailSuffix = ".*.=";

    /// <summary>The <see cref="Members"/> as a definition has them.</summary>
    [JsonPropertyName("members")]
    public OrderedDictionary<string, string> StoredMembers
    {
        get => new(Members.Select(m => KeyValuePair.Create(IsDetail(m.Key) ? m.Key + DetailSuffix : m.Key, m.Value)));
        set =>
            Members = new(
                value.Select(m => KeyValuePair.Create(IsDetail(m.Key) ? m.Key[..^DetailSuffix.Length] : m.Key, m.Value))
            );
    }

    /// <summary>The stored members that older records lack, with the timestamps at which they were added.</summary>
    public Dictionary<string, ulong> AddedAt { get; set; } = [];

    /// <summary>The kind of each path. That of an enum's value is its number.</summary>
    internal OrderedDictionary<string, string> Members { get; private set; } = [];

    /// <summary>The members of a class, each with a test of whether its default varies from read to read.</summary>
    internal List<(string Path, Lazy<bool> Varies)> Defaults { get; } = [];

    /// <summary>Returns a JSON name as a part of a path.</summary>
    public static string Escape(string name) =>
        string.Concat(name.Select(c => "%.*[=".Contains(c) ? $"%{(int)c:X2}" : $"{c}"));

    /// <summary>Reverses <see cref="Escape"/>.</summary>
    public static string Unescape(string part) => Uri.UnescapeDataString(part);

    /// <summary>Returns the JSON name with which a path ends.</summary>
    public static string JsonNameOf(string path) => Unescape(NameOf(path));

    /// <summary>Returns the JSON name of the member that identifies the derived type with which a path ends.</summary>
    public static string DiscriminatorOf(string path) => Unescape(NameOf(path)[1..].Split('=')[0]);

    public static string Join(string parent, string name) => parent.Length == 0 ? name : $"{parent}.{name}";

    public static string ParentOf(string path) => path[..Math.Max(0, path.LastIndexOf('.'))];

    public static string NameOf(string path) => path[(path.LastIndexOf('.') + 1)..];

    /// <summary>Returns whether a path ends with a derived type or a value of an enum.</summary>
    public static bool IsVariant(string path) => NameOf(path) is ['[' or '=', ..];

    public static bool IsEnumValue(string path) => NameOf(path) is ['=', ..];

    public static bool IsDerivedType(string path) => NameOf(path) is ['[', ..];

    /// <summary>Returns whether a path names a detail, or something within one.</summary>
    public static bool IsDetail(string path) => path.Split('.').Any(part => part is ['*', _, ..]);

    /// <summary>Returns whether a path ends with the name of a member.</summary>
    public static bool IsMember(string path) => NameOf(path) is [not ('[' or '=' or '*'), ..];

    /// <summary>Returns the path that a member of a derived type would have in the base type.</summary>
    public static string InBase(string path) =>
        IsDerivedType(ParentOf(path)) ? Join(AncestorOf(path, 2), NameOf(path)) : path;

    public bool Has(string path) => Members.ContainsKey(path);

    public bool Has(string path, string detail) => Has(Join(path, detail));

    public string? KindOf(string path) => Members.GetValueOrDefault(path);

    public string? KindOf(string path, string detail) => KindOf(Join(path, detail));

    /// <summary>Returns whether a member exists, and can be null in none of the types that have it.</summary>
    public bool ForbidsNull(string path) =>
        Find(path) is [_, ..] found && found.TrueForAll(member => KindOf(member, Null) == Never);

    /// <summary>Returns a path if it exists, and those that name the same JSON in derived types.</summary>
    public List<string> Find(string path) => [.. Members.Keys.Where(other => Covers(path, other))];

    /// <summary>Returns whether some records have a member, through their own type or its base.</summary>
    public bool Overlaps(string path) => Members.Keys.Any(other => Covers(path, other) || Covers(other, path));

    /// <summary>
    /// Returns the outermost recursive object, option or union that contains a member; null if there is none. No path
    /// reaches exactly its JSON.
    /// </summary>
    public string? FindIndivisibleAround(string path) =>
        Members
            .Where(member => member.Value.StartsWith(Recursive, StringComparison.Ordinal))
            .Select(member => AncestorOf(member.Key, DistanceOf(member.Value)))
            .Concat(Members.Where(member => member.Value == Option).Select(member => ParentOf(member.Key)))
            .Concat(Members.Where(member => member.Value == Union).Select(member => member.Key))
            .Where(ancestor => ancestor != path && IsWithin(path, ancestor))
            .MinBy(ancestor => ancestor.Length);

    /// <summary>Returns a copy without <see cref="Defaults"/>.</summary>
    public RecordShape Copy() => new() { Members = new(Members), AddedAt = new(AddedAt) };

    /// <summary>Copies a member of a base type into the derived types that lack it. Their JSON is the same.</summary>
    public void CopyToDerivedTypes(string path)
    {
        var types = Members.Keys.Where(type => IsDerivedType(type) && ParentOf(type) == ParentOf(path));
        foreach (var copy in types.Select(type => Join(type, NameOf(path))).Where(copy => !Has(copy)).ToList())
        {
            CopyFrom(this, path, copy);
            foreach (var inner in PathsWithin(copy))
            {
                var distance = DistanceOf(Members[inner]);
                if (!IsWithin(AncestorOf(inner, distance), copy))
                    Members[inner] = $"{Recursive}{distance + 1}";
            }
        }
    }

    /// <summary>Lets a step change one derived type, by giving each its own copy of what the path inherits.</summary>
    public void Separate(string path)
    {
        if (path.Length == 0)
            return;
        Separate(ParentOf(path));
        if (InBase(path) == path)
            return;
        CopyToDerivedTypes(InBase(path));
        Remove(InBase(path));
    }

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

    /// <summary>Returns whether a path is another one, or names its JSON in derived types.</summary>
    public static bool Covers(string general, string path)
    {
        var parts = general.Split('.');
        return NameOf(general) == NameOf(path)
            && path.Split('.').Where(part => !IsDerivedType(part) || parts.Contains(part)).SequenceEqual(parts);
    }

    /// <returns>0 unless the kind is recursive.</returns>
    private static int DistanceOf(string kind) =>
        kind.StartsWith(Recursive, StringComparison.Ordinal) ? int.Parse(kind[Recursive.Length..], provider: null) : 0;

    public static bool IsWithin(string path, string ancestor) =>
        ancestor.Length == 0 || $"{path}.".StartsWith($"{ancestor}.", StringComparison.Ordinal);

    private static string AncestorOf(string path, int distance) =>
        distance == 0 ? path : AncestorOf(ParentOf(path), distance - 1);

    public List<string> PathsWithin(string path) => [.. Members.Keys.Where(inner => IsWithin(inner, path))];
}

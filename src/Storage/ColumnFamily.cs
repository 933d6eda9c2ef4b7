namespace TiKvActors.Storage;

/// <summary>The column families of the data engine. Names and uses are TiKV's.</summary>
internal enum ColumnFamily
{
    /// <summary>Raw values, and transactional values too long for a write record.</summary>
    Default,

    /// <summary>Percolator's locks.</summary>
    Lock,

    /// <summary>Percolator's commit and rollback records.</summary>
    Write,

    /// <summary>The regions' state on this store: range, epoch, members and applied index. Not replicated.</summary>
    Raft,

    /// <summary>
    /// Rows of the meta group (<see cref="MetaRegion"/>). It isn't a column family of RocksDB, but a range of local
    /// keys in <c>default</c>, which no other region's rows can reach.
    /// </summary>
    Meta,
}

/// <summary>Names the column families, and lists those that hold data.</summary>
internal static class ColumnFamilies
{
    private static readonly IReadOnlyList<ColumnFamily> OfMeta = [ColumnFamily.Meta];

    /// <summary>The families that hold rows of regions other than the meta group.</summary>
    public static IReadOnlyList<ColumnFamily> OfData { get; } =
    [ColumnFamily.Default, ColumnFamily.Lock, ColumnFamily.Write];

    /// <summary>The column families that exist in RocksDB.</summary>
    internal static IReadOnlyList<ColumnFamily> Physical { get; } = [.. OfData, ColumnFamily.Raft];

    /// <summary>Returns the families that hold the rows of the given region.</summary>
    public static IReadOnlyList<ColumnFamily> Of(ulong regionId) => regionId == MetaRegion.Id ? OfMeta : OfData;

    public static string NameOf(ColumnFamily family) =>
        family switch
        {
            ColumnFamily.Default => "default",
            ColumnFamily.Lock => "lock",
            ColumnFamily.Write => "write",
            ColumnFamily.Raft => "raft",
            ColumnFamily.Meta => "meta",
            _ => throw new ArgumentOutOfRangeException(nameof(family), family, null),
        };

    /// <summary>
    /// Parses the column family in a request; an empty name means <c>default</c>. Accepts only families that hold rows.
    /// </summary>
    public static bool TryParse(string name, out ColumnFamily family)
    {
        (family, var known) = name switch
        {
            "" or "default" => (ColumnFamily.Default, true),
            "lock" => (ColumnFamily.Lock, true),
            "write" => (ColumnFamily.Write, true),
            _ => (ColumnFamily.Default, false),
        };
        return known;
    }
}

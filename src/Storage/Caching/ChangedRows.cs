using TiKvActors.Protocol.Keys;

namespace TiKvActors.Storage.Caching;

/// <summary>The transactional keys whose values one change of an engine may affect. Not thread-safe.</summary>
internal sealed class ChangedRows
{
    private const int TimestampBytes = sizeof(ulong);

    public List<ulong> KeyHashes { get; } = [];

    /// <summary>An empty end means no upper bound.</summary>
    public List<(byte[] Start, byte[] End)> Ranges { get; } = [];

    /// <summary>Returns a change of a region's range, for SST files whose keys the engine doesn't look at.</summary>
    public static ChangedRows In(ColumnFamily family, Protocol.Metapb.Region region)
    {
        var rows = new ChangedRows();
        rows.AddRange(family, region.StartKey.Span, region.EndKey.Span);
        return rows;
    }

    /// <summary>Adds a row that is put or deleted.</summary>
    public void Add(ColumnFamily family, ReadOnlySpan<byte> key)
    {
        if (HasVersions(family) && key.Length > TimestampBytes)
            KeyHashes.Add(KeyFingerprint.Of(key[..^TimestampBytes]));
    }

    public void AddRange(ColumnFamily family, ReadOnlySpan<byte> start, ReadOnlySpan<byte> end)
    {
        if (HasVersions(family))
            Ranges.Add((start.ToArray(), end.ToArray()));
    }

    public void Clear()
    {
        KeyHashes.Clear();
        Ranges.Clear();
    }

    private static bool HasVersions(ColumnFamily family) => family is ColumnFamily.Write or ColumnFamily.Default;
}

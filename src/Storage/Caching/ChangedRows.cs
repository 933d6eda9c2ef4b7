using Google.Protobuf;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Storage.Caching;

/// <summary>A row that may lead to the newest value of its key: a long value, or the write record of a put.</summary>
/// <param name="Row">The row's key: a region key and a timestamp.</param>
/// <param name="CommitTs">Null for a long value, which no reader sees before its write record.</param>
/// <param name="Value">Null for a write record that refers to a long value.</param>
internal readonly record struct NewVersion(ByteString Row, ulong StartTs, ulong? CommitTs, ReadOnlyMemory<byte>? Value)
{
    public ReadOnlySpan<byte> Key => Row.Span[..^sizeof(ulong)];
}

/// <summary>The transactional keys whose values one change of an engine may affect. Not thread-safe.</summary>
internal sealed class ChangedRows
{
    private const int TimestampBytes = sizeof(ulong);

    /// <summary>The keys that the cache must forget, even if they also have <see cref="Versions"/>.</summary>
    public List<ulong> KeyHashes { get; } = [];

    /// <summary>In the order in which they are written.</summary>
    public List<NewVersion> Versions { get; } = [];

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
    /// <param name="version">What the row is, if that is known.</param>
    public void Add(ColumnFamily family, ReadOnlySpan<byte> key, NewVersion? version = null)
    {
        if (version is { } known)
            Versions.Add(known);
        else if (HasVersions(family) && key.Length > TimestampBytes)
            KeyHashes.Add(KeyFingerprint.Of(key[..^TimestampBytes]));
    }

    /// <summary>Makes the cache forget the keys of the versions so far, because some may not be written.</summary>
    public void DiscardVersions()
    {
        KeyHashes.AddRange(Versions.Select(version => KeyFingerprint.Of(version.Key)));
        Versions.Clear();
    }

    public void AddRange(ColumnFamily family, ReadOnlySpan<byte> start, ReadOnlySpan<byte> end)
    {
        if (HasVersions(family))
            Ranges.Add((start.ToArray(), end.ToArray()));
    }

    public void Clear()
    {
        KeyHashes.Clear();
        Versions.Clear();
        Ranges.Clear();
    }

    private static bool HasVersions(ColumnFamily family) => family is ColumnFamily.Write or ColumnFamily.Default;
}

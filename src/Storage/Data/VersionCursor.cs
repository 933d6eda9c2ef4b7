using TiKvActors.Storage.Engines;

namespace TiKvActors.Storage.Data;

/// <summary>
/// Iterates over the write records of one key at a time: that of the last seek. After the key's oldest record it is not
/// valid. A seek skips the SST files and write buffers whose filters lack the key.
/// </summary>
/// <remarks>No other type may use RocksDB's prefix mode, in which a scan would skip rows without an error.</remarks>
internal sealed class VersionCursor(DataSnapshot snapshot, ReadOnlySpan<byte> start, ReadOnlySpan<byte> end)
    : EngineCursor(snapshot, ColumnFamily.Write, start, end, InPrefixMode(snapshot))
{
    /// <summary>Moves to the key's newest record that is not above the timestamp.</summary>
    /// <param name="regionKey">A region key, followed by a timestamp.</param>
    public override void Seek(ReadOnlySpan<byte> regionKey)
    {
        // RocksDB doesn't confine a seek whose key has no prefix.
        ArgumentOutOfRangeException.ThrowIfLessThan(regionKey.Length, VersionPrefix.TimestampBytes);
        base.Seek(regionKey);
    }

    private static SnapshotReadOptions InPrefixMode(DataSnapshot snapshot)
    {
        var options = snapshot.NewReadOptions();
        options.SetTotalOrderSeek(false).SetPrefixSameAsStart(true);
        return options;
    }
}

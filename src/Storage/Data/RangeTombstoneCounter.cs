namespace TiKvActors.Storage.Data;

/// <summary>
/// Decides when a write buffer has too many range deletions. RocksDB cuts them into fragments at each other's bounds,
/// for the next read after each new one, and for the flush. If they overlap, that costs their number times their size.
/// Thread-safe.
/// </summary>
internal sealed class RangeTombstoneCounter
{
    /// <summary>Allows about 250 deletions with short bounds, or 20 with the longest.</summary>
    private const long MaxFragmentBytes = 8 << 20;

    private const int OverheadBytes = 100;

    private readonly Dictionary<ColumnFamily, (long Count, long Bytes)> _buffered = [];

    /// <returns>True if the caller must flush the family. Counting then starts again.</returns>
    public bool Add(ColumnFamily family, int boundsBytes)
    {
        lock (_buffered)
        {
            var (count, bytes) = _buffered.GetValueOrDefault(family);
            count++;
            bytes += boundsBytes + OverheadBytes;
            var isFull = count * bytes > MaxFragmentBytes;
            _buffered[family] = isFull ? default : (count, bytes);
            return isFull;
        }
    }
}

using Google.Protobuf;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage.Data;

namespace TiKvActors.Regions.Space;

/// <summary>How soon a <see cref="SpaceRange"/> needs a size scan. A higher value is more urgent.</summary>
internal enum ScanPriority
{
    None,

    /// <summary>The store has started without a size scan of the range.</summary>
    Unknown,

    /// <summary>Rows were written. They may have replaced others, or may expire.</summary>
    Written,

    /// <summary>Rows were deleted or have expired.</summary>
    Removed,
}

/// <summary>
/// The key range of one of a store's regions, or a range between them, with what the store knows about the garbage
/// there. Has no clock and reads nothing.
/// </summary>
/// <param name="regionId">0 for a range that belongs to no region of the store.</param>
/// <param name="version">The version of the region's epoch.</param>
/// <param name="isNew">False if the store had the range when it started.</param>
internal sealed class SpaceRange(ulong regionId, ulong version, ByteString start, ByteString end, bool isNew)
{
    /// <summary>A range this small is cheap to read, so every deletion triggers a size scan.</summary>
    private const long SmallBytes = 1 << 20;

    // What has happened since the last size scan.
    private RowWriteCounts _changes;
    private long _recentBytes;
    private long _deletedBytes;
    private bool _hasDeletedRange;

    /// <summary>
    /// Whether some of the garbage is newer than <see cref="Sequence"/>, so that a snapshot may keep it.
    /// </summary>
    private bool _hasNewerGarbage;
    private bool _needsSizeScan;

    public ulong RegionId => regionId;

    public ulong Version => version;

    public ByteString Start => start;

    /// <summary>Exclusive; empty: no upper bound.</summary>
    public ByteString End => end;

    /// <summary>
    /// The result of the last size scan, without the garbage that was compacted since; null before the first one.
    /// </summary>
    public SizeScanResult? SizeScan { get; private set; }

    /// <summary>
    /// The region's MVCC statistics just before the last size scan; null if that size scan is not to be saved.
    /// </summary>
    public MvccStats? MvccStats { get; private set; }

    /// <summary>Whether one of the size scan's <see cref="SizeScanResult.Parts"/> may be replaced or deleted.</summary>
    public bool HasChangedMuch =>
        SizeScan is { } last
        && _changes != default
        && (
            _changes.Stored.Rows + _changes.DeletedRows >= last.RowsOfPart
            || _changes.Stored.Bytes * SizeScanResult.Parts >= last.Live.Bytes
        );

    /// <summary>A compaction is of no use while there are snapshots from before this sequence number.</summary>
    public ulong Sequence { get; private set; }

    /// <summary>The first round in which a compaction that has failed is retried.</summary>
    public long RetryRound { get; set; }

    public bool HasDeletions => _hasDeletedRange || _changes.DeletedRows > 0;

    /// <summary>An upper bound of the range's size at the start of this round; null if unknown.</summary>
    public RangeSize? MaxSize => SizeScan is { IsFailed: false } last ? last.Live + _changes.Stored : null;

    /// <summary>
    /// Returns whether writes have stopped, or have continued for too long to wait. Until then RocksDB flushes and
    /// compacts on its own.
    /// </summary>
    /// <param name="recentBytes">What was written in the last round.</param>
    /// <param name="waitingBytes">What has accumulated in all rounds.</param>
    public static bool HasQuiesced(long recentBytes, long waitingBytes) => recentBytes * 10 <= waitingBytes;

    /// <summary>Records the writes of the last round. Called in every round.</summary>
    public void Written(RowWriteCounts changes)
    {
        _changes += changes;
        _recentBytes = changes.Stored.Bytes;
    }

    /// <param name="bytes">See <see cref="DeletedRange.Bytes"/>.</param>
    public void RangeDeleted(long bytes)
    {
        _hasDeletedRange = true;
        _deletedBytes += bytes;
    }

    /// <param name="expiredBefore">Values that had expired at this time may be dropped. In Unix milliseconds.</param>
    /// <param name="isDiskFull">On a full disk, every removed row counts.</param>
    public ScanPriority UrgencyAt(long expiredBefore, bool isDiskFull)
    {
        var isQuiescent = HasQuiesced(_recentBytes, _changes.Stored.Bytes);
        if (SizeScan is not { } last)
        {
            if (_hasDeletedRange || (isDiskFull && HasDeletions))
                return ScanPriority.Removed;
            if (!isQuiescent)
                return ScanPriority.None;
            if (isNew || _changes != default)
                return ScanPriority.Written;
            return ScanPriority.Unknown;
        }

        if (
            (isDiskFull ? last.FirstExpiry : last.PartExpiry) < expiredBefore
            || (HasDeletions && (isDiskFull || last.Live.Bytes < SmallBytes || _changes.DeletedRows >= last.RowsOfPart))
            || (_hasDeletedRange && _deletedBytes * SizeScanResult.Parts >= last.FileBytes)
        )
            return ScanPriority.Removed;
        return _needsSizeScan || (HasChangedMuch && isQuiescent) ? ScanPriority.Written : ScanPriority.None;
    }

    public void OnScanned(SizeScanResult sizeScan, MvccStats? stats)
    {
        // Keep the older number. Otherwise a range that keeps changing would wait for one snapshot after the other.
        _hasNewerGarbage = SizeScan is { GarbageBytes: >= SmallBytes };
        if (!_hasNewerGarbage)
            Sequence = sizeScan.Sequence;
        SizeScan = sizeScan;
        MvccStats = stats;
        _changes = default;
        _deletedBytes = 0;
        _hasDeletedRange = false;
        _needsSizeScan = false;
        RetryRound = 0;
    }

    public void Compacted()
    {
        if (SizeScan is not { } last)
            return;
        _needsSizeScan |= _hasNewerGarbage;
        if (_needsSizeScan)
            MvccStats = null;
        SizeScan = last with
        {
            FileBytes = last.FileBytes - Math.Clamp(last.GarbageBytes, 0, last.FileBytes),
            GarbageBytes = 0,
        };
    }

    /// <summary>
    /// Schedules another size scan, because a compaction may have removed rows of which the store didn't know.
    /// </summary>
    public void RequestSizeScan() => _needsSizeScan = true;
}

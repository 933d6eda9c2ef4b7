using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Apply;
using TiKvActors.Storage.Data;

namespace TiKvActors.Regions.Space;

/// <summary>
/// Keeps the last size scan of each region in the data engine. The region's MVCC statistics show what has changed
/// since, so that neither a restart nor a new leader has to read rows. The methods block on disk I/O.
/// </summary>
internal static class SavedSizeScans
{
    /// <summary>Returns an upper bound of a region's size; null if it has no recent size scan.</summary>
    public static RangeSize? FindSize(DataEngine engine, Region region) => FindRecent(engine, region)?.MaxSize;

    /// <summary>
    /// Returns a region's <see cref="SizeScanResult.RowsOfPart"/>; null if it has no recent size scan.
    /// </summary>
    public static long? FindRowsOfPart(DataEngine engine, Region region) =>
        FindRecent(engine, region)?.SizeScan?.RowsOfPart;

    private static SpaceRange? FindRecent(DataEngine engine, Region region)
    {
        var range = new SpaceRange(region.Id, region.RegionEpoch.Version, region.StartKey, region.EndKey, isNew: false);
        Restore(engine, range);
        return range.HasChangedMuch ? null : range;
    }

    /// <summary>
    /// Restores a range's saved size scan and the changes since, if the MVCC statistics cover all of them.
    /// </summary>
    internal static void Restore(DataEngine engine, SpaceRange range)
    {
        if (engine.ReadSizeScan(range.RegionId) is not { } saved || saved.Version != range.Version)
            return;
        var then = saved.MvccStats;
        var now = MvccStatsUpdates.Of(engine.ReadApplyState(range.RegionId));
        if (now.CountedSince != then.CountedSince)
            return;

        var sizeScan = new SizeScanResult
        {
            Live = new RangeSize(saved.LiveBytes, saved.LiveRows),
            FileBytes = saved.FileBytes,
            GarbageBytes = saved.GarbageBytes,
            RowsOfPart = saved.RowsOfPart,
            FirstExpiry = saved.FirstExpiry,
            PartExpiry = saved.PartExpiry,
        };
        range.OnScanned(sizeScan, then);
        var stored = new RangeSize(now.StoredBytes - then.StoredBytes, now.StoredRows - then.StoredRows);
        range.Written(new RowWriteCounts(stored, now.DeletedRows - then.DeletedRows));
    }

    /// <summary>Saves the size scan of a region, without a sync: one that is lost is only repeated.</summary>
    internal static void Save(DataEngine engine, SpaceRange range)
    {
        if (range is not { SizeScan: { } sizeScan, MvccStats: { } stats })
            return;
        var saved = new SavedSizeScan
        {
            Version = range.Version,
            MvccStats = stats,
            LiveBytes = sizeScan.Live.Bytes,
            LiveRows = sizeScan.Live.Rows,
            FileBytes = sizeScan.FileBytes,
            GarbageBytes = sizeScan.GarbageBytes,
            RowsOfPart = sizeScan.RowsOfPart,
            FirstExpiry = sizeScan.FirstExpiry,
            PartExpiry = sizeScan.PartExpiry,
        };
        using var batch = engine.NewBatch();
        batch.PutSizeScan(range.RegionId, saved);
        engine.Write(batch);
    }
}

using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Apply;

/// <summary>
/// The rules by which entries change a <see cref="RegionTally"/>. These MVCC statistics only decide when background
/// work is due: no row depends on them. See "Background work" in docs/internals/architecture.md.
/// </summary>
internal static class RegionTallies
{
    /// <summary>More versions than any region has.</summary>
    private const long MaxVersions = 1L << 40;

    public static RegionTally Of(RaftApplyState? state) => state?.Tally ?? new RegionTally();

    internal static void AddRows(this RegionTally tally, RangeSize stored, long deletedRows)
    {
        tally.StoredBytes += stored.Bytes;
        tally.StoredRows += stored.Rows;
        tally.DeletedRows += deletedRows;
    }

    /// <summary>Counts a row that the entry at an index puts into the write CF.</summary>
    internal static void AddVersion(this RegionTally tally, ReadOnlySpan<byte> key, ulong index)
    {
        // Raw keys can be in this family, too.
        if (key.Length <= MvccKeys.TimestampBytes)
            return;
        var commitTs = MvccKeys.TimestampOf(key);
        tally.AddVersions(1, commitTs, commitTs, index);
    }

    internal static void AddVersions(this RegionTally tally, long count, ulong oldestTs, ulong newestTs, ulong index)
    {
        if (count == 0)
            return;
        tally.OldestTs = tally.Versions == 0 ? oldestTs : Math.Min(tally.OldestTs, oldestTs);
        tally.NewestTs = Math.Max(tally.NewestTs, newestTs);
        tally.Versions = Math.Min(tally.Versions + count, MaxVersions);
        tally.VersionIndex = index;
    }

    internal static void Collected(this RegionTally tally, GcResult result)
    {
        // GC has missed writes to keys that it had passed. That counts as one version.
        var missed = tally.VersionIndex > result.BeganAt ? 1 : 0;
        tally.Versions = (long)result.Remaining + missed;
        tally.OldestTs = result.SafePoint;
    }

    /// <summary>Returns the MVCC statistics of a region that is split off. It may have any of the versions.</summary>
    internal static RegionTally ForNewRegion(this RegionTally tally) =>
        new()
        {
            Versions = tally.Versions,
            OldestTs = tally.OldestTs,
            NewestTs = tally.NewestTs,
        };

    /// <summary>
    /// Estimates the garbage at a safe point, as if the versions had been written at a constant rate.
    /// </summary>
    internal static long GarbageAt(this RegionTally tally, ulong safePoint)
    {
        if (safePoint <= tally.OldestTs)
            return 0;
        if (safePoint >= tally.NewestTs)
            return tally.Versions;
        var passed = (double)(safePoint - tally.OldestTs) / (tally.NewestTs - tally.OldestTs);
        return (long)Math.Ceiling(passed * tally.Versions);
    }
}

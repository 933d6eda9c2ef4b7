using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Apply;

/// <summary>
/// The rules by which entries change an <see cref="MvccStats"/>. These MVCC statistics only decide when background
/// work is due: no row depends on them. See "Background work" in docs/internals/architecture.md.
/// </summary>
internal static class MvccStatsUpdates
{
    /// <summary>More versions than any region has.</summary>
    private const long MaxVersions = 1L << 40;

    public static MvccStats Of(RaftApplyState? state) => state?.MvccStats ?? new MvccStats();

    internal static void AddRows(this MvccStats stats, RangeSize stored, long deletedRows)
    {
        stats.StoredBytes += stored.Bytes;
        stats.StoredRows += stored.Rows;
        stats.DeletedRows += deletedRows;
    }

    /// <summary>Counts a row that the entry at an index puts into the write CF.</summary>
    internal static void AddVersion(this MvccStats stats, ReadOnlySpan<byte> key, ulong index)
    {
        // Raw keys can be in this family, too.
        if (key.Length <= MvccKeys.TimestampBytes)
            return;
        var commitTs = MvccKeys.TimestampOf(key);
        stats.AddVersions(1, commitTs, commitTs, index);
    }

    internal static void AddVersions(this MvccStats stats, long count, ulong oldestTs, ulong newestTs, ulong index)
    {
        stats.NewestTs = Math.Max(stats.NewestTs, newestTs);
        if (count == 0)
            return;
        stats.OldestTs = stats.Versions == 0 ? oldestTs : Math.Min(stats.OldestTs, oldestTs);
        stats.Versions = Math.Min(stats.Versions + count, MaxVersions);
        stats.VersionIndex = index;
    }

    internal static void Collected(this MvccStats stats, GcResult result)
    {
        // GC has missed writes to keys that it had passed. That counts as one version.
        var missed = stats.VersionIndex > result.BeganAt ? 1 : 0;
        stats.Versions = (long)result.Remaining + missed;
        stats.OldestTs = result.SafePoint;
    }

    /// <summary>Returns the MVCC statistics of a region that is split off. It may have any of the versions.</summary>
    internal static MvccStats ForNewRegion(this MvccStats stats) =>
        new()
        {
            Versions = stats.Versions,
            OldestTs = stats.OldestTs,
            NewestTs = stats.NewestTs,
        };

    /// <summary>
    /// Estimates the garbage at a safe point, as if the versions had been written at a constant rate.
    /// </summary>
    internal static long GarbageAt(this MvccStats stats, ulong safePoint)
    {
        if (safePoint <= stats.OldestTs)
            return 0;
        if (safePoint >= stats.NewestTs)
            return stats.Versions;
        var passed = (double)(safePoint - stats.OldestTs) / (stats.NewestTs - stats.OldestTs);
        return (long)Math.Ceiling(passed * stats.Versions);
    }
}

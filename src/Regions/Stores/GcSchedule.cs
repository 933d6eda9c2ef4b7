using TiKvActors.Protocol;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Transactions.Commands;
using TiKvActors.Storage.Data;

namespace TiKvActors.Regions.Stores;

/// <summary>
/// Decides which of the regions that a store leads need GC, and how many run concurrently. See "Background work" in
/// docs/internals/architecture.md. Has no clock; not thread-safe.
/// </summary>
/// <param name="readState">Returns the stored state of a region; null if it can't be read.</param>
/// <param name="readRowsOfPart">Returns a region's <see cref="SizeScanResult.RowsOfPart"/>; null if unknown.</param>
/// <param name="minWalks">The number of regions that are collected at a time while that is enough.</param>
internal sealed class GcSchedule(
    LeadershipTable leaderships,
    Func<ulong, RaftApplyState?> readState,
    Func<ulong, long?> readRowsOfPart,
    int minWalks
)
{
    /// <summary>A region is worth reading if one in this many of its rows, or of its bytes, may be garbage.</summary>
    private const int GarbageRatio = 16;

    /// <summary>A region with this few rows is cheap to scan, so any garbage triggers GC.</summary>
    private const int FewRows = 10_000;

    private const int MaxWalks = 256;

    private const int LargePage = 16 * CollectGarbage.SmallPage;

    /// <summary>Any garbage is collected once the safe point has passed it by this much.</summary>
    private static readonly TimeSpan _maxDelay = TimeSpan.FromDays(1);

    private readonly Dictionary<ulong, RegionGcScan> _walks = [];

    /// <summary>The ids of the regions that wait, the one with the oldest garbage first.</summary>
    private readonly PriorityQueue<ulong, ulong> _due = new();

    private (ulong SafePoint, long Leaderships, bool IsDiskFull) _listedAt;
    private bool _mustListAgain;

    /// <summary>The garbage that was due when the safe point last advanced, in records.</summary>
    private long _backlog;

    private int _extraWalks;
    private int _pressureTenths;

    /// <summary>Whether garbage accumulates at the normal GC rate. GC should not pause then.</summary>
    public bool IsBehind => _extraWalks > 0;

    /// <summary>
    /// The number of records that a page removes. A region has only one GC scan, and each page waits for a round of
    /// Raft. So only large pages keep up with a single hot region.
    /// </summary>
    public int PageRecords => IsBehind ? LargePage : CollectGarbage.SmallPage;

    /// <summary>
    /// How much the store must slow its writers down: see <see cref="StoreWritePressure.OfGarbage"/>.
    /// </summary>
    public double Pressure => HasFinished ? 0 : _pressureTenths / 10.0;

    private bool HasFinished => _due.Count + _walks.Count == 0;

    private int WalkLimit => minWalks + _extraWalks;

    /// <summary>Finds the regions that are due. Reads nothing if nothing has changed since the last call.</summary>
    /// <param name="isDiskFull">On a full disk, any garbage is worth reading a region.</param>
    public void Update(ulong safePoint, bool isDiskFull)
    {
        var now = (safePoint, leaderships.Begun, isDiskFull);
        if (now == _listedAt && !_mustListAgain)
            return;
        var hasAdvanced = safePoint > _listedAt.SafePoint;
        var hasFinished = HasFinished;
        _listedAt = now;
        var backlog = ListDue(safePoint, isDiskFull);
        if (!hasAdvanced)
            return;

        if (hasFinished)
            Relax();
        else if (backlog >= _backlog)
            CatchUp(hasGrown: backlog > _backlog);
        _backlog = backlog;
    }

    /// <returns>The next GC scan; null if no region is due, or enough scans are running.</returns>
    public RegionGcScan? BeginWalk()
    {
        while (_walks.Count < WalkLimit && _due.Count > 0)
        {
            var regionId = _due.Dequeue();
            if (!leaderships.Contains(regionId) || readState(regionId) is not { } state)
                continue;
            var walk = new RegionGcScan(regionId, _listedAt.SafePoint, state.AppliedIndex);
            _walks.Add(regionId, walk);
            return walk;
        }
        return null;
    }

    public bool IsInProgress(RegionGcScan walk) => _walks.GetValueOrDefault(walk.RegionId) == walk;

    /// <summary>Ends a GC scan. The next <see cref="Update"/> finds any remaining garbage.</summary>
    public void End(RegionGcScan walk)
    {
        _walks.Remove(walk.RegionId);
        _mustListAgain |= !walk.IsComplete || walk.SafePoint < _listedAt.SafePoint;
    }

    private void CatchUp(bool hasGrown)
    {
        // Pages wait in the same queues as the clients' writes. So more GC scans get a larger share of the store.
        if (WalkLimit < MaxWalks)
            _extraWalks = Math.Min(4 * WalkLimit, MaxWalks) - minWalks;
        else if (hasGrown)
            _pressureTenths = Math.Min(_pressureTenths + 2, 10);
    }

    private void Relax()
    {
        if (_pressureTenths > 0)
            _pressureTenths--;
        else
            _extraWalks /= 2;
    }

    /// <returns>The estimated garbage of the regions that are due, in records.</returns>
    private long ListDue(ulong safePoint, bool isDiskFull)
    {
        _due.Clear();
        _mustListAgain = false;
        var backlog = 0L;
        foreach (var leadership in leaderships.Current)
        {
            if (leadership.Rows is not { } rows)
            {
                _mustListAgain = true;
                continue;
            }
            if (readState(leadership.RegionId) is not { } state)
                continue;
            var stats = MvccStatsUpdates.Of(state);
            var garbage = stats.GarbageAt(safePoint);
            var isCheap = rows <= FewRows || rows <= garbage * GarbageRatio;
            var isDue = isCheap || isDiskFull || IsOverdue(stats, safePoint);
            if (garbage == 0 || !(isDue || MayBeLarge(leadership.RegionId, garbage)))
                continue;
            // Garbage that only may be large is no reason to throttle writers.
            var removed = (long)(_walks.GetValueOrDefault(leadership.RegionId)?.Removed ?? 0);
            backlog += isDue ? Math.Clamp(garbage - removed, 0, rows) : 0;
            if (!_walks.ContainsKey(leadership.RegionId))
                _due.Enqueue(leadership.RegionId, stats.OldestTs);
        }
        return backlog;
    }

    /// <summary>
    /// Returns whether the garbage is worth collecting if it consists of the region's largest rows. Nobody knows that
    /// without reading them. A region has no recent size scan only while much of it changes.
    /// </summary>
    private bool MayBeLarge(ulong regionId, long garbage) =>
        readRowsOfPart(regionId) is not { } rows || garbage * GarbageRatio >= rows * SizeScanResult.Parts;

    private static bool IsOverdue(MvccStats stats, ulong safePoint) =>
        TimestampLayout.Physical((long)(safePoint - stats.OldestTs)) >= _maxDelay.TotalMilliseconds;
}

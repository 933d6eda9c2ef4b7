using System.Numerics;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Operators;

/// <summary>
/// Decides which regions are split before they have reached the stores' own limits. A transaction within one region
/// commits in one phase, so a region stays whole until its data or its load has to be spread over more stores. Not
/// durable. Compare the phases of YugabyteDB's automatic tablet splitting.
/// </summary>
/// <param name="storeLimits">The size at which stores split a region by themselves.</param>
/// <param name="choosesSize">False if an operator has set that size.</param>
internal sealed class SplitPolicy(RegionLimits storeLimits, bool choosesSize)
{
    /// <summary>With this many full regions on each store, the stores differ by at most an eighth.</summary>
    private const int RegionsPerStore = 8;

    /// <summary>A store needs room for a whole snapshot, beside the rows that it replaces.</summary>
    private const int RegionsPerDisk = 16;

    private const uint BusyCpuPercent = 75;
    private const uint IdleCpuPercent = 40;

    /// <summary>If a region has less of its store's load, moving some leaders is enough.</summary>
    private const double MinLoadShare = 2.0 / 3;

    /// <summary>A split can't be undone. Stores seem small to a new PD until their leaders have reported.</summary>
    private static readonly TimeSpan _confirmationTime = TimeSpan.FromSeconds(30);

    private readonly RegionLimits _storeLimits = storeLimits;
    private TimeSpan _confirmedAt;
    private TimeSpan _raisedAt;

    /// <summary>The size at which regions are split now.</summary>
    public RegionLimits Limits { get; private set; } = storeLimits;

    /// <summary>
    /// Merges stay below these limits. They are half of the <see cref="Limits"/>, which may drop by that much at any
    /// time, but at least the lowest ones. They rise only when the limits have lasted for split-merge-interval.
    /// </summary>
    public RegionLimits MergeLimits { get; private set; } = LowestOf(storeLimits, choosesSize);

    /// <summary>TiDB divides scans, statistics and index builds by regions, so it needs small ones.</summary>
    public bool HasTidb { get; set; }

    /// <summary>Derives <see cref="Limits"/> from the stores and their data.</summary>
    public void Update(ClusterView view, uint clusterVersion)
    {
        if (!choosesSize)
            return;
        // After a downgrade, a store would stop the writes of a large region until it has split it.
        var mayGrow = clusterVersion >= ClusterVersions.Second && !HasTidb;
        var limits = mayGrow
            ? RegionLimits.Of(ChooseBytes(view)).AtMost(_storeLimits)
            : LowestOf(_storeLimits, choosesSize);
        if (limits.Bytes < Limits.Bytes)
            _confirmedAt = view.Now + _confirmationTime;
        // The limits may drop by far more when a store returns.
        if (limits.Bytes > Limits.Bytes || view.Stores.All.Any(store => IsAbsent(store.Id, view)))
            _raisedAt = view.Now;
        Limits = limits;
        var half = RegionLimits.Of(Math.Max(limits.Bytes / 2, RegionLimits.Smallest.Bytes)).AtMost(_storeLimits);
        MergeLimits = view.Now - _raisedAt >= view.Config.SplitMergeInterval ? half : half.AtMost(MergeLimits);
    }

    /// <returns>Null if the region stays whole.</returns>
    public EarlySplit? Check(TrackedRegion info, ClusterView view)
    {
        // A new replica would get the rows of all parts.
        if (info.Leader is null || view.Operators.Find(info.Id) is not null)
            return null;
        if (view.Now >= _confirmedAt && Exceeds(info, view, times: 1))
            return new EarlySplit { Bytes = Limits.Bytes, Rows = Limits.Rows };
        return IsBottleneck(info, info.Leader.StoreId, view) ? new EarlySplit { IsHot = true } : null;
    }

    /// <summary>Returns whether the region is so large that only its parts should move.</summary>
    public bool MustSplitFirst(TrackedRegion info, ClusterView view) => Exceeds(info, view, times: 2);

    private static RegionLimits LowestOf(RegionLimits storeLimits, bool choosesSize) =>
        choosesSize ? storeLimits.AtMost(RegionLimits.Smallest) : storeLimits;

    private static bool IsAbsent(ulong storeId, ClusterView view) =>
        !view.Stores.IsRemoved(storeId) && view.Stores.IsDown(storeId, view.Now);

    private static long ChooseBytes(ClusterView view)
    {
        var stores = view.UpStores.ToList();
        var smallestDisk = stores
            .Select(id => view.Stores.StatsOf(id)?.Capacity ?? 0)
            .Where(capacity => capacity > 0)
            .DefaultIfEmpty(ulong.MaxValue)
            .Min();
        var bytes = smallestDisk / RegionsPerDisk;
        // A lone node wants no number of replicas, and has nothing to balance.
        if (stores.Count > Math.Max(view.GeneralVoterFit.Wanted, 1))
            bytes = Math.Min(bytes, (ulong)view.MeanStoreSize / RegionsPerStore);
        // Powers of two change rarely, and each change makes leaders scan their regions again.
        return Math.Max(1L << BitOperations.Log2(bytes), RegionLimits.Smallest.Bytes);
    }

    private static bool IsBottleneck(TrackedRegion info, ulong leader, ClusterView view) =>
        info.IsBusy
        && view.Stores.StatsOf(leader) is { CpuPercent: >= BusyCpuPercent }
        && info.LeaderLoad >= MinLoadShare * view.Regions.On(leader).LeaderLoad
        && info.Voters.Any(id =>
            view.Stores.StatsOf(id) is { CpuPercent: <= IdleCpuPercent } && view.CheckCanLead(id, info).Length == 0
        );

    private bool Exceeds(TrackedRegion info, ClusterView view, ulong times) =>
        Limits != _storeLimits
        && info.IsSizeKnown
        && Limits.AreReachedBy(
            (long)(info.Statistics.ApproximateSize / times),
            (long)(info.Statistics.ApproximateKeys / times)
        )
        && view.Stores.StatsOf(info.Leader?.StoreId ?? 0) is { FollowsSplitSize: true };
}

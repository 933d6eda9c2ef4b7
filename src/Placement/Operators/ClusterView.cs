using Google.Protobuf;
using TiKvActors.Placement.Rules;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Placement.Operators;

/// <summary>The leaders that schedulers have assigned to, or keep away from, certain stores.</summary>
internal sealed class LeaderConstraints
{
    /// <summary>The stores that must not lead regions, with the reason.</summary>
    public Dictionary<ulong, string> Evicted { get; } = [];

    /// <summary>The stores that lead as many regions as possible.</summary>
    public HashSet<ulong> Granted { get; } = [];
}

/// <summary>
/// The state of the cluster, as a checker or scheduler needs it for one decision. The scores include the changes that
/// running operators will make.
/// </summary>
/// <param name="expected">The changes by the running operators; null to compute them on demand.</param>
internal sealed class ClusterView(
    StoreTable stores,
    RegionTable regions,
    OperatorTable operators,
    StoreLimits limits,
    SchedulingConfig config,
    PlacementRules placement,
    RequiredSplitKeys boundaries,
    ReplicaHealth health,
    CopysetTable copysets,
    SplitPolicy splits,
    LeaderConstraints rules,
    HashSet<string> wellPlaced,
    TimeSpan now,
    OperatorInfluence? expected = null
)
{
    /// <summary>A new PD counts all stores as up at first, even those that have stopped with its predecessor.</summary>
    private const string NotHeardFrom = "this PD has not heard from it yet";

    /// <summary>A store with less than this fraction of its capacity available gets no peers at all.</summary>
    private const double FullRatio = 0.05;

    /// <summary>A disk that others have filled is not short of space with this much, if the store can double.</summary>
    private const ulong AmpleBytes = 5UL << 30;

    /// <summary>The score of a store that is not empty but has weight 0. Short enough to be read in messages.</summary>
    public const double HighestScore = 1e12;

    private OperatorInfluence? _expected = expected;
    private double? _meanCapacity;
    private double? _meanLeaderScore;
    private double? _meanRegionScore;
    private double? _meanPeerSize;
    private double? _meanStoreSize;
    private double? _meanWrites;
    private double? _meanQuietWrites;

    public StoreTable Stores => stores;

    public RegionTable Regions => regions;

    public OperatorTable Operators => operators;

    public ReplicaHealth Health => health;

    public CopysetTable Copysets => copysets;

    public SplitPolicy Splits => splits;

    public SchedulingConfig Config => config;

    public LeaderConstraints Rules => rules;

    /// <summary>
    /// The ranges in which no region may move. Null for evictions and for operators that a user adds.
    /// </summary>
    public PausedRanges? Pauses { get; init; }

    /// <summary>
    /// Caches the sets of stores that are known to be optimally isolated. Many regions have the same stores, and each
    /// of them is checked at each heartbeat.
    /// </summary>
    public HashSet<string> WellPlaced => wellPlaced;

    public TimeSpan Now => now;

    public IEnumerable<ulong> UpStores => stores.All.Where(s => stores.IsUp(s.Id, now)).Select(s => s.Id);

    public bool IsUp(ulong storeId) => stores.IsUp(storeId, now);

    public bool HasLiveLeader(TrackedRegion info) => info.Leader is { } leader && stores.IsAlive(leader.StoreId, now);

    /// <summary>Returns the number of leaders divided by the store's weight.</summary>
    /// <param name="change">Leaders to add to the number.</param>
    public double LeaderScore(ulong storeId, double change = 0) =>
        Score(
            regions.On(storeId).Leaders.Count + Expected(storeId).Leaders + change,
            stores.PolicyOf(storeId).LeaderWeight
        );

    /// <summary>
    /// Returns the size of the regions in MiB, divided by the store's weight and its capacity in proportion to the
    /// mean.
    /// </summary>
    /// <param name="change">Bytes to add to the size.</param>
    public double RegionScore(ulong storeId, double change = 0) =>
        Score((regions.On(storeId).Size + Expected(storeId).Size + change) / (1 << 20), ShareOf(storeId));

    /// <summary>Like <see cref="RegionScore"/>, but with the number of peers instead of their size.</summary>
    /// <param name="change">Peers to add to the number.</param>
    public double PeerScore(ulong storeId, double change) =>
        Score(regions.PeersOn(storeId) + Expected(storeId).Peers + change, ShareOf(storeId));

    /// <summary>The mean size in bytes of the peers on the stores that are up.</summary>
    public double MeanPeerSize =>
        _meanPeerSize ??= UpStores.Sum(id => (double)regions.On(id).Size) / Math.Max(1, UpStores.Sum(regions.PeersOn));

    /// <summary>The mean size in bytes of all peers on a store that is up.</summary>
    public double MeanStoreSize =>
        _meanStoreSize ??= UpStores.Select(id => (double)regions.On(id).Size).DefaultIfEmpty().Average();

    /// <summary>The mean write load of the stores that are up.</summary>
    public double MeanWrites => _meanWrites ??= Mean(id => regions.On(id).Writes);

    /// <summary>
    /// The mean <see cref="LeaderScore"/> of the stores that are up. Stores with the weight 0 don't count.
    /// </summary>
    public double MeanLeaderScore => _meanLeaderScore ??= Mean(id => LeaderScore(id));

    /// <summary>
    /// The mean <see cref="RegionScore"/> of the stores that are up. Stores with the weight 0 don't count.
    /// </summary>
    public double MeanRegionScore => _meanRegionScore ??= Mean(id => RegionScore(id));

    /// <summary>Returns the store's expected write load, including the cold regions that balancing will move.</summary>
    public double ExpectedWrites(ulong storeId)
    {
        var writes = regions.On(storeId).Writes;
        if (operators.Count(ScheduleLimitKind.Region) == 0 || MeanRegionScore == 0 || ShareOf(storeId) == 0)
            return writes;
        _meanQuietWrites ??= Mean(id => regions.On(id).QuietWrites);
        var missingPart = 1 - (RegionScore(storeId) / MeanRegionScore);
        return Math.Max(0, writes + (missingPart * _meanQuietWrites.Value));
    }

    private double Mean(Func<ulong, double> score) =>
        UpStores.Select(score).Where(s => s < HighestScore).DefaultIfEmpty(0).Average();

    /// <summary>Returns the store's region weight times its capacity in proportion to the mean.</summary>
    public double ShareOf(ulong storeId) =>
        stores.PolicyOf(storeId).RegionWeight
        * (stores.StatsOf(storeId) is { Capacity: > 0 and var capacity } ? capacity / MeanCapacity : 1);

    private static double Score(double amount, double share)
    {
        if (share > 0)
            return Math.Clamp(amount / share, -HighestScore, HighestScore);
        if (amount > 0)
            return HighestScore;
        return 0;
    }

    private double MeanCapacity =>
        _meanCapacity ??= UpStores
            .Select(id => (double)(stores.StatsOf(id)?.Capacity ?? 0))
            .Where(c => c > 0)
            .DefaultIfEmpty(1)
            .Average();

    private (double Leaders, double Peers, double Size) Expected(ulong storeId) => Influence.On(storeId);

    private OperatorInfluence Influence => _expected ??= new OperatorInfluence(operators, regions);

    /// <inheritdoc cref="OperatorInfluence.PlannedOn"/>
    public int PlannedPeers(ulong storeId) => Influence.PlannedOn(storeId);

    // ---- Whether a store can get peers and leaders

    /// <summary>Returns why the store can't get a new peer to balance the cluster; empty if it can.</summary>
    public string CheckCanAddPeer(ulong storeId, Region region, ulong size, bool isBalancing = false)
    {
        if (region.HasPeerOn(storeId))
            return "it has a peer of the region";
        if (CheckAcceptsPeers(storeId) is { Length: > 0 } reason)
            return reason;
        return CheckStoreLimit(storeId, size, isBalancing);
    }

    /// <summary>Returns why the store gets no new peers at all to balance the cluster; empty if it does.</summary>
    public string CheckAcceptsPeers(ulong storeId)
    {
        if (!IsUp(storeId))
            return "it is not up";
        if (stores.LastSeenAt(storeId) is null)
            return NotHeardFrom;
        if (config.AwaitsStores)
            return "no data spreads before there are enough stores to replicate it";
        if (stores.StatsOf(storeId) is { Damage.Length: > 0 })
            return "it has a damaged file";
        if (stores.IsDegraded(storeId))
            return "it is degraded";
        if (stores.PolicyOf(storeId).RegionWeight <= 0)
            return "its region weight is 0";
        if (IsFull(storeId) || IsShortOfSpace(storeId, 1 - config.LowSpaceRatio))
            return $"only {FreeRatio(storeId):P0} of its disk is available";
        return "";
    }

    /// <summary>Returns why the store has to wait for its next new peer; empty if it doesn't have to.</summary>
    public string CheckStoreLimit(ulong storeId, ulong size, bool isBalancing = false)
    {
        if (!limits.Allows(storeId, LimitOf(storeId), size, now))
            return $"store {storeId} gets only {LimitOf(storeId):0.##} new peers per minute";
        var window = StoreLimits.WindowOf(stores.StatsOf(storeId), isBalancing);
        if (StoreLimits.CostOf(size) > 0 && limits.IncomingBytes(storeId) >= window)
            return $"store {storeId} is still receiving other peers";
        return "";
    }

    public void CountNewPeer(RegionOperator adding, ulong size) =>
        limits.Take(adding, LimitOf(adding.CountedStore), size, now);

    private double LimitOf(ulong storeId) => stores.PolicyOf(storeId).Limit ?? config.StoreLimit;

    public bool IsFull(ulong storeId) => IsShortOfSpace(storeId, FullRatio);

    private bool IsShortOfSpace(ulong storeId, double ratio) =>
        FreeRatio(storeId) < ratio
        && stores.StatsOf(storeId) is { } stats
        && stats.Available < Math.Max(stats.UsedSize, AmpleBytes);

    /// <summary>
    /// Returns why a full disk keeps the region from having a peer on each of these stores, and how to fix it; empty if
    /// none does.
    /// </summary>
    public string CheckDiskSpace(Region region, IEnumerable<ulong> storeIds)
    {
        var full = storeIds.FirstOrDefault(id => IsFull(id) && !region.HasPeerOn(id));
        return full != 0
            ? $"the disk of store {full} is full, so it takes no new replicas: "
                + "free some space there, or use another store"
            : "";
    }

    /// <summary>
    /// Returns why a full disk keeps the region from moving to the stores of the target for a merge; empty if none
    /// does.
    /// </summary>
    public string CheckDiskSpace(Region region, Region target) => CheckDiskSpace(region, target.StoreIds());

    /// <summary>Names one of these stores that is degraded, and has no voter of the region; empty if none.</summary>
    public string CheckNewVoters(Region region, IEnumerable<ulong> storeIds)
    {
        var degraded = storeIds.FirstOrDefault(id =>
            stores.IsDegraded(id) && region.PeerOn(id) is null or { Role: PeerRole.Learner }
        );
        return degraded == 0 ? "" : $"store {degraded} is degraded";
    }

    /// <summary>Returns the available fraction of the store's capacity; 1 if unknown.</summary>
    public double FreeRatio(ulong storeId) =>
        stores.StatsOf(storeId) is { Capacity: > 0 } stats ? (double)stats.Available / stats.Capacity : 1;

    /// <summary>Returns why the store can't lead the region; empty if it can.</summary>
    /// <param name="isRequested">True if an administrator has chosen the store. It may then have just returned.</param>
    public string CheckCanLead(ulong storeId, TrackedRegion info, bool isRequested = false)
    {
        if (CheckLeaderEligible(storeId, info) is { Length: > 0 } reason)
            return reason;
        if (!isRequested && stores.LastSeenAt(storeId) is null)
            return NotHeardFrom;
        if (!isRequested && stores.HasJustReturned(storeId, now))
            return "it has only just returned";
        var applied = RulesOf(info.Region);
        if (!applied.PreferLeaders)
            return "";
        var better = info.Voters.FirstOrDefault(id =>
            LeaderRank(id, applied) < LeaderRank(storeId, applied)
            && CheckLeaderEligible(id, info).Length == 0
            && (id == info.Leader?.StoreId || !stores.HasJustReturned(id, now))
        );
        return better == 0 ? "" : $"the placement rules prefer store {better}";
    }

    /// <inheritdoc cref="RegionRules.LeaderRank"/>
    public int LeaderRank(ulong storeId, RegionRules applied) => applied.LeaderRank(storeId, stores);

    private string CheckLeaderEligible(ulong storeId, TrackedRegion info)
    {
        if (!IsUp(storeId))
            return "it is not up";
        if (info.Region.PeerOn(storeId) is not { Role: PeerRole.Voter } peer)
            return "it has no voter of the region";
        if (info.IsPending(peer))
            return "its peer has not caught up";
        if (health.IsUnhealthy(peer))
            return "its replica has to be replaced";
        if (rules.Evicted.TryGetValue(storeId, out var reason))
            return reason;
        if (stores.PolicyOf(storeId).LeaderWeight <= 0)
            return "its leader weight is 0";
        return "";
    }

    // ---- Placement rules

    public bool IsLeaderMovable(TrackedRegion info) => CheckLeaderMovable(info).Length == 0;

    /// <summary>
    /// Returns why no scheduler can transfer the region's leader now; empty if one can. A transfer needs only the old
    /// and the new leader, so the state of the other peers doesn't matter.
    /// </summary>
    public string CheckLeaderMovable(TrackedRegion info)
    {
        if (!HasLiveLeader(info))
            return "its leader has not reported";
        if (Operators.Find(info.Id) is { } running)
            return $"an operator of {running.Goal.Kind} is running";
        // Another leader would show clients other data, and a move of peers could delete the only right replica.
        if (health.FindingOf(info.Id) is { } finding)
            return ReplicaHealth.Describe(finding);
        if (info.Region.IsJoint())
            return "its peers are changing";
        if (Pauses?.Overlaps(info.Region, Now) == true)
            return "TiDB is writing an index or a table there";
        return "";
    }

    /// <summary>Returns whether the region's peers may move or merge now.</summary>
    public bool IsMovable(TrackedRegion info) => CheckMovable(info).Length == 0;

    public string CheckMovable(TrackedRegion info)
    {
        if (CheckLeaderMovable(info) is { Length: > 0 } reason)
            return reason;
        if (health.UnhealthyOf(info.Region) is [var unhealthy, ..])
            return $"its replica on store {unhealthy.StoreId} has to be replaced";
        if (Operators.Merges.FirstOrDefault(o => o.Goal.MergeInto == info.Id) is { } merge)
            return $"region {merge.Goal.RegionId} merges into it";
        if (info.Pending.Count > 0)
            return $"its peer on store {info.Pending[0].StoreId} has not caught up";
        var others = info.Region.Peers.Count(p => p.Role != PeerRole.Voter);
        if (others > 0 && others != WantedLearners(info).Count)
            return "its peers are changing";
        if (info.Region.Peers.FirstOrDefault(p => Stores.MustEvacuate(p.StoreId, Now)) is { } left)
            return $"it has to leave store {left.StoreId}";
        if (splits.MustSplitFirst(info, this))
            return $"it is split first, into parts below {splits.Limits.Bytes >> 20} MiB";
        return "";
    }

    public RegionRules RulesOf(Region region) => placement.Of(region);

    /// <summary>Returns whether PD splits regions at this region key, so that they must not merge across it.</summary>
    public bool IsBoundary(ByteString key) => boundaries.Contains(key);

    public RuleFit VoterFit(Region region) => new(RulesOf(region).Voters, stores, config);

    /// <summary>The fit of the voters of those keys that have no rules of their own.</summary>
    public RuleFit GeneralVoterFit => new(placement.General.Voters, stores, config);

    public RuleFit LearnerFit(Region region) => new(RulesOf(region).Learners, stores, config);

    /// <summary>
    /// Returns the voter rules and the other voters' stores if the store has a voter; else the same for learners.
    /// </summary>
    public (RuleFit Fit, List<ulong> Others) RoleOf(TrackedRegion info, ulong storeId) =>
        info.Voters.Contains(storeId)
            ? (VoterFit(info.Region), [.. info.Voters.Where(id => id != storeId)])
            : (LearnerFit(info.Region), [.. info.Learners.Where(id => id != storeId)]);

    /// <summary>
    /// Returns the stores whose learners the region should have by its rules. Other learners are about to become
    /// voters, or are left over from a move.
    /// </summary>
    public List<ulong> WantedLearners(TrackedRegion info)
    {
        var fit = LearnerFit(info.Region);
        if (fit.Wanted == 0)
            return [];
        var goal = operators.Find(info.Id)?.Goal;
        var usable = info
            .Region.Peers.Where(p =>
                p.Role == PeerRole.Learner
                && goal?.Stores.Contains(p.StoreId) != true
                && !stores.MustEvacuate(p.StoreId, now)
                && !health.IsUnhealthy(p)
            )
            .OrderBy(info.IsPending)
            .ThenBy(p => IsLeaving(p.StoreId))
            .Select(p => p.StoreId);
        return [.. fit.Keep(usable).Take(fit.Wanted)];

        // A voter that moves to another store becomes a learner before it is removed. A learner that moves stays until
        // the new one has caught up.
        bool IsLeaving(ulong storeId) =>
            goal is not null && goal.OriginalStores.Contains(storeId) && !goal.Learners.Contains(storeId);
    }
}

using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Placement.Tables;

/// <summary>
/// A region as its leader last reported it. <see cref="Leader"/> is null until a leader has reported. Only
/// <see cref="RegionTable"/> changes the properties of the regions in it.
/// </summary>
internal sealed record TrackedRegion(Region Region, Peer? Leader, ulong Term)
{
    private const double MaxScale = 1000;

    private static readonly RegionStatistics _none = new();

    public Region Region { get; set; } = Region;

    public ulong Id => Region.Id;

    public Peer? Leader { get; set; } = Leader;

    public ulong Term { get; set; } = Term;

    /// <summary>
    /// The leader, unless it has been removed from the region since it reported. Clients require one of the peers.
    /// </summary>
    public Peer? LeaderAmongPeers => Region.Peers.FirstOrDefault(p => p.Id == Leader?.Id);

    /// <summary>The size of the region, and its load in the leader's last heartbeat interval.</summary>
    public RegionStatistics Statistics { get; set; } = _none;

    /// <summary>
    /// The version of the region's epoch for which <see cref="Statistics"/> were reported; 0 if none were reported
    /// since PD started.
    /// </summary>
    public ulong MeasuredVersion { get; set; }

    /// <summary>Whether the size is that of the region's current range.</summary>
    public bool IsSizeKnown => MeasuredVersion == Region.RegionEpoch.Version;

    /// <summary>Peers that the leader cannot append to yet.</summary>
    public IReadOnlyList<Peer> Pending { get; set; } = [];

    /// <summary>
    /// The stores of the region's voters, without those that a joint change is demoting. Learners are not balanced.
    /// </summary>
    public IEnumerable<ulong> Voters => Region.Peers.Where(RegionTable.Votes).Select(p => p.StoreId);

    /// <summary>The stores that have a learner.</summary>
    public IEnumerable<ulong> Learners => Region.Peers.Where(p => p.Role == PeerRole.Learner).Select(p => p.StoreId);

    /// <summary>
    /// The size in bytes that counts when PD balances the stores. Empty regions count, too, because each of them has a
    /// cost.
    /// </summary>
    public ulong BalancedSize => Math.Max(Statistics.ApproximateSize, RegionTable.SmallestSize);

    /// <summary>The cost of the reads per second that the leader serves: bytes, and 1 KiB for each request.</summary>
    public double ReadLoad { get; set; }

    /// <summary>
    /// The cost of the writes per second that each replica executes: bytes, and 1 KiB for each request.
    /// </summary>
    public double WriteLoad { get; set; }

    /// <summary>The load of the leader, which serves the reads and evaluates the writes.</summary>
    public double LeaderLoad => ReadLoad + WriteLoad;

    public bool HasLoad => ReadLoad > 0 || WriteLoad > 0;

    /// <summary>Whether the load is high enough for a move of the region to make a difference.</summary>
    public bool IsBusy => ReadLoad >= RegionTable.SmallestLoad || WriteLoad >= RegionTable.SmallestLoad;

    /// <summary>Scales a time limit that suits a region of the smallest split size to this one.</summary>
    public TimeSpan Scale(TimeSpan limit) =>
        limit * Math.Clamp((double)BalancedSize / RegionLimits.Smallest.Bytes, 1, MaxScale);

    public bool IsPending(Peer peer) => Pending.Any(p => p.Id == peer.Id);
}

/// <summary>The regions that have a peer on one store, with their total size and load.</summary>
internal sealed class StoreRegionStats
{
    public RandomIdSet Peers { get; } = new();

    public RandomIdSet Leaders { get; } = new();

    /// <summary>
    /// Those of <see cref="Leaders"/> whose heartbeats PD needs even if they don't change: it has steps to decide or to
    /// repeat for them, or their load has yet to decay.
    /// </summary>
    public RandomIdSet Unsettled { get; } = new();

    /// <summary>The sum of <see cref="TrackedRegion.BalancedSize"/>.</summary>
    public long Size { get; set; }

    /// <summary>The part of <see cref="Size"/> of the regions that the store leads.</summary>
    public long LeadersSize { get; set; }

    /// <summary>The sum of <see cref="TrackedRegion.LeaderLoad"/> of the regions that the store leads.</summary>
    public double LeaderLoad { get; set; }

    /// <summary>The sum of <see cref="TrackedRegion.WriteLoad"/> of all regions with a peer on the store.</summary>
    public double Writes { get; set; }

    /// <summary>The part of <see cref="Writes"/> of the regions that are not busy.</summary>
    public double QuietWrites { get; set; }
}

/// <summary>
/// The regions by start key, without overlaps. The regions' Raft groups decide about ranges and peers; this table only
/// follows their heartbeats, which may arrive late and in any order. So a report counts only if no overlapping region
/// is known with a newer epoch. Compare PD's pkg/core/region.go.
/// </summary>
internal sealed class RegionTable
{
    // Invariant: neighbours do not overlap; gaps are possible.
    private readonly SortedRegions _byStart = new();
    private readonly Dictionary<ulong, TrackedRegion> _byId = [];
    private readonly Dictionary<ulong, StoreRegionStats> _stores = [];
    private readonly HashSet<ulong> _busy = [];

    /// <summary>The number of regions for each number of voters.</summary>
    private readonly Dictionary<int, int> _voters = [];

    /// <summary>The number of neighbours in <see cref="_byStart"/> without a gap between them.</summary>
    private int _adjacentPairs;

    /// <summary>Regions below this size in bytes count as empty.</summary>
    public const ulong SmallestSize = 1 << 20;

    /// <summary>Regions below this load are never worth a move on their own.</summary>
    public const double SmallestLoad = 64 << 10;

    /// <summary>The cost of a request, in addition to its bytes.</summary>
    private const double RequestCost = 1024;

    public int Count => _byStart.Count;

    /// <summary>Grows whenever the size or the range of a region changes.</summary>
    public long SizesVersion { get; private set; }

    internal IEnumerable<TrackedRegion> All => _byStart.From(ByteString.Empty);

    internal StoreRegionStats On(ulong storeId)
    {
        if (!_stores.TryGetValue(storeId, out var load))
            _stores[storeId] = load = new StoreRegionStats();
        return load;
    }

    /// <inheritdoc cref="StoreRegionStats.Unsettled"/>
    public IEnumerable<ulong> UnsettledOn(ulong storeId) => _stores.GetValueOrDefault(storeId)?.Unsettled.All ?? [];

    public int PeersOn(ulong storeId) => On(storeId).Peers.Count;

    /// <summary>Returns whether the peer is a voter, and stays one when a joint change ends.</summary>
    public static bool Votes(Peer peer) => peer.Role is PeerRole.Voter or PeerRole.IncomingVoter;

    public static int VotersOf(Region region) => region.Peers.Count(Votes);

    public int CountWithFewerVoters(uint count) => _voters.Where(v => v.Key < count).Sum(v => v.Value);

    /// <summary>How many regions have a leader that has reported.</summary>
    public int CountWithLeader => _stores.Values.Sum(s => s.Leaders.Count);

    internal IEnumerable<TrackedRegion> Busy => _busy.Select(id => _byId[id]);

    /// <summary>Whether every key belongs to a known region. If not, some regions have not reported yet.</summary>
    public bool CoversAllKeys =>
        _byStart is { First.Region.StartKey.IsEmpty: true, Last.Region.EndKey.IsEmpty: true }
        && _adjacentPairs == _byStart.Count - 1;

    internal TrackedRegion? Find(ulong regionId) => _byId.GetValueOrDefault(regionId);

    internal TrackedRegion? FindByKey(ByteString key) =>
        _byStart.AtOrBefore(key) is { } info && KeyRanges.Contains(info.Region, key) ? info : null;

    /// <summary>The region left of the one that holds <paramref name="key"/>; null if none or a gap.</summary>
    internal TrackedRegion? FindPrevious(ByteString key) =>
        FindByKey(key) is { } info && _byStart.Before(info.Region.StartKey) is { } left && Adjacency(left, info) == 1
            ? left
            : null;

    /// <summary>Returns the region that holds the key, and all after it.</summary>
    internal IEnumerable<TrackedRegion> From(ByteString key) =>
        _byStart
            .From(key)
            .SkipWhile(info => !info.Region.EndKey.IsEmpty && KeyRanges.Compare(info.Region.EndKey, key) <= 0);

    /// <param name="endKey">Exclusive; empty means unbounded.</param>
    /// <param name="limit">0 or less means all.</param>
    internal List<TrackedRegion> Scan(ByteString startKey, ByteString endKey, int limit)
    {
        var found = new List<TrackedRegion>();
        foreach (var info in From(startKey))
        {
            if (
                (!endKey.IsEmpty && KeyRanges.Compare(info.Region.StartKey, endKey) >= 0)
                || (limit > 0 && found.Count == limit)
            )
                break;
            found.Add(info);
        }

        return found;
    }

    /// <summary>
    /// Compares a reported region with the table. <c>Stale</c>: a newer epoch is known and the report must be ignored.
    /// <c>Changed</c>: range or peers differ from what is known. <c>Replaced</c>: the ids of regions whose range the
    /// reported region has taken over.
    /// </summary>
    public (bool Stale, bool Changed, List<ulong> Replaced) CompareReport(Region reported)
    {
        var replaced = new List<ulong>();
        foreach (var overlapping in Scan(reported.StartKey, reported.EndKey, 0))
        {
            if (overlapping.Id == reported.Id)
                continue;
            if (overlapping.Region.RegionEpoch.Version > reported.RegionEpoch.Version)
                return (true, false, []);
            replaced.Add(overlapping.Id);
        }

        if (Find(reported.Id) is not { } known)
            return (false, true, replaced);
        if (IsOlder(reported.RegionEpoch, known.Region.RegionEpoch))
            return (true, false, []);
        return (false, !reported.RegionEpoch.Equals(known.Region.RegionEpoch), replaced);
    }

    /// <summary>
    /// Inserts or updates regions that <see cref="CompareReport"/> did not call stale and that don't overlap one
    /// another. Keeps the leaders and sizes of known regions. All regions of a split have to be put in one call,
    /// because the new regions overlap the old range of the split one.
    /// </summary>
    public void Put(params IReadOnlyList<Region> regions)
    {
        var moved = new List<TrackedRegion>();
        foreach (var region in regions)
        {
            if (Find(region.Id) is not { } known)
            {
                moved.Add(new TrackedRegion(region, null, 0));
            }
            else if (known.Region.StartKey.Equals(region.StartKey) && known.Region.EndKey.Equals(region.EndKey))
            {
                Subtract(known);
                known.Region = region;
                Add(known);
            }
            else
            {
                Remove(region.Id);
                known.Region = region;
                moved.Add(known);
            }
        }

        moved.ForEach(Insert);
    }

    /// <param name="statistics">Null: nothing new is known.</param>
    public void Report(
        ulong regionId,
        Peer leader,
        ulong term,
        RegionStatistics? statistics = null,
        IReadOnlyList<Peer>? pending = null
    )
    {
        var known = _byId[regionId];
        if (term < known.Term)
            return;
        var moves = known.Leader?.StoreId != leader.StoreId;
        if (moves)
            Subtract(known);
        else
            AddLoad(known, -1);
        known.Leader = leader;
        known.Term = term;
        known.Pending = pending ?? [];
        if (statistics is not null)
        {
            var seconds = Math.Max(1, statistics.Millis / 1000.0);
            if (statistics.ApproximateSize != known.Statistics.ApproximateSize)
                SizesVersion++;
            known.Statistics = statistics;
            known.MeasuredVersion = known.Region.RegionEpoch.Version;
            known.ReadLoad = Smooth(
                known.ReadLoad,
                statistics.ReadBytes + RequestCost * statistics.ReadRequests,
                seconds
            );
            known.WriteLoad = Smooth(
                known.WriteLoad,
                statistics.WrittenBytes + RequestCost * statistics.WriteRequests,
                seconds
            );
        }

        if (moves)
            Add(known);
        else
            AddLoad(known, 1);
        Unsettle(known);
    }

    /// <summary>Adds a region to <see cref="StoreRegionStats.Unsettled"/>. Every report does that, too.</summary>
    internal void Unsettle(TrackedRegion info)
    {
        if (info.Leader is { } leader)
            On(leader.StoreId).Unsettled.Add(info.Id);
    }

    internal void Settle(TrackedRegion info)
    {
        if (info.Leader is { } leader)
            On(leader.StoreId).Unsettled.Remove(info.Id);
    }

    /// <summary>
    /// Averages the load with that of the intervals before, so that a short peak moves nothing. The load of an idle
    /// region drops to zero once it is below one request a second.
    /// </summary>
    private static double Smooth(double before, double load, double seconds)
    {
        var average = (before + load / seconds) / 2;
        return load == 0 && average < RequestCost ? 0 : average;
    }

    public void Remove(ulong regionId)
    {
        if (!_byId.Remove(regionId, out var known))
            return;
        SizesVersion++;
        var (left, right) = _byStart.Remove(known);
        _adjacentPairs += Adjacency(left, right) - Adjacency(left, known) - Adjacency(known, right);
        Subtract(known);
    }

    private void Insert(TrackedRegion info)
    {
        _byId.Add(info.Id, info);
        Add(info);
        var (left, right) = _byStart.Insert(info);
        _adjacentPairs += Adjacency(left, info) + Adjacency(info, right) - Adjacency(left, right);
    }

    /// <summary>Returns 1 if the second region begins where the first one ends; otherwise 0.</summary>
    private static int Adjacency(TrackedRegion? left, TrackedRegion? right) =>
        left is not null
        && right is not null
        && !left.Region.EndKey.IsEmpty
        && left.Region.EndKey.Equals(right.Region.StartKey)
            ? 1
            : 0;

    private void Add(TrackedRegion info)
    {
        var voters = VotersOf(info.Region);
        _voters[voters] = _voters.GetValueOrDefault(voters) + 1;
        foreach (var peer in info.Region.Peers)
            On(peer.StoreId).Peers.Add(info.Id);
        if (info.Leader is { } leader)
            On(leader.StoreId).Leaders.Add(info.Id);
        Unsettle(info);
        AddLoad(info, 1);
    }

    private void Subtract(TrackedRegion info)
    {
        _voters[VotersOf(info.Region)]--;
        foreach (var peer in info.Region.Peers)
            On(peer.StoreId).Peers.Remove(info.Id);
        if (info.Leader is { } leader)
            On(leader.StoreId).Leaders.Remove(info.Id);
        Settle(info);
        AddLoad(info, -1);
    }

    /// <summary>Adds the region's size and load to those of its stores, or subtracts them.</summary>
    /// <param name="sign">1 or -1.</param>
    private void AddLoad(TrackedRegion info, int sign)
    {
        foreach (var peer in info.Region.Peers)
        {
            var store = On(peer.StoreId);
            store.Size += sign * (long)info.BalancedSize;
            store.Writes += sign * info.WriteLoad;
            if (!info.IsBusy)
                store.QuietWrites += sign * info.WriteLoad;
        }

        if (info.Leader is { } leader)
        {
            var store = On(leader.StoreId);
            store.LeadersSize += sign * (long)info.BalancedSize;
            store.LeaderLoad += sign * info.LeaderLoad;
        }

        if (!info.IsBusy)
            return;
        if (sign > 0)
            _busy.Add(info.Id);
        else
            _busy.Remove(info.Id);
    }

    private static bool IsOlder(RegionEpoch epoch, RegionEpoch known) =>
        epoch.Version < known.Version || (epoch.Version == known.Version && epoch.ConfVer < known.ConfVer);
}

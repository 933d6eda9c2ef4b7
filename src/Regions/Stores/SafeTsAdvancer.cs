using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions.Peers;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Regions.Stores;

/// <summary>
/// Advances the safe timestamps (resolved-ts) of the regions led by a store. It works in rounds, with one message per
/// store for all regions. In each round PD issues a timestamp T. From then on the leaders here commit only above T,
/// except for transactions that already hold locks. So nothing at or below min(T, oldest lock - 1) is committed after
/// the last applied entry A. Meanwhile the other stores confirm that their peers still follow these leaders. A leader
/// that is elected later gets a later timestamp from PD, and commits above T as well. Once a majority has confirmed, A
/// and its safe timestamp stay valid forever, and the other stores get them with the next round. Rounds run only while
/// reads need safe timestamps, here or on a store whose regions are led here. Single-threaded, deterministic. Compare
/// TiKV's components/resolved_ts/src/advance.rs.
/// </summary>
/// <param name="keepFor">How long rounds continue after the last request for a safe timestamp.</param>
/// <param name="want">
/// Tells another store that safe timestamps are needed here. The other store then calls <see cref="NoteDemand"/>.
/// </param>
/// <param name="resolve">
/// Asks the region's leader on this store, whose response goes to <see cref="Resolved"/>. Idle leaders are not asked.
/// </param>
/// <param name="check">Asks another store, whose response goes to <see cref="Checked"/>.</param>
internal sealed class SafeTsAdvancer(
    ulong storeId,
    ReadProgressTable peers,
    TimeSpan keepFor,
    Action<ulong> want,
    Action<ulong, ulong> resolve,
    Action<ulong, CheckLeaderRequest> check
)
{
    /// <summary>
    /// The maximum number of leaders in one message. Keeps the message well below the maximum frame size.
    /// </summary>
    private const int MaxLeaders = 4096;

    /// <summary>
    /// Rounds for watchers may be more frequent than round trips. So a region gets this long to finish one.
    /// </summary>
    private const long MaxRoundMillis = 700;

    private sealed class Candidate(ReadProgress progress, Region region, ulong term, ulong round)
    {
        public ulong Round => round;

        public ReadProgress Progress => progress;

        public Region Region => region;

        public ulong Term => term;

        public ReadState? State { get; set; }

        /// <summary>The stores whose peers have confirmed that they follow the leader.</summary>
        public HashSet<ulong> Followers { get; } = [];
    }

    private readonly Dictionary<ulong, Candidate> _candidates = [];
    private ulong _round;
    private TimeSpan _askedUntil = TimeSpan.MinValue;
    private TimeSpan _wantedUntil = TimeSpan.MinValue;

    /// <summary>
    /// Called when the next round is due. Tells the leaders' stores if safe timestamps are needed here.
    /// </summary>
    /// <returns>
    /// Whether to start a round. If so, the caller gets a timestamp from PD and calls <see cref="Begin"/>.
    /// </returns>
    public bool Tick(TimeSpan now)
    {
        if (peers.TakeDemand())
            _askedUntil = now + keepFor;
        if (now < _askedUntil)
        {
            NoteDemand(now);
            foreach (var store in peers.LeaderStores.Where(s => s != 0 && s != storeId))
                want(store);
        }

        return now < _wantedUntil;
    }

    /// <summary>Keeps rounds running, because this store or another one needs safe timestamps.</summary>
    public void NoteDemand(TimeSpan now) => _wantedUntil = now + keepFor;

    /// <summary>Starts a round. Regions that the last round has not finished are included again.</summary>
    /// <param name="timestamp">A timestamp that PD has issued for this round.</param>
    /// <param name="only">The regions that watchers wait for. Null: all regions.</param>
    public void Begin(ulong timestamp, IEnumerable<ulong>? only = null)
    {
        if (timestamp <= _round)
            return;
        _round = timestamp;
        if (only is null)
            _candidates.Clear();
        var requests = new SortedDictionary<ulong, CheckLeaderRequest>();
        foreach (var regionId in only ?? peers.LedRegions)
        {
            if (peers.Find(regionId) is not { } progress || progress.AsLeader() is not (var region, var leader))
                continue;
            if (
                _candidates.TryGetValue(regionId, out var open)
                && open.Term == leader.Term
                && TimestampLayout.Physical((long)(timestamp - open.Round)) < MaxRoundMillis
            )
                continue;
            var candidate = new Candidate(progress, region, leader.Term, timestamp);
            _candidates[regionId] = candidate;
            var state = progress.ResolveIdle(timestamp);
            if (state is null)
                resolve(regionId, timestamp);
            else
                Accept(regionId, candidate, state);
            foreach (var peer in region.Peers)
            {
                if (peer.StoreId != storeId)
                    Add(requests, peer.StoreId, leader);
            }
        }

        foreach (var (store, request) in requests)
            check(store, request);
    }

    private void Add(SortedDictionary<ulong, CheckLeaderRequest> requests, ulong store, LeaderInfo leader)
    {
        if (!requests.TryGetValue(store, out var request))
            requests.Add(store, request = new CheckLeaderRequest { Ts = _round });
        request.Regions.Add(leader);
        if (request.Regions.Count < MaxLeaders)
            return;
        requests.Remove(store);
        check(store, request);
    }

    /// <param name="limit">The applier's response.</param>
    public void Resolved(ResolveTsRequest query, ReadState limit)
    {
        if (
            !_candidates.TryGetValue(query.RegionId, out var candidate)
            || candidate.Round != query.Timestamp
            || candidate.Term != query.Term
        )
            return;
        candidate.Progress.SetLimit(limit);
        Accept(query.RegionId, candidate, new ReadState(limit) { SafeTs = Math.Min(query.Bound, limit.SafeTs) });
    }

    private void Accept(ulong regionId, Candidate candidate, ReadState state)
    {
        candidate.State = state;
        candidate.Followers.Add(storeId);
        Conclude(regionId, candidate);
    }

    public void Checked(ulong store, CheckLeaderResponse response)
    {
        foreach (var regionId in response.Regions)
        {
            if (
                _candidates.TryGetValue(regionId, out var candidate)
                && candidate.Round == response.Ts
                && candidate.Followers.Add(store)
            )
                Conclude(regionId, candidate);
        }
    }

    private void Conclude(ulong regionId, Candidate candidate)
    {
        if (candidate.State is null || !candidate.Region.IsMajority(p => candidate.Followers.Contains(p.StoreId)))
            return;
        candidate.Progress.Learn(candidate.State);
        _candidates.Remove(regionId);
    }

    /// <summary>
    /// Answers another store's request about its leaders. The request also contains the safe timestamps that the other
    /// store has found for their regions.
    /// </summary>
    public CheckLeaderResponse Respond(CheckLeaderRequest request)
    {
        foreach (var leader in request.Regions)
        {
            if (leader.ReadState is { } state)
                peers.Find(leader.RegionId)?.Learn(state);
        }

        return peers.Check(request);
    }
}

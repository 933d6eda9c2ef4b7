using Google.Protobuf;
using TiKvActors.Placement.Operators;
using TiKvActors.Placement.Requests;
using TiKvActors.Placement.Rules;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using Verdict = TiKvActors.Protocol.RegionVerification.Types.Verdict;

namespace TiKvActors.Placement.Regions;

/// <summary>Lists regions with their problems, and counts the problems of all regions, for administrators.</summary>
internal sealed class RegionInspector(
    StoreTable stores,
    RegionTable regions,
    OperatorTable operators,
    PlacementRuleService rules,
    ReplicaHealth health
)
{
    private const int MaxListed = 10_000;
    private const int MaxSamples = 10;

    /// <summary>
    /// The number of regions that PD examines in one batch for a response. It takes a few milliseconds.
    /// </summary>
    private const int SliceSize = 4096;

    public void List(ListRegionsRequest request, PdCall<ListRegionsResponse> call)
    {
        var limit = request.Limit is 0 or > MaxListed ? MaxListed : (int)request.Limit;
        Func<TrackedRegion, double>? order = request.Order switch
        {
            RegionOrder.BySize => r => r.Statistics.ApproximateSize,
            RegionOrder.ByKeys => r => r.Statistics.ApproximateKeys,
            RegionOrder.ByWrites => r => r.WriteLoad,
            RegionOrder.ByReads => r => r.ReadLoad,
            _ => null,
        };
        var found = new List<TrackedRegion>();
        VisitInSlices(call, request.StartKey, request.EndKey, Visit, Complete, call.Now);

        bool Visit(TrackedRegion info, TimeSpan now)
        {
            if (
                (request.StoreId != 0 && !info.Region.HasPeerOn(request.StoreId))
                || (request.Problem != RegionProblem.NoProblem && !ProblemsOf(info, now).Contains(request.Problem))
            )
            {
                return true;
            }

            found.Add(info);
            if (order is not null && found.Count > limit + SliceSize)
                found = [.. found.OrderByDescending(order).Take(limit + 1)];
            return order is not null || found.Count <= limit;
        }

        void Complete(TimeSpan now)
        {
            call.Response.HasMore = found.Count > limit;
            // Regions that have merged since they were examined are omitted.
            call.Response.Regions.AddRange(
                (order is null ? found.AsEnumerable() : found.OrderByDescending(order))
                    .Take(limit)
                    .Where(r => ReferenceEquals(regions.Find(r.Region.Id), r))
                    .Select(r => Describe(r, now))
            );
        }
    }

    public void Check(CheckRegionsRequest request, PdCall<CheckRegionsResponse> call)
    {
        var counts = new SortedDictionary<RegionProblem, RegionProblemCount>();
        var voterSets = request.WithVoterSets ? new VoterSetCounts() : null;
        VisitInSlices(call, ByteString.Empty, ByteString.Empty, Visit, Complete, call.Now);

        bool Visit(TrackedRegion info, TimeSpan now)
        {
            voterSets?.Add(info);
            foreach (var problem in ProblemsOf(info, now))
            {
                if (!counts.TryGetValue(problem, out var count))
                    counts[problem] = count = new RegionProblemCount { Problem = problem };
                count.Regions++;
                if (operators.Find(info.Id) is null)
                    count.WithoutOperator++;
                if (count.SampleRegionIds.Count < MaxSamples)
                    count.SampleRegionIds.Add(info.Id);
            }

            return true;
        }

        void Complete(TimeSpan now)
        {
            call.Response.Regions = (ulong)regions.Count;
            call.Response.CoversAllKeys = regions.CoversAllKeys;
            call.Response.Problems.AddRange(counts.Values);
            call.Response.AwaitsLeaders = stores.Uptime(now) < stores.DisconnectTime;
            call.Response.VoterSets.AddRange(voterSets?.All ?? []);
        }
    }

    public RegionStatus Describe(TrackedRegion info, TimeSpan now) =>
        new()
        {
            Region = info.Region,
            Leader = info.LeaderAmongPeers,
            Statistics = info.Statistics,
            PendingPeerIds = { info.Pending.Select(p => p.Id) },
            Problems = { ProblemsOf(info, now) },
            Operator = operators.Find(info.Id)?.Describe(now),
        };

    /// <summary>
    /// Visits the regions of a key range. If there are many, the call continues later: PD issues timestamps in between.
    /// </summary>
    /// <param name="visit">Returns whether the response needs further regions.</param>
    /// <param name="last">
    /// The last region of the previous slice. If another one has merged into it since, it comes again.
    /// </param>
    public void VisitInSlices(
        PdCall call,
        ByteString startKey,
        ByteString endKey,
        Func<TrackedRegion, TimeSpan, bool> visit,
        Action<TimeSpan> complete,
        TimeSpan now,
        ulong last = 0
    )
    {
        var slice = regions.Scan(startKey, endKey, SliceSize);
        var wantsMore = slice.TrueForAll(info => info.Id == last || visit(info, now));
        if (wantsMore && slice.Count == SliceSize && slice[^1].Region is { EndKey: { IsEmpty: false } next } region)
            call.Continuation = later => VisitInSlices(call, next, endKey, visit, complete, later, region.Id);
        else
            complete(now);
    }

    private IEnumerable<RegionProblem> ProblemsOf(TrackedRegion info, TimeSpan now)
    {
        var peers = info.Region.Peers;
        var applied = rules.Of(info.Region);
        var voters = RegionTable.VotersOf(info.Region);
        var wantedVoters = rules.CountOf(applied.Voters);
        var learners = peers.Count(p => p.Role == PeerRole.Learner);
        var wantedLearners = rules.CountOf(applied.Learners);
        if (voters < wantedVoters || learners < wantedLearners)
            yield return RegionProblem.MissingPeer;
        if (voters > wantedVoters)
            yield return RegionProblem.ExtraPeer;
        if (peers.Any(p => !stores.IsAlive(p.StoreId, now)))
            yield return RegionProblem.DownPeer;
        if (info.Pending.Count > 0)
            yield return RegionProblem.PendingPeer;
        if (learners > wantedLearners)
            yield return RegionProblem.LearnerPeer;
        if (rules.HasMisplacedPeer(info.Region, applied))
            yield return RegionProblem.MisplacedPeer;
        if (info.Leader is not null && applied.LeaderRank(info.Leader.StoreId, stores) > 0)
            yield return RegionProblem.MisplacedLeader;
        if (peers.Any(p => stores.IsRemoved(p.StoreId)))
            yield return RegionProblem.RemovingPeer;
        if (info.Leader is null || !stores.IsAlive(info.Leader.StoreId, now))
            yield return RegionProblem.NoLeader;
        var finding = health.FindingOf(info.Id);
        if (finding?.Verdict == Verdict.Different)
            yield return RegionProblem.InconsistentPeer;
        if (finding?.Verdict == Verdict.Unreadable || health.UnhealthyOf(info.Region).Any(health.IsDamaged))
            yield return RegionProblem.DamagedPeer;
        if (info.Statistics.ApproximateSize < RegionTable.SmallestSize)
            yield return RegionProblem.EmptyRegion;
    }
}

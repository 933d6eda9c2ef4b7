using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Regions.Stores;

/// <summary>
/// Checks the regions in which one store has a voter: whether these voters have caught up, and whether the regions stay
/// available without them. It uses what the replicas on all stores have just reported, because PD's view can be a
/// heartbeat interval old. The meta group members count as stores with one region.
/// </summary>
internal sealed class ReplicaAvailability
{
    private const int MaxNamed = 5;

    /// <param name="Leader">Null if no replica leads the newest term.</param>
    /// <param name="Serving">The stores whose replica takes part in Raft, and is not about to stop.</param>
    private sealed record RegionReplicas(Region Region, MetaPeer Own, ReplicaReport? Leader, HashSet<ulong> Serving)
    {
        public bool IsUpToDate(MetaPeer peer) =>
            Leader?.LaggingPeerIds.Contains(peer.Id) == false && Serving.Contains(peer.StoreId);
    }

    private readonly List<RegionReplicas> _regions = [];
    private readonly HashSet<ulong> _outOfService;
    private readonly HashSet<ulong> _fullStores;
    private readonly bool _isComplete;

    /// <param name="responses">The responses received, including that store's own.</param>
    public ReplicaAvailability(ulong storeId, IReadOnlyCollection<ReplicaReportsResponse> responses)
    {
        var own = responses.FirstOrDefault(a => a.StoreId == storeId);
        _isComplete = own is { IsComplete: true };
        _outOfService = [.. own?.Replicas.Where(r => r.IsOutOfService).Select(r => r.RegionId) ?? []];
        _fullStores = [.. responses.Where(a => a.IsFull).Select(a => a.StoreId)];
        var reports = responses.SelectMany(a =>
            a.Replicas.Where(r => r.Peers.Count > 0).Select(r => (Store: a, Replica: r))
        );
        foreach (var group in reports.GroupBy(r => r.Replica.RegionId).OrderBy(g => g.Key))
        {
            var term = group.Max(r => r.Replica.Term);
            var leader = group.FirstOrDefault(r => r.Replica.Leads && r.Replica.Term == term).Replica;
            // What only followers on other stores report may be left over from a region that no longer exists.
            var peers = (leader ?? group.FirstOrDefault(r => r.Store.StoreId == storeId).Replica)?.Peers;
            if (peers?.FirstOrDefault(p => p.StoreId == storeId && p.Role != PeerRole.Learner) is not { } voter)
                continue;
            var serving = group.Where(r => !r.Store.IsStopping).Select(r => r.Store.StoreId);
            _regions.Add(
                new RegionReplicas(new Region { Id = group.Key, Peers = { peers } }, voter, leader, [.. serving])
            );
        }
    }

    /// <summary>Whether the leader of every region confirms that the store's voter has caught up.</summary>
    public bool HasCaughtUp => _isComplete && _regions.TrueForAll(r => r.IsUpToDate(r.Own));

    /// <summary>
    /// Describes what the store has to wait for until it has caught up. Omits what waiting doesn't fix: replicas that
    /// are out of service, and regions that can't elect a leader.
    /// </summary>
    public IEnumerable<string> CatchingUp()
    {
        if (!_isComplete)
            yield return "some replicas are still starting";
        var behind = _regions.Where(r => !r.IsUpToDate(r.Own) && !_outOfService.Contains(r.Region.Id)).ToList();
        if (Name(behind.Where(r => r.Leader is not null)) is { } lagging)
            yield return $"this node has not caught up with {lagging}";
        if (
            Name(behind.Where(r => r.Leader is null && r.Region.IsMajority(p => r.Serving.Contains(p.StoreId)))) is
            { } electing
        )
            yield return $"no leader is elected yet for {electing}";
    }

    /// <summary>
    /// Returns why the store should not stop now; nothing if every region keeps a majority of up-to-date voters.
    /// </summary>
    public IEnumerable<string> CheckSafeToStop() =>
        Name(NeedingStore(hasOtherMajority: false)) is { } small
            ? StopDelayReasons().Append($"{small} would have no majority, because there are too few replicas")
            : StopDelayReasons();

    /// <summary>Returns those reasons of <see cref="CheckSafeToStop"/> that waiting can fix.</summary>
    public IEnumerable<string> StopDelayReasons()
    {
        if (!_isComplete)
            yield return "some replicas of the node have not reported their state";
        if (Name(_regions.Where(r => r.Leader is null)) is { } leaderless)
            yield return $"no leader has responded for {leaderless}";
        if (Name(NeedingStore(hasOtherMajority: true)) is { } weakened)
            yield return $"{weakened} would have no majority, because other replicas are down, degraded, full or still catching up";
    }

    /// <summary>Returns the regions that have no majority of healthy, up-to-date voters without the store.</summary>
    /// <param name="hasOtherMajority">
    /// Whether the other voters would be a majority if all of them were up to date.
    /// </param>
    private IEnumerable<RegionReplicas> NeedingStore(bool hasOtherMajority) =>
        _regions.Where(r =>
            r.Leader is not null
            && !QuorumOf(r).Survives([r.Own.StoreId])
            && r.Region.IsMajority(p => p.Id != r.Own.Id) == hasOtherMajority
        );

    private Quorum<ulong> QuorumOf(RegionReplicas replicas)
    {
        var region = replicas.Region;
        var voters = region.Peers.Where(p => p.Role is PeerRole.Voter or PeerRole.IncomingVoter);
        return new([.. voters.Select(p => p.StoreId)], [.. region.OldVoterStores()], id =>
            ConditionOf(region.PeerOn(id)!)
        );

        VoterCondition ConditionOf(MetaPeer peer)
        {
            if (!replicas.Serving.Contains(peer.StoreId))
                return VoterCondition.Lost;
            return VoterConditions.Of(
                isLagging: !replicas.IsUpToDate(peer),
                isDegraded: replicas.Leader!.DegradedPeerIds.Contains(peer.Id),
                isFull: _fullStores.Contains(peer.StoreId)
            );
        }
    }

    /// <returns>Null if there are no regions.</returns>
    private static string? Name(IEnumerable<RegionReplicas> regions) =>
        regions.Select(r => r.Region.Id).ToList() switch
        {
            [] => null,
            [var id] => MetaRegion.Describe(id),
            var ids =>
                $"{ids.Count} regions ({string.Join(", ", ids.Take(MaxNamed))}{(ids.Count > MaxNamed ? ", ..." : "")})",
        };
}

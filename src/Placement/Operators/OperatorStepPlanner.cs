using TiKvActors.Placement.Tables;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Placement.Operators;

/// <param name="WaitReason">Why the region's next step has to wait; empty if it doesn't.</param>
/// <param name="IsDone">Whether the region has reached its target.</param>
internal readonly record struct OperatorStep(
    TransferLeader? Transfer = null,
    ChangePeerV2? Change = null,
    Merge? Merge = null,
    string WaitReason = "",
    bool IsDone = false
)
{
    public static OperatorStep None { get; } = new(WaitReason: "");

    public static OperatorStep Done { get; } = new(IsDone: true);

    public static OperatorStep Of(params IEnumerable<(ConfChangeType Type, Peer Peer)> changes) =>
        new(
            Change: new ChangePeerV2
            {
                Changes = { changes.Select(c => new ChangePeer { ChangeType = c.Type, Peer = c.Peer }) },
            }
        );

    public static OperatorStep TransferTo(params IReadOnlyList<Peer> candidates) =>
        new(new TransferLeader { Peer = candidates[0], Peers = { candidates } });

    public static OperatorStep Wait(string reason) => new(WaitReason: reason);
}

/// <summary>
/// Plans how a region reaches its target, one step at a time. A leader on a store that must be vacated first transfers
/// leadership. Then a store that needs a voter gets a learner. Once the learner has caught up, one joint change makes
/// it a voter and turns a leaving voter into a learner, which is removed next, unless the target has a learner there.
/// So the region never has fewer voters than before. Then missing learners are added, and finally the leadership moves
/// to the target store. Each step depends only on the target, the region's configuration and the stores, so a lost step
/// is simply decided again. Compare PD's pkg/schedule/operator/builder.go.
/// </summary>
/// <param name="leaderRank">Returns a number that is lower the more the store should lead the region.</param>
internal sealed class OperatorStepPlanner(StoreTable stores, bool removesExtraReplicas, Func<ulong, int> leaderRank)
{
    /// <param name="pending">Peers that the leader cannot append to yet.</param>
    /// <param name="checkCanAdd">Returns why a store cannot get a new peer now; empty if it can.</param>
    /// <param name="newPeerId">Returns an id for a new peer. Called only if the step adds a peer.</param>
    public OperatorStep Next(
        Region region,
        Peer leader,
        IReadOnlyCollection<Peer> pending,
        OperatorGoal goal,
        Func<ulong, string> checkCanAdd,
        Func<ulong> newPeerId,
        TimeSpan now
    )
    {
        // The region's leader leaves a joint configuration on its own.
        if (region.IsJoint())
            return OperatorStep.None;
        var voters = region.Peers.Where(p => p.Role == PeerRole.Voter).OrderBy(p => p.StoreId).ToList();
        var wanted = goal.Stores.Count > 0 ? goal.Stores : [.. voters.Select(p => p.StoreId)];
        var missing = wanted.Where(id => voters.All(p => p.StoreId != id)).ToList();
        var learners = region.Peers.Where(p => p.Role == PeerRole.Learner).ToList();
        var ready = learners.Find(p =>
            missing.Contains(p.StoreId) && !IsPending(p, pending) && stores.IsUp(p.StoreId, now)
        );
        var replaced = ready is null ? null : goal.Replacements?.GetValueOrDefault(ready.StoreId);
        // A dead voter is replaced first, and the leader last.
        var leaving = voters
            .Where(p => !wanted.Contains(p.StoreId))
            .OrderBy(p => p.Id == leader.Id)
            .ThenBy(p => stores.IsAlive(p.StoreId, now))
            .ThenBy(p => p.StoreId != replaced)
            .ToList();

        if (goal.Unhealthy.Count > 0)
            pending = [.. pending, .. region.Peers.Where(p => goal.Unhealthy.Contains(p.StoreId))];
        if (
            (
                stores.MustEvacuate(leader.StoreId, now)
                || goal.Unhealthy.Contains(leader.StoreId)
                || (leaving.Exists(p => p.Id == leader.Id) && (missing.Count == 0 || ready is not null))
            ) && Successors(region, pending, wanted, goal.Leader, now) is { Count: > 0 } successors
        )
        {
            return OperatorStep.TransferTo(successors);
        }

        if (goal.Unhealthy.Contains(leader.StoreId))
            return OperatorStep.Wait(
                "the leader's replica has to be replaced, but no voter with a good copy can take over"
            );

        // A target without stores leaves the learner of a repair as it is.
        var unneeded = learners.Find(p =>
            !wanted.Contains(p.StoreId) && !goal.Learners.Contains(p.StoreId) && IsRemovable(p, goal, now)
        );
        if (goal.Stores.Count > 0 && unneeded is not null)
            return OperatorStep.Of((ConfChangeType.RemoveNode, unneeded));
        if (missing.Count > 0)
            return Add(missing, learners, ready, leaving, checkCanAdd, newPeerId, now);
        if (leaving.Count > 0)
        {
            return leaving[0].Id == leader.Id
                ? OperatorStep.Wait("no other peer can take over the leadership")
                : OperatorStep.Of((ConfChangeType.AddLearnerNode, leaving[0]));
        }

        if (goal.Learners.Where(id => !region.HasPeerOn(id)).ToList() is [var learner, ..])
            return Add(learner, checkCanAdd, newPeerId);
        if (goal.MovesLearner && pending.FirstOrDefault(p => goal.Learners.Contains(p.StoreId)) is { } behind)
            return OperatorStep.Wait($"its learner on store {behind.StoreId} has not caught up");
        return goal.Leader == 0 || goal.Leader == leader.StoreId
            ? OperatorStep.Done
            : Transfer(region, pending, goal.Leader, now);
    }

    /// <summary>
    /// Returns the step that moves the leadership to a better store that the target keeps; null if none can.
    /// </summary>
    public OperatorStep? HandOver(
        Region region,
        Peer leader,
        IReadOnlyCollection<Peer> pending,
        OperatorGoal goal,
        TimeSpan now
    ) =>
        Successors(region, pending, goal.Stores, goal.Leader, now) is [var first, ..] successors
        && leaderRank(first.StoreId) < leaderRank(leader.StoreId)
            ? OperatorStep.TransferTo(successors)
            : null;

    private OperatorStep Add(
        List<ulong> missing,
        List<Peer> learners,
        Peer? ready,
        List<Peer> leaving,
        Func<ulong, string> checkCanAdd,
        Func<ulong> newPeerId,
        TimeSpan now
    )
    {
        if (ready is not null)
        {
            return leaving.Count == 0
                ? OperatorStep.Of((ConfChangeType.AddNode, ready))
                : OperatorStep.Of((ConfChangeType.AddNode, ready), (ConfChangeType.AddLearnerNode, leaving[0]));
        }

        if (learners.Find(p => missing.Contains(p.StoreId)) is { } learner)
        {
            return OperatorStep.Wait(
                stores.IsUp(learner.StoreId, now)
                    ? $"its new peer on store {learner.StoreId} has not caught up"
                    : $"store {learner.StoreId}, which gets a new peer of the region, is not up"
            );
        }

        return Add(missing[0], checkCanAdd, newPeerId);
    }

    private static OperatorStep Add(ulong storeId, Func<ulong, string> checkCanAdd, Func<ulong> newPeerId) =>
        checkCanAdd(storeId) is { Length: > 0 } reason
            ? OperatorStep.Wait(reason)
            : OperatorStep.Of(
                (
                    ConfChangeType.AddLearnerNode,
                    new Peer
                    {
                        Id = newPeerId(),
                        StoreId = storeId,
                        Role = PeerRole.Learner,
                    }
                )
            );

    private bool IsRemovable(Peer learner, OperatorGoal goal, TimeSpan now) =>
        removesExtraReplicas
        || goal.OriginalStores.Contains(learner.StoreId)
        || stores.MustEvacuate(learner.StoreId, now);

    private OperatorStep Transfer(Region region, IReadOnlyCollection<Peer> pending, ulong storeId, TimeSpan now) =>
        region.PeerOn(storeId) is { } peer && stores.IsUp(storeId, now) && !IsPending(peer, pending)
            ? OperatorStep.TransferTo(peer)
            : OperatorStep.Wait($"the peer on store {storeId} cannot lead yet");

    /// <summary>
    /// Returns the peers that can become leader, the preferred one first. The order depends on the region's id, so that
    /// the leaders of one store don't all move to the same store.
    /// </summary>
    private List<Peer> Successors(
        Region region,
        IReadOnlyCollection<Peer> pending,
        IReadOnlyList<ulong> wanted,
        ulong preferred,
        TimeSpan now
    )
    {
        var able = region
            .Peers.Where(p =>
                p.Role == PeerRole.Voter
                && wanted.Contains(p.StoreId)
                && stores.IsUp(p.StoreId, now)
                && !IsPending(p, pending)
            )
            .OrderBy(p => p.StoreId)
            .ToList();
        var best = able.Min(p => (int?)leaderRank(p.StoreId));
        able.RemoveAll(p => leaderRank(p.StoreId) > best);
        var first = able.Count == 0 ? 0 : (int)(region.Id % (ulong)able.Count);
        return [.. able.Skip(first).Concat(able.Take(first)).OrderBy(p => p.StoreId != preferred)];
    }

    private static bool IsPending(Peer peer, IReadOnlyCollection<Peer> pending) => pending.Any(p => p.Id == peer.Id);
}

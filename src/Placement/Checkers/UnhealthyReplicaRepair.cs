using TiKvActors.Placement.Operators;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Placement.Checkers;

/// <summary>
/// Completes the repair of a region with unhealthy replicas (see <see cref="ReplicaHealth"/>). If no other store can
/// take a replica, it is replaced in place: it is removed first, and its store then gets the one that the region lacks.
/// </summary>
internal sealed class UnhealthyReplicaRepair(ClusterView view)
{
    public const string ReplaceDamaged = "replace-damaged-replica";
    public const string ReplaceChosen = "replace-chosen-replica";

    /// <summary>
    /// A replica is replaced in place only while fewer repairs run, so that it doesn't wait long for its snapshot.
    /// </summary>
    private const int MaxRepairs = 4;

    /// <param name="goal">
    /// The target in which other stores take the place of the unhealthy replicas, as far as there are any.
    /// </param>
    public OperatorGoal Complete(TrackedRegion info, OperatorGoal goal, IReadOnlyList<Peer> unhealthy)
    {
        var stores = unhealthy.Select(p => p.StoreId).ToList();
        var (kind, reason) = unhealthy.FirstOrDefault(view.Health.IsDamaged) is { } damaged
            ? (ReplaceDamaged, $"its replica on store {damaged.StoreId} is damaged")
            : (ReplaceChosen, $"an administrator wants its replica on store {stores[0]} replaced");
        goal = goal with
        {
            Kind = kind,
            Reason = reason,
            IsRepair = true,
            IsUrgent = true,
            Unhealthy = stores,
            OriginalStores = stores,
        };
        if (
            goal.WaitReason.Length == 0
            || unhealthy.FirstOrDefault(p => goal.Stores.Contains(p.StoreId)) is not { } next
        )
            return goal;
        return CheckReplaceInPlace(info, next) is { } error
            ? goal with
            {
                WaitReason =
                    $"{goal.WaitReason}. The replica on store {next.StoreId} cannot be replaced in place: {error}",
            }
            : goal with
            {
                Stores = [.. goal.Stores.Where(id => id != next.StoreId)],
                WaitReason = "",
            };
    }

    /// <summary>Returns why the region must not remove the replica before it has a new one; null if it may.</summary>
    private string? CheckReplaceInPlace(TrackedRegion info, Peer unhealthy)
    {
        var region = info.Region;
        var storeId = unhealthy.StoreId;
        var fit = view.VoterFit(region);
        var others = region.Peers.Where(p => p.Role == PeerRole.Voter && p.Id != unhealthy.Id).ToList();
        if (others.TrueForAll(view.Health.IsUnhealthy))
            return "no other voter has a good copy";
        if (view.Health.IsDamagedAgain(region.Id, unhealthy))
            return "the replica before it was damaged, too, so the store itself must be replaced";
        if (fit.Wanted == 0)
            return $"PD adds no replicas until their number is set: tkv ctl config set max-replicas {others.Count + 1}";
        if (others.Count + 1 < fit.Wanted)
            return "the region lacks another voter";
        if (others.Find(p => !view.IsUp(p.StoreId) || info.IsPending(p)) is { } behind)
            return $"the voter on store {behind.StoreId} is not up, or has not caught up";
        if (!view.IsUp(storeId) || view.IsFull(storeId) || !fit.Takes(storeId, others.Select(p => p.StoreId)))
            return "its store cannot take a new replica";
        if (info.Leader is not { } leader || view.Health.IsUnhealthy(leader) || !view.Health.WasRead(region.Id, leader))
            return "PD has yet to verify that the leader's copy can be read";
        if (view.Operators.Find(region.Id) is { Goal.IsRepair: true })
            return null;
        if (view.Operators.Count(ScheduleLimitKind.Replica) >= Math.Min(MaxRepairs, view.Config.ReplicaScheduleLimit))
            return "other repairs have priority";
        return view.CheckStoreLimit(storeId, info.BalancedSize) is { Length: > 0 } throttled ? throttled : null;
    }
}

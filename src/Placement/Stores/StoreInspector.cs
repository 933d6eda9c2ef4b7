using TiKvActors.Placement.Members;
using TiKvActors.Placement.Requests;
using TiKvActors.Placement.Scheduling;
using TiKvActors.Placement.Verification;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Placement.Stores;

/// <summary>
/// Describes the stores for administrators: their condition, their scores, and the progress of removals.
/// </summary>
internal sealed class StoreInspector(
    ClusterViewFactory views,
    StoreRemoval removal,
    ReplicationMonitor replication,
    ReplicaReplacement replacement,
    RepairReadinessCheck replicaRepair,
    MemberService members
)
{
    public void GetStatus(GetStoreStatusRequest request, PdCall<GetStoreStatusResponse> call)
    {
        var now = call.Now;
        call.Response.Replication = replication.StatusAt(now);
        call.Response.Replication.Warnings.AddRange(replacement.Warnings(now));
        var memberStep = members.NextStep(now);
        call.Response.Replication.MembersProgress = memberStep.Progress;
        call.Response.Replication.AreMembersStuck = memberStep.IsStuck;
        var view = views.Exact(now);
        if (request.StartingNode.Length > 0)
            call.Response.ReplicaRepair = replicaRepair.Run(request.StartingNode, call);
        foreach (var store in view.Stores.All.Where(s => request.StoreId == 0 || s.Id == request.StoreId))
        {
            var load = view.Regions.On(store.Id);
            call.Response.Stores.Add(
                new StoreStatus
                {
                    Store = view.Stores.WithLabels(store),
                    Condition = view.Stores.ConditionOf(store, now),
                    SilentMillis = (ulong)Math.Max(0, view.Stores.SilenceOf(store.Id, now).TotalMilliseconds),
                    Regions = (uint)load.Peers.Count,
                    Leaders = (uint)load.Leaders.Count,
                    WaitsFor = store.State == StoreState.Offline ? removal.WaitReason(store, now) : "",
                    RemainingMillis = (ulong)removal.RemainingTime(store.Id, now).TotalMilliseconds,
                    LeaderScore = store.State == StoreState.Up ? view.LeaderScore(store.Id) : 0,
                    RegionScore = store.State == StoreState.Up ? view.RegionScore(store.Id) : 0,
                    RegionsSize = (ulong)load.Size,
                    LeadersSize = (ulong)load.LeadersSize,
                    Damage = view.Stores.StatsOf(store.Id)?.Damage ?? "",
                    IsDegraded = view.Stores.IsDegraded(store.Id),
                }
            );
        }
    }
}

using Google.Protobuf;
using TiKvActors.Placement.Checkers;
using TiKvActors.Placement.Regions;
using TiKvActors.Placement.Requests;
using TiKvActors.Placement.Rules;
using TiKvActors.Placement.Scheduling;
using TiKvActors.Placement.Settings;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Placement.Stores;

/// <summary>
/// Finds the regions that a starting node waits for, because an orchestrator takes its readiness as permission to
/// replace the next node. These are the regions with a voter on a destroyed store at the node's address, and those that
/// are still growing to three voters. The result follows from PD's tables, so a restart of the node or of PD changes
/// nothing.
/// </summary>
internal sealed class RepairReadinessCheck(
    StoreTable stores,
    RegionTable regions,
    MaxReplicasSetting replicas,
    PlacementRuleService rules,
    ClusterViewFactory views,
    RegionInspector inspector
)
{
    private const int MaxNamed = 5;

    /// <summary>Returns the result, which is complete when the call is.</summary>
    public ReplicaRepair Run(string address, PdCall call)
    {
        // PD raises the number of replicas in its next round of scheduling.
        if (replicas.AwaitsStores && replicas.ReachableAt(call.Now) > replicas.Current)
            return new ReplicaRepair { Pending = (uint)regions.Count };

        var result = new ReplicaRepair();
        var lost = stores
            .All.Where(s => s.Address == address && s.PhysicallyDestroyed && regions.PeersOn(s.Id) > 0)
            .Select(s => s.Id)
            .ToHashSet();
        inspector.VisitInSlices(call, ByteString.Empty, ByteString.Empty, Visit, complete: _ => { }, call.Now);
        return result;

        bool Visit(TrackedRegion info, TimeSpan now)
        {
            var hasLostVoter = info.Region.Peers.Any(p => p.Role != PeerRole.Learner && lost.Contains(p.StoreId));
            if (hasLostVoter || IsGrowing(info))
                Count(info, FindBlocker(info, now), result);
            return true;
        }
    }

    private bool IsGrowing(TrackedRegion info)
    {
        // Incoming voters don't count: during joint consensus, a commit still needs a majority of the old voters.
        var voters = info.Region.Peers.Count(p => p.Role is PeerRole.Voter or PeerRole.DemotingVoter);
        return voters < MaxReplicasSetting.Safe && voters < rules.CountOf(rules.Of(info.Region).Voters);
    }

    private static void Count(TrackedRegion info, string? blocker, ReplicaRepair result)
    {
        if (blocker is null)
        {
            result.Pending++;
            return;
        }

        result.Stuck++;
        if (result.Blockers.Count < MaxNamed)
            result.Blockers.Add($"region {info.Id}: {blocker}");
    }

    /// <returns>Why waiting would not restore the region; null if it would.</returns>
    private string? FindBlocker(TrackedRegion info, TimeSpan now)
    {
        if (!info.Region.IsMajority(p => IsAvailable(p.StoreId, now)))
            return "it has no majority";
        var view = views.Cached(now);
        if (view.Config.ReplicaScheduleLimit == 0)
            return "replica-schedule-limit is 0";
        return new ReplicaChecker(view).Check(info) switch
        {
            { WaitReason.Length: > 0 } goal => goal.WaitReason,
            null when !info.Region.IsJoint() => "PD keeps its number of voters until max-replicas is set",
            _ => null,
        };
    }

    private bool IsAvailable(ulong storeId, TimeSpan now) =>
        stores.IsAlive(storeId, now) && stores.Find(storeId) is { PhysicallyDestroyed: false };
}

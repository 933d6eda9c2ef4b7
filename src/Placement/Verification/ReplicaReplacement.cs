using TiKvActors.Placement.Requests;
using TiKvActors.Placement.Scheduling;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using Verdict = TiKvActors.Protocol.RegionVerification.Types.Verdict;

namespace TiKvActors.Placement.Verification;

/// <summary>
/// Learns from stores and administrators which replicas are unhealthy, begins their repair, and warns of each problem.
/// </summary>
internal sealed class ReplicaReplacement(
    StoreTable stores,
    RegionTable regions,
    ReplicaHealth health,
    OperatorController controller
)
{
    /// <summary>The number of regions that get their own warning.</summary>
    private const int MaxWarnings = 10;

    /// <summary>Takes the damaged replicas from a store's heartbeat.</summary>
    internal void NoteDamage(StoreStats stats, PdCall call)
    {
        // The report may be about a replica that was replaced meanwhile, so the id of the peer decides.
        var damaged = new List<(ulong, Peer)>();
        foreach (var (regionId, peerId) in stats.DamagedRegionsId.Zip(stats.DamagedPeersId))
        {
            if (
                regions
                    .Find(regionId)
                    ?.Region.Peers.FirstOrDefault(p => p.Id == peerId && p.StoreId == stats.StoreId) is
                { } peer
            )
                damaged.Add((regionId, peer));
        }

        foreach (var regionId in health.SetDamaged(stats.StoreId, damaged))
            BeginRepair(regions.Find(regionId)!, call);
    }

    private void BeginRepair(TrackedRegion info, PdCall call)
    {
        if (info.Leader is not null)
            controller.PushNextStep(info, call.Events, call.Now);
    }

    internal void Replace(ReplaceReplicasRequest request, PdCall<ReplaceReplicasResponse> call)
    {
        if (regions.Find(request.RegionId) is not { } info)
        {
            call.FailNoRegion(request.RegionId);
            return;
        }

        if (CheckCanReplace(info.Region, request.StoreIds) is { } reason)
        {
            call.FailInvalid(reason);
            return;
        }

        health.SetChosen(info.Id, info.Region.Peers.Where(p => request.StoreIds.Contains(p.StoreId)));
        BeginRepair(info, call);
    }

    private string? CheckCanReplace(Protocol.Metapb.Region region, IReadOnlyList<ulong> storeIds)
    {
        if (storeIds.Count == 0)
            return "name the stores whose replicas are to be replaced";
        if (storeIds.Except(region.StoreIds()).ToList() is [var stranger, ..])
            return $"region {region.Id} has no replica on store {stranger}";
        return region.Peers.Any(p => RegionTable.Votes(p) && !storeIds.Contains(p.StoreId) && !health.IsDamaged(p))
            ? null
            : $"region {region.Id} would have no good voter left from which to copy the new replicas";
    }

    /// <summary>Describes damaged stores, unhealthy replicas and findings, each with its remedy.</summary>
    public IEnumerable<string> Warnings(TimeSpan now)
    {
        foreach (var store in stores.All.Where(s => !StoreTable.IsGone(s)))
        {
            if (stores.StatsOf(store.Id) is { Damage: { Length: > 0 } damage })
            {
                yield return $"store {store.Id} at {store.Address} has a damaged file and must be replaced "
                    + $"(docs/operating/recovery.md#replace-a-damaged-store): {damage}";
            }
        }

        var suspects = health
            .Suspects.Select(regions.Find)
            .OfType<TrackedRegion>()
            .OrderBy(info => health.FindingOf(info.Id)?.Verdict != Verdict.Different)
            .ToList();
        foreach (var warning in suspects.Take(MaxWarnings).SelectMany(info => WarningsOf(info, now)))
            yield return warning;
        if (suspects.Count > MaxWarnings)
            yield return $"{suspects.Count - MaxWarnings} more regions have different or damaged replicas: "
                + "tkv ctl region check";
    }

    private IEnumerable<string> WarningsOf(TrackedRegion info, TimeSpan now)
    {
        var id = info.Id;
        var unhealthy = health.UnhealthyOf(info.Region);
        if (health.FindingOf(id) is { } finding && (finding.Verdict == Verdict.Different || unhealthy.Count == 0))
            yield return $"region {id}: "
                + $"{ReplicaHealth.Describe(finding)}{(unhealthy.Count == 0 ? $". {Remedy(id, finding)}" : "")}";
        foreach (var peer in unhealthy)
        {
            yield return $"region {id}: PD replaces its {(health.IsDamaged(peer) ? "damaged " : "")}replica on store "
                + $"{peer.StoreId}"
                + (
                    controller.RepairWaitReason(info, now) is { Length: > 0 } reason
                        ? $", but has to wait. {reason}"
                        : ""
                );
        }
    }

    /// <summary>Returns what an administrator can do about a finding.</summary>
    public static string Remedy(ulong regionId, RegionVerification finding) =>
        finding.Verdict == Verdict.Different
            ? $"Look at them with tkv ctl region verify {regionId}, "
                + $"then replace the wrong ones with tkv ctl region replace-replica {regionId} STORE"
            : "PD replaces it if a file is damaged. Otherwise check the disk, "
                + $"or replace it with tkv ctl region replace-replica {regionId} STORE";
}

using TiKvActors.Placement.Checkers;
using TiKvActors.Placement.Identity;
using TiKvActors.Placement.Requests;
using TiKvActors.Placement.Scheduling;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Regions;

/// <summary>
/// Processes the heartbeats and splits that leaders report, and answers each heartbeat with the region's next step.
/// </summary>
internal sealed class RegionTracker(
    PdIncarnations incarnations,
    RegionTable regions,
    ClusterViewFactory views,
    IdAllocator ids,
    OperatorController controller,
    MergeChecker merges
)
{
    /// <summary>The maximum number of ids for the regions and peers of one split.</summary>
    private const int MaxSplitIds = 1 << 18;

    /// <summary>
    /// Heartbeats whose region change isn't applied yet. Their leaders and sizes are recorded once it is.
    /// </summary>
    private readonly Dictionary<ulong, RegionHeartbeatRequest> _pending = [];

    public void Apply(RegionTableChanged changed)
    {
        foreach (var id in changed.RemovedRegionIds)
            regions.Remove(id);
        regions.Put(changed.Regions);
    }

    /// <summary>
    /// Records the leaders and sizes from pending heartbeats. Called after the events of a response are applied.
    /// </summary>
    public void ApplyPendingHeartbeats()
    {
        foreach (var report in _pending.Values)
        {
            if (regions.Find(report.Region.Id) is { } known)
                regions.Report(
                    report.Region.Id,
                    report.Leader,
                    report.Term,
                    StatisticsOf(report, known),
                    report.PendingPeers
                );
        }

        _pending.Clear();
    }

    public void Heartbeat(RegionHeartbeatRequest request, PdCall<RegionHeartbeatResponse> call)
    {
        if (
            request is not { Region: { } region, Leader: { } leader }
            || !region.Peers.Any(p => p.Id == leader.Id && p.StoreId == leader.StoreId)
        )
        {
            call.FailInvalid("a region heartbeat needs a region and its leader among the region's peers");
            return;
        }

        if (RegionValidation.Validate(region) is { } reason)
        {
            call.FailInvalid(reason);
            return;
        }

        var response = call.Response;
        response.RegionId = region.Id;
        response.RegionEpoch = region.RegionEpoch;
        response.TargetPeer = leader;
        var (stale, changed, replaced) = regions.CompareReport(region);
        if (stale)
            return;
        _pending[region.Id] = request;
        if (changed || replaced.Count > 0)
            call.AddReport(new RegionTableChanged { Regions = { region }, RemovedRegionIds = { replaced } });
        var known = regions.Find(region.Id) ?? new TrackedRegion(region, leader, request.Term);
        var reported = known with { Region = region, Leader = leader, Pending = request.PendingPeers };
        controller.WriteNextStep(reported, response, call.Events, call.Now);
        if (call.Events.Count == 0)
            ApplyPendingHeartbeats();
    }

    /// <summary>
    /// Answers a store's poll, or handles its short heartbeats. Asks for a full one if a region's epoch or leader
    /// differs from what PD knows.
    /// </summary>
    public void ShortHeartbeats(RegionHeartbeatsRequest request, PdCall<RegionHeartbeatsResponse> call)
    {
        if (request.Heartbeats.Count == 0)
        {
            call.Response.Incarnation = incarnations.Self;
            call.Response.Unsettled.AddRange(regions.UnsettledOn(request.Header.SenderId));
            return;
        }

        call.Response.Number = request.Number;
        var view = views.Cached(call.Now);
        foreach (var heartbeat in request.Heartbeats)
        {
            if (
                regions.Find(heartbeat.RegionId) is not { Leader: { } leader } known
                || leader.Id != heartbeat.LeaderId
                || known.Term != heartbeat.Term
                || !known.Region.RegionEpoch.Equals(heartbeat.Epoch)
            )
            {
                call.Response.Wanted.Add(heartbeat.RegionId);
                continue;
            }

            IReadOnlyList<MetaPeer> pending =
                heartbeat.PendingPeerIds.Count == 0
                    ? []
                    : [.. known.Region.Peers.Where(p => heartbeat.PendingPeerIds.Contains(p.Id))];
            regions.Report(known.Region.Id, leader, known.Term, heartbeat.Statistics, pending);
            // A load that comes and goes would split the merged region again.
            if (known.IsBusy)
                merges.Postpone(known.Id, call.Now);
            if (controller.NextStep(known, call.Events, call.Now) is { } step)
                call.Response.Steps.Add(step);
            else if (!known.HasLoad && !controller.NeedsStep(known, view))
                regions.Settle(known);
        }
    }

    /// <summary>Issues the ids for the regions and peers that a split creates.</summary>
    public void AskSplit(AskBatchSplitRequest request, PdCall<AskBatchSplitResponse> call)
    {
        var region = request.Region;
        if (region is null || regions.Find(region.Id) is null)
        {
            call.FailNoRegion(region?.Id ?? 0);
            return;
        }

        var most = MaxSplitIds / (1 + region.Peers.Count);
        if (request.SplitCount > most)
        {
            call.FailInvalid($"region {region.Id} can be split at {most} keys at once, not at {request.SplitCount}");
            return;
        }

        merges.Postpone(region.Id, call.Now);
        for (var i = 0u; i < Math.Max(request.SplitCount, 1); i++)
        {
            var first = ids.Take(1 + (uint)region.Peers.Count, call.Events);
            call.Response.Ids.Add(
                new SplitID
                {
                    NewRegionId = first,
                    NewPeerIds = { Enumerable.Range(1, region.Peers.Count).Select(n => first + (ulong)n) },
                }
            );
            merges.Postpone(first, call.Now);
        }
    }

    /// <summary>Records the regions of a split before their leaders send heartbeats of their own.</summary>
    public void ReportSplit(ReportBatchSplitRequest request, PdCall<ReportBatchSplitResponse> call)
    {
        if (RegionValidation.Validate(request.Regions) is { } reason)
        {
            call.FailInvalid(reason);
            return;
        }

        var change = new RegionTableChanged();
        var overlapped = new List<ulong>();
        foreach (var region in request.Regions)
        {
            var (stale, changed, replaced) = regions.CompareReport(region);
            if (stale || !changed)
                continue;
            change.Regions.Add(region);
            // The new regions' peers on the parent leader's store campaign immediately. Name them as leaders until the
            // real leaders report.
            if (regions.Find(region.Id) is null && region.PeerOn(request.Header.SenderId) is { } leader)
                _pending.TryAdd(region.Id, new RegionHeartbeatRequest { Region = region, Leader = leader });
            overlapped.AddRange(replaced);
        }

        // Another region of the same split may still have its old, wider range here. It gets its new one with the same
        // event.
        change.RemovedRegionIds.AddRange(overlapped.Except(change.Regions.Select(r => r.Id)));
        if (change.Regions.Count > 0)
            call.AddReport(change);
    }

    /// <summary>
    /// Returns the region's new size and load. Values that the leader has not measured stay as they are known.
    /// </summary>
    /// <returns>Null if the leader has measured nothing yet.</returns>
    private static RegionStatistics? StatisticsOf(RegionHeartbeatRequest report, TrackedRegion known)
    {
        if (report is { ApproximateSize: 0, Interval: null })
            return null;
        var statistics = new RegionStatistics(known.Statistics)
        {
            ApproximateSize = report.ApproximateSize,
            ApproximateKeys = report.ApproximateKeys,
        };
        if (report.Interval is not { } time)
            return statistics;
        statistics.WrittenBytes = report.BytesWritten;
        statistics.WrittenKeys = report.KeysWritten;
        statistics.ReadBytes = report.BytesRead;
        statistics.ReadKeys = report.KeysRead;
        statistics.Millis = 1000 * (time.EndTimestamp - time.StartTimestamp);
        return statistics;
    }
}

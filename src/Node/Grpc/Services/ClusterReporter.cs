using System.Globalization;
using Akka.Cluster;
using Grpc.Core;
using TiKvActors.Actors.Membership;
using TiKvActors.Actors.Nodes;
using TiKvActors.Cluster.Diagnosis;
using TiKvActors.Placement.SafePoints;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>
/// Builds the cluster report: queries all nodes, PD and the meta group concurrently, and checks their responses.
/// Thread-safe.
/// </summary>
internal sealed class ClusterReporter(ActorBridge actors, TimeProvider clock)
{
    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(1.5);

    /// <summary>
    /// PD visits every region for a check. So the result is used again for this long for each region, up to a maximum.
    /// </summary>
    private static readonly TimeSpan _reusePerRegion = TimeSpan.FromMilliseconds(1);

    private static readonly TimeSpan _maxReuse = TimeSpan.FromSeconds(5);

    /// <summary>
    /// After this time without a report, the stores and regions may have changed too much for PD's last response to
    /// help.
    /// </summary>
    private static readonly TimeSpan _maxPause = TimeSpan.FromMinutes(10);

    private volatile PdResponses? _last;
    private long _gatheredAt;

    /// <param name="CheckedAt">When PD was asked for <paramref name="Regions"/>, as a timestamp of the clock.</param>
    private sealed record PdResponses(
        GetClusterIdentityResponse Identity,
        GetStoreStatusResponse Status,
        CheckRegionsResponse Regions,
        long CheckedAt,
        ListBackupSchedulesResponse Schedules,
        ListImportsResponse Imports,
        ListLogBackupsResponse LogBackups,
        GetAccessResponse Access,
        Timeline Timeline,
        GetGCStateResponse Gc
    );

    /// <summary>Returns what has responded within 1.5 s. The report says what is missing.</summary>
    public async Task<ClusterReport> GatherAsync(NodeReportRequest parts, CallDeadline time)
    {
        time = time.AtMost(_timeout);
        var node = actors.Node;
        var cluster = ClusterAdministration.State(AkkaCluster.Get(actors.System));
        var now = clock.GetTimestamp();
        if (
            clock.GetElapsedTime(Interlocked.Exchange(ref _gatheredAt, now), now) > _maxPause
            && node.KnownStores.Count > 0
        )
            _last = null;

        // A node outside the cluster doesn't know which nodes are unavailable, so it has to ask them all.
        var isMember = cluster.Members.Any(m => m.Address == node.Address);
        var addresses = isMember
            ? cluster.Members.Select(m => m.Address)
            : StoresWithoutPd(node).Select(s => s.Address).Concat(node.Membership.PdNodes).Append(node.Address);
        var askingNodes = Task.WhenAll(
            addresses.Distinct().Select(address => AskNodeAsync(address, cluster, parts, time))
        );
        var askingMeta = AskMetaAsync(time);
        var (pd, pdError) = await AskPdAsync(node, cluster, time).ConfigureAwait(false);
        var nodes = await askingNodes.ConfigureAwait(false);
        var meta = await askingMeta.ConfigureAwait(false);

        var report = new ClusterReport
        {
            TimeMillis = clock.GetUtcNow().ToUnixTimeMilliseconds(),
            Cluster = cluster,
            PdError = pdError,
            Meta = meta,
        };
        if (pd is not null)
        {
            report.Identity = pd.Identity;
            report.Replication = pd.Status.Replication;
            report.Regions = pd.Regions.Clone();
            report.Regions.VoterSets.Clear();
            report.BackupSchedules = pd.Schedules;
            report.Imports = pd.Imports;
            report.LogBackups = pd.LogBackups;
            report.Timeline = pd.Timeline;
            report.GcProblem = pd.Gc.Problem;
            report.ClientGcBarrier = pd.Gc.GcState.GcBarriers.FirstOrDefault(b =>
                b.BarrierId == SafePointTable.ClientGc
            );
            report.FlashbackVersions.Add(
                pd.Gc.GcState.GcBarriers.Where(barrier => barrier.IsOfFlashback).Select(barrier => barrier.BarrierTs)
            );
            report.Limits = new()
            {
                Policy = new()
                {
                    IsEnabled = pd.Access.Policy?.IsEnabled ?? false,
                    Limits = { pd.Access.Policy?.Limits ?? [] },
                },
                Sizes = { pd.Access.Sizes },
                AwaitedNodes = { pd.Access.AwaitedNodes },
            };
            report.Stores.AddRange(WithoutTombstones(pd));
        }

        var layout = new ClusterLayout(
            pd is null ? StoresWithoutPd(node) : [.. report.Stores.Select(s => s.Store)],
            meta is null ? node.Membership.PdNodes : ClusterLayout.VotersOf(meta),
            (pd ?? _last)?.Regions.VoterSets
        );
        report.Nodes.AddRange(layout.Complete(nodes, cluster));
        ClusterDiagnosis.AddFindings(report, layout);
        return report;
    }

    private static IEnumerable<StoreStatus> WithoutTombstones(PdResponses pd) =>
        pd.Status.Stores.Where(s => s.Condition != StoreCondition.Tombstone);

    /// <summary>Returns the stores that PD has last reported, to this node's store or for a report.</summary>
    private List<Protocol.Metapb.Store> StoresWithoutPd(TikvExtension node) =>
        [
            .. (_last is { } last ? WithoutTombstones(last).Select(s => s.Store) : [])
                .Concat(node.KnownStores)
                .DistinctBy(s => s.Id),
        ];

    private async Task<NodeReport> AskNodeAsync(
        string address,
        ClusterStateResponse cluster,
        NodeReportRequest parts,
        CallDeadline time
    )
    {
        var isSelf = address == cluster.Self.Address;
        if (!isSelf && IsUnavailable(address, cluster))
            return new NodeReport { Address = address, Error = "it is unreachable" };
        var sent = clock.GetUtcNow();
        var sentAt = clock.GetTimestamp();
        var monitor = isSelf ? actors.Local("monitor") : actors.At(address, "monitor");
        if (await TryAskAsync<NodeReport>(monitor, parts, time).ConfigureAwait(false) is not { } report)
            return new NodeReport { Address = address, Error = $"it did not respond within {Seconds(time)}" };
        if (isSelf)
            return report;
        var roundTrip = clock.GetElapsedTime(sentAt);
        report.RoundTripMillis = (uint)Math.Ceiling(roundTrip.TotalMilliseconds);
        report.ClockOffsetMillis = report.TimeMillis - (sent + (roundTrip / 2)).ToUnixTimeMilliseconds();
        return report;
    }

    private static bool IsUnavailable(string address, ClusterStateResponse cluster) =>
        cluster.Members.Where(m => m.Address == address).ToList() is [_, ..] members
        && members.TrueForAll(m => m.Unreachable || m.Status == nameof(MemberStatus.Down));

    private async Task<MetaMembersResponse?> AskMetaAsync(CallDeadline time)
    {
        var list = new MetaMembersRequest { List = new MetaMembersRequest.Types.List() };
        var response = await TryAskAsync<MetaMembersResponse>(actors.Local("members"), list, time)
            .ConfigureAwait(false);
        return response?.Verdict == MetaMembersResponse.Types.Verdict.Accepted ? response : null;
    }

    /// <returns>PD's response, or why there is none.</returns>
    private async Task<(PdResponses? Response, string Error)> AskPdAsync(
        TikvExtension node,
        ClusterStateResponse cluster,
        CallDeadline time
    )
    {
        if (cluster.Members.Count == 0)
            return (null, $"the node that reports, {node.Address}, is not a member of the cluster");
        if (cluster.Pd != node.Address && IsUnavailable(cluster.Pd, cluster))
            return (null, $"its node, {cluster.Pd}, is unreachable");
        var began = clock.GetTimestamp();
        var identity = await AskAsync<GetClusterIdentityResponse>(new GetClusterIdentityRequest(), clusterId: 0)
            .ConfigureAwait(false);
        if (identity is not { Header: { Error: null, ClusterId: var clusterId } })
            return Failed(identity);

        var recent = _last is { } last && clock.GetElapsedTime(last.CheckedAt) < ReuseOf(last.Regions) ? last : null;
        var askingStatus = AskAsync<GetStoreStatusResponse>(new GetStoreStatusRequest(), clusterId);
        var askingSchedules = AskAsync<ListBackupSchedulesResponse>(new ListBackupSchedulesRequest(), clusterId);
        var askingImports = AskAsync<ListImportsResponse>(new ListImportsRequest(), clusterId);
        var askingLogBackups = AskAsync<ListLogBackupsResponse>(new ListLogBackupsRequest(), clusterId);
        var askingAccess = AskAsync<GetAccessResponse>(new GetAccessRequest(), clusterId);
        var askingTimeline = AskAsync<GetTimelineResponse>(new GetTimelineRequest(), clusterId);
        var askingGc = AskAsync<GetGCStateResponse>(new GetGCStateRequest(), clusterId);
        var regions = recent?.Regions
            ?? await AskAsync<CheckRegionsResponse>(new CheckRegionsRequest { WithVoterSets = true }, clusterId)
                .ConfigureAwait(false);
        var status = await askingStatus.ConfigureAwait(false);
        var schedules = await askingSchedules.ConfigureAwait(false);
        var imports = await askingImports.ConfigureAwait(false);
        var logBackups = await askingLogBackups.ConfigureAwait(false);
        var access = await askingAccess.ConfigureAwait(false);
        if (status is not { Header.Error: null })
            return Failed(status);
        if (regions is not { Header.Error: null })
            return Failed(regions);
        if (schedules is not { Header.Error: null })
            return Failed(schedules);
        if (imports is not { Header.Error: null })
            return Failed(imports);
        if (logBackups is not { Header.Error: null })
            return Failed(logBackups);
        if (access is not { Header.Error: null })
            return Failed(access);
        var timeline = await askingTimeline.ConfigureAwait(false);
        if (timeline is not { Header.Error: null })
            return Failed(timeline);
        var gc = await askingGc.ConfigureAwait(false);
        if (gc is not { Header.Error: null })
            return Failed(gc);
        var checkedAt = recent?.CheckedAt ?? began;
        return (
            _last = new PdResponses(
                identity,
                status,
                regions,
                checkedAt,
                schedules,
                imports,
                logBackups,
                access,
                timeline.Timeline,
                gc
            ),
            ""
        );

        Task<T?> AskAsync<T>(IPdRequest request, ulong clusterId)
            where T : class
        {
            request.Header = new RequestHeader { ClusterId = clusterId };
            return TryAskAsync<T>(
                actors.Local("pd"),
                request,
                time with
                {
                    Left = time.Left - clock.GetElapsedTime(began),
                }
            );
        }

        (PdResponses?, string) Failed(IPdResponse? response) =>
            (null, response?.Header.Error.Message ?? $"it did not respond within {Seconds(time)}");
    }

    private static TimeSpan ReuseOf(CheckRegionsResponse check) =>
        TimeSpan.FromTicks(Math.Min(_reusePerRegion.Ticks * (long)check.Regions, _maxReuse.Ticks));

    /// <returns>Null if the actor does not respond in time.</returns>
    private static async Task<T?> TryAskAsync<T>(Akka.Actor.ICanTell actor, object request, CallDeadline time)
        where T : class
    {
        // Akka would treat a timeout of zero as infinite.
        if (time.Left <= TimeSpan.Zero)
            return null;
        try
        {
            return await ActorBridge.AskAsync<T>(actor, request, time).ConfigureAwait(false);
        }
        catch (RpcException e) when (e.StatusCode == StatusCode.DeadlineExceeded)
        {
            return null;
        }
    }

    private static string Seconds(CallDeadline time) =>
        string.Create(CultureInfo.InvariantCulture, $"{time.Left?.TotalSeconds:0.#} s");
}

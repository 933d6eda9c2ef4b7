using Akka.Actor;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Regions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Regions;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Peers.Shell;
using TiKvActors.Regions.Stores;

namespace TiKvActors.Actors.Stores;

/// <summary>Sends the heartbeats of a store and of its regions to PD, and forwards PD's responses.</summary>
internal sealed class StoreHeartbeats(
    OwnerActorContext host,
    StoreContext store,
    PeerSupervisor peers,
    NodeState node,
    TikvSettings settings,
    string address,
    IActorRef collector
)
{
    public sealed record Due;

    private sealed record SendHeartbeats;

    private sealed record ReportRegionsDue;

    private readonly PeerRouter _router = peers.Router;
    private readonly DamagedReplicas _damaged = peers.Damaged;
    private readonly RegionHeartbeatSchedule _reports = new(store.Counters.Leaderships, request =>
    {
        request.Header = store.PdHeader();
        host.TellPd(request);
    });

    private readonly ulong _startedAt = store.Clock.UnixSeconds;
    private ulong _loadReportedAt = store.Clock.UnixSeconds;

    private LoadTotals _reportedLoad;
    private bool _isStopping;
    private TimeSpan _cpuTime = Environment.CpuUsage.TotalTime;
    private TimeSpan _cpuReadAt = store.Now;

    public void Start()
    {
        host.Timers.StartPeriodicTimer("heartbeat", new Due(), settings.Store.PdHeartbeatInterval);
        host.Timers.StartPeriodicTimer("regions", new ReportRegionsDue(), settings.Store.RegionHeartbeatInterval);
        node.Engines.Data.Damaged.PipeTo(host.Self, success: _ => new Due());
    }

    public bool Receive(object message)
    {
        switch (message)
        {
            case StoreMessage.HeartbeatDue due:
                OnHeartbeatDue(due.RegionId);
                return true;
            case SendHeartbeats:
                _reports.SendUrgent(store.Now);
                return true;
            case ReportRegionsDue:
                _reports.Poll();
                return true;
            case RegionHeartbeatsResponse { Header.Error: null } response:
                OnHeartbeatsResponse(response);
                return true;
            case StoreHeartbeatResponse { Header.Error: null } response:
                node.PdTime.LearnMajority((long)response.MajoritySeconds);
                return true;
            case GetGCStateResponse { Header.Error: null, GcState: { } state } reply:
                node.SafePoints.Learn(state.TxnSafePoint, state.GcSafePoint);
                node.PdTime.Learn((long)reply.NowMillis);
                collector.Tell(new GarbageCollector.SafePointReported());
                return true;
            default:
                return false;
        }
    }

    public void Send() =>
        host.TellPd(
            new StoreHeartbeatRequest
            {
                Header = store.PdHeader(),
                Stats = TakeStats(),
                Address = address,
                IsStopping = _isStopping,
            }
        );

    /// <summary>Tells PD immediately, so that it doesn't transfer leaders back to this store.</summary>
    public void ReportStopping()
    {
        _isStopping = true;
        Send();
    }

    public void AskForSafePoints() =>
        host.TellPd(new GetGCStateRequest { Header = store.PdHeader(), ExcludeGcBarriers = true });

    /// <summary>Returns the state of the store, and its load since the last call.</summary>
    private StoreStats TakeStats()
    {
        var counters = store.Counters;
        var disk = node.Disk;
        var engines = node.Engines;
        var now = (ulong)store.Clock.UnixSeconds;
        var load = new LoadTotals(
            counters.WrittenBytes.Value,
            counters.WrittenRows.Value,
            counters.ReadBytes.Value,
            counters.ReadRows.Value,
            0,
            0
        );
        var since = load - _reportedLoad;
        var stats = new StoreStats
        {
            StoreId = store.StoreId,
            RegionCount = (uint)peers.PeerCount,
            Capacity = (ulong)disk.Capacity,
            Available = (ulong)disk.Available,
            UsedSize = (ulong)engines.UsedBytes,
            StartTime = (uint)_startedAt,
            BytesWritten = (ulong)since.WrittenBytes,
            KeysWritten = (ulong)since.WrittenRows,
            BytesRead = (ulong)since.ReadBytes,
            KeysRead = (ulong)since.ReadRows,
            Interval = new TimeInterval { StartTimestamp = _loadReportedAt, EndTimestamp = now },
            SlowScore = (ulong)node.Health.SlowScore,
            MaxReceivingSnapCount = (uint)settings.Snapshot.MaxReceiving,
            CpuPercent = TakeCpuPercent(),
            FollowsSplitSize = store.Config.Split.FollowsPd,
            DamagedRegionsId = { _damaged.RegionIds },
            DamagedPeersId = { _damaged.PeerIds },
            Damage = engines.Data.Damage ?? _damaged.FirstDamage ?? "",
        };
        _reportedLoad = load;
        _loadReportedAt = now;
        return stats;
    }

    /// <summary>Returns the share of its cores that the process has used since the last call.</summary>
    private uint TakeCpuPercent()
    {
        var cpuTime = Environment.CpuUsage.TotalTime;
        var now = store.Now;
        var cores = (cpuTime - _cpuTime) / Durations.Max(now - _cpuReadAt, settings.Store.TickInterval);
        _cpuTime = cpuTime;
        _cpuReadAt = now;
        return (uint)(100 * cores / Environment.ProcessorCount);
    }

    /// <summary>Collects urgent heartbeats for one tick interval, so that they share a message.</summary>
    private void OnHeartbeatDue(ulong regionId)
    {
        if (!_reports.HasUrgent)
            host.Timers.StartSingleTimer("heartbeats", new SendHeartbeats(), settings.Store.TickInterval);
        _reports.AddUrgent(regionId);
    }

    private void OnHeartbeatsResponse(RegionHeartbeatsResponse response)
    {
        _reports.Answered(response, store.Now);
        foreach (var step in response.Steps)
            _router.Find(step.RegionId)?.Tell(step);
        foreach (var wanted in response.Verifications)
            _router.Find(wanted.RegionId)?.Tell(wanted);
        foreach (var regionId in response.Wanted)
            _router.Find(regionId)?.Tell(PeerMessage.ReportToPd.Instance);
    }
}

using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Raft;
using TiKvActors.Regions.Splits;

namespace TiKvActors.Regions.Peers.Shell;

/// <summary>
/// Reports a leader's region to PD: in full after a change, and otherwise by heartbeats. While the peer hibernates, its
/// store sends them.
/// </summary>
internal sealed class PdReporter(
    PeerContext context,
    Replica replica,
    RaftNode raft,
    SizeWatch size,
    RegionLoad load,
    PeerGauges gauges,
    IPeerTransport transport
)
{
    private TimeSpan _lastReport;
    private IReadOnlyList<MetaPeer> _reportedPending = [];
    private LoadTotals _reportedLoad;
    private TimeSpan _loadReportedAt;

    /// <summary>Whether the peer hibernates, as last reported to the store.</summary>
    public bool IsAsleep { get; private set; }

    /// <summary>True if PD takes a replica for pending. Each tick may be the one in which it has caught up.</summary>
    public bool NeedsTicks => _reportedPending.Count > 0 && raft.IsLeader;

    /// <summary>
    /// The peers to which this leader cannot append yet, because they lack data or have not responded.
    /// </summary>
    private IReadOnlyList<MetaPeer> PendingPeers =>
        [
            .. raft
                .Followers.Where(f => f.State != ReplicationState.Replicate)
                .Select(f => RegionState.FindPeer(replica.Region, f.Id))
                .OfType<MetaPeer>(),
        ];

    public void OnElected()
    {
        _reportedLoad = load.Totals;
        _loadReportedAt = context.Now;
    }

    public void ReportRegion()
    {
        if (!raft.IsLeader)
            return;
        _lastReport = context.Now;
        _reportedPending = PendingPeers;
        transport.TellPd(
            new RegionHeartbeatRequest
            {
                Header = context.PdHeader(),
                Region = replica.Region,
                Leader = replica.Self,
                Term = raft.Term,
                PendingPeers = { _reportedPending },
                ApproximateSize = (ulong)size.Size.Bytes,
                ApproximateKeys = (ulong)size.Size.Rows,
            }
        );
    }

    /// <summary>
    /// Sends a heartbeat to PD if it is due. All leaders of a store are due at about the same time, so that few
    /// messages carry their heartbeats.
    /// </summary>
    public void SendHeartbeatIfDue(TimeSpan now)
    {
        var interval = context.HeartbeatInterval;
        if (now.Ticks / interval.Ticks == _lastReport.Ticks / interval.Ticks && !HasCaughtUp())
            return;
        SendHeartbeat(now);
    }

    /// <summary>Tells PD the size. The heartbeats of a new leader don't contain it until it is measured.</summary>
    public void ReportSize()
    {
        if (IsAsleep)
            ReportHibernation();
        else
            SendHeartbeat(context.Now);
    }

    /// <summary>
    /// Tells the store when the peer falls asleep or wakes up. The store wakes it if another store is lost, and sends
    /// its heartbeats to PD.
    /// </summary>
    public void ReportSleep(bool isAsleep)
    {
        if (isAsleep == IsAsleep)
            return;
        IsAsleep = isAsleep;
        if (!IsAsleep)
        {
            transport.TellStore(StoreMessage.PeerWoke.Instance);
            return;
        }

        if (raft.IsLeader && HasCaughtUp())
            SendHeartbeat(context.Now);
        gauges.UpdateLogLag();
        ReportHibernation();
    }

    public void ReportHash(PeerMessage.Hashed hashed)
    {
        transport.TellPd(
            new ReportHashRequest
            {
                Header = context.PdHeader(),
                VerificationId = hashed.Wanted.Command.VerificationId,
                Index = hashed.Wanted.Index,
                Region = hashed.Wanted.Region,
                Replica = new ReplicaHash(hashed.Hash) { Peer = replica.Self },
            }
        );
    }

    private void ReportHibernation()
    {
        var others = replica.Region.Peers.Where(p => p.Id != replica.Self.Id).Select(p => p.StoreId);
        transport.TellStore(
            new StoreMessage.PeerSlept(
                new Hibernation(
                    context.RegionId,
                    [.. others],
                    replica.Leader?.StoreId ?? 0,
                    raft.IsLeader ? MakeHeartbeat() : null
                )
                {
                    IsIncomplete = replica.Region.Peers.Any(p => raft.IsAbsent(p.Id)),
                }
            )
        );
    }

    private void SendHeartbeat(TimeSpan now)
    {
        _lastReport = now;
        _reportedPending = PendingPeers;
        var heartbeat = MakeHeartbeat();
        if (size.IsKnown)
            heartbeat.Statistics = TakeStatistics(now);
        transport.TellStore(new StoreMessage.LeaderHeartbeat(heartbeat));
        gauges.UpdateLogLag();
    }

    private RegionHeartbeat MakeHeartbeat() =>
        new()
        {
            RegionId = context.RegionId,
            Epoch = replica.Region.RegionEpoch,
            LeaderId = replica.Self.Id,
            Term = raft.Term,
            PendingPeerIds = { PendingPeers.Select(p => p.Id) },
            // PD limits moves by the region's size, so it must not take an unknown size for 0. It keeps the last one
            // that it knows.
            Statistics = size.IsKnown ? SizeStatistics() : null,
        };

    /// <summary>
    /// Returns whether a peer that was last reported as pending has caught up. PD may be waiting for that.
    /// </summary>
    private bool HasCaughtUp()
    {
        if (_reportedPending.Count == 0)
            return false;
        var pending = PendingPeers;
        return _reportedPending.Any(p => pending.All(q => q.Id != p.Id));
    }

    /// <summary>Returns the region's size, and its load since the last heartbeat that contained it.</summary>
    private RegionStatistics TakeStatistics(TimeSpan now)
    {
        var totals = load.Totals;
        var recent = totals - _reportedLoad;
        var statistics = SizeStatistics();
        statistics.WrittenBytes = (ulong)recent.WrittenBytes;
        statistics.WrittenKeys = (ulong)recent.WrittenRows;
        statistics.ReadBytes = (ulong)recent.ReadBytes;
        statistics.ReadKeys = (ulong)recent.ReadRows;
        statistics.WriteRequests = (ulong)recent.WriteRequests;
        statistics.ReadRequests = (ulong)recent.ReadRequests;
        statistics.Millis = (ulong)(now - _loadReportedAt).TotalMilliseconds;
        _reportedLoad = totals;
        _loadReportedAt = now;
        return statistics;
    }

    private RegionStatistics SizeStatistics() =>
        new() { ApproximateSize = (ulong)size.Size.Bytes, ApproximateKeys = (ulong)size.Size.Rows };
}

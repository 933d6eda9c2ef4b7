using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Raft;
using TiKvActors.Regions.Splits;

namespace TiKvActors.Regions.Peers.Shell;

/// <summary>
/// Reports a leader's region to PD after a change. The store sends the short heartbeats, from the
/// <see cref="Leadership"/>.
/// </summary>
internal sealed class PdReporter(
    PeerContext context,
    Replica replica,
    RaftNode raft,
    SizeWatch size,
    PeerGauges gauges,
    IPeerTransport transport
)
{
    /// <summary>
    /// The peers to which this leader cannot append yet, because they lack data or have not responded.
    /// </summary>
    private MetaPeer[] _pending = [];

    public void ReportRegion()
    {
        if (!raft.IsLeader)
            return;
        UpdateHeartbeat();
        transport.TellPd(
            new RegionHeartbeatRequest
            {
                Header = context.PdHeader(),
                Region = replica.Region,
                Leader = replica.Self,
                Term = raft.Term,
                PendingPeers = { _pending },
                ApproximateSize = (ulong)size.Size.Bytes,
                ApproximateKeys = (ulong)size.Size.Rows,
            }
        );
    }

    /// <summary>
    /// Updates the list of pending replicas. Reports to PD at once when a replica has caught up, because the next step
    /// of an operator may depend on it.
    /// </summary>
    public void FollowReplicas()
    {
        if (!raft.IsLeader || gauges.Leadership is not { } leadership)
            return;
        leadership.LogLag = (long)raft.LogLag;
        var hasCaughtUp = _pending.Length > 0 && !_pending.All(p => raft.IsPending(p.Id));
        if (hasCaughtUp || CountPending() != _pending.Length)
            UpdateHeartbeat();
        if (hasCaughtUp)
            SendHeartbeat();
    }

    /// <summary>Tells PD the size. The heartbeats of a new leader don't contain it until it is measured.</summary>
    public void ReportSize()
    {
        gauges.UpdateLeadership(size);
        SendHeartbeat();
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

    private void SendHeartbeat() => transport.TellStore(new StoreMessage.HeartbeatDue(context.RegionId));

    private void UpdateHeartbeat()
    {
        _pending = [.. replica.Region.Peers.Where(p => raft.IsPending(p.Id))];
        gauges.Leadership?.SetHeartbeat(
            new RegionHeartbeat
            {
                RegionId = context.RegionId,
                Epoch = replica.Region.RegionEpoch,
                LeaderId = replica.Self.Id,
                Term = raft.Term,
                PendingPeerIds = { _pending.Select(p => p.Id) },
            }
        );
    }

    private int CountPending()
    {
        var count = 0;
        for (var i = 0; i < replica.Region.Peers.Count; i++)
            count += raft.IsPending(replica.Region.Peers[i].Id) ? 1 : 0;
        return count;
    }
}

using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage.Sst;

namespace TiKvActors.Regions.Peers.Shell;

/// <summary>Connects a peer with the store's jobs that make snapshots and pull them.</summary>
internal sealed class SnapshotTransfers(
    PeerContext context,
    Replica replica,
    IncomingSnapshot incoming,
    OutgoingSnapshots outgoing,
    IPeerWorkers workers,
    IPeerTransport transport
)
{
    private sealed record UnusedDeleted;

    private readonly List<PeerMessage.SnapshotMade> _snapshotsMade = [];

    public void CarryOut(PeerOutput output)
    {
        foreach (var request in output.SnapshotRequests)
        {
            context.FailPoints.Hit(RegionFailPoints.SnapshotWanted);
            workers.MakeSnapshot(request);
        }

        if (output.UnusedSnapshot is { } unused)
        {
            context.FailPoints.Hit(RegionFailPoints.SnapshotUnused);
            DeleteUnused(unused.Message.Snapshot.Metadata);
        }

        if (output.PullSnapshot is { } announcement)
            PullSnapshot(announcement);
        if (output.CancelPull)
            transport.TellStore(StoreMessage.CancelPull.Instance);
        else if (output.ExpeditePull)
            transport.TellStore(StoreMessage.ExpeditePull.Instance);
    }

    public bool Receive(object message)
    {
        switch (message)
        {
            case PeerMessage.SnapshotMade made:
                context.FailPoints.Hit(RegionFailPoints.SnapshotMade);
                _snapshotsMade.Add(made);
                if (made.Region is not null)
                    context.Counters.SnapshotsMade.Add(1);
                OfferSnapshots();
                return true;
            case PeerMessage.SnapshotDelivered delivered:
                outgoing.Report(delivered.ToPeer, delivered.Succeeded);
                return true;
            case PeerMessage.SnapshotStaged staged:
                context.FailPoints.Hit(RegionFailPoints.SnapshotStaged);
                incoming.Staged(staged.Announcement, context.Now);
                return true;
            case PeerMessage.SnapshotPullFailed failed:
                context.FailPoints.Hit(RegionFailPoints.PullFailed);
                context.Counters.SnapshotsNotReceived.Add(1);
                if (incoming.PullFailed(failed.Announcement))
                    context.Ranges.CancelReservation(context.RegionId);
                return true;
            case UnusedDeleted:
                incoming.UnusedDeleted();
                context.Ranges.CancelReservation(context.RegionId);
                return true;
            default:
                return false;
        }
    }

    /// <summary>
    /// Passes finished snapshots on to the peer. A snapshot may contain entries that the peer doesn't know to be
    /// applied yet; it then waits until the applier has reported them.
    /// </summary>
    public void OfferSnapshots()
    {
        for (var i = _snapshotsMade.Count - 1; i >= 0; i--)
        {
            var made = _snapshotsMade[i];
            if (made.Index > replica.AppliedIndex)
                continue;
            _snapshotsMade.RemoveAt(i);
            outgoing.Provide(made.ToPeer, made.Region, made.Index, made.MvccStats);
        }
    }

    /// <summary>
    /// Pulls the rows of an announced snapshot from the sender's store. If the range overlaps with another region on
    /// this store, nothing is pulled, and the leader retries later.
    /// </summary>
    private void PullSnapshot(RaftMessage announcement)
    {
        var region = RaftSnapshotData.Parser.ParseFrom(announcement.Message.Snapshot.Data).Region;
        if (context.Ranges.TryReserve(region))
        {
            context.FailPoints.Hit(RegionFailPoints.RangeReserved);
            transport.TellStore(new StoreMessage.PullSnapshot(announcement));
        }
        else
        {
            context.FailPoints.Hit(RegionFailPoints.RangeTaken);
            incoming.PullFailed(announcement);
        }
    }

    public void DeleteUnused(SnapshotMetadata at)
    {
        var engine = context.Engine;
        var regionId = context.RegionId;
        workers.RunSlow("deleting a snapshot that is not needed", () =>
        {
            engine.Staging.Delete(StagingId.OfSnapshot(regionId, at.Index, at.Term));
            return new UnusedDeleted();
        });
    }
}

using TiKvActors.Actors.Regions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Snapshots;

namespace TiKvActors.Simulation.Stores;

/// <summary>
/// Receives a snapshot with the real <see cref="SnapshotPull"/>, as <see cref="SnapshotReceiver"/> does in the product.
/// </summary>
internal sealed class SimReceiver
{
    private readonly SimStore _store;
    private readonly SimPeer _peer;
    private readonly RaftMessage _announcement;
    private readonly Mailbox _mailbox;
    private SnapshotPull? _pull;
    private long _heard;

    public SimReceiver(SimStore store, SimPeer peer, RaftMessage announcement)
    {
        _store = store;
        _peer = peer;
        _announcement = announcement;
        _mailbox = store.NewMailbox(() => 10 * store.DiskSlowness);
        _mailbox.Post(() =>
            Run(() =>
            {
                _pull = new SnapshotPull(store.Engine, StoreCluster.ClusterId, store.Id, announcement);
                Ask();
            })
        );
    }

    public SimStore Store => _store;

    public void Post(SnapshotChunkResponse response) =>
        _mailbox.Post(() =>
            Run(() =>
            {
                if (_pull is not null && _pull.IsFor(response))
                    OnChunk(response);
            })
        );

    private void OnChunk(SnapshotChunkResponse response)
    {
        if (_pull!.Add(response, _store.Space, out var isNew) is { } failure)
            Fail(failure);
        else if (isNew && _pull.IsComplete)
            Complete();
        else if (isNew)
            Ask();
        else
            Await();
    }

    private void Complete()
    {
        _store.World.Coverage.Count(_announcement.Staging is null ? "snapshots: pulled" : "imports: files pulled");
        if (_announcement.Message is { Context.IsEmpty: false })
            _store.World.Coverage.Count("snapshots: pulled from a peer that does not lead");
        if (_announcement.SnapshotStoreId != 0)
            _store.World.Coverage.Count("snapshots: pulled within the site");
        _peer.Post(new PeerMessage.SnapshotStaged(_announcement));
        Stop();
    }

    private void Ask()
    {
        var incarnation = _store.Incarnation;
        foreach (var request in _pull!.TakeRequests(window: _store.Cluster.Profile.HasSites ? 4 : 1))
            _store.Cluster.Network.Send(_store, _pull.FromStoreId, to => to.OnChunkRequest(request, this, incarnation));
        Await();
    }

    /// <summary>Waits for the next response. Each response restarts the timeout.</summary>
    private void Await()
    {
        var heard = ++_heard;
        _store.Outside(_store.Cluster.Snapshots.ChunkTimeout / 2, () => _mailbox.Post(() =>
                Run(() =>
                {
                    if (heard == _heard)
                        OnSilence();
                })
            ));
    }

    private void OnSilence()
    {
        _store.World.Coverage.Count("snapshots: a chunk was lost");
        if (_pull!.CountTimeout() is { } reason)
            Fail(reason);
        else
            Ask();
    }

    private void Fail(string reason)
    {
        _store.World.Coverage.Count("snapshots: pull given up");
        if (_store.World.IsTracing)
            _store.World.Trace($"store {_store.Id} gives up a snapshot of region {_pull!.RegionId}: {reason}");
        _peer.Post(new PeerMessage.SnapshotPullFailed(_announcement, reason));
        Stop();
    }

    /// <summary>Stops the receiver; called by its store.</summary>
    public void StopNow() =>
        _mailbox.Post(() =>
            Run(() =>
            {
                _store.World.Coverage.Count("snapshots: receiver outlives its peer");
                Stop();
            })
        );

    private void Stop()
    {
        _mailbox.Close();
        _pull?.Dispose();
        _store.OnReceiverStopped(this);
    }

    /// <summary>A receiver that throws is stopped by its supervisor.</summary>
    private void Run(Action work)
    {
        try
        {
            work();
        }
        catch (SimulatedFaultException)
        {
            Stop();
        }
    }
}

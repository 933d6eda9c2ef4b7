using Akka.Actor;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Regions;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Peers.Shell;

namespace TiKvActors.Actors.Stores;

/// <summary>Moves leadership to other stores before an orderly stop, so clients don't wait for elections.</summary>
/// <param name="name">The name of the store in the log.</param>
internal sealed class LeaderHandOver(OwnerActorContext host, PeerRouter router, string name)
{
    /// <summary>Sent once. Answered with <see cref="Ended"/>, after the timeout at the latest.</summary>
    public sealed record Begin(TimeSpan Timeout);

    public sealed record Ended;

    private sealed record Expired;

    private const string Timer = "hand-over";

    private readonly HashSet<ulong> _regions = [];
    private IActorRef _requester = ActorRefs.Nobody;

    public bool HasBegun => !_requester.IsNobody();

    public bool Receive(object message)
    {
        switch (message)
        {
            case Begin begin:
                _requester = host.Sender;
                host.Timers.StartSingleTimer(Timer, new Expired(), begin.Timeout);
                foreach (var (regionId, peer) in router.Peers)
                    Include(regionId, peer);
                if (_regions.Count == 0)
                    End();
                return true;
            case StoreMessage.PeerHandedOver done:
                NoteDone(done.RegionId);
                return true;
            case Expired:
                End();
                return true;
            default:
                return false;
        }
    }

    /// <summary>Tells a peer to transfer its leadership, if the hand-over is in progress.</summary>
    public void Include(ulong regionId, IActorRef peer)
    {
        if (!host.Timers.IsTimerActive(Timer))
            return;
        _regions.Add(regionId);
        peer.Tell(PeerMessage.HandOver.Instance);
    }

    public void NoteDone(ulong regionId)
    {
        if (_regions.Remove(regionId) && _regions.Count == 0)
            End();
    }

    private void End()
    {
        host.Timers.Cancel(Timer);
        host.Log.LeadersMoved(name, _regions.Count);
        _requester.Tell(new Ended());
        _regions.Clear();
    }
}

using Akka.Actor;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Regions.Peers;

namespace TiKvActors.Actors.Stores;

/// <summary>
/// The part of the supervisor that moves leadership to other stores before an orderly stop, so that clients don't have
/// to wait for elections.
/// </summary>
internal abstract partial class PeerSupervisor
{
    /// <summary>
    /// Asks the supervisor to move leadership to other stores. Answered with <see cref="HandedOver"/>, after
    /// <paramref name="Timeout"/> at the latest. Sent only once in the supervisor's life.
    /// </summary>
    public sealed record HandOver(TimeSpan Timeout);

    /// <param name="Remaining">The number of regions that may still be led here.</param>
    public sealed record HandedOver(int Remaining);

    private sealed class HandOverExpired
    {
        public static readonly HandOverExpired Instance = new();
    }

    private const string HandOverTimer = "hand-over";

    private readonly HashSet<ulong> _handingOver = [];
    private IActorRef _handOverWanted = ActorRefs.Nobody;
    private bool _isStopReserved;

    private bool IsHandingOver => Timers.IsTimerActive(HandOverTimer);

    /// <summary>Whether the node has begun to shut down.</summary>
    protected bool IsStopping => !_handOverWanted.IsNobody();

    /// <summary>Called before the peers transfer their leadership.</summary>
    protected virtual void OnHandOver() { }

    private void BeginHandOver(HandOver wanted)
    {
        _handOverWanted = Sender;
        OnHandOver();
        foreach (var (regionId, peer) in _services.Router.Peers)
            HandOverFrom(peer, regionId);
        Timers.StartSingleTimer(HandOverTimer, HandOverExpired.Instance, wanted.Timeout);
        EndHandOverIfDone();
    }

    private void HandOverFrom(IActorRef peer, ulong regionId)
    {
        _handingOver.Add(regionId);
        peer.Tell(PeerMessage.HandOver.Instance);
    }

    private void OnHandedOver(ulong regionId)
    {
        if (_handingOver.Remove(regionId))
            EndHandOverIfDone();
    }

    private void EndHandOverIfDone()
    {
        if (_handingOver.Count == 0)
            EndHandOver();
    }

    private void EndHandOver()
    {
        Timers.Cancel(HandOverTimer);
        _log.LeadersMoved(NameOf(_services.StoreId), _handingOver.Count);
        _handOverWanted.Tell(new HandedOver(_handingOver.Count));
        _handingOver.Clear();
    }
}

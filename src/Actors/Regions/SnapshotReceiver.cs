using Akka.Actor;
using Akka.Event;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Protocol;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Peers.Shell;
using TiKvActors.Regions.Snapshots;

namespace TiKvActors.Actors.Regions;

/// <summary>
/// The actor around a <see cref="SnapshotPull"/>, for one announced snapshot. Writes to disk, so it runs on the
/// dispatcher for slow work.
/// </summary>
internal sealed class SnapshotReceiver(
    StoreContext store,
    SnapshotSettings settings,
    SnapshotRateLimiter rate,
    RaftMessage announcement,
    IActorRef peer,
    ActorSelection source,
    bool isUrgent
) : UntypedActor, IWithTimers
{
    /// <summary>Lets the pull ignore the rate limit.</summary>
    public sealed record Expedite : INotInfluenceReceiveTimeout;

    private sealed record PauseEnded;

    private readonly ILoggingAdapter _log = DynamicLevelLog.Of(Context);
    private readonly SnapshotWindow _window = new(
        store.Resources.Topology.RoundTripTo(SnapshotPull.SourceOf(announcement)),
        settings.MaxRate
    );
    private SnapshotPull? _pull;

    /// <summary>The number of requests that wait for the rate limit.</summary>
    private int _paused;

    public ITimerScheduler Timers { get; set; } = null!;

    protected override void PreStart()
    {
        _pull = new SnapshotPull(store.Engine, store.ClusterId, store.StoreId, announcement) { IsUrgent = isUrgent };
        Context.SetReceiveTimeout(settings.ChunkTimeout / 2);
        // The last chunks of earlier snapshots may have used up the rate.
        AskAfter(_pull.IsUrgent ? TimeSpan.Zero : rate.Add(0, store.Now));
    }

    protected override void PostStop() => _pull?.Dispose();

    protected override void OnReceive(object message)
    {
        switch (message)
        {
            case SnapshotChunkResponse response when _pull!.IsFor(response):
                OnChunk(response);
                break;
            case ReceiveTimeout when _pull!.CountTimeout() is { } silence:
                Fail(silence);
                break;
            case PauseEnded:
                _paused--;
                Ask();
                break;
            case ReceiveTimeout:
                Ask();
                break;
            case Expedite:
                _pull!.IsUrgent = true;
                Timers.CancelAll();
                _paused = 0;
                Ask();
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    private void OnChunk(SnapshotChunkResponse response)
    {
        if (_pull!.Add(response, store.Resources.Space(), out var isNew) is { } failure)
        {
            Fail(failure);
            return;
        }

        if (!isNew)
            return;
        _window.RecordResponse(response.Chunk, store.Now);
        store.Counters.ReceivedSnapshotChunks.Add(1);
        var pause = _pull.IsUrgent ? TimeSpan.Zero : rate.Add(response.Data.Length, store.Now);
        if (!_pull.IsComplete)
        {
            AskAfter(pause);
            return;
        }

        peer.Tell(new PeerMessage.SnapshotStaged(announcement));
        Context.Stop(Self);
    }

    private void AskAfter(TimeSpan pause)
    {
        if (pause == TimeSpan.Zero)
        {
            Ask();
            return;
        }

        _paused++;
        Timers.StartSingleTimer(new object(), new PauseEnded(), pause);
    }

    private void Ask()
    {
        foreach (var request in _pull!.TakeRequests(_window.Size - _paused))
        {
            _window.NoteRequest(request.Chunk, store.Now);
            source.Tell(request, Self);
        }
    }

    private void Fail(string reason)
    {
        _log.SnapshotPullFailed(_pull!.RegionId, _pull.FromStoreId, reason);
        peer.Tell(new PeerMessage.SnapshotPullFailed(announcement, reason));
        Context.Stop(Self);
    }
}

using Akka.Actor;
using Akka.Event;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Network;
using TiKvActors.Protocol;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Snapshots;

namespace TiKvActors.Actors.Regions;

/// <summary>
/// The actor around a <see cref="SnapshotPull"/>, for one announced snapshot. Writes to the disk, so it runs on the
/// dispatcher for slow work.
/// </summary>
internal sealed class SnapshotReceiver : UntypedActor, IWithTimers
{
    /// <summary>Lets the pull ignore the rate limit.</summary>
    public sealed class Expedite : INotInfluenceReceiveTimeout
    {
        public static readonly Expedite Instance = new();
    }

    private sealed class PauseEnded
    {
        public static readonly PauseEnded Instance = new();
    }

    private readonly StoreServices _services;
    private readonly RaftMessage _announcement;
    private readonly IActorRef _peer;
    private readonly bool _startsUrgent;
    private readonly ActorSelection _source;
    private readonly ILoggingAdapter _log = LiveLog.Of(Context);
    private readonly SnapshotWindow _window;
    private SnapshotPull? _pull;

    /// <summary>The number of requests that wait for the rate limit.</summary>
    private int _paused;

    public SnapshotReceiver(
        StoreServices services,
        RaftMessage announcement,
        IActorRef peer,
        string address,
        bool isUrgent
    )
    {
        _window = new SnapshotWindow(
            services.Topology.RoundTripTo(SnapshotPull.SourceOf(announcement)),
            services.Settings.Snapshot.MaxRate
        );
        _services = services;
        _announcement = announcement;
        _peer = peer;
        _startsUrgent = isUrgent;
        _source = Context.ActorSelection(NodePaths.UserActor(Context.System, address, services.ActorName));
    }

    public ITimerScheduler Timers { get; set; } = null!;

    public static Props Props(
        StoreServices services,
        RaftMessage announcement,
        IActorRef peer,
        string address,
        bool isUrgent
    ) =>
        Akka
            .Actor.Props.Create(() => new SnapshotReceiver(services, announcement, peer, address, isUrgent))
            .WithDispatcher("tikv.internal.dispatchers.slow");

    protected override void PreStart()
    {
        _pull = new SnapshotPull(_services.Engines.Data, _services.ClusterId, _services.StoreId, _announcement)
        {
            IsUrgent = _startsUrgent,
        };
        Context.SetReceiveTimeout(_services.Settings.Snapshot.ChunkTimeout / 2);
        // The last chunks of earlier snapshots may have used up the rate.
        AskAfter(_pull.IsUrgent ? TimeSpan.Zero : _services.ReceiveRate.Add(0, _services.Clock.Now));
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
        if (_pull!.Add(response, out var isNew) is { } failure)
        {
            Fail(failure);
            return;
        }

        if (!isNew)
            return;
        _window.NoteAnswer(response.Chunk, _services.Clock.Now);
        _services.Counters.AddReceivedSnapshotChunk();
        var pause = _pull.IsUrgent
            ? TimeSpan.Zero
            : _services.ReceiveRate.Add(response.Data.Length, _services.Clock.Now);
        if (!_pull.IsComplete)
        {
            AskAfter(pause);
            return;
        }

        _peer.Tell(new PeerMessage.SnapshotStaged(_announcement));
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
        Timers.StartSingleTimer(new object(), PauseEnded.Instance, pause);
    }

    private void Ask()
    {
        foreach (var request in _pull!.TakeRequests(_window.Size - _paused))
        {
            _window.NoteRequest(request.Chunk, _services.Clock.Now);
            _source.Tell(request, Self);
        }
    }

    private void Fail(string why)
    {
        _log.SnapshotPullFailed(_pull!.RegionId, _pull.FromStoreId, why);
        _peer.Tell(new PeerMessage.SnapshotPullFailed(_announcement, why));
        Context.Stop(Self);
    }
}

using Akka.Actor;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Protocol;
using TiKvActors.Regions;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Snapshots;
using TiKvActors.Storage.Data;

namespace TiKvActors.Actors.Regions;

/// <summary>
/// The actor around <see cref="ServedSnapshots{TPeer}"/>. Reads the disk, so it runs on the dispatcher for slow work.
/// </summary>
internal sealed class SnapshotSource : UntypedActor, IWithTimers
{
    /// <summary>
    /// Sent by a leader that needs a snapshot for a follower. Answered with <see cref="PeerMessage.SnapshotMade"/>.
    /// </summary>
    public sealed record MakeSnapshot(ulong RegionId, ulong ToPeer, ulong MinIndex);

    /// <param name="Route">Null if this store has no working link to the receiver's.</param>
    public sealed record ServeChunk(SnapshotChunkRequest Request, BulkRoute? Route);

    private sealed record OutgoingChunk(SnapshotChunkResponse Chunk, IActorRef Receiver, BulkRoute? Route);

    private sealed record DropIdle;

    private readonly ServedSnapshots<IActorRef> _offers;
    private readonly MonotonicClock _clock;
    private readonly SnapshotSettings _settings;
    private readonly SnapshotRateLimiter _rate;

    public SnapshotSource(
        IDataEngine engine,
        MonotonicClock clock,
        SnapshotSettings settings,
        ulong clusterId,
        ulong storeId,
        SnapshotRateLimiter rate
    )
    {
        _clock = clock;
        _settings = settings;
        _rate = rate;
        var self = Self;
        _offers = new ServedSnapshots<IActorRef>(
            engine,
            settings.ChunkTimeout,
            clusterId,
            storeId,
            (peer, message) => peer.Tell(message, self),
            new RegionLog(DynamicLevelLog.Of(Context))
        );
    }

    public ITimerScheduler Timers { get; set; } = null!;

    protected override void PreStart() =>
        Timers.StartPeriodicTimer("drop-idle", new DropIdle(), _settings.ChunkTimeout / 2);

    protected override void PostStop() => _offers.Dispose();

    protected override void OnReceive(object message)
    {
        switch (message)
        {
            case MakeSnapshot make:
                _offers.Make(make.RegionId, make.ToPeer, make.MinIndex, Sender, _clock.Now);
                break;
            case ServeChunk(var request, var route):
                if (_offers.Serve(request, _clock.Now) is { } chunk)
                    SendAtRate(new OutgoingChunk(chunk, Sender, route), request);
                break;
            case OutgoingChunk paused:
                Send(paused);
                break;
            case DropIdle:
                _offers.DropIdle(_clock.Now);
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    private static void Send(OutgoingChunk outgoing)
    {
        if (outgoing.Route is { } route)
            route.Tell(outgoing.Receiver.Path, outgoing.Chunk);
        else
            outgoing.Receiver.Tell(outgoing.Chunk);
    }

    private void SendAtRate(OutgoingChunk outgoing, SnapshotChunkRequest request)
    {
        var pause = TimeSpan.Zero;
        if (!request.IsUrgent)
        {
            // A chunk waits only for the earlier ones. If it waited for itself, here and in the receiver, the pauses
            // would add up.
            pause = _rate.Add(0, _clock.Now);
            _rate.Add(outgoing.Chunk.Data.Length, _clock.Now);
        }

        if (pause == TimeSpan.Zero)
            Send(outgoing);
        else
            Timers.StartSingleTimer((Sender, request.Chunk), outgoing, pause);
    }
}

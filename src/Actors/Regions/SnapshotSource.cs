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

    private sealed record PausedChunk(SnapshotChunkResponse Chunk, IActorRef Receiver);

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
            case SnapshotChunkRequest request:
                if (_offers.Serve(request, _clock.Now) is { } chunk)
                    Send(chunk, request);
                break;
            case PausedChunk paused:
                paused.Receiver.Tell(paused.Chunk);
                break;
            case DropIdle:
                _offers.DropIdle(_clock.Now);
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    private void Send(SnapshotChunkResponse chunk, SnapshotChunkRequest request)
    {
        var pause = TimeSpan.Zero;
        if (!request.IsUrgent)
        {
            // A chunk waits only for the earlier ones. If it waited for itself, here and in the receiver, the pauses
            // would add up.
            pause = _rate.Add(0, _clock.Now);
            _rate.Add(chunk.Data.Length, _clock.Now);
        }

        if (pause == TimeSpan.Zero)
            Sender.Tell(chunk);
        else
            Timers.StartSingleTimer((Sender, request.Chunk), new PausedChunk(chunk, Sender), pause);
    }
}

using Akka.Actor;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Dispatchers;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Regions;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Stores;
using TiKvActors.Storage.Data;

namespace TiKvActors.Actors.Regions;

/// <summary>
/// The actor around an <see cref="EntryApplier{TPeer}"/>. Each region always uses the same applier. All entries waiting
/// in its inbox are written in one RocksDB batch. Runs on its own dispatcher, because a write may wait for disk I/O.
/// </summary>
internal sealed class Applier : UntypedActor, IWithTimers
{
    /// <summary>
    /// Registers a peer that starts, or that restarts after it has installed a snapshot. Its earlier incarnation must
    /// have been unregistered before.
    /// </summary>
    public sealed record Register(IActorRef Peer, RegionApplier Applier);

    /// <summary>
    /// Unregisters a region. Once <see cref="PeerMessage.ApplierReleased"/> is sent in reply, nothing more of the
    /// region is applied.
    /// </summary>
    public sealed record Unregister(ulong RegionId);

    public sealed record Apply(ulong RegionId, IReadOnlyList<Entry> Entries, bool IsAwaited);

    private sealed class Flush
    {
        public static readonly Flush Instance = new();
    }

    private sealed class FlushGathered
    {
        public static readonly FlushGathered Instance = new();
    }

    private readonly EntryApplier<IActorRef> _applier;
    private readonly ApplierInbox _inbox;
    private readonly StoreQueueLengths _queues;

    /// <param name="queues">
    /// Senders must add all entries to <see cref="StoreQueueLengths.Applying"/> before they send them here.
    /// </param>
    /// <param name="hasher">The <see cref="BlockingIoWorker"/> that runs the jobs of <paramref name="hashes"/>.</param>
    public Applier(
        ApplierInbox inbox,
        IDataEngine engine,
        StoreSettings settings,
        StoreQueueLengths queues,
        ReplicaHasher hashes,
        IActorRef hasher,
        IChangeSink changes
    )
    {
        _inbox = inbox;
        _queues = queues;
        var self = Self;
        _applier = new EntryApplier<IActorRef>(
            engine,
            settings.ApplyBatchBytes,
            (peer, message) => peer.Tell(message, self),
            () => self.Tell(Flush.Instance),
            () => StartGathering(settings.ApplyGatherTime),
            new RegionLog(DynamicLevelLog.Of(Context)),
            (peer, wanted) =>
                hasher.Tell(new BlockingIoWorker.Run("hashing the region's rows", hashes.Begin(wanted)), peer),
            changes
        );
    }

    public ITimerScheduler Timers { get; set; } = null!;

    protected override void PostStop() => _applier.Dispose();

    protected override void OnReceive(object message)
    {
        switch (message)
        {
            case ApplierInbox:
                EmptyInbox();
                break;
            case Flush:
                _applier.Write();
                break;
            case FlushGathered:
                _inbox.NoteTimer(isRunning: false);
                EmptyInbox();
                _applier.WriteGathered();
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    private void StartGathering(TimeSpan time)
    {
        Timers.StartSingleTimer("gathered", FlushGathered.Instance, time);
        _inbox.NoteTimer(isRunning: true);
    }

    private void EmptyInbox()
    {
        foreach (var envelope in _inbox.TakeAll())
            Handle(envelope.Message, envelope.Sender);
    }

    private void Handle(object message, IActorRef sender)
    {
        switch (message)
        {
            case Apply apply:
                _queues.Applying.Leave(apply.Entries.Count);
                _applier.Apply(apply.RegionId, apply.Entries, apply.IsAwaited);
                break;
            case ResolveTsRequest request:
                if (_applier.Resolve(request.RegionId) is { } state)
                    sender.Tell(new ResolveTsResponse(request, state));
                break;
            case Register register:
                _applier.Register(register.Peer, register.Applier);
                break;
            case Unregister unregister:
                _applier.Unregister(unregister.RegionId);
                sender.Tell(new PeerMessage.ApplierReleased(unregister.RegionId));
                break;
            default:
                Unhandled(message);
                break;
        }
    }
}

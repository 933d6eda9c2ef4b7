using Akka.Actor;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Regions;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Scheduler;
using TiKvActors.Regions.Snapshots;
using TiKvActors.Regions.Stores;

namespace TiKvActors.Actors.Regions;

/// <summary>
/// Answers reads from an engine snapshot. The peer takes the snapshot after it has confirmed that the reads are
/// linearizable. There are two pools of readers on two dispatchers, so a get never waits behind a scan.
/// </summary>
internal sealed class Reader : UntypedActor
{
    /// <param name="Snapshot">Released once for this message.</param>
    /// <param name="Tasks">Several gets, or one scan.</param>
    public sealed record Read(SharedSnapshot Snapshot, IReadOnlyList<ReadTask> Tasks, IActorRef Peer);

    /// <param name="Snapshot">Released once for this message.</param>
    public sealed record Decide(SharedSnapshot Snapshot, IReadOnlyList<DecisionTask> Tasks, IActorRef Peer);

    private readonly MonotonicClock _clock;
    private readonly StoreQueues _queues;
    private readonly RegionLog _events = new(LiveLog.Of(Context));

    public Reader(MonotonicClock clock, StoreQueues queues)
    {
        _queues = queues;
        _clock = clock;
    }

    /// <param name="queues">
    /// Senders must add all reads and decisions to <see cref="StoreQueues.Reading"/> before they send them here.
    /// </param>
    public static Props Props(MonotonicClock clock, StoreQueues queues) =>
        Akka.Actor.Props.Create(() => new Reader(clock, queues));

    protected override void OnReceive(object message)
    {
        switch (message)
        {
            case Read read:
                foreach (var task in read.Tasks)
                {
                    if (ReadExecutor.Execute(task, read.Snapshot.Data, _clock, _events) is { } failed)
                        read.Peer.Tell(failed);
                }

                if (read.Tasks is [{ Request.HasNextSlice: true }])
                {
                    Self.Tell(read);
                    break;
                }

                read.Snapshot.Release();
                _queues.Reading.Leave(read.Tasks.Count);
                break;
            case Decide decide:
                decide.Peer.Tell(ReadExecutor.Execute(decide.Tasks, decide.Snapshot.Data, _clock, _events));
                decide.Snapshot.Release();
                _queues.Reading.Leave(decide.Tasks.Count);
                break;
            default:
                Unhandled(message);
                break;
        }
    }
}

/// <summary>The readers of a store, shared by all its peers. Thread-safe.</summary>
internal sealed class ReaderPool(IReadOnlyList<IActorRef> pointReaders, IReadOnlyList<IActorRef> scanReaders)
{
    // Two counters: with a common one, alternating gets and scans would always reach the same readers.
    private uint _nextPoint;
    private uint _nextScan;

    public IActorRef ForPoint() =>
        pointReaders[(int)(Interlocked.Increment(ref _nextPoint) % (uint)pointReaders.Count)];

    public IActorRef ForScan() => scanReaders[(int)(Interlocked.Increment(ref _nextScan) % (uint)scanReaders.Count)];
}

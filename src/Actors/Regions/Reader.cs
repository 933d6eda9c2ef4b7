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
/// <param name="queue">Senders must add all reads and decisions to it before they send them here.</param>
/// <param name="index">The reader's index in its pool.</param>
internal sealed class Reader(MonotonicClock clock, QueueLength queue, ReaderPool pool, int index) : UntypedActor
{
    /// <param name="Snapshot">Released once for this message.</param>
    /// <param name="Tasks">Several gets, or one scan.</param>
    public sealed record Read(SharedSnapshot Snapshot, IReadOnlyList<ReadTask> Tasks, IActorRef Peer);

    /// <param name="Snapshot">Released once for this message.</param>
    public sealed record Decide(SharedSnapshot Snapshot, IReadOnlyList<EvaluateCommandTask> Tasks, IActorRef Peer);

    private readonly RegionLog _events = new(DynamicLevelLog.Of(Context));

    protected override void OnReceive(object message)
    {
        switch (message)
        {
            case Read read:
                foreach (var task in read.Tasks)
                {
                    if (ReadExecutor.Execute(task, read.Snapshot.Data, clock, _events) is { } failed)
                        read.Peer.Tell(failed);
                }

                if (read.Tasks is [{ Request.HasNextSlice: true }])
                {
                    pool.Finish(index, unfinished: read);
                    break;
                }

                read.Snapshot.Release();
                queue.Leave(read.Tasks.Count);
                pool.Finish(index);
                break;
            case Decide decide:
                decide.Peer.Tell(ReadExecutor.Execute(decide.Tasks, decide.Snapshot.Data, clock, _events));
                decide.Snapshot.Release();
                queue.Leave(decide.Tasks.Count);
                pool.Finish(index);
                break;
            default:
                Unhandled(message);
                break;
        }
    }
}

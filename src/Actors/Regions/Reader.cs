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
    /// <summary>Lets the store recognize a failed reader. It is restarted, because its pool still uses it.</summary>
    public const string NamePrefix = "reader-";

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
                Execute(read);
                break;
            case Decide decide:
                Execute(decide);
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    private void Execute(Read read)
    {
        var hasNextSlice = false;
        try
        {
            foreach (var task in read.Tasks)
            {
                if (ReadExecutor.Execute(task, read.Snapshot.Data, clock, _events) is { } failed)
                    read.Peer.Tell(failed);
            }

            hasNextSlice = read.Tasks is [{ Request.HasNextSlice: true }];
        }
        finally
        {
            if (hasNextSlice)
                pool.Finish(index, unfinished: read);
            else
                Finish(read.Snapshot, read.Tasks.Count);
        }
    }

    private void Execute(Decide decide)
    {
        try
        {
            decide.Peer.Tell(ReadExecutor.Execute(decide.Tasks, decide.Snapshot.Data, clock, _events));
        }
        finally
        {
            Finish(decide.Snapshot, decide.Tasks.Count);
        }
    }

    private void Finish(SharedSnapshot snapshot, int tasks)
    {
        snapshot.Release();
        queue.Leave(tasks);
        pool.Finish(index);
    }
}

using TiKvActors.Protocol.Errors;
using TiKvActors.Regions.Monitoring;
using TiKvActors.Regions.Scheduler;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Regions.Peers;

/// <summary>Lets requests read from a snapshot of the data engine. Thread-safe.</summary>
internal static class ReadExecutor
{
    /// <returns>A message for the peer if the disk has failed; otherwise null.</returns>
    public static PeerMessage.ReadFailed? Execute(
        ReadTask task,
        IDataSnapshot snapshot,
        MonotonicClock clock,
        IRegionEventListener events
    )
    {
        try
        {
            Execute(task, new DeadlineSnapshot(snapshot, task.Request.Deadline, clock, task.Request), clock);
            return null;
        }
        catch (ReadDeadlineException)
        {
            task.Request.Fail(RegionErrors.DeadlineExceeded());
            return null;
        }
        catch (Exception e)
        {
            events.ReadFailed(task.Region.Id, task.Request.GetType().Name, e);
            if (DiskErrors.IsLocal(e))
            {
                task.Request.Fail(RegionErrors.Unreadable(task.Region.Id, e.Message));
                return new PeerMessage.ReadFailed(e);
            }

            task.Request.FailRead($"region {task.Region.Id} could not be read: {e.Message}");
            return null;
        }
    }

    /// <summary>Answers a read. If the snapshot throws an exception, the read stays unanswered.</summary>
    public static void Execute(ReadTask task, IDataSnapshot snapshot, MonotonicClock clock)
    {
        var began = clock.Now;
        task.Request.HasNextSlice = false;
        if (task.Request.Deadline <= began || task.Request.IsCanceled)
        {
            task.Request.Fail(RegionErrors.DeadlineExceeded());
            return;
        }

        // A follower's appliers may be ahead of its peer, and have written rows of an import that the peer doesn't know
        // of yet. Reads at a timestamp don't see these rows.
        if (
            task.Request is { Context.ReplicaRead: true, ReadTs: 0 or ulong.MaxValue }
            && snapshot.ReadRegionState(task.Region.Id)?.Region is { IsImporting: true } stored
            && task.Request.CheckOpen(stored) is { } closed
        )
        {
            task.Request.Fail(closed);
            return;
        }

        task.Request.Timeline?.Enter(RequestStage.Read);
        task.Request.Execute(snapshot, task, clock);
        if (task.Request.IsBackground)
            return;
        if (task.Request.IsScan)
            task.Load?.AddScanTime(clock.Now - began);
        if (task.Request.Sent is { Bytes: > 0 } sent)
            task.Load?.AddRead(sent.Bytes, sent.Rows);
    }

    public static PeerMessage.Decided Execute(
        IReadOnlyList<EvaluateCommandTask> tasks,
        IDataSnapshot snapshot,
        MonotonicClock clock,
        IRegionEventListener events
    )
    {
        var decided = new (LatchedRequest, Exception?)[tasks.Count];
        for (var i = 0; i < tasks.Count; i++)
            decided[i] = (tasks[i].Request, TryDecide(tasks[i], snapshot, clock, events));
        return new PeerMessage.Decided(decided);
    }

    private static Exception? TryDecide(
        EvaluateCommandTask task,
        IDataSnapshot snapshot,
        MonotonicClock clock,
        IRegionEventListener events
    )
    {
        try
        {
            task.Request.Decide(new DeadlineSnapshot(snapshot, task.Request.Deadline, clock), task, clock);
            return null;
        }
        catch (ReadDeadlineException e)
        {
            return e;
        }
        catch (Exception e)
        {
            events.ReadFailed(task.Region.Id, task.Request.GetType().Name, e);
            return e;
        }
    }
}

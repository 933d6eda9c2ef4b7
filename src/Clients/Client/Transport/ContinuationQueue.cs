using System.Diagnostics;

namespace TiKvActors.Client.Transport;

/// <summary>
/// Runs callers and senders from the thread pool's global queue, which keeps their order. The continuations of an
/// ordinary task have no such order: they go to the local queue of the thread that completes it.
/// </summary>
internal sealed class ContinuationQueue : IContinuationQueue
{
    /// <summary>A caller that runs longer is busy with other work, so senders don't wait for it.</summary>
    private static readonly TimeSpan _maxCallerTime = TimeSpan.FromMicroseconds(200);

    private long _begunCallers;
    private long _endedCallers;
    private long _lastBegin;

    public void AddCaller(Action resume) =>
        ThreadPool.UnsafeQueueUserWorkItem(
            static caller => caller.Queue.RunCaller(caller.Resume),
            (Queue: this, Resume: resume),
            preferLocal: false
        );

    public void AddSender(Action send) => ThreadPool.UnsafeQueueUserWorkItem(RunSender, send, preferLocal: false);

    private void RunCaller(Action resume)
    {
        Volatile.Write(ref _lastBegin, Stopwatch.GetTimestamp());
        Interlocked.Increment(ref _begunCallers);
        resume();
        Interlocked.Increment(ref _endedCallers);
    }

    private void RunSender(Action send)
    {
        // The last callers may still run on other threads. Without this wait, their requests would need their own batch
        // and log entry.
        var begun = Volatile.Read(ref _begunCallers);
        var lastBegin = Volatile.Read(ref _lastBegin);
        while (Volatile.Read(ref _endedCallers) < begun && Stopwatch.GetElapsedTime(lastBegin) < _maxCallerTime)
            Thread.Yield();
        send();
    }
}

using System.Diagnostics;
using Microsoft.Extensions.Logging;
using TiKvActors.Node;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Hosting.Applications;

/// <summary>
/// Keeps a node alive in an application that blocks the threads of .NET's pool. The node's sockets and Akka's timers
/// need that pool, so without it the node would be unresponsive. Its own thread notices the starvation, and adds
/// threads until the pool makes progress again.
/// </summary>
internal sealed class ThreadPoolMonitor(bool addsThreads, ILogger log)
{
    /// <summary>A pool that completes more work items than this during a delay is busy, not blocked.</summary>
    private const int FewCompletions = 200;

    /// <summary>The threads that are added at first. Each further step may triple them.</summary>
    private const int FirstStep = 256;

    /// <summary>An overloaded machine delays the pool, too, but leaves fewer threads blocked than this.</summary>
    private const int ManyBlocked = 16;

    /// <summary>
    /// The pause between two probes of the pool. It is also how long a probe may wait before the pool counts as
    /// starved, which must be far below an election timeout.
    /// </summary>
    private static readonly TimeSpan _delay = TimeSpan.FromMilliseconds(200);

    private static readonly TimeSpan _reportInterval = TimeSpan.FromMinutes(1);

    /// <summary>How long added threads stay after the last starvation, at least.</summary>
    private static readonly TimeSpan _keepTime = TimeSpan.FromSeconds(10);

    private static readonly TimeSpan _longStarvation = TimeSpan.FromSeconds(3);

    private int _added;
    private long _starvedAt;
    private long? _reportedAt;

    /// <summary>Monitors the pool until the token is cancelled.</summary>
    public void Start(CancellationToken stop) =>
        new Thread(() => Run(stop)) { IsBackground = true, Name = "tikv.pool-watch" }.UnsafeStart();

    private void Run(CancellationToken stop)
    {
        while (!stop.WaitHandle.WaitOne(_delay))
        {
            Probe(stop);
            if (
                _added > 0
                && Stopwatch.GetElapsedTime(_starvedAt) > _keepTime
                && ThreadPoolCompensation.Busy < _added / 2
            )
                RemoveThreads();
        }

        RemoveThreads();
    }

    /// <summary>Waits until the pool has run a work item, and adds threads while it is starved.</summary>
    private void Probe(CancellationToken stop)
    {
        var began = Stopwatch.GetTimestamp();
        var completed = ThreadPool.CompletedWorkItemCount;
        var probe = new ManualResetEventSlim(initialState: false, spinCount: 0);
        ThreadPool.UnsafeQueueUserWorkItem(static done => done.Set(), probe, preferLocal: false);
        var isStarved = false;
        var delays = 0;
        while (!probe.Wait(_delay, CancellationToken.None) && !stop.IsCancellationRequested)
        {
            var before = completed;
            completed = ThreadPool.CompletedWorkItemCount;
            if (completed - before > FewCompletions || ThreadPoolCompensation.Busy < ThreadPoolCompensation.Minimum)
                continue;
            isStarved = true;
            _starvedAt = Stopwatch.GetTimestamp();
            AddThreads();
            // The delays are counted, because a pause of the whole process would look the same on a clock.
            if (++delays * _delay >= _longStarvation)
                Report(began);
        }

        if (isStarved && ThreadPoolCompensation.Busy >= Environment.ProcessorCount + ManyBlocked)
            Report(began);
    }

    private void AddThreads()
    {
        if (!addsThreads)
            return;
        var beyondMinimum = Math.Max(0, ThreadPoolCompensation.Busy - ThreadPoolCompensation.Minimum);
        var step = Math.Min(
            ThreadPool.PendingWorkItemCount + Environment.ProcessorCount,
            Math.Max(FirstStep, 2 * _added)
        );
        _added += ThreadPoolCompensation.Add(beyondMinimum + (int)step);
    }

    private void RemoveThreads()
    {
        ThreadPoolCompensation.Remove(_added);
        _added = 0;
    }

    private void Report(long began)
    {
        if (_reportedAt is { } last && Stopwatch.GetElapsedTime(last) < _reportInterval)
            return;
        _reportedAt = Stopwatch.GetTimestamp();
        log.ThreadPoolStarved(
            (long)Stopwatch.GetElapsedTime(began).TotalMilliseconds,
            ThreadPoolCompensation.Busy,
            _added
        );
    }
}

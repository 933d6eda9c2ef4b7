using TiKvActors.Protocol.Common;

namespace TiKvActors.Actors.Diagnostics;

/// <summary>
/// Writes log messages in order on a thread of its own, so that nothing waits for a log that is blocked. Once the queue
/// is full, it drops messages until it is empty, and then reports the gap. Thread-safe.
/// </summary>
/// <remarks>
/// Akka's loggers have unbounded mailboxes, and an actor system doesn't terminate while one of them is blocked.
/// </remarks>
internal sealed class LogQueue
{
    private const long MaxBytes = 16 << 20;

    /// <summary>The approximate size of a message without its text.</summary>
    private const int OverheadBytes = 512;

    private static readonly TimeSpan _flushTimeout = TimeSpan.FromSeconds(2);

    private readonly Queue<(long Bytes, Action Write)> _waiting = new();
    private long _bytes;

    // The messages that were dropped since the last report.
    private long _gap;
    private Action<long>? _reportGap;

    /// <summary>The number of messages that all logs of this process have dropped.</summary>
    public static AtomicCounter Dropped { get; } = new();

    /// <summary>The queue of standard output and standard error. On Unix, .NET writes both under one lock.</summary>
    public static LogQueue Console { get; } = CreateForConsole();

    /// <param name="stop">Ends the thread as soon as the queue is empty.</param>
    public void Start(CancellationToken stop)
    {
        new Thread(() => WriteAll(stop)) { IsBackground = true, Name = "tikv-log" }.UnsafeStart();
        stop.Register(() =>
        {
            lock (_waiting)
                Monitor.Pulse(_waiting);
        });
    }

    /// <param name="length">The approximate number of characters in the message.</param>
    /// <param name="reportGap">Writes the number of dropped messages, if this message is one of them.</param>
    public void Add(int length, Action write, Action<long>? reportGap = null)
    {
        lock (_waiting)
        {
            if (_gap == 0 && _bytes < MaxBytes)
            {
                Enqueue(OverheadBytes + ((long)length * sizeof(char)), write);
                return;
            }

            _gap++;
            _reportGap ??= reportGap;
            Dropped.Add(1);
        }
    }

    /// <summary>Waits until the earlier messages are written, but only briefly if the log is blocked.</summary>
    public Task FlushAsync()
    {
        var flushed = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        lock (_waiting)
            Enqueue(0, flushed.SetResult);
        return Task.WhenAny(flushed.Task, Task.Delay(_flushTimeout));
    }

    private static LogQueue CreateForConsole()
    {
        var queue = new LogQueue();
        queue.Start(CancellationToken.None);
#pragma warning disable VSTHRD002 // The events' handlers can't await.
        AppDomain.CurrentDomain.ProcessExit += (_, _) => queue.FlushAsync().Wait(_flushTimeout);
        AppDomain.CurrentDomain.UnhandledException += (_, _) => queue.FlushAsync().Wait(_flushTimeout);
#pragma warning restore VSTHRD002
        return queue;
    }

    private void Enqueue(long bytes, Action write)
    {
        _waiting.Enqueue((bytes, write));
        _bytes += bytes;
        Monitor.Pulse(_waiting);
    }

    private void WriteAll(CancellationToken stop)
    {
        while (TakeNext(stop) is { } write)
        {
            try
            {
                write();
            }
            catch (Exception)
            {
                // The log itself has failed, for example on a full disk, so only the metric can tell.
                Dropped.Add(1);
            }
        }
    }

    /// <returns>Null if the thread is no longer needed.</returns>
    private Action? TakeNext(CancellationToken stop)
    {
        lock (_waiting)
        {
            if (_waiting.Count == 0 && _gap > 0)
                return EndGap();
            while (_waiting.Count == 0 && !stop.IsCancellationRequested)
                Monitor.Wait(_waiting);
            if (!_waiting.TryDequeue(out var next))
                return null;
            _bytes -= next.Bytes;
            return next.Write;
        }
    }

    private Action EndGap()
    {
        var count = _gap;
        var report = _reportGap;
        _gap = 0;
        _reportGap = null;
        return () => report?.Invoke(count);
    }
}

using System.Collections.Concurrent;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Storage.Engines;

/// <summary>
/// Detects reads that don't return. Scans make millions of reads, so a read neither takes a lock nor looks at a clock:
/// it only counts up a number of its thread, which <see cref="OldestRead"/> observes. Thread-safe, except that only one
/// thread at a time may call <see cref="OldestRead"/>.
/// </summary>
internal sealed class ReadWatchdog : IDisposable
{
    private readonly ConcurrentDictionary<Thread, ThreadReads> _threads = new();
    private readonly ThreadLocal<ThreadReads> _current;

    public ReadWatchdog() => _current = new(() => _threads.GetOrAdd(Thread.CurrentThread, new ThreadReads()));

    /// <summary>Monitors a read of the current thread until the result is disposed. Calls must not be nested.</summary>
    public ThreadReads Enter()
    {
        var reads = _current.Value!;
        reads.Step();
        return reads;
    }

    /// <summary>Returns for how long the calls of this method have found the same read in progress.</summary>
    public TimeSpan OldestRead(TimeSpan now)
    {
        var oldest = TimeSpan.Zero;
        foreach (var (thread, reads) in _threads)
        {
            oldest = Durations.Max(oldest, reads.Observe(now));
            if (!thread.IsAlive)
                _threads.TryRemove(thread, out _);
        }

        return oldest;
    }

    public void Dispose() => _current.Dispose();

    public sealed class ThreadReads : IDisposable
    {
        /// <summary>Odd during a read.</summary>
        private long _steps;
        private long _observedSteps;
        private TimeSpan _observedAt;

        public void Step() => Volatile.Write(ref _steps, _steps + 1);

        public void Dispose() => Step();

        public TimeSpan Observe(TimeSpan now)
        {
            var steps = Volatile.Read(ref _steps);
            if (steps == _observedSteps && long.IsOddInteger(steps))
                return now - _observedAt;
            _observedSteps = steps;
            _observedAt = now;
            return TimeSpan.Zero;
        }
    }
}

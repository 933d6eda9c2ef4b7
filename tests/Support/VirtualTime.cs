namespace TiKvActors.Support;

/// <summary>
/// A clock that advances only when a test says so. Timers fire on the thread that advances the clock, and so does the
/// code that awaits them. If the transport answers immediately, a whole call therefore runs on one thread, and a call
/// that would hang is detected reliably.
/// </summary>
internal sealed class VirtualTime : TimeProvider
{
    private readonly Lock _lock = new();
    private readonly List<VirtualTimer> _timers = [];
    private long _now = 1;

    /// <summary>How far the wall clock is ahead of the monotonic one, as after a suspension of the machine.</summary>
    public TimeSpan WallOffset { get; set; }

    /// <summary>Called whenever code reads the clock or starts a timer.</summary>
    public Action? OnUse { get; set; }

    /// <summary>The number of timers that were created but not disposed of, including those that have fired.</summary>
    public int LiveTimers
    {
        get
        {
            lock (_lock)
                return _timers.Count;
        }
    }

    public override long TimestampFrequency => TimeSpan.TicksPerSecond;

    public override long GetTimestamp()
    {
        OnUse?.Invoke();
        return _now;
    }

    public override DateTimeOffset GetUtcNow() => DateTimeOffset.UnixEpoch + TimeSpan.FromTicks(_now) + WallOffset;

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
    {
        Assert.Equal(Timeout.InfiniteTimeSpan, period);
        var timer = new VirtualTimer(this, callback, state);
        lock (_lock)
            _timers.Add(timer);
        timer.Change(dueTime, period);
        OnUse?.Invoke();
        return timer;
    }

    /// <summary>Advances the clock to the next timer and fires it.</summary>
    /// <returns>False if no timer is running.</returns>
    public bool TryFireNext()
    {
        VirtualTimer? next;
        lock (_lock)
        {
            next = _timers.Where(t => t.Due is not null).MinBy(t => t.Due);
            if (next is null)
                return false;
            _now = Math.Max(_now, next.Due!.Value);
        }
        next.Fire();
        return true;
    }

    /// <summary>Runs a call on this thread until it ends. Advances the clock whenever the call waits.</summary>
    public T Run<T>(Func<Task<T>> start) =>
        OnThisThread(() =>
        {
            var task = start();
            while (!task.IsCompleted)
                Assert.True(TryFireNext(), "the call hangs: it waits, but no timer is running");
            return task.GetAwaiter().GetResult();
        });

    /// <summary>
    /// Advances the clock by a time span, and fires the timers that are due within it on this thread.
    /// </summary>
    public void RunFor(TimeSpan time) =>
        OnThisThread(() =>
        {
            var end = _now + time.Ticks;
            while (NextDue() <= end)
                TryFireNext();
            return _now = end;
        });

    /// <inheritdoc cref="Run{T}"/>
    public void Run(Func<Task> start) =>
        Run(async () =>
        {
            await start().ConfigureAwait(false);
            return true;
        });

    /// <summary>Advances the clock without firing any timer, as if the process had been paused.</summary>
    public void Pass(TimeSpan time) => _now += time.Ticks;

    private long? NextDue()
    {
        lock (_lock)
            return _timers.Min(t => t.Due);
    }

    private static T OnThisThread<T>(Func<T> run)
    {
        // Without this, xUnit's context would run continuations on other threads.
        var context = SynchronizationContext.Current;
        SynchronizationContext.SetSynchronizationContext(null);
        try
        {
            return run();
        }
        finally
        {
            SynchronizationContext.SetSynchronizationContext(context);
        }
    }

    private sealed class VirtualTimer(VirtualTime time, TimerCallback callback, object? state) : ITimer
    {
        public long? Due { get; private set; }

        public bool Change(TimeSpan dueTime, TimeSpan period)
        {
            Due = dueTime == Timeout.InfiniteTimeSpan ? null : time._now + dueTime.Ticks;
            return true;
        }

        public void Fire()
        {
            Due = null;
            callback(state);
        }

        public void Dispose()
        {
            lock (time._lock)
                time._timers.Remove(this);
        }

        public ValueTask DisposeAsync()
        {
            Dispose();
            return default;
        }
    }
}

using System.Collections.Concurrent;

namespace TiKvActors.Storage.Engines;

/// <summary>Detects calls into an engine that don't return in time. Thread-safe.</summary>
internal sealed class EngineWatchdog : IDisposable
{
    private readonly ConcurrentDictionary<long, long> _started = new();
    private readonly TimeSpan _limit;
    private readonly TimeProvider _time;
    private readonly Action<TimeSpan> _stuck;
    private readonly ITimer _timer;
    private long _last;

    /// <param name="stuck">
    /// Called with the age of the oldest call, on a timer's thread. Called repeatedly while a call is older than the
    /// limit.
    /// </param>
    public EngineWatchdog(TimeSpan limit, TimeProvider time, Action<TimeSpan> stuck)
    {
        _limit = limit;
        _time = time;
        _stuck = stuck;
        _timer = time.CreateTimer(_ => CheckOldestCall(), null, limit / 4, limit / 4);
    }

    /// <summary>The age of the oldest running call, or the time since <see cref="Restart"/>; zero if none.</summary>
    public TimeSpan OldestCall => _started.Select(call => _time.GetElapsedTime(call.Value)).DefaultIfEmpty().Max();

    /// <returns>The number of the call, for <see cref="End"/>.</returns>
    public long Begin()
    {
        var call = Interlocked.Increment(ref _last);
        _started[call] = _time.GetTimestamp();
        return call;
    }

    public void End(long call) => _started.TryRemove(call, out _);

    /// <summary>Restarts the timeout of all running calls.</summary>
    public void Restart()
    {
        foreach (var (call, started) in _started)
            _started.TryUpdate(call, _time.GetTimestamp(), started);
    }

    public void Dispose() => _timer.Dispose();

    private void CheckOldestCall()
    {
        var oldest = OldestCall;
        if (oldest >= _limit)
            _stuck(oldest);
    }
}

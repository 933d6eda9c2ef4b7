using System.Diagnostics;

namespace TiKvActors.Benchmarks.Restarts;

/// <summary>Keeps the longest of the calls that have ended. Thread-safe.</summary>
/// <param name="log">Gets a line for each slow call that is the longest so far.</param>
internal sealed class LongestCall(Action<string> log)
{
    private const int SlowMilliseconds = 250;

    private static readonly TimeSpan _pollInterval = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan _timeout = TimeSpan.FromMinutes(2);

    private readonly Lock _gate = new();
    private readonly long[] _successes = new long[Callers.Count];
    private long _milliseconds;

    public long Failures { get; private set; }

    public void Add(Callers.Outcome call)
    {
        lock (_gate)
        {
            if (call.Milliseconds > Math.Max(_milliseconds, SlowMilliseconds))
                log($"{DateTime.UtcNow:HH:mm:ss.fff} a call of caller {call.Caller} took {call.Milliseconds} ms");
            _milliseconds = Math.Max(_milliseconds, call.Milliseconds);
            if (call.HasFailed)
                Failures++;
            else
                _successes[call.Caller]++;
        }
    }

    /// <summary>Waits for a time, and then until each caller has succeeded again.</summary>
    /// <returns>The longest call since the last result, in milliseconds.</returns>
    public async Task<long> TakeAfterAsync(TimeSpan time, CancellationToken cancellation)
    {
        await Task.Delay(time, cancellation);
        var before = ReadSuccesses();
        var waiting = Stopwatch.StartNew();
        while (ReadSuccesses().Where((count, caller) => count == before[caller]).Any())
        {
            if (waiting.Elapsed > _timeout)
                throw new TimeoutException("a caller has had no success for two minutes");
            await Task.Delay(_pollInterval, cancellation);
        }

        lock (_gate)
            return Interlocked.Exchange(ref _milliseconds, 0);
    }

    private long[] ReadSuccesses()
    {
        lock (_gate)
            return [.. _successes];
    }
}

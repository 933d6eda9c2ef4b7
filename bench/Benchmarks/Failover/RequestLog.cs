namespace TiKvActors.Benchmarks.Failover;

/// <summary>Records the times of one kind of request, and finds the end of an outage. Thread-safe.</summary>
/// <param name="deadline">A request that has not succeeded within this time is a miss.</param>
internal sealed class RequestLog(TimeSpan deadline)
{
    private const double ToleratedMisses = 0.05;

    /// <summary>The number of consecutive requests over which misses are counted.</summary>
    private const int Window = 40;

    private readonly Lock _gate = new();
    private readonly List<(TimeSpan Began, TimeSpan? Succeeded)> _requests = [];

    /// <returns>The number of the request, from 0.</returns>
    public int Begin(TimeSpan now)
    {
        lock (_gate)
        {
            _requests.Add((now, null));
            return _requests.Count - 1;
        }
    }

    public void Succeed(int number, TimeSpan now)
    {
        lock (_gate)
            _requests[number] = _requests[number] with { Succeeded = now };
    }

    /// <summary>Returns the deadline of the last miss that put its window below 95%; zero if none did.</summary>
    public TimeSpan OutageEnd(TimeSpan now)
    {
        var end = TimeSpan.Zero;
        var misses = new Queue<int>();
        lock (_gate)
        {
            foreach (var (number, request) in _requests.Index())
            {
                if ((request.Succeeded ?? now) - request.Began <= deadline)
                    continue;
                misses.Enqueue(number);
                while (misses.Peek() <= number - Window)
                    misses.Dequeue();
                if (misses.Count > ToleratedMisses * Window)
                    end = request.Began + deadline;
            }
        }

        return end;
    }
}

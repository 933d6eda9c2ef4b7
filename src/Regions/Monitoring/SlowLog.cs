using TiKvActors.Protocol;

namespace TiKvActors.Regions.Monitoring;

/// <summary>Keeps a node's latest slow requests, and logs some of them. Thread-safe.</summary>
/// <param name="log">
/// Receives a request, and the number of slow requests that were not logged since the previous one.
/// </param>
internal sealed class SlowLog(TimeProvider time, Action<SlowRequest, int> log)
{
    public const int Capacity = 256;

    /// <summary>The least time between two lines of the log.</summary>
    public static readonly TimeSpan LogInterval = TimeSpan.FromSeconds(1);

    private readonly Lock _gate = new();
    private readonly Queue<SlowRequest> _requests = [];
    private long? _loggedAt;
    private int _notLogged;

    /// <param name="request">Must not be changed afterwards.</param>
    public void Add(SlowRequest request)
    {
        int notLogged;
        lock (_gate)
        {
            if (_requests.Count == Capacity)
                _requests.Dequeue();
            _requests.Enqueue(request);
            if (_loggedAt is { } loggedAt && time.GetElapsedTime(loggedAt) < LogInterval)
            {
                _notLogged++;
                return;
            }

            notLogged = _notLogged;
            _notLogged = 0;
            _loggedAt = time.GetTimestamp();
        }

        log(request, notLogged);
    }

    /// <summary>Returns the requests, newest first.</summary>
    public IReadOnlyList<SlowRequest> Latest()
    {
        lock (_gate)
            return [.. _requests.Reverse()];
    }
}

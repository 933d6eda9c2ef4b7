namespace TiKvActors.Actors.Routing;

/// <summary>
/// Limits the number and the total size of the requests that a node has accepted and not yet answered, over all
/// regions. This also limits the mailboxes and queues behind the gateway. Thread-safe.
/// </summary>
internal sealed class AdmissionControl(int limit, long byteLimit = long.MaxValue)
{
    private int _inFlight;
    private long _bytes;
    private int _peak;
    private volatile bool _isClosed;

    /// <summary>Whether the gateways are stopping, so that a new request would get no response.</summary>
    public bool IsClosed => _isClosed;

    public int InFlight => Volatile.Read(ref _inFlight);

    public long Bytes => Volatile.Read(ref _bytes);

    /// <summary>The highest number of requests that were in flight concurrently.</summary>
    public int Peak => Volatile.Read(ref _peak);

    /// <param name="leavesRoom">True if the request must leave the last eighth of both limits to others.</param>
    public bool TryEnter(int bytes = 0, bool leavesRoom = false)
    {
        var maxRequests = leavesRoom ? limit - (limit / 8) : limit;
        var maxBytes = leavesRoom ? byteLimit - (byteLimit / 8) : byteLimit;
        var inFlight = Interlocked.Increment(ref _inFlight);
        var total = Interlocked.Add(ref _bytes, bytes);
        if (inFlight > maxRequests || (total > maxBytes && total != bytes))
        {
            Leave(bytes);
            return false;
        }

        int peak;
        do peak = Peak;
        while (inFlight > peak && Interlocked.CompareExchange(ref _peak, inFlight, peak) != peak);
        return true;
    }

    public void Close() => _isClosed = true;

    public void Leave(int bytes = 0)
    {
        Interlocked.Add(ref _bytes, -bytes);
        Interlocked.Decrement(ref _inFlight);
    }
}

namespace TiKvActors.Protocol.Routing;

/// <summary>
/// The cancellation token of one attempt. It is cancelled by the caller's token or by the attempt's timeout.
/// </summary>
internal sealed class AttemptCancellation : CancellationTokenSource
{
    private static readonly TimeSpan _never = System.Threading.Timeout.InfiniteTimeSpan;

    private readonly TimeProvider _time;
    private readonly long _start;
    private readonly TimeSpan _limit;
    private readonly ITimer _timer;
    private readonly CancellationTokenRegistration _callerGaveUp;
    private volatile Func<TimeSpan>? _countedTime;

    /// <param name="limit">The longest time including the wait in a queue.</param>
    public AttemptCancellation(TimeSpan timeout, TimeSpan limit, TimeProvider time, CancellationToken cancellation)
    {
        Timeout = timeout;
        _time = time;
        _start = time.GetTimestamp();
        _limit = limit;
        _timer = time.CreateTimer(static attempt => ((AttemptCancellation)attempt!).OnTimer(), this, timeout, _never);
        _callerGaveUp = cancellation.UnsafeRegister(static attempt => ((AttemptCancellation)attempt!).Cancel(), this);
        if (timeout == TimeSpan.Zero)
            Cancel();
    }

    /// <summary>The longest time that the node may take to respond.</summary>
    public TimeSpan Timeout { get; }

    /// <summary>
    /// True once four fifths of the limit are over. A request that is sent now may get no response in time.
    /// </summary>
    public bool IsNearlyOver => _time.GetElapsedTime(_start) > _limit * 0.8;

    /// <summary>The time until the limit.</summary>
    public TimeSpan TimeLeft => _limit - _time.GetElapsedTime(_start);

    /// <summary>
    /// Excludes queueing time from the timeout. Otherwise a long queue would send only requests that are about to time
    /// out, and the store would work for callers that have given up.
    /// </summary>
    /// <param name="countedTime">Returns the time that counts so far. Called on a timer's thread.</param>
    public void CountOnly(Func<TimeSpan> countedTime) => _countedTime = countedTime;

    protected override void Dispose(bool disposing)
    {
        // Dispose of the registration first: that waits for a cancellation in progress.
        _callerGaveUp.Dispose();
        _timer.Dispose();
        base.Dispose(disposing);
    }

    private void OnTimer()
    {
        if (_countedTime is { } counted)
        {
            var left = Math.Min((Timeout - counted()).Ticks, TimeLeft.Ticks);
            if (left >= TimeSpan.TicksPerMillisecond)
            {
                _timer.Change(TimeSpan.FromTicks(left), _never);
                return;
            }
        }
        try
        {
            Cancel();
        }
        catch (ObjectDisposedException)
        {
            // The response has come while the timer fired.
        }
    }
}

namespace TiKvActors.Protocol.Routing;

/// <summary>
/// The cancellation token of one attempt. It is cancelled by the caller's token or by the attempt's timeout.
/// </summary>
internal sealed class CallAttempt : CancellationTokenSource
{
    private readonly CancellationTokenRegistration _callerGaveUp;

    public CallAttempt(TimeSpan timeout, TimeProvider time, CancellationToken cancellation)
        : base(timeout, time)
    {
        Timeout = timeout;
        _callerGaveUp = cancellation.UnsafeRegister(static attempt => ((CallAttempt)attempt!).Cancel(), this);
    }

    /// <summary>The longest time that the attempt may take.</summary>
    public TimeSpan Timeout { get; }

    protected override void Dispose(bool disposing)
    {
        // Dispose of the registration first: that waits for a cancellation that is in progress.
        _callerGaveUp.Dispose();
        base.Dispose(disposing);
    }
}

using System.Threading.RateLimiting;

namespace TiKvActors.Node.Grpc.Admission;

/// <summary>
/// Queues large gRPC messages before they are read or parsed. Receiving and refusing one would cost much of what
/// executing it does, and the client would send it again. Thread-safe.
/// </summary>
/// <param name="limitBytes">
/// The total size of the messages that hold a slot. A larger message is admitted alone.
/// </param>
/// <param name="largeBytes">A smaller message needs no slot.</param>
internal sealed class LargeMessageLimiter(long limitBytes, TimeProvider time, long largeBytes = 256 << 10) : IDisposable
{
    /// <summary>
    /// A slot is released after this time, so that a slow sender or a region without a majority can't delay all others.
    /// </summary>
    public static readonly TimeSpan MaxTurn = TimeSpan.FromSeconds(2);

    /// <summary>The limiter counts in 32 bits, also for its queue.</summary>
    private const int PermitBytes = 1 << 10;

    private readonly ConcurrencyLimiter _limiter = new(
        new ConcurrencyLimiterOptions
        {
            PermitLimit = PermitsFor(limitBytes),
            QueueLimit = int.MaxValue,
            QueueProcessingOrder = QueueProcessingOrder.OldestFirst,
        }
    );

    /// <summary>
    /// Returns whether others need the node, too. A slot then stays taken for as long again as its message has taken.
    /// </summary>
    public Func<bool> IsContended { get; init; } = () => false;

    /// <summary>
    /// Waits until the next message of a stream may be read, in arrival order. Meanwhile HTTP/2's flow control blocks
    /// its sender.
    /// </summary>
    /// <returns>The slot, to be disposed of when the message is answered. Null if the message needs none.</returns>
    public async ValueTask<IDisposable?> WaitForTurnAsync(long length, CancellationToken cancellation)
    {
        if (length < largeBytes)
            return null;
        var permits = PermitsFor(Math.Min(length, limitBytes));
        return new Turn(await _limiter.AcquireAsync(permits, cancellation).ConfigureAwait(false), time, IsContended);
    }

    /// <summary>Returns whether a message may be read immediately.</summary>
    /// <param name="turn">To be disposed of when the message is answered. Null if the message needs none.</param>
    public bool TryTakeTurn(long length, out IDisposable? turn)
    {
        turn = null;
        if (length < largeBytes)
            return true;
        var lease = _limiter.AttemptAcquire(PermitsFor(Math.Min(length, limitBytes)));
        if (lease.IsAcquired)
            turn = new Turn(lease, time, IsContended);
        return lease.IsAcquired;
    }

    public void Dispose() => _limiter.Dispose();

    private static int PermitsFor(long bytes) =>
        (int)Math.Clamp(Math.Ceiling((double)bytes / PermitBytes), 1, int.MaxValue);

    private sealed class Turn : IDisposable
    {
        private readonly TimeProvider _time;
        private readonly Func<bool> _isContended;
        private readonly long _startedAt;
        private readonly ITimer _timer;
        private RateLimitLease? _lease;
        private bool _isDisposed;

        public Turn(RateLimitLease lease, TimeProvider time, Func<bool> isContended)
        {
            _lease = lease;
            _time = time;
            _isContended = isContended;
            _startedAt = time.GetTimestamp();
            _timer = time.CreateTimer(_ => End(), null, MaxTurn, Timeout.InfiniteTimeSpan);
        }

        public void Dispose()
        {
            if (Interlocked.Exchange(ref _isDisposed, true))
                return;
            if (_isContended())
            {
                _timer.Change(_time.GetElapsedTime(_startedAt), Timeout.InfiniteTimeSpan);
                return;
            }

            _timer.Dispose();
            End();
        }

        private void End() => Interlocked.Exchange(ref _lease, null)?.Dispose();
    }
}

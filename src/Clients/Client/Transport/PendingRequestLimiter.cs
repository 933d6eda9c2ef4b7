namespace TiKvActors.Client.Transport;

/// <summary>
/// Limits the number of requests to one node that are queued or unanswered, on all its connections. Thread-safe.
/// </summary>
internal sealed class PendingRequestLimiter(int limit)
{
    private int _pending;

    /// <returns>False if the limit is reached. The caller must not call <see cref="Leave"/> then.</returns>
    public bool TryEnter()
    {
        if (Interlocked.Increment(ref _pending) <= limit)
            return true;
        Leave();
        return false;
    }

    public void Leave() => Interlocked.Decrement(ref _pending);
}

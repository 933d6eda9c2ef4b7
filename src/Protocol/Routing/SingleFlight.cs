namespace TiKvActors.Protocol.Routing;

/// <summary>
/// Lets one call at a time load something from PD. Waiting calls usually find their result in the cache afterwards.
/// Thread-safe.
/// </summary>
internal sealed class SingleFlight
{
    /// <summary>
    /// Completes when the current load ends; null if none. A semaphore would resume the next call on another thread, so
    /// that calls in virtual time would not be deterministic.
    /// </summary>
    private Task? _turn;

    /// <summary>
    /// Waits for earlier loads. Then returns what <paramref name="find"/> finds in the cache, or else what
    /// <paramref name="ask"/> loads.
    /// </summary>
    /// <remarks>Throws the call's own error if it is cancelled or reaches its deadline while it waits.</remarks>
    public async Task<T?> FindOrAskAsync<T>(Call call, Func<T?> find, Func<Task<T?>> ask)
        where T : class
    {
        var own = new TaskCompletionSource();
        while (true)
        {
            call.ThrowIfEnded();
            var other = Interlocked.CompareExchange(ref _turn, own.Task, null);
            if (other is null)
                break;
            await call.WaitAsync(other).ConfigureAwait(false);
            if (find() is { } loaded)
                return loaded;
        }

        try
        {
            return find() ?? await ask().ConfigureAwait(false);
        }
        finally
        {
            Volatile.Write(ref _turn, null);
            own.SetResult();
        }
    }
}

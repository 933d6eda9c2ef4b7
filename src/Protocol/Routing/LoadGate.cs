namespace TiKvActors.Protocol.Routing;

/// <summary>
/// Lets one call at a time load something from PD. The calls that wait meanwhile usually find that it has loaded what
/// they need, too. Thread-safe.
/// </summary>
[System.Diagnostics.CodeAnalysis.SuppressMessage(
    "Design",
    "CA1001",
    Justification = "A SemaphoreSlim without wait handle holds nothing, and late calls may still use it."
)]
internal sealed class LoadGate(CallEnvironment environment)
{
    private readonly SemaphoreSlim _turn = new(1);

    /// <summary>
    /// Waits for the call's turn. Then returns what <paramref name="find"/> finds in the cache, or else what
    /// <paramref name="ask"/> loads.
    /// </summary>
    /// <remarks>Throws the call's own error if it is cancelled or reaches its deadline while it waits.</remarks>
    public async Task<T?> FindOrAskAsync<T>(Call call, Func<T?> find, Func<Task<T?>> ask)
        where T : class
    {
        do call.ThrowIfEnded();
        while (!await TryEnterAsync(call).ConfigureAwait(false));
        try
        {
            return find() ?? await ask().ConfigureAwait(false);
        }
        finally
        {
            _turn.Release();
        }
    }

    private async Task<bool> TryEnterAsync(Call call)
    {
        using var attempt = call.StartAttempt(environment.Limits.PdAttemptTimeout);
        try
        {
            await _turn.WaitAsync(attempt.Token).ConfigureAwait(false);
            return true;
        }
        catch (OperationCanceledException)
        {
            return false;
        }
    }
}

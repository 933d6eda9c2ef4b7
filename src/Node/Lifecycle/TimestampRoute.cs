using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Node.Lifecycle;

/// <summary>
/// Decides whether a node's client asks for timestamps by actor message. After a failure it doesn't, until a probe has
/// succeeded: a node that has lost its cluster may still reach the PD ports of others. Thread-safe.
/// </summary>
/// <param name="ask">Sends a request to PD by actor message, with a timeout.</param>
internal sealed class TimestampRoute(Func<TsoRequest, CancellationToken, Task<TsoResponse>> ask)
{
    private volatile bool _hasFailed;
    private bool _isProbing;

    /// <returns>Null if the caller has to use gRPC.</returns>
    public Task<TsoResponse>? TryAsk(TsoRequest request, CancellationToken cancellation)
    {
        if (!_hasFailed)
            return AskAsync(request, cancellation);
        if (!Interlocked.Exchange(ref _isProbing, true))
            _ = ProbeAsync(request.Clone());
        return null;
    }

    private async Task<TsoResponse> AskAsync(TsoRequest request, CancellationToken cancellation)
    {
        try
        {
            return await ask(request, cancellation).ConfigureAwait(false);
        }
        catch
        {
            _hasFailed = true;
            throw;
        }
    }

    private async Task ProbeAsync(TsoRequest request)
    {
        Task probe = ask(request, CancellationToken.None);
        await probe.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _hasFailed = !probe.IsCompletedSuccessfully;
        Volatile.Write(ref _isProbing, false);
    }
}

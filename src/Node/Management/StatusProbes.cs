using Microsoft.AspNetCore.Http;

namespace TiKvActors.Node.Management;

/// <summary>Answers the probes of callers that can't authenticate: with a status, and no body. Thread-safe.</summary>
internal sealed class StatusProbes(Func<Task<bool>> isReady)
{
    private readonly Lock _gate = new();
    private Task<bool>? _check;

    public static Task AliveAsync(HttpContext http) => Results.Ok().ExecuteAsync(http);

    public async Task ReadyAsync(HttpContext http) =>
        http.Response.StatusCode = await CheckAsync().ConfigureAwait(false)
            ? StatusCodes.Status200OK
            : StatusCodes.Status503ServiceUnavailable;

    /// <summary>Concurrent requests share one check, so that unauthenticated callers can't flood PD.</summary>
    private Task<bool> CheckAsync()
    {
        lock (_gate)
        {
            if (_check is not { IsCompleted: false })
                _check = isReady();
            return _check;
        }
    }
}

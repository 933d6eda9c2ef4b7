using System.Diagnostics;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using TiKvActors.Node;
using TiKvActors.Node.Lifecycle;

namespace TiKvActors.Hosting.Applications;

/// <summary>Keeps the node of a stopping application running until it is safe to stop. Thread-safe.</summary>
internal sealed class SafeShutdownGate
{
    /// <summary>
    /// The part of the host's shutdown timeout that is reserved for transferring leaders and leaving.
    /// </summary>
    private static readonly TimeSpan _leavingTime = TimeSpan.FromSeconds(5);

    private readonly CancellationTokenSource _over = new();
    private readonly CancellationToken _applicationStopping;
    private readonly Stopwatch _stoppingSince = new();
    private readonly TimeSpan _limit;
    private readonly ILogger _log;
    private readonly Lock _gate = new();
    private Task? _waiting;

    /// <param name="wanted"><see cref="TikvNodeOptions.StopWait"/>.</param>
    /// <param name="shutdownTimeout"><see cref="HostOptions.ShutdownTimeout"/>, which may be infinite.</param>
    public SafeShutdownGate(IHostApplicationLifetime lifetime, TimeSpan? wanted, TimeSpan shutdownTimeout, ILogger log)
    {
        var allowed = shutdownTimeout < TimeSpan.Zero ? TikvNode.MaxStopWait : shutdownTimeout - _leavingTime;
        _limit = new[] { wanted ?? allowed, allowed, TikvNode.MaxStopWait }.Min();
        _log = log;
        _applicationStopping = lifetime.ApplicationStopping;
        _applicationStopping.Register(() => _stoppingSince.Start());
    }

    /// <summary>Waits once, and only if the application is stopping. The time counts from when that began.</summary>
    public Task WaitAsync(TikvNode node)
    {
        if (!_applicationStopping.IsCancellationRequested)
            return Task.CompletedTask;
        lock (_gate)
            return _waiting ??= Task.Run(() => WaitOnceAsync(node));
    }

    /// <summary>Ends the wait, because the host doesn't wait any longer.</summary>
    public void End() => _over.Cancel();

    private async Task WaitOnceAsync(TikvNode node)
    {
        var left = _limit - _stoppingSince.Elapsed;
        if (left <= TimeSpan.Zero)
            return;
        _over.CancelAfter(left);
        if (await node.WaitUntilSafeToStopAsync(_log.StopAwaited, _over.Token).ConfigureAwait(false) is { } needed)
            _log.StoppingUnsafely(needed);
    }
}

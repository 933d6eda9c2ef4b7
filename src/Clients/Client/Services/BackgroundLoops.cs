using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace TiKvActors.Client.Services;

/// <summary>Work that runs as long as the application.</summary>
internal interface IBackgroundLoop
{
    /// <summary>Handles its own errors, and ends when the token is cancelled.</summary>
    Task RunAsync(CancellationToken stopping);
}

/// <summary>
/// Runs the application's loops from after all other services have started until before any of them stops. So an
/// embedded node serves them throughout, in whichever order they were registered.
/// </summary>
internal sealed class BackgroundLoops(IEnumerable<IBackgroundLoop> loops) : IHostedLifecycleService, IDisposable
{
    private readonly CancellationTokenSource _stopping = new();
    private Task _running = Task.CompletedTask;
    private bool _isStarting;

    public static IServiceCollection Add(IServiceCollection services, Func<IServiceProvider, IBackgroundLoop> create) =>
        services.AddSingleton(create).AddHostedService<BackgroundLoops>();

    /// <summary>Runs a step again and again until the application stops. A failure is logged, and pauses it.</summary>
    public static async Task RepeatAsync(
        Func<Task> step,
        Action<Exception> log,
        TimeSpan pauseAfterError,
        TimeProvider time,
        CancellationToken stopping
    )
    {
        while (!stopping.IsCancellationRequested)
        {
            try
            {
                await step().ConfigureAwait(false);
            }
            catch (Exception e)
            {
                if (!stopping.IsCancellationRequested)
                    log(e);
                await Task.Delay(pauseAfterError, time, stopping)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }
    }

    public Task StartingAsync(CancellationToken cancellationToken)
    {
        _isStarting = true;
        return Task.CompletedTask;
    }

    /// <summary>Refuses a host that knows no <see cref="IHostedLifecycleService"/>: no loop would ever run.</summary>
    public Task StartAsync(CancellationToken cancellationToken) =>
        _isStarting
            ? Task.CompletedTask
            : throw new InvalidOperationException(
                "workers, expiry and projections need .NET's generic host: "
                    + "replace WebHost and WebHostBuilder by WebApplication or Host"
            );

    public Task StartedAsync(CancellationToken cancellationToken)
    {
        _running = Task.WhenAll(loops.Select(loop => Task.Run(() => loop.RunAsync(_stopping.Token))));
        return Task.CompletedTask;
    }

    public async Task StoppingAsync(CancellationToken cancellationToken)
    {
        await _stopping.CancelAsync().ConfigureAwait(false);
        await _running.WaitAsync(cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (_running.IsFaulted)
            await _running.ConfigureAwait(false);
    }

    public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StoppedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public void Dispose() => _stopping.Cancel();
}

using Microsoft.Extensions.Hosting;

namespace TiKvActors.Client.Caching;

/// <summary>
/// Fails the start of an application whose cluster can't expire keys. If the cluster is down, the application starts,
/// and the check stops it when the cluster responds.
/// </summary>
internal sealed class ApiModeCheck(ITikvClient client) : BackgroundService
{
    private static readonly TimeSpan _startWait = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan _retryInterval = TimeSpan.FromSeconds(1);

    public override async Task StartAsync(CancellationToken cancellationToken)
    {
        await base.StartAsync(cancellationToken).ConfigureAwait(false);
        await Task.WhenAny(ExecuteTask!, Task.Delay(_startWait, cancellationToken)).Unwrap().ConfigureAwait(false);
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        if (
            client is TikvClient real
            && await WaitForModeAsync(real, stoppingToken).ConfigureAwait(false) == TikvApiVersion.V1
        )
            throw new InvalidOperationException(
                "the cache needs keys that expire, but the cluster's API mode is v1: use v2 or v1ttl"
            );
    }

    private static async Task<TikvApiVersion> WaitForModeAsync(TikvClient client, CancellationToken cancellationToken)
    {
        while (true)
        {
            try
            {
                return await client.GetApiVersionAsync(cancellationToken).ConfigureAwait(false);
            }
            catch (TikvException e) when (e.IsTransient)
            {
                // The client has logged why it can't connect.
                await Task.Delay(_retryInterval, cancellationToken).ConfigureAwait(false);
            }
        }
    }
}

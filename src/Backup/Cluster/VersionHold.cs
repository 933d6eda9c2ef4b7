using TiKvActors.Client;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Backup.Cluster;

/// <summary>Keeps the versions at a timestamp while a job runs, and for a limited time after it was interrupted.</summary>
internal sealed class VersionHold(BulkClient cluster, string id, ulong timestamp, TimeSpan ttl)
{
    private static readonly TimeSpan _renewalInterval = TimeSpan.FromSeconds(20);

    /// <returns>False if garbage collection has passed the timestamp.</returns>
    public async Task<bool> TrySetAsync(CancellationToken cancellation)
    {
        try
        {
            await cluster.AskPdAsync<SetGCBarrierResponse>(
                "holding garbage collection back",
                () => new SetGCBarrierRequest { BarrierId = id, BarrierTs = timestamp, TtlSeconds = (long)ttl.TotalSeconds }, cancellation);
            return true;
        }
        catch (ServerErrorException)
        {
            if ((await cluster.Admin.GetGcStateAsync(cancellation)).TxnSafePoint > timestamp)
                return false;
            throw;
        }
    }

    /// <summary>Renews the barrier while some work runs, and deletes it if the work succeeds.</summary>
    public async Task HoldAsync(Func<CancellationToken, Task> work, CancellationToken cancellation)
    {
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        using var renewals = new PeriodicTimer(_renewalInterval);
        var running = work(stop.Token);
        try
        {
            // If a renewal comes too late, the stores refuse the reads.
            while (await Task.WhenAny(running, renewals.WaitForNextTickAsync(CancellationToken.None).AsTask()) != running)
                await TrySetAsync(cancellation);
        }
        finally
        {
            await stop.CancelAsync();
            await running.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        await running;
        await DeleteAsync(cancellation);
    }

    public Task DeleteAsync(CancellationToken cancellation) => cluster.AskPdAsync<DeleteGCBarrierResponse>(
        "releasing garbage collection", () => new DeleteGCBarrierRequest { BarrierId = id }, cancellation);
}

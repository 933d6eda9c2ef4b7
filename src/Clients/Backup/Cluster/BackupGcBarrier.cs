using TiKvActors.Client;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Backup.Cluster;

/// <summary>Holds a GC barrier at a timestamp while a job runs, and for a limited time after an interruption.</summary>
internal sealed class BackupGcBarrier(BulkClient cluster, string id, ulong timestamp, TimeSpan ttl)
{
    public static readonly TimeSpan RenewalInterval = TimeSpan.FromSeconds(20);

    /// <returns>False if GC has passed the timestamp.</returns>
    public async Task<bool> TrySetAsync(CancellationToken cancellation)
    {
        try
        {
            await cluster.AskPdAsync<SetGCBarrierResponse>(
                "holding back garbage collection",
                () =>
                    new SetGCBarrierRequest
                    {
                        BarrierId = id,
                        BarrierTs = timestamp,
                        TtlSeconds = (long)ttl.TotalSeconds,
                    },
                cancellation
            );
            return true;
        }
        catch (ServerErrorException)
        {
            if ((await cluster.Admin.Gc.GetStateAsync(cancellation)).TxnSafePoint > timestamp)
                return false;
            throw;
        }
    }

    /// <summary>Renews the barrier while some work runs, and deletes it if the work succeeds.</summary>
    public async Task HoldAsync(Func<CancellationToken, Task> work, CancellationToken cancellation)
    {
        // If a renewal comes too late, the stores refuse the reads.
        await Concurrently.KeepAliveAsync(work, RenewalInterval, () => TrySetAsync(cancellation), cancellation);
        await DeleteAsync(cancellation);
    }

    public Task DeleteAsync(CancellationToken cancellation) =>
        cluster.AskPdAsync<DeleteGCBarrierResponse>(
            "releasing garbage collection",
            () => new DeleteGCBarrierRequest { BarrierId = id },
            cancellation
        );
}

using System.Threading.RateLimiting;
using TiKvActors.Backup;
using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Jobs;
using TiKvActors.Protocol;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>
/// The memory that the chunks of all backups and restores share on a node. Chunks get it in arrival order. Thread-safe.
/// </summary>
/// <param name="limitBytes">The total size of the chunks that run. A larger chunk runs alone.</param>
internal sealed class BackupMemoryQuota(long limitBytes)
{
    /// <summary>The limiter counts in 32 bits, also for its queue.</summary>
    private const int PermitBytes = 1 << 20;

    private readonly ConcurrencyLimiter _limiter = new(
        new ConcurrencyLimiterOptions
        {
            PermitLimit = PermitsFor(limitBytes),
            QueueLimit = int.MaxValue,
            QueueProcessingOrder = QueueProcessingOrder.OldestFirst,
        }
    );

    public long LimitBytes => limitBytes;

    /// <summary>Waits until there is space for a chunk.</summary>
    /// <param name="keepAlive">Called at intervals meanwhile, so that the chunk's job keeps waiting.</param>
    /// <returns>The memory, to be disposed of when the chunk has ended.</returns>
    public async Task<IDisposable> TakeAsync(ChunkTask order, Func<Task> keepAlive, CancellationToken cancellation)
    {
        var permits = PermitsFor(Math.Min(BytesOf(order), limitBytes));
        RateLimitLease? lease = null;
        try
        {
            await Concurrently.KeepAliveAsync(
                async stop => lease = await _limiter.AcquireAsync(permits, stop),
                BackupChunkRunner.KeepAliveInterval,
                keepAlive,
                cancellation
            );
            return lease!;
        }
        catch
        {
            lease?.Dispose();
            throw;
        }
    }

    private static long BytesOf(ChunkTask order)
    {
        if (order.Restore is { } restore)
            return restore.Parts.Sum(part => part.File?.RowBytes ?? 0);
        if (order.Check is { } file)
            return file.RowBytes + file.StoredBytes;
        return RemoteBackupWorker.MinChunkBytes;
    }

    private static int PermitsFor(long bytes) => (int)Math.Clamp(bytes / PermitBytes, 1, int.MaxValue);
}

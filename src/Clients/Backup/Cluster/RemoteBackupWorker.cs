using TiKvActors.Client.Transport;
using TiKvActors.Protocol;

namespace TiKvActors.Backup.Cluster;

/// <summary>A store whose node runs chunks of a job. Thread-safe.</summary>
internal sealed class RemoteBackupWorker : IDisposable
{
    /// <summary>The rows of a data file, and the file itself.</summary>
    public const long MinChunkBytes = 24 << 20;

    /// <summary>How long a store gets no chunks after one has failed.</summary>
    private const long PauseMillis = 30_000;

    private readonly BackupWorkerConnection _connection;
    private readonly SemaphoreSlim _slots;
    private long _pausedUntil;

    public RemoteBackupWorker(ulong storeId, BackupWorkerConnection connection, WorkerCapacity offer)
    {
        StoreId = storeId;
        Cores = offer.Cores;
        // Most cores stay free for clients, and for the requests that the chunks make.
        Slots = (int)Math.Max(2, Math.Min(offer.Cores / 4, offer.MemoryBytes / MinChunkBytes));
        ChunkBytes = offer.MemoryBytes / Slots;
        _connection = connection;
        _slots = new SemaphoreSlim(Slots);
    }

    public ulong StoreId { get; }

    public int Cores { get; }

    /// <summary>The number of chunks that run at a time.</summary>
    public int Slots { get; }

    /// <summary>The memory for the rows of one chunk.</summary>
    public long ChunkBytes { get; }

    public bool IsPaused => Environment.TickCount64 < Volatile.Read(ref _pausedUntil);

    /// <returns>Null if the store was paused while the chunk waited for a slot.</returns>
    /// <exception cref="NodeUnreachableException">The chunk has failed. Its progress is taken back.</exception>
    public async Task<ChunkResult?> RunAsync(
        ChunkTask order,
        TransferMeter meter,
        TimeSpan timeout,
        CancellationToken cancellation
    )
    {
        var keys = 0L;
        var bytes = 0L;
        await _slots.WaitAsync(cancellation);
        try
        {
            return IsPaused ? null : await _connection.RunAsync(order, TakeAsync, timeout, cancellation);
        }
        catch (NodeUnreachableException)
        {
            Volatile.Write(ref _pausedUntil, Environment.TickCount64 + PauseMillis);
            meter.Add(-keys, -bytes);
            throw;
        }
        finally
        {
            _slots.Release();
        }

        async Task TakeAsync(ChunkProgress report)
        {
            // This may be a socket's I/O thread, which the receiver of the progress must not block.
            await Task.Yield();
            keys += report.Keys;
            bytes += report.Bytes;
            meter.Add(report.Keys, report.Bytes);
            if (report.Result is null)
                await meter.ThrottleAsync(report.ThrottledBytes, cancellation);
        }
    }

    public void Dispose() => _slots.Dispose();
}

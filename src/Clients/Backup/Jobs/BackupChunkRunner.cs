using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Backup.Imports;
using TiKvActors.Protocol;

namespace TiKvActors.Backup.Jobs;

/// <summary>Runs one chunk of a job on a store's node, with the code that the job would run itself.</summary>
/// <param name="report">Sends progress to the job, and returns when the chunk may continue.</param>
internal sealed class BackupChunkRunner(
    BulkClient cluster,
    BackupFiles files,
    ulong storeId,
    ChunkTask order,
    Func<ChunkProgress, CancellationToken, Task> report,
    TimeProvider time
) : ITransferMeter
{
    public static readonly TimeSpan KeepAliveInterval = TimeSpan.FromSeconds(1);

    private ChunkProgress _next = new();
    private long _reportedAt = time.GetTimestamp();

    public int BatchBytes => order.BatchBytes;

    /// <returns>The last report.</returns>
    public async Task<ChunkProgress> RunAsync(CancellationToken cancellation)
    {
        var result = new ChunkResult();
        if (order.Copy is { } copy)
            result.Parts.AddRange(await CopyAsync(copy, cancellation));
        else if (order.Restore is { } restore)
            await RestoreAsync(restore, cancellation);
        else
            await files.ReadRowsAsync(order.Check.ToFile(), cancellation);
        _next.Result = result;
        return _next;
    }

    public void Add(long keys, long bytes)
    {
        _next.Keys += keys;
        _next.Bytes += bytes;
    }

    public async Task AddAndThrottleAsync(long keys, long bytes, CancellationToken cancellation)
    {
        Add(keys, bytes);
        _next.ThrottledBytes = bytes;
        await report(_next, cancellation);
        _next = new ChunkProgress();
        _reportedAt = time.GetTimestamp();
    }

    public Task KeepAliveAsync(CancellationToken cancellation) =>
        time.GetElapsedTime(_reportedAt) < KeepAliveInterval
            ? Task.CompletedTask
            : AddAndThrottleAsync(0, 0, cancellation);

    private async Task<List<BackupPart>> CopyAsync(ChunkTask.Types.Copy copy, CancellationToken cancellation)
    {
        // The directory may be unmounted, or the backup deleted, before or during the copy.
        var probe = copy.Probe.ToFile();
        await files.ReadRowsAsync(probe, cancellation);
        try
        {
            var copier = new RegionBackupWriter(cluster, files, copy.Version, copy.AliveAt, this, storeId);
            var parts = await copier.CopyAsync(copy.Range.ToRange(), cancellation);
            await files.ReadRowsAsync(probe, cancellation);
            return parts.ConvertAll(part => part.ToMessage());
        }
        catch
        {
            await files.DeleteUnlistedAsync();
            throw;
        }
    }

    private async Task RestoreAsync(ChunkTask.Types.Restore restore, CancellationToken cancellation)
    {
        var import = new Import { Id = restore.ImportId, CommitTs = restore.CommitTs };
        var chunks = restore.Parts.Select(part => ImportChunkSource.Of(part.ToRange(), files, part.File.ToFile()));
        await new ImportChunkWriter(cluster, import, this, restore.MaxUploadBytes).WriteAsync(
            chunks,
            restore.DoneParts,
            cancellation
        );
    }
}

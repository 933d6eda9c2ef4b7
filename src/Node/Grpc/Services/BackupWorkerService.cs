using Grpc.Core;
using TiKvActors.Actors.Backups;
using TiKvActors.Backup;
using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Backup.Jobs;
using TiKvActors.Client;
using TiKvActors.Node.Access;
using TiKvActors.Placement.Backups;
using TiKvActors.Protocol;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>
/// Serves <c>tikvactors.BackupWorker</c>. It accepts the locations and keys that a backup schedule may have, and uses
/// the node's own credentials.
/// </summary>
internal sealed class BackupWorkerService(ActorBridge actors, Lazy<TikvClient> client, BackupAccessAudit audit)
    : BackupWorker.BackupWorkerBase
{
    private readonly BackupMemoryQuota _memory = new(actors.Node.Settings.Budget.BackupBytes);

    public override Task<WorkerCapacity> ProbeLocation(LocationProbe request, ServerCallContext context) =>
        UseAsync(request.Backup, async files =>
        {
            // Each probe of PD has a directory with a new name.
            var name = BackupFiles.IsProbeName(files.Name) ? "" : files.Name;
            audit.RecordProbe(CallerIdentification.Of(context.GetHttpContext()), new(request.Backup) { Name = name });
            if (request.File is null)
                return await ProbePdNodesAsync(request.Backup, context.CancellationToken);
            await files.ReadRowsAsync(request.File.ToFile(), context.CancellationToken);
            var written = request.Writes ? await files.WriteProbeAsync(context.CancellationToken) : null;
            return new WorkerCapacity
            {
                Written = written?.ToMessage(),
                Cores = Environment.ProcessorCount,
                MemoryBytes = _memory.LimitBytes,
            };
        });

    public override async Task RunChunk(
        IAsyncStreamReader<ChunkTask> requestStream,
        IServerStreamWriter<ChunkProgress> responseStream,
        ServerCallContext context
    )
    {
        var cancellation = context.CancellationToken;
        var order = await ReadAsync(cancellation);
        var last = await UseAsync(order.Backup, RunAsync);
        await responseStream.WriteAsync(last, CancellationToken.None);
        // The job ends its stream first, so that its last write cannot fail.
        await requestStream.MoveNext(cancellation);

        async Task<ChunkProgress> RunAsync(BackupFiles files)
        {
            var storeId = actors.Node.Engines?.Ident?.StoreId ?? throw NoStore(order.Backup);
            audit.Record(CallerIdentification.Of(context.GetHttpContext()), order);
            using var memory = await _memory.TakeAsync(order, KeepAliveAsync, cancellation);
            return await BulkClient.RunAsync(
                client.Value,
                cluster =>
                    new BackupChunkRunner(cluster, files, storeId, order, ReportAsync, TimeProvider.System).RunAsync(
                        cancellation
                    ),
                cancellation
            );
        }

        Task KeepAliveAsync() => ReportAsync(new ChunkProgress(), cancellation);

        async Task ReportAsync(ChunkProgress report, CancellationToken token)
        {
            await responseStream.WriteAsync(report, CancellationToken.None);
            await ReadAsync(token);
            // This may be a socket's I/O thread, which must not work on rows.
            await Task.Yield();
        }

        async Task<ChunkTask> ReadAsync(CancellationToken token)
        {
            var hasOrder = await requestStream.MoveNext(token);
            return hasOrder ? requestStream.Current : throw RpcErrors.Of(StatusCode.Cancelled, "the job has ended");
        }
    }

    private static RpcException NoStore(BackupAddress backup) =>
        RpcErrors.Of(StatusCode.FailedPrecondition, $"this node has no store of cluster {backup.ClusterId}");

    private async Task<WorkerCapacity> ProbePdNodesAsync(BackupAddress backup, CancellationToken cancellation)
    {
        var spec = new BackupScheduleSpec
        {
            Location = backup.Location,
            KeyFile = backup.KeyFile,
            KeyVariable = backup.KeyVariable,
        };
        var problem = await BackupClientExtension.Get(actors.System).Client!.ProbeAsync(spec, cancellation);
        return problem is null ? new WorkerCapacity() : throw RpcErrors.Of(StatusCode.FailedPrecondition, problem);
    }

    private async Task<T> UseAsync<T>(BackupAddress? backup, Func<BackupFiles, Task<T>> use)
    {
        backup ??= new BackupAddress();
        if (BackupValidation.Validate(backup) is { } invalid)
            throw RpcErrors.Of(StatusCode.InvalidArgument, invalid);
        if (actors.Node.Engines?.Ident is { } store && store.ClusterId != backup.ClusterId)
            throw NoStore(backup);
        // Reading the key blocks, so it must leave the socket's I/O thread.
        await Task.Yield();
        try
        {
            using var location = BackupLocation.Open(backup.Location);
            var key = BackupKey.FromSource(backup.KeyFile, backup.KeyVariable);
            return await use(location.FilesOf(backup.Name, key));
        }
        catch (TikvException e)
        {
            throw RpcErrors.Of(StatusCode.FailedPrecondition, e.Message);
        }
    }
}

using System.Collections.Concurrent;
using TiKvActors.Backup.Format;
using TiKvActors.Client.Transport;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Backup.Cluster;

/// <summary>
/// Runs the chunks of a job on the nodes that can use its location, or else in this process. A chunk that fails on a
/// node is repeated here, so only errors that arise here fail a job. Thread-safe once the nodes are probed.
/// </summary>
internal sealed class BackupWorkerPool(BulkClient cluster, TransferRoute route, Action<string>? notice) : IDisposable
{
    /// <summary>
    /// Neighbouring regions may have one leader, so the job looks ahead for work for the other stores.
    /// </summary>
    private const int ChunksPerSlot = 8;

    private static readonly TimeSpan _probeTimeout = TimeSpan.FromSeconds(10);

    private readonly SemaphoreSlim _ownSlots = new(BackupFiles.Parallelism);
    private readonly ConcurrentQueue<BackupWorkerConnection> _connections = [];
    private readonly ConcurrentQueue<RemoteBackupWorker> _stores = [];
    private readonly Lock _noticeGate = new();
    private BackupAddress? _backup;

    /// <summary>The file that the nodes have read; null if none was asked.</summary>
    public BackupFile? Probe { get; private set; }

    /// <summary>The cores of the nodes that run chunks.</summary>
    public int Cores => _stores.Sum(store => store.Cores);

    /// <summary>The number of chunks that the job should have in progress.</summary>
    public int Parallelism =>
        _stores.IsEmpty ? BackupFiles.Parallelism : ChunksPerSlot * _stores.Sum(store => store.Slots);

    /// <summary>The memory that the rows of a chunk may take, wherever it runs.</summary>
    public long ChunkBytes =>
        _stores
            .Select(store => store.ChunkBytes)
            .Append(GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / 4 / BackupFiles.Parallelism)
            .Min();

    /// <summary>Finds the nodes that see a new file of this process, and whose new files this process sees.</summary>
    public async Task ProbeForWritingAsync(BackupFiles files, CancellationToken cancellation)
    {
        if (CheckCanRunOnNodes(files) is { } reason)
            Conclude(reason);
        else
            await ProbeAsync(files, await files.WriteProbeAsync(cancellation), writes: true, cancellation);
    }

    /// <summary>Finds the nodes that can read a backup. Writes nothing.</summary>
    public async Task ProbeForReadingAsync(
        IBackupDataFiles source,
        IEnumerable<DataFile> all,
        CancellationToken cancellation
    )
    {
        if (source is not BackupFiles files)
            Conclude("only a client replays a log");
        else if (CheckCanRunOnNodes(files) is { } reason)
            Conclude(reason);
        else if (all.MinBy(file => file.StoredBytes) is { } smallest)
            await ProbeAsync(files, smallest, writes: false, cancellation);
    }

    /// <inheritdoc cref="IBackupDataFiles.VerifyAsync"/>
    public Task VerifyAsync(
        IBackupDataFiles source,
        IReadOnlyList<DataFile> files,
        IProgress<TransferProgress>? progress,
        CancellationToken cancellation
    )
    {
        if (_stores.IsEmpty)
            return source.VerifyAsync(files, progress, cancellation);
        var meter = new TransferMeter(progress, "check files", files.Sum(file => file.Rows.Bytes));
        return Concurrently.ForEachAsync(
            files.ToAsyncEnumerable(),
            Parallelism,
            async (file, token) =>
            {
                var result = await TryOnNodeAsync(new ChunkTask { Check = file.ToMessage() }, near: null, meter, token);
                if (result is null)
                    await RunHereAsync(() => source.ReadRowsAsync(file, token), token);
                meter.Add(file.Rows.Keys, file.Rows.Bytes);
            },
            cancellation
        );
    }

    /// <param name="near">The leader of this range's first region is preferred.</param>
    /// <returns>Null if no node has done the chunk. The caller then passes it to <see cref="RunHereAsync"/>.</returns>
    public async Task<ChunkResult?> TryOnNodeAsync(
        ChunkTask order,
        RowRange? near,
        TransferMeter meter,
        CancellationToken cancellation
    )
    {
        order.Backup = _backup;
        order.BatchBytes = meter.BatchBytes;
        while (await ChooseAsync(near, cancellation) is { } store)
        {
            try
            {
                var result = await store.RunAsync(order, meter, cluster.Timeout, cancellation);
                if (result is not null)
                    return result;
            }
            catch (NodeUnreachableException e)
            {
                lock (_noticeGate)
                    notice?.Invoke($"this client takes over a chunk from store {store.StoreId}: {e.Reason}");
                break;
            }
        }

        return null;
    }

    public async Task<T> RunHereAsync<T>(Func<Task<T>> chunk, CancellationToken cancellation)
    {
        await _ownSlots.WaitAsync(cancellation);
        try
        {
            return await chunk();
        }
        finally
        {
            _ownSlots.Release();
        }
    }

    public void Dispose()
    {
        foreach (var connection in _connections)
            connection.Dispose();
        foreach (var store in _stores)
            store.Dispose();
        _ownSlots.Dispose();
    }

    private string? CheckCanRunOnNodes(BackupFiles files)
    {
        if (route == TransferRoute.Client)
            return "as requested";
        if (files.Location is null)
            return "only this process can open the location";
        return files.Key is { SourceFile: "", SourceVariable: "" }
            ? "nodes read an encryption key only from a file or a variable"
            : null;
    }

    private async Task ProbeAsync(BackupFiles files, DataFile file, bool writes, CancellationToken cancellation)
    {
        Probe = file.ToMessage();
        _backup = new BackupAddress
        {
            ClusterId = cluster.Admin.ClusterId,
            Name = files.Name,
            Location = files.Location,
            KeyFile = files.Key?.SourceFile ?? "",
            KeyVariable = files.Key?.SourceVariable ?? "",
        };
        var probe = new LocationProbe
        {
            Backup = _backup,
            File = Probe,
            Writes = writes,
        };
        var stores = await cluster.Admin.Stores.ListStatusAsync(cancellation);
        var problems = await Task.WhenAll(
            stores
                .Where(status => status.Condition == StoreCondition.Up)
                .Select(status => AddAsync(status.Store, files, probe, cancellation))
        );
        Conclude(problems.Length == 0 ? "no store is up" : problems.OfType<string>().FirstOrDefault());
    }

    /// <returns>Why the store cannot run chunks; null if it was added.</returns>
    private async Task<string?> AddAsync(
        Protocol.Metapb.Store store,
        BackupFiles files,
        LocationProbe probe,
        CancellationToken cancellation
    )
    {
        var options = cluster.Connection.Environment.Options;
        var address = options.Carrier is null ? store.ClientAddress : store.Address;
        if (address.Length == 0)
            return $"store {store.Id} has no client port";
        var connection = new BackupWorkerConnection(options, address);
        _connections.Enqueue(connection);
        try
        {
            var offer = await connection.ProbeAsync(probe, _probeTimeout, cancellation);
            if (probe.Writes)
            {
                var written = offer.Written.ToFile();
                files.Adopt(written);
                await files.ReadRowsAsync(written, cancellation);
            }

            _stores.Enqueue(new RemoteBackupWorker(store.Id, connection, offer));
            return null;
        }
        catch (Exception e) when (e is NodeUnreachableException or BackupException)
        {
            return $"store {store.Id} does not share the location or the key: {e.Message}";
        }
    }

    /// <summary>Tells the user which route the data takes, or fails if that is not the requested route.</summary>
    private void Conclude(string? problem)
    {
        if (problem is not null && route == TransferRoute.Nodes)
            throw new RouteRefusedException(problem);
        var stores = Plurals.Count(_stores.Count, "store");
        var way = _stores.IsEmpty
            ? "the data passes through this client"
            : $"the data moves directly between the location and {stores}";
        notice?.Invoke(problem is null ? way : $"{way} ({problem})");
    }

    private async Task<RemoteBackupWorker?> ChooseAsync(RowRange? near, CancellationToken cancellation)
    {
        var usable = _stores.Where(store => !store.IsPaused).ToList();
        if (usable.Count == 0)
            return null;
        var any = usable[Random.Shared.Next(usable.Count)];
        if (near is null || usable.Count == 1)
            return any;
        // The client's cache would not notice a new leader, because the job sends the region no requests.
        var key = cluster.KeysOf(near.Kind).ToRegionKey(near.Start);
        var region = await cluster.AskPdAsync<GetRegionResponse>(
            "finding a leader",
            () => new GetRegionRequest { RegionKey = key },
            cancellation
        );
        return usable.Find(store => store.StoreId == region.Leader?.StoreId) ?? any;
    }
}

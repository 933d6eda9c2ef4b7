using System.Diagnostics;
using System.Globalization;
using System.Runtime.InteropServices;
using System.Security.Cryptography;
using TiKvActors.Backup;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Playground;
using TiKvActors.Host.Terminal;
using TiKvActors.Stress;

namespace TiKvActors.Benchmarks.Clusters;

/// <summary>One step of <c>tkv measure scale</c>.</summary>
/// <param name="Amount">The work that was done, in <paramref name="Unit"/>.</param>
/// <param name="Cpu">The CPU time of all nodes.</param>
/// <param name="MemoryBytes">The resident memory of the largest node afterwards.</param>
/// <param name="WrittenBytes">What the nodes have written to their disks; 0 on other systems than Linux.</param>
/// <param name="Reads">The reads of one other key that ran beside the step.</param>
internal sealed record ScaleStep(
    string Name,
    double Amount,
    string Unit,
    TimeSpan Time,
    TimeSpan Cpu,
    long MemoryBytes,
    long WrittenBytes,
    ReadProbe.Result Reads
);

/// <summary>
/// Takes a cluster with transactional keys through the steps of its lifetime, for <c>tkv measure scale</c>.
/// </summary>
/// <param name="messages">Receives notes, and the warnings of the nodes. Called on any thread.</param>
internal sealed class ScaleRun(
    int megabytes,
    int valueBytes,
    IReadOnlyList<string> settings,
    Action<ScaleStep> done,
    Action<string> messages,
    CancellationToken cancellation
)
{
    private const int KeyBytes = 24;
    private const int Requests = 20_000;
    private const int Callers = 32;
    private const int SteadyValueBytes = 4000;
    private const string ChunksMetric = "tikv_store_received_snapshot_chunks_total";

    /// <summary>The stores are even when each has this much of the mean.</summary>
    private const double EvenShare = 0.8;

    /// <summary>A bulk load sorts its rows on the disk, so it gets only this much at a time.</summary>
    private const int BytesPerLoad = 1_000_000_000;

    private static readonly TikvClientOptions _options = new() { CallTimeout = TimeSpan.FromMinutes(5) };

    private static readonly TimeSpan _downtime = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan _pollInterval = TimeSpan.FromMilliseconds(200);

    private readonly int _rows = (int)Math.Min(megabytes * 1_000_000L / (KeyBytes + valueBytes), int.MaxValue);
    private readonly HashSet<int> _overwritten = [];

    /// <summary>The keys between the rows that were acknowledged while nodes came and went.</summary>
    private readonly HashSet<TikvBytes> _steadyKeys = [];

    /// <summary>The probe of the cluster that is in use.</summary>
    private ReadProbe? _probe;
    private PlaygroundOptions? _playground;
    private HashSet<TikvBytes> _keysInBackup = [];

    /// <summary>Whether to leave out the single node, the backup and the restore.</summary>
    public bool OnlyCluster { get; init; }

    public async Task RunAsync()
    {
        var directory = Directory.CreateTempSubdirectory("tkv-scale-");
        var data = Path.Combine(directory.FullName, "data");
        try
        {
            using var backups = BackupLocation.Open(Path.Combine(directory.FullName, "backups"));
            if (!OnlyCluster)
                await UseClusterAsync(data, nodes: 1, WriteDocumentsAsync);
            await UseClusterAsync(data, nodes: 3, async (cluster, client) =>
            {
                await BulkStepAsync(cluster, "load", () => LoadAsync(client));
                await OverwriteAndReadAsync(cluster, client);
                await ReportStoresAsync(cluster, client);
                await RestartAsync(cluster, client, cluster.Nodes[1]);
                await cluster.Nodes[2].KillAsync();
                Directory.Delete(Path.Combine(data, "store-3"), recursive: true);
                await StartAsync(cluster.Nodes[3]);
                await StepUnderLoadAsync(cluster, client, "replace a node", () =>
                    RemoveAsync(client, cluster.Nodes[2])
                );
                await BulkStepAsync(cluster, "verify", () => VerifyAsync(client));
                if (!OnlyCluster)
                    await BulkStepAsync(cluster, "back up", () => BackUpAsync(client, backups));
                await StepUnderLoadAsync(cluster, client, "grow to five nodes", () => GrowAsync(cluster, client));
                await BulkStepAsync(cluster, "scan and check", () => CheckAllAsync(client, _steadyKeys));
                await ReportStoresAsync(cluster, client);
            });
            if (OnlyCluster)
                return;
            await UseClusterAsync(data, nodes: 3, async (cluster, client) =>
            {
                await BulkStepAsync(cluster, "restore", () =>
                    client.Backups.RestoreAsync(backups, new() { Route = TransferRoute.Nodes }, cancellation)
                );
                await BulkStepAsync(cluster, "scan and check again", () => CheckAllAsync(client, _keysInBackup));
            });
        }
        finally
        {
            directory.Delete(recursive: true);
        }
    }

    /// <summary>Runs steps on new nodes. A cluster of three has three more that are not started.</summary>
    private async Task UseClusterAsync(string data, int nodes, Func<ProcessCluster, TikvClient, Task> steps)
    {
        var options = ProcessCluster.Options(data, stores: nodes == 1 ? 1 : nodes + 3, pds: 1) with
        {
            HasManagement = true,
            Settings = ["tikv.resources.share=1", .. settings],
        };
        _playground = options;
        await using var cluster = new ProcessCluster(options, messages);
        try
        {
            cluster.LimitMemory();
            await Task.WhenAll(cluster.Nodes.Take(nodes).Select(StartAsync));
            await cluster.ServesAsync(cancellation);
            await using var client = await cluster.ConnectAsync(_options, cancellation);
            using var probe = await ReadProbe.StartAsync(cluster.Endpoints, messages, cancellation);
            _probe = probe;
            await steps(cluster, client);
        }
        finally
        {
            await cluster.KillAsync();
        }

        Directory.Delete(data, recursive: true);
    }

    private async Task WriteDocumentsAsync(ProcessCluster cluster, TikvClient client)
    {
        await BulkStepAsync(cluster, "insert JSON (one node)", () => PutDocumentsAsync(client, _rows));
        await StepAsync(cluster, "overwrite a third", megabytes / 3.0, "MB", () =>
            PutDocumentsAsync(client, _rows / 3)
        );
    }

    private async Task LoadAsync(TikvClient client)
    {
        foreach (var numbers in Enumerable.Range(0, _rows).Chunk(BytesPerLoad / (KeyBytes + valueBytes)))
        {
            var rows = numbers.Select(row => new RawKeyValue(KeyOf(row), ValueOf(row))).ToAsyncEnumerable();
            await client.Imports.LoadAsync(rows, new() { Transactional = true }, cancellation);
        }
    }

    /// <summary>Writes rows by transactions, in random key order.</summary>
    private Task PutDocumentsAsync(TikvClient client, int rows)
    {
        const int RowsPerTransaction = 200;
        var callers = new ParallelOptions { MaxDegreeOfParallelism = 8, CancellationToken = cancellation };
        return Parallel.ForEachAsync(
            Enumerable.Range(0, rows).Chunk(RowsPerTransaction),
            callers,
            async (numbers, token) =>
            {
                using var transaction = await client.Transactions.BeginAsync(cancellationToken: token);
                foreach (var row in numbers)
                    await transaction.PutAsync($"doc-{HashCode.Combine(row):x8}-{row:D11}", NewDocument(), token);
                await transaction.CommitAsync(token);
            }
        );
    }

    /// <summary>Returns text that compresses like JSON: the same names, with random values.</summary>
    private byte[] NewDocument()
    {
        var pattern = """{"product":"################","customer":"########","price":####},"""u8;
        var document = Random.Shared.GetItems("0123456789abcdef"u8, valueBytes);
        for (var i = 0; i < document.Length; i++)
        {
            var fixedByte = pattern[i % pattern.Length];
            if (fixedByte != '#')
                document[i] = fixedByte;
        }

        return document;
    }

    private static long ReadWrittenBytes(int processId)
    {
        const string Field = "write_bytes: ";
        var path = $"/proc/{processId}/io";
        var line = File.Exists(path)
            ? File.ReadLines(path).First(l => l.StartsWith(Field, StringComparison.Ordinal))
            : null;
        return line is null ? 0 : long.Parse(line[Field.Length..], CultureInfo.InvariantCulture);
    }

    private async Task OverwriteAndReadAsync(ProcessCluster cluster, TikvClient client)
    {
        var callers = new ParallelOptions { MaxDegreeOfParallelism = Callers, CancellationToken = cancellation };
        _overwritten.UnionWith(RandomRows());
        await StepAsync(cluster, "overwrite", _overwritten.Count, "put", () =>
            Parallel.ForEachAsync(_overwritten, callers, PutAsync)
        );
        using var snapshot = await client.Transactions.SnapshotAsync(cancellationToken: cancellation);
        await StepAsync(cluster, "read", Requests, "get", () => Parallel.ForEachAsync(RandomRows(), callers, GetAsync));

        async ValueTask PutAsync(int row, CancellationToken token)
        {
            using var transaction = await client.Transactions.BeginAsync(cancellationToken: token);
            await transaction.PutAsync(KeyOf(row), ValueOf(row), token);
            await transaction.CommitAsync(token);
        }

        async ValueTask GetAsync(int row, CancellationToken token) =>
            Check(row, KeyOf(row), await snapshot.GetAsync(KeyOf(row), token));
    }

    private async Task CheckAllAsync(TikvClient client, HashSet<TikvBytes> steadyKeys)
    {
        var missing = steadyKeys.ToHashSet();
        using var snapshot = await client.Transactions.SnapshotAsync(cancellationToken: cancellation);
        var row = 0;
        await foreach (var pair in snapshot.ScanAsync(default, default, cancellationToken: cancellation))
        {
            if (pair.Key.Length > KeyBytes)
                missing.Remove(pair.Key);
            else
                Check(row++, pair.Key, pair.Value);
        }

        if (missing.Count > 0)
            throw new CommandException(ExitCode.Failed, $"{missing.Count} acknowledged writes are missing");
        if (row != _rows)
            throw new CommandException(ExitCode.Failed, $"the cluster has {row} rows instead of {_rows}");
    }

    private void Check(int row, byte[] key, ReadOnlySpan<byte> value)
    {
        if (!key.SequenceEqual(KeyOf(row)) || !value.SequenceEqual(ValueOf(row)))
            throw new CommandException(ExitCode.Failed, $"row {row} is missing, or differs from what was written");
    }

    private async Task StartAsync(NodeProcess node)
    {
        await node.StartAsync();
        await node.ClientsServedAsync().WaitAsync(_options.CallTimeout, cancellation);
    }

    private async Task RestartAsync(ProcessCluster cluster, TikvClient client, NodeProcess node)
    {
        await StepUnderLoadAsync(cluster, client, $"stop a node for {_downtime.TotalSeconds} s", async () =>
        {
            await node.StopAsync();
            await Task.Delay(_downtime, cancellation);
            await StartAsync(node);
            await WaitUntilAsync(async () =>
                (await RegionsAsync(client)).All(region => region.PendingPeerIds.Count == 0)
            );
        });
        using var http = new HttpClient();
        var port = PlaygroundAddress.ManagementOf(node.Number, _playground!).Port;
        var metrics = await http.GetStringAsync($"http://{PlaygroundAddress.Host}:{port}/metrics", cancellation);
        var chunks = metrics.Split('\n').First(line => line.StartsWith(ChunksMetric, StringComparison.Ordinal));
        messages($"the restarted node has received {chunks.Split(' ')[1]} chunks of snapshots");
    }

    private async Task GrowAsync(ProcessCluster cluster, TikvClient client)
    {
        await Task.WhenAll(cluster.Nodes.Skip(4).Select(StartAsync));
        await WaitUntilAsync(async () =>
        {
            var sizes = (await StoresAsync(client)).ConvertAll(store => (double)store.RegionsSize);
            var regions = await RegionsAsync(client);
            return sizes.Min() >= EvenShare * sizes.Average() && regions.All(region => region.Operator is null);
        });
    }

    private async Task<List<Protocol.StoreStatus>> StoresAsync(TikvClient client) =>
        [
            .. (await client.Admin.Stores.ListStatusAsync(cancellation)).Where(s =>
                s.Condition == Protocol.StoreCondition.Up
            ),
        ];

    private async Task<IEnumerable<Protocol.RegionStatus>> RegionsAsync(TikvClient client) =>
        (await client.Admin.Regions.ListAsync(new RegionFilter(), cancellation)).Regions.Select(r => r.Status!);

    private async Task ReportStoresAsync(ProcessCluster cluster, TikvClient client)
    {
        var stores = (await StoresAsync(client)).Select(store => $"{store.RegionsSize / 1e6:N0} MB in {store.Regions}");
        var peak = cluster.ReadUsage().ProcessIds.Max(PeakMemoryOf);
        messages($"the stores have {string.Join(", ", stores)} regions; the highest memory was {peak / 1e6:N0} MB");

        static long PeakMemoryOf(int id)
        {
            using var process = Process.GetProcessById(id);
            return process.PeakWorkingSet64;
        }
    }

    private async Task WaitUntilAsync(Func<Task<bool>> condition)
    {
        while (!await condition())
            await Task.Delay(_pollInterval, cancellation);
    }

    private async Task RemoveAsync(TikvClient client, NodeProcess lost)
    {
        var id = (await client.Admin.Stores.ListAsync(cancellation))
            .Single(store => store.Address == lost.StoreAddress)
            .Id;
        await client.Admin.Stores.RemoveAsync(id, cancellationToken: cancellation);
        var onStore = new RegionFilter { StoreId = id, Limit = 1 };
        await WaitUntilAsync(async () =>
            (await client.Admin.Regions.ListAsync(onStore, cancellation)).Regions.Count == 0
        );
    }

    private async Task VerifyAsync(TikvClient client)
    {
        foreach (var region in await client.Admin.Regions.ListAsync(cancellation))
        {
            var result = await client.Admin.Regions.VerifyAsync(region.Region.Id, cancellation);
            if (result.Verdict != Protocol.RegionVerification.Types.Verdict.Equal)
                throw new CommandException(ExitCode.Failed, $"the replicas of a region are not equal: {result}");
        }
    }

    private async Task BackUpAsync(TikvClient client, BackupLocation backups)
    {
        await client.Backups.CreateAsync(
            backups,
            new()
            {
                Kinds = KeyKinds.Transactional,
                BytesPerSecond = 0,
                Route = TransferRoute.Nodes,
            },
            cancellation
        );
        _keysInBackup = [.. _steadyKeys];
    }

    /// <summary>Runs a step while one caller writes new keys between the rows.</summary>
    private async Task StepUnderLoadAsync(ProcessCluster cluster, TikvClient client, string name, Func<Task> run)
    {
        var writer = new SteadyWriter(WriteAsync);
        var ended = new TaskCompletionSource();
        var writing = writer.RunAsync(ended.Task);
        await writer.Begun.WaitAsync(cancellation);
        await BulkStepAsync(cluster, name, run);
        ended.SetResult();
        await writing;
        messages($"{writer.Acknowledged.Count:N0} writes meanwhile {writer}");

        async Task WriteAsync(byte[] suffix)
        {
            byte[] key = [.. KeyOf(Random.Shared.Next(_rows)), .. suffix];
            var value = RandomNumberGenerator.GetBytes(SteadyValueBytes);
            await client.Transactions.RunAsync(txn => txn.PutAsync(key, value, cancellation), null, cancellation);
            _steadyKeys.Add(key);
        }
    }

    private Task BulkStepAsync(ProcessCluster cluster, string name, Func<Task> run) =>
        StepAsync(cluster, name, megabytes, "MB", run);

    private async Task StepAsync(ProcessCluster cluster, string name, double amount, string unit, Func<Task> run)
    {
        var before = cluster.ReadUsage();
        var writtenBefore = before.ProcessIds.ToDictionary(id => id, ReadWrittenBytes);
        var watch = Stopwatch.StartNew();
        var reads = await _probe!.MeasureAsync(run(), cancellation);
        var after = cluster.ReadUsage();
        var written = after.ProcessIds.Sum(id => ReadWrittenBytes(id) - writtenBefore.GetValueOrDefault(id));
        done(
            new ScaleStep(
                name,
                amount,
                unit,
                watch.Elapsed,
                after.CpuSince(before),
                after.MemoryBytes.Max(),
                written,
                reads
            )
        );
    }

    private IEnumerable<int> RandomRows() => Enumerable.Range(0, Requests).Select(_ => Random.Shared.Next(_rows));

    private static byte[] KeyOf(int row) =>
        System.Text.Encoding.ASCII.GetBytes(FormattableString.Invariant($"row-{row:D20}"));

    /// <summary>Returns the value that a row must have now. It doesn't compress.</summary>
    private byte[] ValueOf(int row)
    {
        var value = new byte[valueBytes];
        var words = MemoryMarshal.Cast<byte, int>(value.AsSpan());
        var isOverwritten = _overwritten.Contains(row);
        for (var i = 0; i < words.Length; i++)
            words[i] = HashCode.Combine(row, isOverwritten, i);
        return value;
    }
}

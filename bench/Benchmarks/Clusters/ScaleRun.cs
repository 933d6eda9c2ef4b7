using System.Diagnostics;
using System.Globalization;
using System.Runtime.InteropServices;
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

    /// <summary>A bulk load sorts its rows on the disk, so it gets only this much at a time.</summary>
    private const int BytesPerLoad = 1_000_000_000;

    private static readonly TikvClientOptions _options = new() { CallTimeout = TimeSpan.FromMinutes(5) };

    private readonly int _rows = (int)Math.Min(megabytes * 1_000_000L / (KeyBytes + valueBytes), int.MaxValue);
    private readonly HashSet<int> _overwritten = [];

    /// <summary>The probe of the cluster that is in use.</summary>
    private ReadProbe? _probe;

    public async Task RunAsync()
    {
        var directory = Directory.CreateTempSubdirectory("tkv-scale-");
        var data = Path.Combine(directory.FullName, "data");
        try
        {
            using var backups = BackupLocation.Open(Path.Combine(directory.FullName, "backups"));
            await UseClusterAsync(data, nodes: 1, async (cluster, client) =>
            {
                await BulkStepAsync(cluster, "insert JSON (one node)", () => PutDocumentsAsync(client, _rows));
                await StepAsync(cluster, "overwrite a third", megabytes / 3.0, "MB", () =>
                    PutDocumentsAsync(client, _rows / 3)
                );
            });
            await UseClusterAsync(data, nodes: 3, async (cluster, client) =>
            {
                await BulkStepAsync(cluster, "load", () => LoadAsync(client));
                await OverwriteAndReadAsync(cluster, client);
                await BulkStepAsync(cluster, "scan and check", () => CheckAllAsync(client));
                var regions = (await client.Admin.Regions.ListAsync(cancellation)).Count;
                var files = Directory.GetFiles(Path.Combine(data, "store-1", "data"), "*.sst").Length;
                messages($"store 1 has {regions} regions in {files} SST files");
                await StepAsync(cluster, "restart a node", regions, "region", () => RestartAsync(cluster.Nodes[1]));
                await cluster.Nodes[2].KillAsync();
                Directory.Delete(Path.Combine(data, "store-3"), recursive: true);
                await StartAsync(cluster.Nodes[3]);
                await BulkStepAsync(cluster, "replace a node", () => RemoveAsync(client, cluster.Nodes[2]));
                await BulkStepAsync(cluster, "compare replicas", () => CompareReplicasAsync(cluster));
                await BulkStepAsync(cluster, "back up", () => client.Backups.CreateAsync(
                        backups,
                        new()
                        {
                            Kinds = KeyKinds.Transactional,
                            BytesPerSecond = 0,
                            Route = TransferRoute.Nodes,
                        },
                        cancellation
                    ));
            });
            await UseClusterAsync(data, nodes: 3, async (cluster, client) =>
            {
                await BulkStepAsync(cluster, "restore", () =>
                    client.Backups.RestoreAsync(backups, new() { Route = TransferRoute.Nodes }, cancellation)
                );
                await BulkStepAsync(cluster, "scan and check again", () => CheckAllAsync(client));
            });
        }
        finally
        {
            directory.Delete(recursive: true);
        }
    }

    /// <summary>Runs steps on new nodes. A cluster of three has a fourth one that is not started.</summary>
    private async Task UseClusterAsync(string data, int nodes, Func<ProcessCluster, TikvClient, Task> steps)
    {
        var options = ProcessCluster.Options(data, stores: nodes == 1 ? 1 : nodes + 1, pds: 1) with
        {
            Settings = ["tikv.resources.share=1", .. settings],
        };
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
            if (pattern[i % pattern.Length] is not (byte)'#' and var fixedByte)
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

    private async Task CheckAllAsync(TikvClient client)
    {
        using var snapshot = await client.Transactions.SnapshotAsync(cancellationToken: cancellation);
        var row = 0;
        await foreach (var pair in snapshot.ScanAsync(default, default, cancellationToken: cancellation))
        {
            Check(row, pair.Key, pair.Value);
            row++;
        }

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

    private async Task RestartAsync(NodeProcess node)
    {
        await node.StopAsync();
        await StartAsync(node);
    }

    private async Task RemoveAsync(TikvClient client, NodeProcess lost)
    {
        var id = (await client.Admin.Stores.ListAsync(cancellation))
            .Single(store => store.Address == lost.StoreAddress)
            .Id;
        await client.Admin.Stores.RemoveAsync(id, cancellationToken: cancellation);
        var onStore = new RegionFilter { StoreId = id, Limit = 1 };
        while ((await client.Admin.Regions.ListAsync(onStore, cancellation)).Regions.Count > 0)
            await Task.Delay(TimeSpan.FromMilliseconds(200), cancellation);
    }

    private async Task CompareReplicasAsync(ProcessCluster cluster)
    {
        if (await cluster.DifferenceOfReplicasAsync(cancellation) is { } difference)
            throw new CommandException(ExitCode.Failed, difference);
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

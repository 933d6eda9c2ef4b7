using System.Globalization;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Playground;
using TiKvActors.Host.Terminal;
using TiKvActors.Stress.Resources;

namespace TiKvActors.Stress.Soak;

/// <summary>Runs <see cref="SoakLoad"/> and a log backup on three nodes, and samples the resources in use.</summary>
/// <param name="directory">Receives the nodes' data and the backups.</param>
internal sealed class SoakRun(string directory, Action<string> messages)
{
    private static readonly Resource _heap = new(".NET heap MiB", AllowedGrowth: 1.25);
    private static readonly Resource _rocksDb = new("RocksDB MiB", AllowedGrowth: 1.25);
    private static readonly Resource _actors = new("actors");
    private static readonly Resource _backups = new("backups MiB", AllowedGrowth: 1.25);
    private static readonly Resource _p99 = new("p99 ms", AllowedGrowth: 1.5);

    private static readonly TimeSpan _backupsKeptFor = TimeSpan.FromMinutes(10);

    private readonly string _backupDirectory = Path.Combine(directory, "backups");

    /// <summary>With little memory, the caches and write buffers fill early in the run.</summary>
    private readonly PlaygroundOptions _options = ProcessCluster.Options(Path.Combine(directory, "data"), 3) with
    {
        HasManagement = true,
        Settings = ["tikv.resources.memory=512MiB"],
    };

    /// <exception cref="TikvException">A call of the load has failed.</exception>
    /// <exception cref="CommandException">The console or the metrics of a node could not be read.</exception>
    public async Task<ResourceTrend> RunAsync(TimeSpan duration, CancellationToken cancellation)
    {
        messages("starting three nodes");
        await using var cluster = await ProcessCluster.StartAsync(_options, messages, cancellation);
        await using var client = await cluster.ConnectAsync(new TikvClientOptions(), cancellation);
        using var console = new HttpClient(new SocketsHttpHandler { UseProxy = false })
        {
            BaseAddress = ManagementOf(cluster.Nodes[0]),
        };
        messages($"the console is at {console.BaseAddress}");
        var task = new LogBackupTask
        {
            Name = "soak",
            Location = _backupDirectory,
            KeepFor = _backupsKeptFor,
        };
        await client.Admin.LogBackups.CreateAsync(task, cancellation);

        var load = new SoakLoad(cluster, client, console);
        var sampler = new ResourceSampler(token => MeasureAsync(cluster, load, token), messages);
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        List<Task> tasks = [sampler.RunAsync(duration, stop.Token), .. load.Start(stop.Token)];
        var first = await Task.WhenAny(tasks);
        await stop.CancelAsync();
        await Task.WhenAll(tasks).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await first;
        return new ResourceTrend(sampler.Samples, duration);
    }

    /// <summary>Sums the series whose names begin with a prefix, on a page in Prometheus's text format.</summary>
    /// <exception cref="CommandException">There is no such series. As 0, it would seem to level off.</exception>
    private static double Sum(string page, string prefix)
    {
        var values = page.Split('\n')
            .Where(line => line.StartsWith(prefix, StringComparison.Ordinal))
            .Select(line => line[(line.LastIndexOf('}') + 1)..].Split(' ')[1])
            .ToList();
        if (values.Count == 0)
            throw new CommandException(ExitCode.Failed, $"a node has no metric {prefix}");
        return values.Sum(value => double.Parse(value, CultureInfo.InvariantCulture));
    }

    private Uri ManagementOf(NodeProcess node) =>
        new UriBuilder("http", "127.0.0.1", PlaygroundAddress.ManagementOf(node.Number, _options).Port).Uri;

    /// <summary>Measures all nodes. Of the statistics of a process, it returns the highest.</summary>
    private async Task<OrderedDictionary<Resource, double>> MeasureAsync(
        ProcessCluster cluster,
        SoakLoad load,
        CancellationToken cancellation
    )
    {
        var pages = await Task.WhenAll(
            cluster.Nodes.Select(node => load.GetPageAsync(new Uri(ManagementOf(node), "metrics"), cancellation))
        );
        List<int> processIds = [.. cluster.Nodes.Select(node => node.ProcessId!.Value)];
        return new()
        {
            [Resource.Memory] = Resource.Mebibytes(cluster.ReadUsage().MemoryBytes.Max()),
            [_heap] = Resource.Mebibytes(pages.Max(page => Sum(page, "dotnet_gc_last_collection_heap_size"))),
            [_rocksDb] = Resource.Mebibytes(
                pages.Max(page =>
                    Sum(page, "tikv_engine_memory_bytes") + Sum(page, "tikv_engine_block_cache_size_bytes")
                )
            ),
            [Resource.Descriptors] = processIds.Max(id => Directory.GetFileSystemEntries($"/proc/{id}/fd").Length),
            [Resource.Threads] = processIds.Max(id => Directory.GetFileSystemEntries($"/proc/{id}/task").Length),
            [_actors] = pages.Max(page => Sum(page, "akka_actors")),
            [Resource.Disks] = Resource.Mebibytes(DiskUsage.Of(_options.DataDirectory!)),
            [_backups] = Resource.Mebibytes(DiskUsage.Of(_backupDirectory)),
            [_p99] = load.TakeP99().TotalMilliseconds,
        };
    }
}

using System.Diagnostics;
using TiKvActors.Benchmarks.Comparison;
using TiKvActors.Benchmarks.Postgres;
using TiKvActors.Client;
using TiKvActors.Host.Bench;
using TiKvActors.Host.Terminal;
using TiKvActors.Placement.Schedulers;
using TiKvActors.Protocol;
using TiKvActors.Stress;

namespace TiKvActors.Benchmarks.Clusters;

internal enum NineNodesShape
{
    /// <summary>Three clusters of three nodes.</summary>
    Separate,

    /// <summary>One cluster with the default schedulers.</summary>
    Copysets,

    /// <summary>One cluster without copysets.</summary>
    Scattered,
}

/// <param name="Pairs">The number of pairs of stores that share a region.</param>
/// <param name="IdleCores">The CPU usage of all nodes without requests.</param>
internal sealed record NineNodesResult(NineNodesShape Shape, Turn Puts, Turn Transfers, int Pairs, double IdleCores);

/// <summary>
/// One turn of <c>tkv measure nine-nodes</c>. Every shape has the same number of nodes, regions, keys, clients and
/// callers. Each client uses all keys of its cluster. Disposal stops the nodes and deletes their data.
/// </summary>
internal sealed class NineNodesRun(NineNodesShape shape) : IAsyncDisposable
{
    private const int Nodes = 9;
    private const int Clients = 3;
    private const int CallersPerClient = 48;

    /// <summary>The number of raw regions, and that of transactional ones.</summary>
    private const int RegionsPerStore = 15;
    private const int KeysPerRegion = 400;

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("tkv-nine-nodes-");
    private readonly List<ProcessCluster> _clusters = [];
    private readonly List<TikvClient> _clients = [];

    private int StoresPerCluster => shape == NineNodesShape.Separate ? Nodes / Clients : Nodes;

    private int KeysPerCluster => StoresPerCluster * RegionsPerStore * KeysPerRegion;

    /// <exception cref="CommandException">A cluster did not start or come to rest, or an operation failed.</exception>
    public async Task<NineNodesResult> MeasureAsync(TimeSpan warmup, TimeSpan time, CancellationToken cancellation)
    {
        await StartAsync(cancellation);
        var admins = _clients[.._clusters.Count];
        await Task.WhenAll(admins.Select(client => PrepareAsync(client, cancellation)));
        await LoadAsync(Transfer, warmup, cancellation);
        await LoadAsync(Put, warmup, cancellation);
        var puts = await LoadAsync(Put, time, cancellation);
        var transfers = await LoadAsync(Transfer, time, cancellation);
        var pairs = await Task.WhenAll(admins.Select(client => CountPairsAsync(client, cancellation)));
        return new NineNodesResult(shape, puts, transfers, pairs.Sum(), await MeasureIdleAsync(time, cancellation));
    }

    private async Task StartAsync(CancellationToken cancellation)
    {
        for (var i = 0; i < Nodes / StoresPerCluster; i++)
        {
            var options = ProcessCluster.Options(Path.Combine(_directory.FullName, $"{i}"), StoresPerCluster);
            _clusters.Add(await ProcessCluster.StartAsync(options, _ => { }, cancellation));
        }

        for (var i = 0; i < Clients; i++)
            _clients.Add(await _clusters[i % _clusters.Count].ConnectAsync(new TikvClientOptions(), cancellation));
    }

    private async Task PrepareAsync(TikvClient client, CancellationToken cancellation)
    {
        if (shape == NineNodesShape.Scattered)
        {
            var scheduler = new Scheduler { Name = CopysetScheduler.Name };
            await client.Admin.Scheduling.ChangeSchedulerAsync(
                scheduler,
                SchedulerChange.Remove,
                default,
                cancellation
            );
        }

        var boundaries = Enumerable
            .Range(1, StoresPerCluster * RegionsPerStore - 1)
            .Select(i => (TikvBytes)LoadGenerator.Key(i * KeysPerRegion))
            .ToList();
        await Task.WhenAll(
            client.Admin.Regions.SplitAsync(boundaries, KeyKind.Raw, cancellation),
            client.Admin.Regions.SplitAsync(boundaries, KeyKind.Transactional, cancellation)
        );
        await WaitForRestAsync(client, cancellation);
        await new OwnDatabase(client.Transactions).LoadAsync(KeysPerCluster, cancellation);
    }

    /// <summary>Waits until each store leads about its share of the regions, and no operator runs.</summary>
    private async Task WaitForRestAsync(TikvClient client, CancellationToken cancellation)
    {
        var watch = Stopwatch.StartNew();
        while (watch.Elapsed < TimeSpan.FromMinutes(5))
        {
            var operators = await client.Admin.Scheduling.ListOperatorsAsync(cancellationToken: cancellation);
            var regions = await client.Admin.Regions.ListAsync(cancellation);
            var leaders = regions.Where(r => r.Leader is not null).CountBy(r => r.Leader!.StoreId);
            var balanced = leaders.Count(store => store.Value >= 0.85 * regions.Count / StoresPerCluster);
            if (operators.Count == 0 && balanced == StoresPerCluster)
                return;
            await Task.Delay(TimeSpan.FromSeconds(1), cancellation);
        }

        throw new CommandException(ExitCode.Failed, "PD did not balance the cluster within five minutes");
    }

    private static async Task<int> CountPairsAsync(TikvClient client, CancellationToken cancellation)
    {
        var regions = await client.Admin.Regions.ListAsync(cancellation);
        return PdSimulation.LargeCluster.CountPairs(regions.Select(info => info.Region));
    }

    private static LoadGenerator.Operation Put(TikvClient client) =>
        (key, value, cancellation) => client.Raw.PutAsync(key, value, null, cancellation);

    private LoadGenerator.Operation Transfer(TikvClient client)
    {
        var database = new OwnDatabase(client.Transactions);
        return (key, _, cancellation) =>
            database.TransferAsync(
                key,
                LoadGenerator.Key(Random.Shared.Next(KeysPerCluster)),
                locks: false,
                cancellation
            );
    }

    /// <summary>Runs a load on all clients at once, and returns their total.</summary>
    private async Task<Turn> LoadAsync(
        Func<TikvClient, LoadGenerator.Operation> operationOf,
        TimeSpan time,
        CancellationToken cancellation
    )
    {
        var load = new LoadOptions
        {
            Workload = $"{shape}",
            Clients = CallersPerClient,
            Keys = KeysPerCluster,
            ValueBytes = Accounts.ValueBytes,
            Warmup = TimeSpan.Zero,
            Duration = time,
        };
        var turns = await Task.WhenAll(
            _clients.Select(client =>
                Turn.MeasureAsync(load, operationOf(client), ReadCpu, readServers: null, cancellation)
            )
        );
        // Each turn has divided the CPU time of all nodes by the operations of one client.
        var operationsPerCpuSecond = turns.Sum(turn => 1 / turn.Cpu.TotalSeconds);
        return new Turn(
            turns.Sum(turn => turn.PerSecond),
            turns.Max(turn => turn.P99),
            TimeSpan.FromSeconds(1 / operationsPerCpuSecond)
        );
    }

    /// <summary>Returns the cores in use in the median second, which excludes the work that a load has left.</summary>
    private async Task<double> MeasureIdleAsync(TimeSpan time, CancellationToken cancellation)
    {
        var samples = new List<double>();
        while (samples.Count < time.TotalSeconds)
        {
            var before = ReadCpu();
            await Task.Delay(TimeSpan.FromSeconds(1), cancellation);
            samples.Add((ReadCpu() - before).TotalSeconds);
        }

        return Median.Of(samples);
    }

    private TimeSpan ReadCpu() =>
        _clusters.Aggregate(TimeSpan.Zero, (sum, cluster) => sum + cluster.ReadUsage().CpuSince(new ProcessUsage([])));

    public async ValueTask DisposeAsync()
    {
        foreach (var client in _clients)
            await client.DisposeAsync();
        foreach (var cluster in _clusters)
        {
            await cluster.KillAsync();
            await cluster.DisposeAsync();
        }

        _directory.Delete(recursive: true);
    }
}

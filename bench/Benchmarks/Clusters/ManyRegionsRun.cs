using System.Diagnostics;
using System.Globalization;
using System.Text;
using TiKvActors.Client;
using TiKvActors.Protocol;
using TiKvActors.Stress;

namespace TiKvActors.Benchmarks.Clusters;

/// <summary>One step of <c>tkv measure regions</c>.</summary>
/// <param name="Time">The time until a key of every region could be read.</param>
/// <param name="Cpu">The CPU time that the stores used in this step, without stores that were stopped in it.</param>
/// <param name="MemoryBytes">The resident memory of all stores after the step.</param>
internal sealed record RegionsStep(string Name, TimeSpan Time, TimeSpan Cpu, long MemoryBytes);

/// <summary>
/// Runs <c>tkv measure regions</c>: splits a cluster of three processes into many regions, restarts it, restarts one
/// store after the other, and kills one.
/// </summary>
internal sealed class ManyRegionsRun(int regions, TimeSpan idleTime, Action<RegionsStep> done)
{
    private const int Stores = 3;

    /// <summary>After the loss of a store, this many keys of different regions are read first.</summary>
    private const int SampleKeys = 20;

    private static readonly TikvClientOptions _options = new()
    {
        ConnectTimeout = TimeSpan.FromMinutes(5),
        CallTimeout = TimeSpan.FromMinutes(5),
    };

    /// <summary>The first key of each region but the first one.</summary>
    private readonly List<TikvBytes> _keys =
    [
        .. Enumerable
            .Range(1, regions - 1)
            .Select(i => (TikvBytes)Encoding.ASCII.GetBytes(i.ToString("D8", CultureInfo.InvariantCulture))),
    ];

    public async Task RunAsync(CancellationToken cancellation)
    {
        var directory = Directory.CreateTempSubdirectory("tkv-regions-");
        try
        {
            await using var log = TextWriter.Synchronized(
                new StreamWriter(Path.Combine(directory.FullName, "nodes.log"))
            );
            await using var cluster = await ProcessCluster.StartAsync(
                ProcessCluster.Options(Path.Combine(directory.FullName, "data"), Stores, Stores),
                line => log.Write(line + "\n"),
                cancellation
            );
            await RunAsync(cluster, cancellation);
        }
        finally
        {
            directory.Delete(recursive: true);
        }
    }

    private async Task RunAsync(ProcessCluster cluster, CancellationToken cancellation)
    {
        await using var client = await cluster.ConnectAsync(_options, cancellation);
        await StepAsync("split into regions", () => client.Admin.Regions.SplitAsync(_keys, KeyKind.Raw, cancellation));
        await StepAsync(
            string.Create(CultureInfo.InvariantCulture, $"{idleTime.TotalSeconds:0} s without requests"),
            () => Task.Delay(idleTime, cancellation),
            reads: false
        );
        await StepAsync(
            "stop of all stores",
            () => Task.WhenAll(cluster.Nodes.Select(n => n.StopAsync())),
            reads: false
        );
        await StepAsync("start of all stores", () => Task.WhenAll(cluster.Nodes.Select(n => n.StartAsync())));
        foreach (var node in cluster.Nodes)
        {
            await StepAsync($"restart of store {node.Number}", async () =>
            {
                await node.StopAsync();
                await node.StartAsync();
                await node.ClientsServedAsync();
            });
        }

        // The last store has just handed its leaders over, so the first one is killed.
        var sample = _keys.Chunk((_keys.Count / SampleKeys) + 1).Select(keys => keys[^1]).ToList();
        await StepAsync(
            $"loss of store 1: {sample.Count} keys",
            async () =>
            {
                await cluster.Nodes[0].KillAsync();
                await client.Raw.BatchGetAsync(sample, cancellation);
            },
            reads: false
        );
        await StepAsync("loss of store 1: the other keys", () => Task.CompletedTask);

        async Task StepAsync(string name, Func<Task> run, bool reads = true)
        {
            var before = cluster.ReadUsage();
            var watch = Stopwatch.StartNew();
            await run();
            if (reads)
                await client.Raw.BatchGetAsync(_keys, cancellation);
            var time = watch.Elapsed;
            var after = cluster.ReadUsage();
            done(new RegionsStep(name, time, after.CpuSince(before), after.MemoryBytes.Sum()));
        }
    }
}

using System.Diagnostics;
using TiKvActors.Client;
using TiKvActors.Host.Bench;
using TiKvActors.Host.Playground;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;
using TiKvActors.Stress;

namespace TiKvActors.Benchmarks.Clusters;

/// <summary>One step of <c>tkv measure overload</c>.</summary>
/// <param name="Reads">The point reads that ran beside the load.</param>
/// <param name="PeakMemoryBytes">The highest resident memory of a node, in this step or an earlier one.</param>
internal sealed record OverloadStep(
    OverloadKind Kind,
    WorkloadResult Load,
    ReadProbe.Result Reads,
    int Elections,
    long PeakMemoryBytes
);

/// <summary>
/// Runs one kind of <c>tkv measure overload</c> on a new cluster. Closed loops with few and with many callers find the
/// rate that saturates the cluster. Open loops then offer multiples of the best rate so far.
/// </summary>
/// <param name="connections">The number of client objects, each with connections of its own.</param>
/// <param name="messages">Receives the warnings of the nodes. Called on any thread.</param>
internal sealed class OverloadRun(
    int stores,
    int connections,
    TimeSpan warmup,
    TimeSpan stepTime,
    Action<string> messages
)
{
    /// <summary>Later steps have this many times the callers of the first, so that requests can pile up.</summary>
    private const int CallerFactor = 16;

    private static readonly double[] _multiples = [0.5, 1, 2, 4];

    /// <summary>Without schedulers no leader moves on purpose, so the load has caused every election.</summary>
    private static readonly string[] _settings = ["tikv.resources.share=1", "tikv.pd.schedulers=[]"];

    public async Task RunAsync(OverloadKind kind, Action<OverloadStep> done, CancellationToken cancellation)
    {
        var directory = Directory.CreateTempSubdirectory("tkv-overload-");
        var options = ProcessCluster.Options(directory.FullName, stores) with { Settings = _settings };
        var cluster = new ProcessCluster(options, messages);
        var clients = new List<TikvClient>();
        try
        {
            cluster.LimitMemory();
            await cluster.StartAsync(cancellation);
            while (clients.Count < connections)
                clients.Add(await cluster.ConnectAsync(new TikvClientOptions(), cancellation));
            await RunStepsAsync(kind, cluster, clients, done, cancellation);
        }
        finally
        {
            foreach (var client in clients)
                await client.DisposeAsync();
            await cluster.KillAsync();
            await cluster.DisposeAsync();
            directory.Delete(recursive: true);
        }
    }

    private async Task RunStepsAsync(
        OverloadKind kind,
        ProcessCluster cluster,
        List<TikvClient> clients,
        Action<OverloadStep> done,
        CancellationToken cancellation
    )
    {
        using var probe = await ReadProbe.StartAsync(cluster.Endpoints, messages, cancellation);
        var operations = new List<LoadGenerator.Operation>();
        foreach (var client in clients)
            operations.Add(await kind.PrepareAsync(client, cancellation));
        var mix = LoadGenerator.Only(
            (key, value, token) => operations[Random.Shared.Next(operations.Count)](key, value, token)
        );
        var closedLoop = new LoadOptions
        {
            Workload = kind.Title,
            Clients = kind.Clients,
            Warmup = TimeSpan.Zero,
            Duration = stepTime,
            Keys = kind.Keys,
            ValueBytes = kind.ValueBytes,
        };
        var crowded = closedLoop with { Clients = kind.Clients * CallerFactor };
        var bestRate = 0.0;
        await StepAsync(closedLoop with { Warmup = warmup });
        await StepAsync(crowded);
        foreach (var multiple in _multiples)
            await StepAsync(crowded with { Rate = (int)Math.Max(1, Math.Ceiling(multiple * bestRate)) });

        async Task StepAsync(LoadOptions options)
        {
            var began = DateTimeOffset.UtcNow;
            var running = LoadGenerator.RunAsync(options, mix, null, cancellation);
            await Task.Delay(options.Warmup, cancellation);
            var reads = await probe.MeasureAsync(running, cancellation);
            var load = await running;
            var memory = cluster.Nodes.Max(PeakMemoryOf);
            var elections = await CountElectionsAsync(clients[0], began, cancellation);
            done(new OverloadStep(kind, load, reads, elections, memory));
            bestRate = Math.Max(bestRate, load.PerSecond);
        }
    }

    /// <summary>Counts the new leaders. Nodes record no event for the first leader after a split.</summary>
    private static async Task<int> CountElectionsAsync(
        TikvClient client,
        DateTimeOffset since,
        CancellationToken cancellation
    )
    {
        var report = await client.Admin.Monitoring.GetReportAsync(
            new NodeReportRequest { WithEvents = true },
            cancellation
        );
        return report
            .Nodes.SelectMany(node => node.Events)
            .Count(e => e.Kind == NodeEvent.Types.Kind.Election && e.TimeMillis >= since.ToUnixTimeMilliseconds());
    }

    private static long PeakMemoryOf(NodeProcess node)
    {
        if (!node.IsRunning)
            throw new CommandException(ExitCode.Failed, $"node {node.Number} has ended under the load");
        using var process = Process.GetProcessById(node.ProcessId!.Value);
        return process.PeakWorkingSet64;
    }
}

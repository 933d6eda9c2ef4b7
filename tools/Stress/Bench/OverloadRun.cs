using System.Diagnostics;
using TiKvActors.Client;
using TiKvActors.Host.Bench;
using TiKvActors.Host.Playground;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;

namespace TiKvActors.Stress.Bench;

/// <summary>One step of <c>tkv bench overload</c>.</summary>
/// <param name="Gets">The point reads that ran beside the load.</param>
/// <param name="PeakMemoryBytes">The highest resident memory of a node, in this step or an earlier one.</param>
internal sealed record OverloadStep(
    OverloadKind Kind,
    LoadResult Load,
    LoadResult Gets,
    int Elections,
    long PeakMemoryBytes
);

/// <summary>
/// Runs one kind of <c>tkv bench overload</c> on a new cluster. A closed loop finds the rate that saturates the
/// cluster. Open loops then offer multiples of it.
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
    /// <summary>An open loop has this many times the clients of the closed one, so that requests can pile up.</summary>
    private const int OpenLoopClientFactor = 16;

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
        await clients[0].Raw.PutAsync(LoadGenerator.EndKey, new byte[100], null, cancellation);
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
        var saturation = await StepAsync(closedLoop with { Warmup = warmup });
        foreach (var multiple in _multiples)
        {
            var rate = (int)Math.Max(1, Math.Round(multiple * saturation.PerSecond));
            await StepAsync(closedLoop with { Rate = rate, Clients = kind.Clients * OpenLoopClientFactor });
        }

        async Task<LoadResult> StepAsync(LoadOptions options)
        {
            var began = DateTimeOffset.UtcNow;
            var results = await Task.WhenAll(
                LoadGenerator.RunAsync(options, mix, null, cancellation),
                RunGetsAsync(clients[0], options, cancellation)
            );
            var memory = cluster.Nodes.Max(PeakMemoryOf);
            var elections = await CountElectionsAsync(clients[0], began, cancellation);
            done(new OverloadStep(kind, results[0], results[1], elections, memory));
            return results[0];
        }
    }

    private static Task<LoadResult> RunGetsAsync(TikvClient client, LoadOptions load, CancellationToken cancellation)
    {
        var options = load with { Clients = 4, Rate = 50, ValueBytes = 0 };
        var mix = LoadGenerator.Only((_, _, token) => client.Raw.GetAsync(LoadGenerator.EndKey, token));
        return LoadGenerator.RunAsync(options, mix, null, cancellation);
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

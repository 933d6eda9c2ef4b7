using System.Diagnostics;
using System.Security.Cryptography;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Client.Transactions;
using TiKvActors.Host.Bench;
using TiKvActors.Host.Playground;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;
using TiKvActors.Stress;

namespace TiKvActors.Benchmarks.Clusters;

internal enum SitesPart
{
    Latency,
    Failover,
    Cut,
    Snapshot,
    Jitter,
}

/// <summary>Runs <c>tkv measure sites</c>.</summary>
/// <param name="inA">A client in site a; likewise the next two.</param>
internal sealed class SitesRun(
    Stress.Check.RelayedCluster cluster,
    SiteLayout sites,
    TikvClient inA,
    TikvClient inB,
    TikvClient inC,
    Output output,
    CancellationToken stop
)
{
    private const int Rounds = 3;
    private const int SnapshotMiB = 80;

    private static readonly TimeSpan _timeout = TimeSpan.FromMinutes(2);
    private static readonly TimeSpan _staleness = TimeSpan.FromSeconds(3);

    /// <exception cref="CommandException">The cluster has failed a check.</exception>
    public static async Task RunAsync(SitesPart[] parts, TimeSpan jitterTime, Output output, CancellationToken stop)
    {
        var sites = new SiteLayout(
            "a=2,b=2,c=1",
            "a-b=30ms,a-c=80ms,b-c=80ms",
            parts.Contains(SitesPart.Jitter) ? "20ms" : null
        );
        var directory = Directory.CreateTempSubdirectory("tkv-sites-");
        output.Message($"data and log are in {directory.FullName}, and stay there after a failure");
        var options = ProcessCluster.OverSites(directory.FullName, sites) with
        {
            Settings = ["tikv.snapshot.max-rate=16MiB", "akka.loglevel=INFO"],
        };
        await using (
            var log = TextWriter.Synchronized(
                new StreamWriter(Path.Combine(directory.FullName, "stores.log")) { AutoFlush = true }
            )
        )
        await using (
            var cluster = new Stress.Check.RelayedCluster(
                options,
                () => new Dictionary<int, NetworkEndpoint>(),
                log.WriteLine
            )
        )
        {
            await cluster.Processes.StartAsync(stop);
            await using TikvClient inA = await cluster.ConnectAsync(1, stop),
                inB = await cluster.ConnectAsync(2, stop),
                inC = await cluster.ConnectAsync(3, stop);
            await inA.Admin.Regions.SplitAsync(["m"], KeyKind.Transactional, stop);
            var run = new SitesRun(cluster, sites, inA, inB, inC, output, stop);
            foreach (var part in parts)
                await run.RunAsync(part, jitterTime);
        }

        directory.Delete(recursive: true);
    }

    private async Task RunAsync(SitesPart part, TimeSpan jitterTime)
    {
        await SettleAsync(sites.Plan!);
        await (
            part switch
            {
                SitesPart.Latency => MeasureLatenciesAsync(),
                SitesPart.Failover => MeasureFailoversAsync(),
                SitesPart.Cut => CutOffAsync(),
                SitesPart.Snapshot => MeasureSnapshotsAsync(),
                _ => EndureJitterAsync(jitterTime),
            }
        );
    }

    private async Task MeasureLatenciesAsync()
    {
        // This comes first, because it also lets .NET optimize the code.
        var busy = await LoadAsync(clients: 256, warmup: 40, seconds: 10, (key, value, _) =>
            inA.Raw.PutAsync(key, value, null, stop)
        );
        Report("256 writers", $"{busy.PerSecond:N0} /s, {Describe(busy)}");
        await TimeAsync("leader read", key => inA.Raw.GetAsync(key, stop));
        await TimeAsync("timestamp", _ => inA.Admin.GetTimestampAsync(stop));
        await TimeAsync("raw put", key => inA.Raw.PutAsync(key, key, null, stop));
        await TimeAsync("transaction in one region", key => CommitAsync(inA, key));
        await TimeAsync("async commit in two regions", key => CommitAsync(inA, key, [(byte)'z', .. key]));
        // These keys are too long for an async commit.
        await TimeAsync("two-phase commit", key =>
            CommitAsync(inA, [.. key, .. new byte[2100]], [(byte)'z', .. key, .. new byte[2100]])
        );
        await TimeAsync("from c: stale read, 3 s old", async key =>
        {
            using var snapshot = await inC.Transactions.StaleSnapshotAsync(_staleness, stop);
            await snapshot.GetAsync(key, stop);
        });
        await TimeAsync("from c: follower read", async key =>
        {
            // SnapshotAt would first ask PD about the timestamp, which a snapshot does only once for all its reads.
            using var snapshot = new Snapshot(
                inC.TxnContext,
                await inA.Admin.GetTimestampAsync(stop),
                new SnapshotOptions { ReplicaRead = ReplicaRead.Follower }
            );
            await snapshot.GetAsync(key, stop);
        });
    }

    private async Task MeasureFailoversAsync()
    {
        var nodes = sites.NodesIn("a").Select(number => cluster.Processes.Nodes[number - 1]).ToList();
        for (var round = 0; round < Rounds; round++)
        {
            // A dead site doesn't even refuse connections.
            var cut = sites.Isolate("a");
            var watch = new Stopwatch();
            await WriteThroughAsync("a is lost", () =>
            {
                cluster.Network.Begin(cut);
                return Task.WhenAll(nodes.Select(node => node.KillAsync()));
            });
            await WriteThroughAsync("a returns", async () =>
            {
                cluster.Network.End(cut);
                watch.Start();
                await cluster.Processes.HealAsync();
                await SettleAsync(sites.Plan!);
                Report("a returns", $"leaders and PD are back after {watch.Elapsed.TotalSeconds:0.0} s");
            });
            await WriteThroughAsync("planned move to b", () => MoveAsync(sites.Plan! with { Primary = "b" }));
            await MoveAsync(sites.Plan!);
        }
    }

    /// <summary>
    /// Writes from site b before, during and after a change, and then looks for every acknowledged write.
    /// </summary>
    private async Task WriteThroughAsync(string name, Func<Task> change)
    {
        var raw = new SteadyWriter(key => inB.Raw.PutAsync(key, key, null, stop));
        var transactions = new SteadyWriter(key => CommitAsync(inB, key));
        var changed = Task.Run(
            async () =>
            {
                await Task.WhenAll(raw.Begun, transactions.Begun);
                await change();
            },
            stop
        );
        await Task.WhenAll(changed, raw.RunAsync(changed), transactions.RunAsync(changed))
            .WaitAsync(2 * _timeout, stop);
        using var snapshot = await inB.Transactions.SnapshotAsync(stop);
        var found = (await inB.Raw.BatchGetAsync(raw.Acknowledged, stop)).Concat(
            await snapshot.BatchGetAsync(transactions.Acknowledged, stop)
        );
        var lost = found.Count(value => value is null);
        if (lost > 0)
            throw new CommandException(ExitCode.Failed, $"{name}: {lost} acknowledged writes are lost");
        Report(name, $"raw writes {raw}; transactions {transactions}");
    }

    private async Task CutOffAsync()
    {
        using var old = await inC.Transactions.StaleSnapshotAsync(_staleness, stop);
        await old.GetAsync(LoadGenerator.FirstKey, stop);
        var cut = sites.Isolate("c");
        cluster.Network.Begin(cut);
        var loads = await Task.WhenAll(
            LoadAsync(clients: 4, warmup: 0, seconds: 45, (key, _, _) => CommitAsync(inA, key), rate: 20),
            LoadAsync(clients: 1, warmup: 0, seconds: 45, (key, _, _) => old.GetAsync(key, stop), rate: 20)
        );
        cluster.Network.End(cut);
        Report("c is cut off: transactions in a", $"{Describe(loads[0])}");
        Report("c is cut off: stale reads in c", $"{Describe(loads[1])}");
    }

    /// <summary>Takes a region's replica away from site c, and measures the time until c has one again.</summary>
    private async Task MeasureSnapshotsAsync()
    {
        var region = (await inA.Admin.Regions.SplitAsync(["~"], KeyKind.Raw, stop))
            .Single(r => r.StartKey is [(byte)'~'])
            .Region;
        for (var mib = 0; mib < SnapshotMiB; mib++)
        {
            var pairs = Enumerable
                .Range(0, 64)
                .Select(n => new RawKeyValue($"~{mib}.{n}", RandomNumberGenerator.GetBytes(16 << 10)));
            await inA.Raw.BatchPutAsync([.. pairs], null, stop);
        }

        var notInC = new PlacementRule
        {
            Id = "not-in-c",
            StartKey = region.StartKey,
            EndKey = region.EndKey,
            Count = 4,
            Constraints =
            {
                new LabelConstraint { Key = Sites.Label, Values = { "a", "b" } },
            },
        };
        for (var round = 0; round < Rounds; round++)
        {
            await inA.Admin.Rules.ChangeAsync([new() { Rule = notInC }], stop);
            await SettleAsync(sites.Plan!);
            await inA.Admin.Rules.RemoveAsync(notInC.Id, stop);
            var watch = Stopwatch.StartNew();
            await SettleAsync(sites.Plan!);
            Report(
                "new voter in c",
                $"{SnapshotMiB} MiB in {watch.Elapsed.TotalSeconds:0.0} s, with a limit of 16 MiB/s"
            );
        }
    }

    private async Task EndureJitterAsync(TimeSpan duration)
    {
        // A transfer or a merge would count as an election. The first load gives the meta group's leader time to follow
        // PD.
        await inA.Admin.Scheduling.ChangeSettingAsync("leader-schedule-limit", "0", cancellationToken: stop);
        await inA.Admin.Scheduling.ChangeSettingAsync("merge-schedule-limit", "0", cancellationToken: stop);
        await WriteAsync(seconds: 20);
        var began = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();
        Report($"{duration.TotalMinutes} minutes of jitter", $"{Describe(await WriteAsync(duration.TotalSeconds))}");
        var report = await inA.Admin.Monitoring.GetReportAsync(new NodeReportRequest { WithEvents = true }, stop);
        var disturbances = report
            .Nodes.SelectMany(node => node.Events)
            .Where(e =>
                e.TimeMillis >= began && e.Kind is NodeEvent.Types.Kind.Election or NodeEvent.Types.Kind.Membership
            )
            .Select(e => $"after {(e.TimeMillis - began) / 1000} s: {e.Text}")
            .Concat(report.Nodes.Select(node => node.Error).Where(error => error.Length > 0))
            .Concat(report.Nodes.Where(node => node.Slowdown is not null).Select(node => $"{node.Address} is slow"))
            .ToList();
        if (disturbances.Count > 0)
            throw new CommandException(ExitCode.Failed, string.Join('\n', disturbances));
        Report("elections and lost nodes", $"none");

        Task<WorkloadResult> WriteAsync(double seconds) =>
            LoadAsync(
                clients: 4,
                warmup: 0,
                seconds,
                (key, value, _) => Task.WhenAll(inA.Raw.PutAsync(key, value, null, stop), CommitAsync(inA, key)),
                rate: 5
            );
    }

    private async Task MoveAsync(SitePlan plan)
    {
        await inB.Admin.Sites.SetAsync(plan, stop);
        await SettleAsync(plan);
    }

    private Task SettleAsync(SitePlan plan) => SitePlanProgress.WaitAsync(inB.Admin, plan, _timeout, null, stop);

    private async Task CommitAsync(TikvClient client, params byte[][] keys)
    {
        await using var transaction = await client.Transactions.BeginAsync(null, stop);
        foreach (var key in keys)
            await transaction.PutAsync(key, "value", stop);
        await transaction.CommitAsync(stop);
    }

    private async Task TimeAsync(string name, Func<byte[], Task> operation) =>
        Report(name, $"{Describe(await LoadAsync(clients: 1, warmup: 2, seconds: 6, (key, _, _) => operation(key)))}");

    private Task<WorkloadResult> LoadAsync(
        int clients,
        double warmup,
        double seconds,
        LoadGenerator.Operation operation,
        int? rate = null
    )
    {
        var load = new LoadOptions
        {
            Workload = "sites",
            Clients = clients,
            Warmup = TimeSpan.FromSeconds(warmup),
            Duration = TimeSpan.FromSeconds(seconds),
            Keys = 100_000,
            ValueBytes = 100,
            Rate = rate,
        };
        return LoadGenerator.RunAsync(load, LoadGenerator.Only(operation), null, stop);
    }

    private static FormattableString Describe(WorkloadResult load)
    {
        var median = load.Latencies.Percentile(0.5).TotalMilliseconds;
        var slow = load.Latencies.Percentile(0.99).TotalMilliseconds;
        return $"p50 {median:0.0} ms, p99 {slow:0.0} ms; {load.Done:N0} done, {load.Errors.Sum(e => e.Value)} failed";
    }

    private void Report(string name, FormattableString result)
    {
        output.Line(FormattableString.Invariant($"{name, -33} {result}"));
        output.Flush();
    }
}

using System.Diagnostics;
using System.Globalization;
using TiKvActors.Client;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;
using TiKvActors.Stress.Disks;

namespace TiKvActors.Stress.Check;

/// <summary>
/// Runs <c>tkv stress check</c>: starts a cluster and client processes, injects faults, then checks the history.
/// </summary>
internal static class CheckRun
{
    /// <returns>Whether the check has passed.</returns>
    public static async Task<bool> RunAsync(CheckOptions options, Output output, CancellationToken cancellation)
    {
        var directory = Directory.CreateTempSubdirectory("tkv-check-");
        var watch = Stopwatch.StartNew();
        void Message(string text)
        {
            output.Message(
                string.Create(CultureInfo.InvariantCulture, $"{watch.Elapsed.TotalSeconds, 7:0.0} s  {text}")
            );
            output.Flush();
        }

        var passed = false;
        var historyFile = options.HistoryFile ?? Path.Combine(directory.FullName, "history.jsonl");
        try
        {
            var report = await RunAsync(options, directory.FullName, historyFile, Message, cancellation);
            report.Print(output);
            return passed = report.HasPassed;
        }
        finally
        {
            if (passed || cancellation.IsCancellationRequested)
                directory.Delete(recursive: true);
            else
                output.Message($"data, history and the stores' log are kept in {directory.FullName}");
        }
    }

    private static async Task<CheckReport> RunAsync(
        CheckOptions options,
        string directory,
        string historyFile,
        Action<string> message,
        CancellationToken cancellation
    )
    {
        await using var log = TextWriter.Synchronized(
            new StreamWriter(Path.Combine(directory, "stores.log")) { AutoFlush = true }
        );
        var security = options.IsSecure ? new CampaignSecurity(directory) : null;
        using var clients = new ClientProcesses(options, directory, security?.Folder, message);
        var data = Path.Combine(directory, "data");
        var layout = options.Sites is { } sites
            ? ProcessCluster.OverSites(data, sites)
            : ProcessCluster.Options(data, CheckOptions.Stores);
        await using var cluster = new RelayedCluster(
            layout with
            {
                Settings = [.. options.IsCampaign ? CampaignRun.Settings : [], .. security?.Settings ?? []],
            },
            () => clients.Parties,
            line => log.Write(line + "\n")
        );
        if (options.Faults.Any(kind => kind is FaultKind.PowerLoss or FaultKind.SlowDisk) && Gcc.Unavailable is null)
            cluster.SimulateDisks(Path.Combine(directory, "disks"));
        var processes = cluster.Processes;
        if (options.IsCampaign)
            processes.AddEnvironment(LargeServer.Environment);
        processes.Tls = security?.AdministratorTls;
        if (options.UpgradeFrom is { } earlier)
            foreach (var node in processes.Nodes)
                node.Program = earlier.Tkv;
        await processes.StartAsync(cancellation);
        if (security is not null)
            await CampaignSecurity.EnableAsync(processes, cancellation);
        message($"{processes.Nodes.Count} stores are ready, with PD at {processes.Endpoints}; seed {options.Seed}");
        var plan = FaultSchedule.Plan(
            options.Faults,
            options.Duration,
            options.Sites?.Names.Count ?? CheckOptions.Stores,
            options.Processes,
            options.Seed
        );
        if (options.IsCampaign)
            plan = [.. plan.Select(fault => fault with { At = fault.At * CampaignRun.FaultSpacing })];
        foreach (var fault in plan.Where(_ => !options.IsCampaign))
            message(fault.ToString());
        var hasCuts = plan.Any(f => f.Kind is FaultKind.Partition or FaultKind.ClientPartition);
        if (hasCuts && SocketOwners.Problem is { } problem)
            message(problem);

        var nemesis = new Nemesis(cluster, clients, options, plan, message);
        var watch =
            options.Workload == KeyKind.Raw
                ? new WatchOptions { Raw = true, CurrentValues = true }
                : new WatchOptions { From = WatchCursor.At(0), PreviousValues = true };
        await using var immediate = new CheckWatcher(processes, watch);
        await using var ordered = watch.Raw ? null : new CheckWatcher(processes, watch with { Ordered = true });
        await using var campaign = options.IsCampaign ? new CampaignRun(cluster, options, directory, message) : null;
        await using var upgrade = options.UpgradeFrom is null
            ? null
            : new UpgradeRun(processes, clients, options, nemesis.Log, directory, message);
        await clients.StartAsync(processes, cluster.Routes);
        var began = HistoryWriter.Now;
        var running = Task.WhenEach(
            upgrade?.RunAsync(cancellation) ?? nemesis.RunAsync(cancellation),
            campaign?.RunAsync(cancellation) ?? Task.Delay(options.Duration, cancellation)
        );
        await await Task.WhenAny(AllOrFirstFailureAsync(running), clients.EndAsync());
        await processes.ServesAsync(cancellation);
        var ended = HistoryWriter.Now;
        message("all faults have ended; waiting for the clients to finish");
        await clients.StopAsync();
        var ofCampaign = campaign is null ? null : await campaign.FinishAsync(cancellation);
        await HistoryReader.JoinAsync(
            Directory.GetFiles(directory, HistoryWriter.FileNameOf("*")).Order(),
            historyFile,
            cancellation
        );
        var history = HistoryReader.Read([historyFile]);
        var ofWatches = await immediate.CheckAsync(history, cancellation)
            ?? (ordered is null ? null : await ordered.CheckAsync(history, cancellation));

        var difference = await processes.DifferenceOfReplicasAsync(cancellation);
        message("checking the history");
        return CheckReport.Of(history, new CheckedFaults(nemesis.Log, began, ended, difference, ofWatches), ofCampaign);
    }

    private static async Task AllOrFirstFailureAsync(IAsyncEnumerable<Task> tasks)
    {
        await foreach (var task in tasks)
            await task;
    }
}

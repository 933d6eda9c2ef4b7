using TiKvActors.Client;
using TiKvActors.Host.Playground;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;

namespace TiKvActors.Stress.Check;

/// <summary>
/// What <c>tkv stress upgrade</c> does in place of a check's faults: the procedures of docs/operating/upgrades.md.
/// </summary>
internal sealed class UpgradeRun(
    ProcessCluster cluster,
    ClientProcesses clients,
    CheckOptions options,
    FaultLog log,
    string directory,
    Action<string> messages
) : IAsyncDisposable
{
    private static readonly string _workingTree = typeof(NodeProcess).Assembly.Location;

    private readonly EarlierBuild _earlier = options.UpgradeFrom!;
    private readonly TikvClient _client = new(
        cluster.Endpoints,
        new TikvClientOptions { CallTimeout = ClusterWaiter.Timeout, Tls = cluster.Tls }
    );
    private int _restarts;

    /// <exception cref="CommandException">A step has failed.</exception>
    public async Task RunAsync(CancellationToken cancellation)
    {
        // A new cluster begins with version 1, which PD may still have to raise.
        await WaitForVersionsAsync("the cluster version is final", status => status.Next == 0, cancellation);
        var held = (await _client.Admin.Nodes.HoldVersionAsync(true, cancellation)).Version;
        messages($"all nodes run {_earlier.Commit}, and cluster version {held} is held");
        await RollAsync(_workingTree, held, cancellation);
        await RollAsync(_earlier.Tkv, held, cancellation);
        await RollAsync(_workingTree, held, cancellation);

        var newest = ProgramVersion.Current.Newest;
        await _client.Admin.Nodes.HoldVersionAsync(false, cancellation);
        await WaitForVersionsAsync($"the cluster version is {newest}", s => s.Version == newest, cancellation);
        messages($"the hold is released, and the cluster version is {newest}");
        await RestartAsync(cluster.Nodes[0], _workingTree, cancellation);
        await ReconnectClientsAsync(cancellation);
        await BackUpAndRestoreAsync(cancellation);
        if (newest > held)
            await CheckDowngradeIsRefusedAsync(cluster.Nodes[0], cancellation);
    }

    public ValueTask DisposeAsync() => _client.DisposeAsync();

    private async Task RollAsync(string program, uint held, CancellationToken cancellation)
    {
        foreach (var node in cluster.Nodes)
        {
            await RestartAsync(node, program, cancellation);
            await WaitForVersionsAsync(
                $"cluster version {held} is held",
                status => status.IsHeld && status.Version == held,
                cancellation
            );
            if (node.Number == cluster.Nodes.Count / 2)
                await BackUpAndRestoreAsync(cancellation);
        }

        await ReconnectClientsAsync(cancellation);
    }

    /// <summary>Restarts a node with a program, and then makes it work with the others.</summary>
    private async Task RestartAsync(NodeProcess node, string program, CancellationToken cancellation)
    {
        await WaitUntilSafeToStopAsync(node, cancellation);
        // Every other node is killed, so that each build also recovers from a crash of the other.
        var isKilled = node.Number % 2 == 0;
        var began = HistoryWriter.Now;
        await (isKilled ? node.KillAsync() : node.StopAsync());
        await WaitForClientsAsync(cancellation);
        await StartAsync(node, program, cancellation);

        _restarts++;
        var build = program == _workingTree ? "the working tree" : _earlier.Commit;
        var what = $"node {node.Number} {(isKilled ? "killed" : "stopped")}, restarted with {build}";
        var fault = new PlannedFault(
            _restarts,
            isKilled ? FaultKind.Kill : FaultKind.Stop,
            default,
            default,
            node.Number
        );
        log.End(new FaultDone(fault, what, began, HistoryWriter.Now, Overlapped: false));
        messages(what);

        var regions = new RegionChanges(_client.Admin, options, cancellation);
        await regions.SplitOntoAsync(node.StoreAddress);
        await WaitForClientsAsync(cancellation);
        await regions.MergeAsync();
        await regions.VerifyAsync();
    }

    private static async Task StartAsync(NodeProcess node, string program, CancellationToken cancellation)
    {
        node.Program = program;
        await node.StartAsync().WaitAsync(ClusterWaiter.Timeout, cancellation);
        await ClusterWaiter.UntilAsync(
            $"node {node.Number} is ready",
            async () => [await node.MissingAsync()],
            cancellation
        );
    }

    private async Task CheckDowngradeIsRefusedAsync(NodeProcess node, CancellationToken cancellation)
    {
        await WaitUntilSafeToStopAsync(node, cancellation);
        await node.StopAsync();
        try
        {
            await StartAsync(node, _earlier.Tkv, cancellation);
        }
        // The output is all that another process tells about its error.
        catch (CommandException e) when (e.Message.Contains("is too old", StringComparison.Ordinal))
        {
            messages($"{_earlier.Commit} refuses the directory of node {node.Number}, as it must");
            await StartAsync(node, _workingTree, cancellation);
            return;
        }

        throw new CommandException(ExitCode.Failed, $"{_earlier.Commit} runs with a cluster version that it lacks");
    }

    /// <summary>Replaces the client processes, because a client makes some calls only when it connects.</summary>
    private async Task ReconnectClientsAsync(CancellationToken cancellation)
    {
        for (var number = 1; number <= options.Processes; number++)
        {
            var began = HistoryWriter.Now;
            await clients.KillAsync(number);
            clients.Start(number);
            await WaitForClientsAsync(cancellation);

            // The process may have left locks, which stop the others until they expire.
            var fault = new PlannedFault(_restarts, FaultKind.ClientKill, default, default, 0) { Other = number };
            var what = $"client process {number} killed and restarted";
            log.End(new FaultDone(fault, what, began, HistoryWriter.Now, Overlapped: false));
        }
    }

    /// <summary>Uses the earlier command line. A restore compares the stores' checksums with the backup's.</summary>
    private async Task BackUpAndRestoreAsync(CancellationToken cancellation)
    {
        var name = $"backup-{_restarts}";
        List<string> arguments =
        [
            Path.Combine(directory, "backups"),
            name,
            "--keyspace=DEFAULT",
            $"--endpoint={cluster.Endpoints}",
            $"--timeout={ClusterWaiter.Timeout.TotalSeconds}",
        ];
        if (cluster.Tls is { } tls)
            arguments.AddRange($"--cacert={tls.CaFile}", $"--cert={tls.CertificateFile}", $"--key={tls.KeyFile}");
        await Task.Run(() => _earlier.RunTkv(["backup", "create", .. arguments]), cancellation);
        await Task.Run(() => _earlier.RunTkv(["restore", .. arguments, "--into", name]), cancellation);
        messages($"{name} created and restored");
    }

    /// <summary>
    /// Waits until each client process has succeeded again in each kind of call. The checkers accept failed calls, so
    /// they would not notice that one build's clients are no longer served.
    /// </summary>
    private Task WaitForClientsAsync(CancellationToken cancellation)
    {
        var since = HistoryWriter.Now;
        return ClusterWaiter.UntilAsync(
            "all clients are served",
            () =>
                Task.FromResult(FindUnservedClients(clients.Names, [.. clients.Names.SelectMany(ReadHistory)], since)),
            cancellation
        );
    }

    public static IEnumerable<string> FindUnservedClients(
        IEnumerable<string> processes,
        IReadOnlyList<HistoryOperation> history,
        long since
    )
    {
        if (history.Count == 0)
            yield return "no client has made a call";
        var kinds = history.ToLookup(o => (o.Kind, o.IsWrite, o.IsLocked, o.IsSerializable));
        foreach (var process in processes)
        {
            var unserved = kinds.FirstOrDefault(calls =>
                !calls.Any(o => o.Process == process && o.Invoked > since && o.Outcome == HistoryOutcome.Ok)
            );
            if (unserved is null)
                continue;
            var error = unserved.LastOrDefault(o => o.Process == process && o.Error is not null)?.Error;
            yield return $"client process {process} lacks a successful {HistorySplitter.NameOf(unserved.Key.Kind)} "
                + $"(last error: {error ?? "none"})";
        }
    }

    private IReadOnlyList<HistoryOperation> ReadHistory(string process)
    {
        var file = new FileInfo(Path.Combine(directory, HistoryWriter.FileNameOf(process)));
        if (!file.Exists || file.Length == 0)
            return [];
        // The reader needs a file that doesn't grow.
        var copy = file.CopyTo(Path.Combine(directory, "history.tmp"), overwrite: true);
        return HistoryReader.Read([copy.FullName]);
    }

    private Task WaitUntilSafeToStopAsync(NodeProcess node, CancellationToken cancellation) =>
        ClusterWaiter.UntilAsync(
            $"node {node.Number} is safe to stop",
            async () => await _client.Admin.Nodes.CheckSafeToStopAsync(node.Endpoint, cancellation),
            cancellation
        );

    /// <summary>Waits until all nodes have reported their versions to PD, and a condition is true.</summary>
    private Task WaitForVersionsAsync(
        string goal,
        Predicate<ClusterVersionStatus> condition,
        CancellationToken cancellation
    ) =>
        ClusterWaiter.UntilAsync(
            $"all nodes report their versions, and {goal}",
            async () =>
            {
                var status = (await _client.Admin.Nodes.ListAsync(cancellation)).Versions;
                var isReached = status?.Nodes.Count(n => !n.IsSilent) == cluster.Nodes.Count && condition(status);
                return isReached ? [] : [$"the versions are {status}"];
            },
            cancellation
        );
}

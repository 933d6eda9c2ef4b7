using System.Diagnostics;
using System.Globalization;
using TiKvActors.Client;
using TiKvActors.Host.Terminal;
using TiKvActors.Node.Lifecycle;
using TiKvActors.Protocol;
using TiKvActors.Storage;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Host.Playground;

/// <summary>
/// Runs a cluster on this machine. Each store is an actor system with its own data directory and port, in this process
/// or in its own, and the stores communicate through Akka.Remote on loopback. Commands on standard input stop and start
/// single stores.
/// </summary>
internal sealed class PlaygroundCluster : IAsyncDisposable
{
    private static readonly TimeSpan _startTimeout = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan _reportInterval = TimeSpan.FromSeconds(10);

    private readonly PlaygroundOptions _options;
    private readonly Output _output;
    private readonly DirectoryInfo? _temporary;
    private readonly List<IPlaygroundNode> _nodes = [];
    private readonly TidbProcess? _tidb;
    private readonly SiteLinks? _links;
    private readonly PlaygroundTls? _tls;

    public PlaygroundCluster(PlaygroundOptions options, Output output)
    {
        _links = options.Sites is { } sites ? new SiteLinks(sites, options.PortOffset) : null;
        _options = _links is null ? options : options with { PublicPorts = _links.Ports };
        _output = output;
        if (options.DataDirectory == null)
            _temporary = Directory.CreateTempSubdirectory("tkv-playground-");
        _tls = options.CreatesCertificates ? new PlaygroundTls(Root) : null;
        _options = _options with { Settings = [.. _tls?.Settings ?? [], .. options.Settings] };
        _nodes.AddRange(options.Processes ? NodesInProcesses() : NodesInThisProcess());
        if (options.TidbProgram is { } program)
            _tidb = new TidbProcess(program, Path.Combine(Root, "tidb"), options.PortOffset, _tls?.TidbConfig ?? "");
    }

    /// <summary>Serves until it is cancelled.</summary>
    public async Task RunAsync(TextReader commands, CancellationToken cancellation)
    {
        var watch = Stopwatch.StartNew();
        _tidb?.CheckPorts();
        _links?.Start();
        await StartAsync();
        var running = _nodes.Where(n => n.IsRunning).ToList();
        await ServingAsync(running, cancellation);
        if (_tidb is not null)
        {
            await WaitAsync(_tidb.StartAsync(WelcomeMessage.Endpoints(_options), cancellation), () =>
                Task.FromResult($"TiDB is starting, which takes longest the first time; its log is {_tidb.LogFile}")
            );
        }

        _output.Line(
            WelcomeMessage.Addresses(_options, [.. running.Select(n => n.Number)], Root, watch.Elapsed, _tidb)
        );
        _output.Flush();
        if (_options.Processes)
            _output.Message("processes: " + string.Join(", ", _nodes.Where(n => n.IsRunning).Select(Describe)));
        if (_tls is not null)
            Say(_tls.Hint);
        Say(WelcomeMessage.Hints(_options));
        var prompt = new PlaygroundPrompt(_nodes, _links, _options, _output);
        var executing = Task.WhenAll(prompt.RunAsync(commands, cancellation), MonitorTidbAsync(cancellation));
        if (_options.IsDemo)
            await RunDemoAsync(cancellation);
        await executing;
        _output.Message("stopping");
    }

    private async Task MonitorTidbAsync(CancellationToken cancellation)
    {
        try
        {
            if (_tidb is not null)
                _output.Alert(
                    $"{await _tidb.EndedAsync(cancellation)}. Its log is {_tidb.LogFile}. "
                        + "Restart the playground to get SQL back"
                );
        }
        catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
        {
            // The playground ends, and stops TiDB itself.
        }
    }

    private async Task RunDemoAsync(CancellationToken cancellation)
    {
        var pds = Enumerable.Range(1, _options.Pds).Select(n => PlaygroundAddress.GrpcOf(n, _options)).ToList();
        await using var client = new TikvClient(
            string.Join(',', pds.Select(p => p.PdAddress)),
            new TikvClientOptions { Tls = pds[0].Tls.ForClients() }
        );
        await new DemoWorkload(client, Say).RunAsync(cancellation);
    }

    private void Say(string message)
    {
        _output.Message(message);
        _output.Flush();
    }

    public async ValueTask DisposeAsync()
    {
        if (_tidb is not null)
            await _tidb.DisposeAsync();
        await Task.WhenAll(_nodes.Select(n => n.StopAsync(transfersLeaders: false)));
        foreach (var node in _nodes.OfType<IDisposable>())
            node.Dispose();
        if (_links is not null)
            await _links.DisposeAsync();
        _temporary?.Delete(recursive: true);
    }

    private string Root => _options.DataDirectory ?? _temporary!.FullName;

    private IEnumerable<IPlaygroundNode> NodesInThisProcess() =>
        Enumerable.Range(1, _options.Stores).Select(n => new PlaygroundNode(n, Root, _options, _output.Alert)).ToList();

    private IEnumerable<IPlaygroundNode> NodesInProcesses() =>
        Enumerable.Range(1, _options.Stores).Select(number => new NodeProcess(number, Root, _options, Say)).ToList();

    private static string Describe(IPlaygroundNode node) =>
        node.ProcessId is { } process
            ? string.Create(CultureInfo.InvariantCulture, $"node {node.Number} is process {process}")
            : $"node {node.Number} is in this process";

    /// <summary>
    /// Starts all stores that can start. The others are reported, and the cluster serves without them.
    /// </summary>
    /// <exception cref="CommandException">The cluster can't serve without the stores that failed.</exception>
    private async Task StartAsync()
    {
        // Check this first: a store that fails late has already created its directory.
        var empty = _nodes
            .Select(n => n.Number)
            .Where(n => !StoreEngines.Exist(PlaygroundNode.DirectoryOf(Root, n)))
            .ToHashSet();
        // Check all ports first. Otherwise the nodes that do start would log connection errors before our message.
        ThrowIfTooManyAreDown(FailedNodes(_nodes.Select(n => PlaygroundAddress.CheckPorts(n.Number, _options))), empty);
        var starting = _nodes.Select(TryStartAsync).ToList();
        var starts = await WaitAsync(Task.WhenAll(starting), () =>
            Task.FromResult(
                string.Join(
                    "; ",
                    _nodes
                        .Where((_, i) => !starting[i].IsCompleted)
                        .Select(n => $"node {n.Number} is still opening its directory and ports")
                )
            )
        );
        var down = FailedNodes(starts);
        if (down.Count == 0)
            return;
        ThrowIfTooManyAreDown(down, empty);
        foreach (var (number, failure) in down)
            _output.Alert($"node {number} is down: {ExitCodeMapper.Describe(failure).Message}");
        var retries = string.Join(", ", down.Select(s => $"'start {s.Number}'"));
        _output.Message($"the other stores are running; enter {retries} to try again");
    }

    /// <param name="failures">The failure of each node, or null.</param>
    private List<(int Number, Exception Failure)> FailedNodes(IEnumerable<Exception?> failures) =>
        [.. _nodes.Zip(failures).Where(s => s.Second is not null).Select(s => (s.First.Number, s.Second!))];

    /// <param name="empty">The numbers of the stores that have no data yet.</param>
    private void ThrowIfTooManyAreDown(List<(int Number, Exception Failure)> down, HashSet<int> empty)
    {
        var blocker = true switch
        {
            _ when down.Count == _nodes.Count => "no store can start",
            _ when down.Count * 2 >= _nodes.Count =>
                $"only {_nodes.Count - down.Count} of {_nodes.Count} stores can start, which is not a majority",
            _ when 2 * down.Count(s => s.Number <= _options.Pds) >= _options.Pds =>
                "clients cannot connect without a majority of the stores that can run PD",
            _ when down.Any(s => s.Failure is not CorruptionException && empty.Contains(s.Number)) =>
                "a new cluster needs all of its stores to start",
            _ => null,
        };
        if (blocker is null)
            return;
        var reasons = down.Select(s => $"node {s.Number} cannot start: {ExitCodeMapper.Describe(s.Failure).Message}\n");
        throw new CommandException(ExitCodeMapper.Describe(down[0].Failure).ExitCode, string.Concat(reasons) + blocker);
    }

    private static async Task<Exception?> TryStartAsync(IPlaygroundNode node)
    {
        try
        {
            await node.StartAsync();
            return null;
        }
        catch (Exception e)
        {
            // Whether this matters depends on how many other stores have started.
            return e;
        }
    }

    /// <summary>
    /// Waits until clients are served and a linearizable read succeeds: then there is a leader that a majority follows.
    /// </summary>
    private async Task ServingAsync(IReadOnlyCollection<IPlaygroundNode> running, CancellationToken cancellation)
    {
        try
        {
            await Task.WhenAll(running.Select(n => n.ClientsServedAsync())).WaitAsync(_startTimeout, cancellation);
        }
        catch (TimeoutException)
        {
            throw new CommandException(
                ExitCode.Failed,
                $"the stores were not ready within {_startTimeout.TotalSeconds:0} s: "
                    + "PD needs a majority of the stores that can run it"
            );
        }

        var pds = running
            .Where(n => n.Number <= _options.Pds)
            .Select(n => PlaygroundAddress.GrpcOf(n.Number, _options))
            .Where(g => g.Enabled)
            .ToList();
        if (pds.Count == 0)
            return;
        var options = new TikvClientOptions
        {
            ConnectTimeout = _startTimeout,
            CallTimeout = _startTimeout,
            Tls = pds[0].Tls.ForClients(),
        };
        await using var client = await WaitAsync(
            TikvClient.ConnectAsync(string.Join(',', pds.Select(p => p.PdAddress)), options, cancellation),
            () => MissingAsync("no connection to PD", running)
        );
        var key = "tkv"u8.ToArray();
        await WaitAsync(
            client.Admin.KeyKind == KeyKind.Transactional
                ? client.Transactions.GetAsync(key, cancellation)
                : client.Raw.GetAsync(key, cancellation),
            () => MissingAsync("no region's leader has served a read", running)
        );
        if (
            _options.Sites is { Plan: { } plan }
            && running.Count == _nodes.Count
            && await client.Admin.Sites.ListAsync(cancellation) is []
        )
        {
            await client.Admin.Sites.SetAsync(plan, cancellation);
            var left = "";
            await WaitAsync(
                SitePlanProgress.WaitAsync(client.Admin, plan, _startTimeout, now => left = now, cancellation),
                () => Task.FromResult(left)
            );
        }
    }

    /// <summary>
    /// Waits for a step of the start. If that takes long, tells the user occasionally what is missing.
    /// </summary>
    private async Task WaitAsync(Task step, Func<Task<string>> missing)
    {
        while (await Task.WhenAny(step, Task.Delay(_reportInterval)) != step)
            Say($"waiting: {await missing()}");

        await step;
    }

    private async Task<T> WaitAsync<T>(Task<T> step, Func<Task<string>> missing)
    {
        await WaitAsync((Task)step, missing);
        return await step;
    }

    /// <summary>Describes what the cluster lacks, and then what each store lacks that isn't ready.</summary>
    private static async Task<string> MissingAsync(string ofCluster, IEnumerable<IPlaygroundNode> running)
    {
        var stores = await Task.WhenAll(
            running.Select(async n =>
                await n.MissingAsync() is { Length: > 0 } what ? $"; node {n.Number}: {what}" : ""
            )
        );
        return ofCluster + string.Concat(stores);
    }
}

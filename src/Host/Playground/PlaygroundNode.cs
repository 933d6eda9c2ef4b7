using System.Globalization;
using Akka.Configuration;
using TiKvActors.Actors.Nodes;
using TiKvActors.Host.Management;
using TiKvActors.Host.Server;
using TiKvActors.Host.Terminal;
using TiKvActors.Node.Http;
using TiKvActors.Node.Lifecycle;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Host.Playground;

/// <summary>Runs one store of a playground as an actor system in this process.</summary>
/// <param name="messages">
/// Receives the reason when the actor system restarts or the store is down. Called on any thread.
/// </param>
internal sealed class PlaygroundNode(int number, string root, PlaygroundOptions options, Action<string> messages)
    : IPlaygroundNode
{
    private static readonly TimeSpan _transferTimeout = TimeSpan.FromSeconds(5);

    private TikvNode? _node;
    private ManagementServer? _web;
    private TraceExport? _traces;

    public int Number => number;

    public string Endpoint => PlaygroundAddress.Of(number, options);

    public bool IsRunning => _node != null;

    public int? ProcessId => null;

    /// <summary>Completes when the node has stopped; see <see cref="TikvNode.Ended"/>.</summary>
    public Task Ended => _node?.Ended ?? Task.CompletedTask;

    private int Port => PlaygroundAddress.PortOf(number, options.PortOffset);

    public static string DirectoryOf(string root, int number) =>
        Path.Combine(root, string.Create(CultureInfo.InvariantCulture, $"store-{number}"));

    /// <summary>
    /// Returns the number of PD nodes in the cluster whose data is in a directory; 0 if none is recorded yet.
    /// </summary>
    public static int CountPds(string root, int stores) =>
        Enumerable
            .Range(1, stores)
            .Max(n =>
                StoreEngines.PeekMetaMembership(DirectoryOf(root, n)) is { } member
                    ? Math.Max(n, member.First.Count)
                    : 0
            );

    public async Task StartAsync()
    {
        if (_node != null)
            return;
        try
        {
            IReadOnlyList<SettingSource> sources = [.. options.ReadSources(), new(SettingOrigins.Default, Defaults())];
            _node = await TikvNode.StartAsync(
                PlaygroundAddress
                    .ManagementOf(number, options)
                    .AddTo(OptionsOf(UserSettings.Combine(sources)).ToConfig()),
                [UserSettings.OriginsOf(sources), new StatusEndpointsSetup(MetricsEndpoint.Map)]
            );
        }
        catch (Exception e) when (PortInUseMessage.Describe(e, PlaygroundAddress.Host, Port) is { } problem)
        {
            throw new CommandException(ExitCode.Failed, problem);
        }

        _node.Restarting += reason => messages($"node {number} starts again: {reason.Reason}");
        _ = ReportEndAsync(_node);
        try
        {
            _traces = TraceExport.Start(_node.System.Settings.Config);
            if (PlaygroundAddress.ManagementOf(number, options) is { Enabled: true } management)
                _web = await ManagementServer.StartAsync(_node, management);
        }
        catch
        {
            await StopAsync(transfersLeaders: false);
            throw;
        }
    }

    public Task ClientsServedAsync() => _node?.Ports?.Serving ?? Task.CompletedTask;

    public async Task<string> MissingAsync() =>
        _node is { } node ? (await node.CheckReadinessAsync()).Missing : "it is not running";

    public async Task StopAsync(bool transfersLeaders = true)
    {
        if (_node is not { } node)
            return;
        _node = null;
        var web = _web;
        _web = null;
        using var traces = _traces;
        if (web is not null)
            await web.DisposeAsync();
        // A failure has already been reported.
        await Task.WhenAny(node.StopAsync(transfersLeaders));
    }

    /// <summary>
    /// Returns the checksum of every region with a peer on this store, as <c>REGION@APPLIED-INDEX=CHECKSUM/KEYS</c>,
    /// separated by blanks. Empty while the engines are closed.
    /// </summary>
    public string Checksums()
    {
        if (_node is not { } node || Tikv.Get(node.System).Engines is not { } engines)
            return "";
        try
        {
            return Checksums(engines.Data);
        }
        catch (ObjectDisposedException)
        {
            // The engines were closed meanwhile, because the actor system restarts.
            return "";
        }
    }

    private static string Checksums(DataEngine data)
    {
        var sums = new List<string>();
        foreach (var id in data.ReadRegionStates().Select(s => s.Region.Id).Where(id => id != MetaRegion.Id))
        {
            using var snapshot = data.NewSnapshot();
            if (snapshot.ReadRegionState(id) is not { State: PeerState.Normal } now)
                continue;
            var sum = snapshot.Checksum(now.Region.StartKey.Span, now.Region.EndKey.Span);
            sums.Add(
                string.Create(
                    CultureInfo.InvariantCulture,
                    $"{id}@{snapshot.ReadApplyState(id)!.AppliedIndex}={sum.Crc64Xor:x16}/{sum.TotalKvs}"
                )
            );
        }

        return string.Join(' ', sums);
    }

    /// <exception cref="CommandException">The transfer could not be started.</exception>
    public async Task<string> TransferLeaderAsync(ulong regionId, ulong toStoreId) =>
        _node is { } node
        && await Tikv.Get(node.System).TransferLeaderAsync(regionId, toStoreId, _transferTimeout) is { } refusal
            ? throw new CommandException(ExitCode.Failed, refusal)
            : "begun";

    private async Task ReportEndAsync(TikvNode node)
    {
        try
        {
            await node.Ended;
        }
        catch (StorageException e)
        {
            messages($"node {number} is down: {e.Message}");
        }
    }

    private NodeOptions OptionsOf(Config settings) =>
        new()
        {
            Roles = options.MayRunPd(number) ? [NodeRoles.Pd, NodeRoles.Store] : [NodeRoles.Store],
            DataDirectory = DirectoryOf(root, number),
            Host = PlaygroundAddress.Host,
            Port = Port,
            PublicPort = PlaygroundAddress.PublicPortOf(number, options),
            Join = options.Stores == 1 ? [] : JoinList(),
            ApiMode = options.ApiMode,
            Site = options.Sites?.SiteOf(number),
            InitialStores = PlaygroundOptions.ReplicasOf(options.Stores),
            ServesClients = options.HasGrpc ? null : false,
            ClientPortOffset = options.PortOffset + number - 1,
            Config = settings,
        };

    /// <summary>
    /// Lists the PD nodes and the first stores, so that even a single PD node has other nodes to ask.
    /// </summary>
    private List<string> JoinList() =>
        [
            .. Enumerable
                .Range(1, Math.Max(options.Pds, PlaygroundOptions.ReplicasOf(options.Stores)))
                .Select(n => PlaygroundAddress.Of(n, options)),
        ];

    private Config Defaults() =>
        _overrides.WithFallback(
            ConfigurationFactory.ParseString(
                string.Create(CultureInfo.InvariantCulture, $"tikv.resources.share = {1.0 / options.Stores}")
            )
        );

    // Log only what needs attention, because the user works in this terminal.
    private static readonly Config _overrides = ConfigurationFactory.ParseString(
        """
        akka {
          loglevel = WARNING
          cluster {
            log-info = off
            periodic-tasks-initial-delay = 100ms
          }
        }
        """
    );
}

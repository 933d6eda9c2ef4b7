using System.Globalization;
using System.Net.Sockets;
using TiKvActors.Client;
using TiKvActors.Host.Playground;
using TiKvActors.Stress.Disks;
using TiKvActors.Stress.Networks;

namespace TiKvActors.Stress.Check;

/// <summary>
/// A cluster of processes whose connections, among each other and with clients, go through relays in this process.
/// </summary>
internal sealed class RelayedCluster : IAsyncDisposable
{
    private readonly List<StoreTcpProxy> _relays;
    private readonly SiteLayout? _sites;
    private readonly string _data;
    private readonly Func<IReadOnlyDictionary<int, NetworkEndpoint>> _clients;

    /// <param name="clients">Returns the client processes by process id. Called on any thread.</param>
    public RelayedCluster(
        PlaygroundOptions options,
        Func<IReadOnlyDictionary<int, NetworkEndpoint>> clients,
        Action<string> messages
    )
    {
        _clients = clients;
        _sites = options.Sites;
        _data = options.DataDirectory!;
        Network = new SimulatedNetwork(options.Sites) { Transmit = Links.Transmit };
        _relays =
        [
            .. Enumerable
                .Range(1, options.Stores)
                .Select(store => new StoreTcpProxy(
                    Network,
                    store,
                    PlaygroundAddress.PortOf(store, options.PortOffset),
                    FindOwnerAsync
                )),
        ];
        Processes = new ProcessCluster(options with { PublicPorts = [.. _relays.Select(r => r.Port)] }, messages);
        Routes = AddRoutes(Processes.Nodes, FindOwnerAsync);
    }

    /// <summary>The relays to which clients connect, by the address of the gRPC port behind each.</summary>
    public IReadOnlyDictionary<string, string> Routes { get; }

    public ProcessCluster Processes { get; }

    public SimulatedNetwork Network { get; }

    public NarrowLinks Links { get; } = new();

    /// <summary>The stores' disks, in their order. Empty without <see cref="SimulateDisks"/>.</summary>
    public IReadOnlyList<FaultFs> Disks { get; private set; } = [];

    /// <summary>Gives each store a disk that can be slow or lose power. Must be called before the stores start.</summary>
    /// <param name="directory">For what the disks remember, on the file system of the stores' data.</param>
    public void SimulateDisks(string directory)
    {
        Disks =
        [
            .. Processes.Nodes.Select(node => new FaultFs(
                new DirectoryInfo(PlaygroundNode.DirectoryOf(directory, node.Number)),
                PlaygroundNode.DirectoryOf(_data, node.Number)
            )),
        ];
        foreach (var (node, disk) in Processes.Nodes.Zip(Disks))
            node.Environment = disk.Environment;
    }

    /// <summary>Returns a client in this process that is in one of the sites, counted from 1.</summary>
    public Task<TikvClient> ConnectAsync(int site, CancellationToken cancellation)
    {
        var name = _sites!.Names[site - 1];
        var routes = AddRoutes(Processes.Nodes.Where(n => _sites.SiteOf(n.Number) != name), _ =>
            Task.FromResult<NetworkEndpoint?>(NetworkEndpoint.Client(site))
        );
        return Processes.ConnectAsync(
            new TikvClientOptions
            {
                Site = name,
                TranslateAddress = address => routes.GetValueOrDefault(address, address),
            },
            cancellation
        );
    }

    public async ValueTask DisposeAsync()
    {
        await Processes.DisposeAsync();
        foreach (var relay in _relays)
            await relay.DisposeAsync();
    }

    private Dictionary<string, string> AddRoutes(
        IEnumerable<NodeProcess> nodes,
        Func<Socket, Task<NetworkEndpoint?>> ownerOf
    )
    {
        var added = nodes
            .SelectMany(node =>
                new[] { node.PdAddress, node.StoreAddress }.Select(address =>
                    (
                        Address: address,
                        Relay: new StoreTcpProxy(Network, node.Number, new Uri($"http://{address}").Port, ownerOf)
                    )
                )
            )
            .ToList();
        _relays.AddRange(added.Select(r => r.Relay));
        return added.ToDictionary(
            r => r.Address,
            r => string.Create(CultureInfo.InvariantCulture, $"127.0.0.1:{r.Relay.Port}")
        );
    }

    private Task<NetworkEndpoint?> FindOwnerAsync(Socket accepted) => Task.FromResult(OwnerOf(accepted));

    private NetworkEndpoint? OwnerOf(Socket accepted)
    {
        if (SocketOwners.Problem is not null)
            return null;
        var parties = new Dictionary<int, NetworkEndpoint>(_clients());
        foreach (var node in Processes.Nodes)
            if (node is { IsRunning: true, ProcessId: { } process })
                parties[process] = NetworkEndpoint.Store(node.Number);
        return SocketOwners.Find(accepted, parties.Keys) is { } owner ? parties[owner] : null;
    }
}

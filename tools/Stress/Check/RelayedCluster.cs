using System.Globalization;
using TiKvActors.Host.Playground;

namespace TiKvActors.Stress.Check;

/// <summary>A cluster of processes whose connections, among each other and with clients, go through relays in this process.</summary>
internal sealed class RelayedCluster : IAsyncDisposable
{
    private readonly IReadOnlyList<StoreRelay> _relays;
    private readonly Func<IReadOnlyDictionary<int, Party>> _clients;

    /// <param name="clients">Returns the client processes by process id. Called on any thread.</param>
    public RelayedCluster(string root, int stores, Func<IReadOnlyDictionary<int, Party>> clients, Action<string> messages)
    {
        var options = ProcessCluster.Options(root, stores);
        _clients = clients;
        var toNodes = Enumerable.Range(1, stores)
            .Select(store => new StoreRelay(Network, store, PlaygroundAddress.PortOf(store, options.PortOffset), OwnerOf)).ToList();
        Processes = new ProcessCluster(options with { PublicPorts = [.. toNodes.Select(r => r.Port)] }, messages);
        var toClients = Processes.Nodes.SelectMany(node => new[] { node.PdAddress, node.StoreAddress }.Select(address =>
            (Address: address, Relay: new StoreRelay(Network, node.Number, new Uri($"http://{address}").Port, OwnerOf)))).ToList();
        Routes = toClients.ToDictionary(r => r.Address, r => string.Create(CultureInfo.InvariantCulture, $"127.0.0.1:{r.Relay.Port}"));
        _relays = [.. toNodes, .. toClients.Select(r => r.Relay)];
    }

    /// <summary>The relays to which clients connect, by the address of the gRPC port behind each.</summary>
    public IReadOnlyDictionary<string, string> Routes { get; }

    public ProcessCluster Processes { get; }

    public Network Network { get; } = new();

    public async ValueTask DisposeAsync()
    {
        await Processes.DisposeAsync();
        foreach (var relay in _relays)
            await relay.DisposeAsync();
    }

    private Party? OwnerOf(int from, int to)
    {
        if (SocketOwners.Problem is not null)
            return null;
        var parties = new Dictionary<int, Party>(_clients());
        foreach (var node in Processes.Nodes)
            if (node is { IsRunning: true, ProcessId: { } process })
                parties[process] = Party.Store(node.Number);
        return SocketOwners.Find(from, to, parties.Keys) is { } owner ? parties[owner] : null;
    }
}

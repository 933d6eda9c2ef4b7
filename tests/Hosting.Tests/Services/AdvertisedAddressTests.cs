using System.Collections.Concurrent;
using Akka.Configuration;
using Grpc.Net.Client;
using TiKvActors.Client;
using TiKvActors.Host.Playground;
using TiKvActors.Node.Lifecycle;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Hosting.Tests.Services;

/// <summary>
/// Tests that clients use the addresses that nodes advertise, even if the nodes listen on other ports.
/// </summary>
public sealed class AdvertisedAddressTests : IAsyncDisposable
{
    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(60);
    private static readonly byte[] _key = "key"u8.ToArray();

    private readonly TemporaryDirectory _data = new();
    private readonly int _offset = Ports.FreeOffset();
    private readonly ConcurrentDictionary<int, TikvNode> _nodes = [];
    private readonly List<StoreTcpProxy> _relays = [];

    public async ValueTask DisposeAsync()
    {
        await Task.WhenAll(_nodes.Values.Select(n => n.StopAsync(transfersLeaders: false)));
        foreach (var relay in _relays)
            await relay.DisposeAsync();
        _data.Dispose();
    }

    [Fact]
    public async Task A_client_behind_port_mapping_reaches_the_cluster_by_advertised_addresses_alone()
    {
        var mapped = Enumerable
            .Range(0, 2)
            .Select(n => (Pd: Map(2379 + n), Store: Map(20160 + n), Status: Map(20180 + n)))
            .ToList();
        await Task.WhenAll(
            Enumerable
                .Range(0, 2)
                .Select(n =>
                    StartAsync(
                        n,
                        n == 0 ? [TikvRoles.Pd, TikvRoles.Store] : [TikvRoles.Store],
                        listed: 2,
                        $$"""
                tikv.grpc {
                  port = {{_offset + 20160 + n}}, pd-port = {{_offset + 2379 + n}}, status-port = {{_offset
                    + 20180
                    + n}}
                  advertised-host = localhost
                  advertised-port = {{mapped[n].Store}}, advertised-pd-port = {{mapped[n].Pd}}
                  advertised-status-port = {{mapped[n].Status}}
                }
                """
                    )
                )
        );

        var advertised = mapped.SelectMany(m => new[] { $"localhost:{m.Pd}", $"localhost:{m.Store}" }).ToHashSet();
        await using var client = await TikvClient.ConnectAsync(
            $"localhost:{mapped[1].Pd}",
            new TikvClientOptions
            {
                // Nothing listens on port 1.
                TranslateAddress = address => advertised.Contains(address) ? address : "localhost:1",
            }
        );
        await client.Raw.PutAsync(_key, "value"u8.ToArray());
        Assert.Equal("value"u8.ToArray(), await client.Raw.GetAsync(_key));
        await Eventually.TrueAsync(
            async () => (await client.Admin.Stores.ListAsync()).Count == 2,
            "both stores are registered"
        );
        Assert.Equal(
            mapped.Select(m => ($"localhost:{m.Store}", $"localhost:{m.Status}")).Order(),
            (await client.Admin.Stores.ListAsync()).Select(s => (s.Address, s.StatusAddress)).Order()
        );
        using var channel = GrpcChannel.ForAddress($"http://localhost:{mapped[1].Pd}");
        var members = await new PD.PDClient(channel).GetMembersAsync(new GetMembersRequest());
        Assert.Equal($"http://localhost:{mapped[0].Pd}", Assert.Single(members.Leader.ClientUrls));
    }

    /// <summary>
    /// Runs three meta group members on one machine, with ports in no particular order. One of them has no store.
    /// </summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Every_node_reports_the_addresses_of_all_nodes_on_any_ports()
    {
        await Task.WhenAll(
            StartAsync(0, [TikvRoles.Pd], listed: 3, PortSettings(pd: 2381, store: 0, status: 0)),
            StartAsync(
                1,
                [TikvRoles.Pd, TikvRoles.Store],
                listed: 3,
                PortSettings(pd: 20161, store: 2379, status: 20182)
            ),
            StartAsync(
                2,
                [TikvRoles.Pd, TikvRoles.Store],
                listed: 3,
                PortSettings(pd: 2380, store: 20180, status: 20160)
            )
        );
        await TellAsync([2381, 20161, 2380], [2379, 20180]);
        await using var client = await TikvClient.ConnectAsync(At(2381));
        await client.Raw.PutAsync(_key, "first"u8.ToArray());

        // The restarted node has other ports. Both stores are needed for a majority.
        await _nodes[2].StopAsync();
        await StartAsync(
            2,
            [TikvRoles.Pd, TikvRoles.Store],
            listed: 3,
            PortSettings(pd: 20162, store: 20181, status: 20180)
        );
        await TellAsync([2381, 20161, 20162], [2379, 20181]);
        await client.Raw.PutAsync(_key, "second"u8.ToArray());
        await _nodes[1].StopAsync();
        await StartAsync(
            1,
            [TikvRoles.Pd, TikvRoles.Store],
            listed: 3,
            PortSettings(pd: 20160, store: 2380, status: 20182)
        );
        await TellAsync([2381, 20160, 20162], [2380, 20181]);
        Assert.Equal("second"u8.ToArray(), await client.Raw.GetAsync(_key));
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Clients_are_served_while_PD_runs_on_a_node_without_gRPC_ports()
    {
        const string NoPorts = "tikv.grpc.enabled = off";
        await Task.WhenAll(
            StartAsync(0, [TikvRoles.Pd], listed: 2, NoPorts),
            StartAsync(1, [TikvRoles.Store], listed: 2, PortSettings(pd: 2380, store: 20161, status: 20181))
        );
        await StartAsync(2, [TikvRoles.Store], listed: 2, NoPorts);
        await using var client = await TikvClient.ConnectAsync(At(2380));
        await client.Raw.PutAsync(_key, "value"u8.ToArray());
        Assert.Equal("value"u8.ToArray(), await client.Raw.GetAsync(_key));
        using var channel = GrpcChannel.ForAddress($"http://{At(2380)}");
        var members = await new PD.PDClient(channel).GetMembersAsync(new GetMembersRequest());
        Assert.Equal($"http://{At(2380)}", Assert.Single(members.Leader.ClientUrls));
        Assert.Equal(members.Leader, Assert.Single(members.Members));
        await Eventually.TrueAsync(
            async () => (await client.Admin.Stores.ListAsync()).Count == 2,
            "both stores are registered"
        );
        Assert.Equal([At(20161), "127.0.0.1:0"], (await client.Admin.Stores.ListAsync()).Select(s => s.Address));
    }

    /// <summary>Forwards a new port of this machine to a port of a node, and returns the new port.</summary>
    private int Map(int port)
    {
        _relays.Add(
            new StoreTcpProxy(new SimulatedNetwork(), store: 1, _offset + port, _ =>
                Task.FromResult<NetworkEndpoint?>(null)
            )
        );
        return _relays[^1].Port;
    }

    private string At(int port) => $"127.0.0.1:{_offset + port}";

    private string PortSettings(int pd, int store, int status) =>
        $"tikv.grpc {{ pd-port = {_offset + pd}, port = {_offset + store}, status-port = {_offset + status} }}";

    private async Task StartAsync(int node, string[] roles, int listed, string settings)
    {
        _nodes[node] = await TikvNode.StartAsync(
            new NodeOptions
            {
                Roles = roles,
                DataDirectory = _data.File($"{node}"),
                Port = _offset + 2551 + node,
                Join = [.. Enumerable.Range(0, listed).Select(n => At(2551 + n))],
                InitialStores = Math.Max(1, listed - 1),
                Config = ConfigurationFactory.ParseString(settings),
            }.ToConfig()
        );
        await Eventually.TrueAsync(
            async () => (await _nodes[node].CheckReadinessAsync()).IsReady,
            $"node {node} is ready"
        );
        if (_nodes[node].Ports is { } clients)
            await clients.Serving.WaitAsync(_timeout);
    }

    /// <summary>Waits until PD returns these ports on every node.</summary>
    private async Task TellAsync(int[] pds, int[] stores)
    {
        foreach (var port in pds)
        {
            await using var client = await TikvClient.ConnectAsync(At(port));
            using var channel = GrpcChannel.ForAddress($"http://{At(port)}");
            var pd = new PD.PDClient(channel);
            var told = "";
            await Eventually.TrueAsync(
                async () =>
                {
                    var members = (await pd.GetMembersAsync(new GetMembersRequest())).Members.Select(m =>
                        string.Join(',', m.ClientUrls)
                    );
                    var addresses = (await client.Admin.Stores.ListAsync()).Select(s => s.Address);
                    told = string.Join(' ', members.Concat(addresses.Order()));
                    return told
                        == string.Join(' ', pds.Select(p => $"http://{At(p)}").Concat(stores.Select(At).Order()));
                },
                () => $"{At(port)} tells {told}"
            );
        }
    }
}

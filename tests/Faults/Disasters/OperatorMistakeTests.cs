using TiKvActors.Client;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using Role = TiKvActors.Protocol.MetaMembersResponse.Types.Role;

namespace TiKvActors.Faults.Disasters;

/// <summary>Runs some sequences of the simulated operators with real processes.</summary>
[Trait("Tier", "Full")]
public sealed class OperatorMistakeTests : IAsyncDisposable
{
    private const string SecondCluster = "would bootstrap a second cluster";

    private readonly TemporaryDirectory _root = new();
    private readonly ServerCluster _cluster;

    public OperatorMistakeTests(ITestOutputHelper print) =>
        _cluster = new ServerCluster(4, print) { Root = _root.Path, Settings = DisasterTests.Impatient };

    public async ValueTask DisposeAsync()
    {
        await _cluster.DisposeAsync();
        _root.Dispose();
    }

    [Fact]
    public async Task Cluster_grows_only_when_its_first_node_can_be_wiped_even_while_the_others_are_down()
    {
        var first = _cluster.AddressOf(0);
        await _cluster.Launch(0, join: first).ReadyAsync();
        await _cluster.RunAsync("raw", "put", "key", "100");
        await _cluster
            .Launch(1, join: first)
            .PrintsAsync($"Restart it with a --join (Join) that has at least [{first},");
        Assert.False(_cluster[1].Ready.IsCompleted);

        await _cluster[0].KillAsync();
        await Task.WhenAll(_cluster.StartAsync(0), _cluster[1].ReadyAsync());
        await _cluster.Launch(2, join: first).ReadyAsync();
        await Task.WhenAll(WipeAsync(0), _cluster[1].KillAsync(), _cluster[2].KillAsync());
        await _cluster.Launch(0).PrintsAsync("did not respond. A new cluster needs all nodes");
        Assert.False(_cluster[0].Ready.IsCompleted);

        await Task.WhenAll(
            _cluster.Launch(1, join: first).ReadyAsync(),
            _cluster.Launch(2, join: first).ReadyAsync(),
            _cluster[0].ReadyAsync()
        );
        await AssertWholeAsync();
    }

    [Fact]
    public async Task Grown_cluster_with_an_unsafe_list_warns_and_takes_its_wiped_first_node_back()
    {
        await StartAsync();
        await _cluster[0].KillAsync();
        await _cluster.Launch(0, join: _cluster.AddressOf(0)).ReadyAsync();
        await _cluster[0].PrintsAsync(SecondCluster);
        Assert.Contains(SecondCluster, (await _cluster.TryAsync("ctl", "diagnose", "--json")).Output);

        await WipeAsync(0);
        await _cluster.Launch(0, join: _cluster.AddressOf(0)).ReadyAsync();

        await AssertWholeAsync();
    }

    [Fact]
    public async Task Stray_node_is_refused_by_clients_and_with_a_list_but_stops_no_other_node()
    {
        await StartAsync();
        await using var connected = await _cluster.ConnectAsync();
        await connected.Raw.GetAsync("key");
        await WipeAsync(0);
        await _cluster.Launch(0, join: "").ReadyAsync();
        foreach (var node in new[] { 0, 1 })
            await _cluster[node]
                .PrintsAsync($"see different data. {_cluster.AddressOf(0)} has the address of a PD node");

        foreach (var order in new int[][] { [0, 1, 3], [3, 1, 0] })
        {
            var refusal = await Assert.ThrowsAsync<ConnectionFailedException>(() =>
                TikvClient.ConnectAsync(string.Join(',', order.Select(_cluster.PdOf)))
            );
            Assert.Contains("the endpoints belong to different clusters", refusal.Message);
        }

        await Task.WhenAll(_cluster[1].KillAsync(), _cluster[2].KillAsync());
        await _cluster.StartAsync(1, 2);
        Assert.Equal("100", await connected.Raw.GetStringAsync("key"));
        await connected.Transactions.RunAsync(txn => txn.PutAsync("other", "1"));

        await _cluster[0].KillAsync();
        Assert.Equal(1, await _cluster.Launch(0).ExitAsync());
        Assert.Contains("start this node with an empty directory", _cluster[0].Output);
    }

    [Fact]
    public async Task Client_refuses_the_endpoints_of_a_single_node_and_of_its_copy()
    {
        await _cluster.Launch(0, join: "").ReadyAsync();
        await _cluster[0].KillAsync();
        TemporaryDirectory.Copy(DirectoryOf(0), DirectoryOf(1));
        await _cluster.Launch(1, join: "").ReadyAsync();
        await Eventually.TrueAsync(
            async () => (await _cluster.RunAsync("ctl", "member", "list")).Contains(_cluster.AddressOf(1)),
            "the copy has recorded its move"
        );
        await _cluster.Launch(0, join: "").ReadyAsync();

        var refusal = await Assert.ThrowsAsync<ConnectionFailedException>(() => _cluster.ConnectAsync());

        Assert.Contains("is a copy", refusal.Message);
    }

    [Fact]
    public async Task Rolling_replacement_that_waits_for_readiness_loses_nothing()
    {
        await StartAsync();
        await _cluster.RunAsync(["ctl", "region", "split", .. Enumerable.Range(10, 45).Select(n => $"{n}")]);
        await using (var tikv = await _cluster.ConnectAsync())
        {
            for (var n = 10; n < 55; n++)
                await tikv.Raw.PutAsync($"{n}", new string('v', 1 << 20));
        }

        var checksum = await _cluster.RunAsync("raw", "checksum");
        foreach (var node in new[] { 2, 1, 0 })
        {
            await WipeAsync(node);
            await _cluster.StartAsync(node);
        }

        await AssertWholeAsync();
        Assert.Equal(checksum, await _cluster.RunAsync("raw", "checksum"));
    }

    [Fact]
    public async Task PD_node_gets_a_new_member_when_its_real_volume_returns_after_an_empty_one()
    {
        await Task.WhenAll(_cluster.StartAsync(0, 1, 3), _cluster.Launch(2, "--role pd").ReadyAsync());
        await _cluster.RunAsync("raw", "put", "key", "100");
        await _cluster[2].KillAsync();
        Directory.Move(DirectoryOf(2), _root.File("real"));
        await _cluster.Launch(2, "--role pd").ReadyAsync();

        await WipeAsync(2);
        Directory.Move(_root.File("real"), DirectoryOf(2));
        await _cluster.Launch(2, "--role pd").ReadyAsync();

        await _cluster[0].KillAsync();
        Assert.Equal("100", await _cluster.RunAsync("raw", "get", "key"));
    }

    [Fact]
    public async Task Running_store_takes_the_place_of_a_PD_node_whose_planned_removal_exits_with_0()
    {
        await StartAsync();
        await _cluster.StartAsync(3);
        Assert.Contains("roles store;", _cluster[3].Output);
        await using var tikv = await _cluster.ConnectAsync();
        var store = (await tikv.Admin.Stores.ListAsync()).Single(s => s.Address == _cluster.StoreOf(2));

        await _cluster.RunAsync("ctl", "member", "replace", "3", "4", _cluster.AddressOf(3), "--timeout", "60");
        await _cluster.RunAsync("ctl", "store", "remove", $"{store.Id}");

        Assert.Equal(0, await _cluster[2].ExitAsync());
        Assert.Equal(1, await _cluster.Launch(2).ExitAsync());
        await AssertWholeAsync();
    }

    private string DirectoryOf(int node) => _root.File($"node-{node}");

    private async Task StartAsync()
    {
        await _cluster.StartAsync(0, 1, 2);
        await _cluster.RunAsync("raw", "put", "key", "100");
    }

    private async Task WipeAsync(int node)
    {
        await _cluster[node].KillAsync();
        Directory.Delete(DirectoryOf(node), recursive: true);
    }

    /// <summary>Checks, without waiting, that the key is there, and that everything has three living voters.</summary>
    private async Task AssertWholeAsync()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var report = await tikv.Admin.Monitoring.GetReportAsync(new NodeReportRequest());
        var living = report.Stores.Where(s => s.Condition == StoreCondition.Up).Select(s => s.Store.Id).ToList();
        Assert.All(await tikv.Admin.Regions.ListAsync(), r =>
            Assert.Equal(3, r.Region.Peers.Count(p => p.Role == PeerRole.Voter && living.Contains(p.StoreId)))
        );
        Assert.Equal(
            3,
            (await tikv.Admin.Members.ListAsync()).Count(m =>
                m is { Role: Role.Voter or Role.Incoming, Responds: true }
            )
        );
        Assert.Equal("100", await tikv.Raw.GetStringAsync("key"));
    }
}

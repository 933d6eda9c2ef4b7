using System.Diagnostics;
using System.Net.NetworkInformation;
using System.Text;
using Akka.Configuration;
using TiKvActors.Client;
using TiKvActors.Hosting;
using TiKvActors.Node.Lifecycle;
using TiKvActors.Stress.Networks;
using Way = TiKvActors.Stress.Networks.TapNetwork.Way;

namespace TiKvActors.Faults.Networks;

/// <summary>
/// Tests clusters whose nodes run on separate hosts, while the network between the hosts fails. The clients' host can
/// reach every node, unless a test cuts it off.
/// </summary>
[Trait("Tier", "Full")]
public class NetworkTests(ITestOutputHelper print)
{
    /// <summary>The time within which everything must work again after a fault has ended.</summary>
    private static readonly TimeSpan _recovery = TimeSpan.FromSeconds(30);

    [Fact, NeedsNetwork]
    public async Task PD_that_is_cut_off_stops_serving_and_the_majority_continues()
    {
        await using var network = new TapNetwork(3);
        await using var cluster = new ServerCluster(3, print, network);
        await cluster.StartAsync(0, 1, 2);
        await cluster.AreMembersAsync(0, 1, 2);
        var pd = cluster.NodeAt((await cluster.ShowAsync(0)).Pd);
        var others = Enumerable.Range(0, 3).Where(n => n != pd).ToArray();
        // One load reaches only PD's node, the other one only the remaining nodes. Together they check that timestamps
        // are in order, whichever PD issues them.
        var order = new TimestampOrder();
        await using var load = await ClusterLoad.StartAsync(string.Join(',', others.Select(cluster.PdOf)), order);
        await using var there = await TimestampLoad.StartAsync(cluster.PdOf(pd), order);

        network.Partition([pd + 1], [.. others.Select(n => n + 1)]);
        var watch = Stopwatch.StartNew();
        await load.TimestampsAsync(5);
        print.WriteLine($"timestamps are back {watch.Elapsed.TotalSeconds:0.0} s after PD was cut off");
        var last = there.Count;
        await load.ProgressAsync();
        await cluster.AreMembersAsync(others);
        Assert.Contains(cluster.NodeAt((await cluster.ShowAsync(others[0])).Pd), others);
        Assert.Equal(last, there.Count);

        network.Heal();
        watch.Restart();
        await cluster.AreMembersAsync(0, 1, 2);
        await there.ProgressAsync(50);
        await there.EndAsync();
        print.WriteLine($"the node was back {watch.Elapsed.TotalSeconds:0.0} s after the network");
        Assert.InRange(watch.Elapsed, TimeSpan.Zero, _recovery);
        Assert.Contains("the actor system starts again", cluster[pd].Output, StringComparison.Ordinal);
        await load.EndAsync();
    }

    [Fact, NeedsNetwork]
    public async Task PD_serves_across_a_cut_link_and_no_node_is_downed()
    {
        await using var network = new TapNetwork(3);
        await using var cluster = new ServerCluster(3, print, network);
        await cluster.StartAsync(0, 1, 2);
        await cluster.AreMembersAsync(0, 1, 2);
        var pd = cluster.NodeAt((await cluster.ShowAsync(0)).Pd);
        var cutOff = (pd + 1) % 3;
        var hub = (pd + 2) % 3;
        await using var load = await ClusterLoad.StartAsync(cluster.Endpoints);

        network.SetBoth(pd + 1, cutOff + 1, Way.Cut);
        // Long enough for the split-brain resolver to act, and for remoting to give up the connection.
        await Task.Delay(TimeSpan.FromSeconds(25));
        await load.ProgressAsync();
        await using (var relayed = await TimestampLoad.StartAsync(cluster.PdOf(cutOff), new TimestampOrder()))
        {
            await relayed.ProgressAsync(50);
            await relayed.EndAsync();
        }

        // The healed link carries the majority.
        network.Heal();
        await using var client = await TikvClient.ConnectAsync(cluster.Endpoints);
        await Eventually.TrueAsync(
            async () =>
                (await client.Admin.Monitoring.GetReportAsync()).Nodes.All(n =>
                    n.RoundTrips.Count(r => r.HasMicros) == 2
                ),
            "the nodes have connected again"
        );
        Assert.Equal(0, await cluster[hub].TerminateAsync());
        await load.TimestampsAsync(5);
        await load.EndAsync();
        foreach (var node in new[] { pd, cutOff })
            Assert.DoesNotContain("the actor system starts again", cluster[node].Output, StringComparison.Ordinal);
    }

    [Fact, NeedsNetwork]
    public async Task Cluster_recovers_from_one_way_cuts_packet_loss_and_delays_without_losing_data()
    {
        await using var network = new TapNetwork(3);
        await using var cluster = new ServerCluster(3, print, network);
        await cluster.StartAsync(0, 1, 2);
        await cluster.AreMembersAsync(0, 1, 2);
        await using var load = await ClusterLoad.StartAsync(cluster.Endpoints);

        // Long enough for the nodes to suspect each other and to act on it.
        var length = TimeSpan.FromSeconds(12);
        foreach (var (what, begin) in Faults())
        {
            var pd = cluster.NodeAt((await cluster.ShowAsync(0)).Pd) + 1;
            begin(pd);
            await Task.Delay(length);
            network.Heal();
            var watch = Stopwatch.StartNew();
            await cluster.AreMembersAsync(0, 1, 2);
            await load.ProgressAsync();
            print.WriteLine($"{what}: all is well {watch.Elapsed.TotalSeconds:0.0} s after its end");
            Assert.InRange(watch.Elapsed, TimeSpan.Zero, _recovery);
        }

        await load.EndAsync();

        IEnumerable<(string What, Action<int> Begin)> Faults()
        {
            yield return ("PD's node hears nothing of another one", pd => network.Set(Next(pd), pd, Way.Cut));
            yield return ("another node hears nothing of PD's", pd => network.Set(pd, Next(pd), Way.Cut));
            yield return ("30% of the frames of PD's node are lost", pd =>
            {
                for (var other = 1; other <= 3; other++)
                {
                    if (other != pd)
                        network.SetBoth(pd, other, new Way(Loss: 0.3));
                }
            });
            yield return ("200 ms between PD's node and another one", pd =>
                network.SetBoth(pd, Next(pd), new Way(Delay: TimeSpan.FromMilliseconds(200)))
            );
        }

        static int Next(int host) => 1 + (host % 3);
    }

    /// <summary>
    /// Node 2 downs node 1 while it still has a majority, and then node 3, because it has the lower address of the two.
    /// The others down node 2. Each side has then quarantined the other.
    /// </summary>
    [Fact, NeedsNetwork]
    public Task Node_that_loses_the_others_one_after_the_other_returns_when_the_network_does() =>
        CutInTurnAsync([(2, 1), (1, 2)], [(2, 3), (3, 2)]);

    [Fact, NeedsNetwork]
    public Task Node_that_stops_hearing_the_others_one_after_the_other_returns_when_the_network_does() =>
        CutInTurnAsync([(3, 1)], [(2, 1)]);

    [Fact, NeedsNetwork]
    public Task Nodes_that_all_lose_each_other_by_one_way_cuts_form_one_cluster_again() =>
        CutInTurnAsync([(1, 2)], [(2, 3)], [(3, 1)]);

    [Fact, NeedsNetwork]
    public async Task Nodes_that_first_start_during_a_partition_form_one_cluster()
    {
        await using var network = new TapNetwork(3);
        await using var cluster = new ServerCluster(3, print, network);
        network.Partition([1], [2, 3]);
        network.SetBoth(2, 3, new Way(Delay: TimeSpan.FromMilliseconds(200)));
        var nodes = new[] { cluster.Launch(2), cluster.Launch(0), cluster.Launch(1) };
        // Without node 1 the meta group cannot start, and no node may bootstrap a cluster without the meta group.
        await Eventually.TrueAsync(
            () => nodes.All(n => n.Output.Contains("waiting: ", StringComparison.Ordinal)),
            "every node says what it waits for"
        );
        Assert.All(nodes, n => Assert.False(n.Ready.IsCompleted));
        network.Heal();
        await Task.WhenAll(nodes.Select(n => n.ReadyAsync()));
        await cluster.AreMembersAsync(0, 1, 2);
        await cluster.RunAsync("raw", "put", "key", "value");
        Assert.Equal("value", await cluster.RunAsync("raw", "get", "key"));
        Assert.Equal(
            3,
            (await cluster.RunAsync("ctl", "store", "list"))
                .Split('\n')
                .Count(line => line.Contains("up", StringComparison.Ordinal))
        );
    }

    [Fact, NeedsNetwork]
    public async Task Region_is_available_on_the_side_of_its_majority_even_if_that_side_loses_the_cluster()
    {
        await using var network = new TapNetwork(5);
        // At first, only one of the three PD nodes has a store, so the region's replicas are on nodes 0, 3 and 4. Nodes
        // 1 and 2 get their stores later.
        await using var cluster = new ServerCluster(5, print, network)
        {
            Members = 3,
            Settings = "--set tikv.pd.initial-stores=3",
        };
        await Task.WhenAll(
            cluster.Launch(0).ReadyAsync(),
            cluster.Launch(1, "--role pd").ReadyAsync(),
            cluster.Launch(2, "--role pd").ReadyAsync(),
            cluster.Launch(3, "--role store").ReadyAsync(),
            cluster.Launch(4, "--role store").ReadyAsync()
        );
        await cluster.RunAsync("ctl", "config", "set", "region-schedule-limit", "0");
        await using var load = await ClusterLoad.StartAsync(cluster.Endpoints);
        foreach (var node in new[] { 1, 2 })
        {
            Assert.Equal(0, await cluster[node].TerminateAsync());
            await cluster.StartAsync(node);
        }

        await cluster.AreMembersAsync(0, 1, 2, 3, 4);
        await load.ProgressAsync();
        network.Partition([1, 2, 3], [4, 5]);
        await cluster.AreMembersAsync(0, 1, 2);
        // The nodes that the cluster has removed hold the majority of the region, and keep serving it.
        await load.ProgressAsync();
        await Eventually.TrueAsync(
            () =>
                Enumerable
                    .Range(3, 2)
                    .All(n => cluster[n].Output.Contains("Successfully shut down", StringComparison.Ordinal)),
            "the two nodes know that they are no longer members"
        );
        await load.ProgressAsync();
        network.Heal();
        await cluster.AreMembersAsync(0, 1, 2, 3, 4);
        await load.EndAsync();
    }

    /// <summary>
    /// The client must reset the connection. After a normal close, the operating system would still send the put.
    /// </summary>
    [Fact, NeedsNetwork]
    public async Task Put_on_an_abandoned_connection_does_not_arrive_when_the_network_is_back()
    {
        await using var network = new TapNetwork(1);
        await using var cluster = new ServerCluster(1, print, network);
        await cluster.StartAsync(0);
        await using var client = await TikvClient.ConnectAsync(cluster.Endpoints);
        var key = "key"u8.ToArray();
        await client.Raw.PutAsync(key, "first"u8.ToArray());

        network.Set(0, 1, Way.Cut);
        var lost = Assert.ThrowsAsync<UndeterminedException>(() => client.Raw.PutAsync(key, "lost"u8.ToArray()));
        // A store ignores a late put if the end of the connection arrives with it. These other puts queue up between
        // the two, and the slow network below delays them. The pause keeps them out of the first put's batch.
        await Task.Delay(TimeSpan.FromMilliseconds(100));
        var others = Task.WhenAll(
            Enumerable.Range(0, 8).Select(n => client.Raw.PutUntilAcknowledgedAsync(new[] { (byte)n }, new byte[1000]))
        );
        // TCP retransmits less and less often. After this wait, the client's new connection reaches the store before
        // the abandoned one would.
        var attempts = new HashSet<int>();
        await Eventually.TrueAsync(
            () =>
            {
                attempts.UnionWith(PortsIn(TcpState.SynSent));
                return attempts.Count > 1;
            },
            "the client has abandoned its connection, and tries for the second time to open another one"
        );
        network.Set(0, 1, new Way(Delay: TimeSpan.FromMilliseconds(20)));
        await Task.WhenAll(lost, others);
        await client.Raw.PutAsync(key, "last"u8.ToArray());

        await Eventually.TrueAsync(
            () => !PortsIn(TcpState.FinWait1, TcpState.FinWait2).Any(),
            "no closed connection is left"
        );
        Assert.Equal("last", Encoding.UTF8.GetString((await client.Raw.GetAsync(key))!));

        IEnumerable<int> PortsIn(params TcpState[] states) =>
            IPGlobalProperties
                .GetIPGlobalProperties()
                .GetActiveTcpConnections()
                .Where(c =>
                    states.Contains(c.State)
                    && cluster.StoreOf(0) == $"{c.RemoteEndPoint.Address.MapToIPv4()}:{c.RemoteEndPoint.Port}"
                )
                .Select(c => c.LocalEndPoint.Port);
    }

    /// <summary>
    /// The cluster removes no node, whether the nodes suspect the client or the client suspects them. The client
    /// recovers on its own.
    /// </summary>
    [Fact, NeedsNetwork]
    public async Task Client_that_is_cut_off_or_flaps_causes_no_node_to_be_removed()
    {
        await using var network = new TapNetwork(3);
        await using var cluster = new ServerCluster(3, print, network);
        await cluster.StartAsync(0, 1, 2);
        await cluster.AreMembersAsync(0, 1, 2);
        var options = new NodeOptions
        {
            Roles = [TikvRoles.Client],
            Host = network.AddressOf(0),
            Port = 2551,
            Join = [.. Enumerable.Range(0, 3).Select(n => cluster.AddressOf(n))],
            Config = ConfigurationFactory.ParseString("akka.loglevel = ERROR, tikv.allow-plaintext = on"),
        };
        await using var client = await TikvNode.StartAsync(options.ToConfig());
        await EverybodyIsUpAsync();
        await using var load = await ClusterLoad.StartAsync(cluster.Endpoints);

        // Each fault lasts longer than failure detection and split-brain resolution together.
        foreach (var fault in new[] { HearsNothing, IsNotHeard, SeesOneNodeLess })
        {
            fault();
            await Task.Delay(TimeSpan.FromSeconds(8));
            network.Heal();
            await EverybodyIsUpAsync();
        }

        for (var i = 0; i < 10; i++)
        {
            IsGone();
            await Task.Delay(TimeSpan.FromMilliseconds(400));
            network.Heal();
            await Task.Delay(TimeSpan.FromMilliseconds(400));
        }

        await EverybodyIsUpAsync();
        await load.ProgressAsync();
        // The client's process exits without a message to the cluster.
        IsGone();
        await client.StopAsync(transfersLeaders: false);
        network.Heal();
        await cluster.AreMembersAsync(0, 1, 2);
        await load.EndAsync();
        for (var node = 0; node < 3; node++)
            Assert.DoesNotContain("the actor system starts again", cluster[node].Output, StringComparison.Ordinal);

        void HearsNothing() => EachNode(n => network.Set(n, 0, Way.Cut));
        void IsNotHeard() => EachNode(n => network.Set(0, n, Way.Cut));
        void SeesOneNodeLess() => network.SetBoth(0, 2, Way.Cut);
        void IsGone() => network.Partition([0], [1, 2, 3]);

        static void EachNode(Action<int> cut)
        {
            for (var host = 1; host <= 3; host++)
                cut(host);
        }

        Task EverybodyIsUpAsync() =>
            Eventually.TrueAsync(
                async () =>
                    (await Task.WhenAll(Enumerable.Range(0, 3).Select(cluster.ShowAsync))).All(view =>
                        view.Up.Count == 4 && Enumerable.Range(0, 3).All(n => view.Up.Contains(cluster.AddressOf(n)))
                    ),
                "three nodes and a client are members"
            );
    }

    /// <summary>
    /// Cuts directions between the hosts of three nodes, in steps that are 3 s apart. The network is back 20 s later.
    /// </summary>
    private async Task CutInTurnAsync(params (int From, int To)[][] steps)
    {
        await using var network = new TapNetwork(3);
        await using var cluster = new ServerCluster(3, print, network);
        await cluster.StartAsync(0, 1, 2);
        await cluster.AreMembersAsync(0, 1, 2);
        await using var load = await ClusterLoad.StartAsync(cluster.Endpoints);
        foreach (var step in steps)
        {
            foreach (var (from, to) in step)
                network.Set(from, to, Way.Cut);
            await Task.Delay(TimeSpan.FromSeconds(step == steps[^1] ? 20 : 3));
        }

        network.Heal();
        var watch = Stopwatch.StartNew();
        await cluster.AreMembersAsync(0, 1, 2);
        await load.ProgressAsync();
        print.WriteLine($"all is well {watch.Elapsed.TotalSeconds:0.0} s after the network is back");
        Assert.InRange(watch.Elapsed, TimeSpan.Zero, _recovery);

        // The cluster survives the next failure.
        await cluster[2].KillAsync();
        await load.ProgressAsync();
        await load.EndAsync();
    }
}

using System.Diagnostics;
using System.Text;
using Akka.Actor;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Cluster.Membership;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Storage;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Actors.Tests.Placement;

/// <summary>
/// Tests PD as the singleton of an Akka cluster of three nodes, each with a store. To the other nodes, a node that
/// stops without leaving the cluster looks as if it had been killed.
/// </summary>
public sealed class PdSingletonTests(ITestOutputHelper output) : IAsyncLifetime
{
    private static readonly TimeSpan _slowWrite = TimeSpan.FromSeconds(2.5);

    private readonly TestCluster _group = new(
        $$"""
        {{TestCluster.NoFailureDetector}}
        tikv.pd.initial-stores = 3
        tikv.internal.pd.restart-backoff = 50ms
        tikv.internal.pd.tso.lease = 6s
        tikv.internal.store.hand-over-timeout = 0s
        akka.cluster {
          gossip-interval = 100ms
          leader-actions-interval = 100ms
        }
        """
    );

    public async ValueTask InitializeAsync()
    {
        _group.Start();
        await _group.AllAreMembersAsync();
    }

    public ValueTask DisposeAsync() => _group.DisposeAsync();

    [Fact]
    public async Task PD_moves_when_its_node_leaves_and_every_node_finds_it()
    {
        var (pdNode, others) = await PdNodeAsync();
        var cluster = await Proxy(others[0]).ClusterIdAsync();
        await using var tikv = await ActorClient.ConnectAsync($"127.0.0.1:{others[1].Port}");
        var client = tikv.Raw;
        await client.PutAsync("key"u8.ToArray(), "value"u8.ToArray());
        var stores = await Proxy(others[0]).StoresAsync(cluster);
        Assert.Equal(3, stores.Count);

        var watch = Stopwatch.StartNew();
        var left = pdNode.System.WhenTerminated;
        AkkaCluster.Get(pdNode.System).Leave(AkkaCluster.Get(pdNode.System).SelfAddress);
        var next = await NextPdAsync(pdNode, others[0]);
        output.WriteLine($"PD is back {watch.Elapsed.TotalMilliseconds:0} ms after its node was told to leave");
        Assert.Contains(others, n => n.Tikv.Address == next);
        await left;
        Assert.Equal(stores, await Proxy(others[1]).StoresAsync(cluster));
        var events = await others[1].PdEventsAsync();
        var second = events.FindIndex(e => e is IncarnationStarted started && started.Address == next);
        Assert.IsType<IncarnationReleased>(events[second - 1]);
        Assert.Equal("value", Encoding.UTF8.GetString((await client.GetAsync("key"u8.ToArray()))!));
    }

    [Fact]
    public async Task PD_persists_its_release_on_a_slow_disk()
    {
        var (pdNode, others) = await PdNodeAsync();
        await using var tikv = await ActorClient.ConnectAsync($"127.0.0.1:{others[1].Port}");
        await tikv.Raw.PutAsync("key"u8.ToArray(), "value"u8.ToArray());
        using var disks = new ManualResetEventSlim();
        foreach (var node in _group.Nodes)
            node.Tikv.FailPoints.Set(FailPoints.JournalCommit, () => disks.Wait(_slowWrite));

        AkkaCluster.Get(pdNode.System).Leave(AkkaCluster.Get(pdNode.System).SelfAddress);
        await Task.WhenAny(pdNode.System.WhenTerminated, Task.Delay(_slowWrite));
        disks.Set();

        var next = await NextPdAsync(pdNode, others[0]);
        var events = await others[1].PdEventsAsync();
        var second = events.FindIndex(e => e is IncarnationStarted started && started.Address == next);
        Assert.Contains(events[..second], e => e is IncarnationReleased);
    }

    /// <summary>
    /// Akka sends HandOverToMe to the former oldest member's address, even if another cluster's node now has it.
    /// </summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task PD_comes_back_after_a_node_of_another_cluster_has_asked_for_a_hand_over()
    {
        var (pdNode, others) = await PdNodeAsync();
        var request = Type.GetType("Akka.Cluster.Tools.Singleton.HandOverToMe, Akka.Cluster.Tools")!
            .GetProperty("Instance")!
            .GetValue(null);
        var restart = pdNode.Tikv.Membership.RestartNeeded;

        pdNode.System.ActorSelection("/user/tikv/pd-singleton").Tell(request, pdNode.System.ActorOf(Props.Empty));

        Assert.Equal(RestartCause.SingletonLost, (await restart.WaitAsync(TimeSpan.FromSeconds(60))).Cause);
        await NextPdAsync(pdNode, others[0]);
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task PD_moves_when_its_node_is_killed()
    {
        var (pdNode, others) = await PdNodeAsync();
        var cluster = await Proxy(others[0]).ClusterIdAsync();
        var id = await Proxy(others[1]).AllocateIdAsync(cluster);
        var watch = Stopwatch.StartNew();
        await pdNode.StopAsync();
        var next = await NextPdAsync(pdNode, others[0]);
        output.WriteLine($"PD is back {watch.Elapsed.TotalMilliseconds:0} ms after its node was killed");
        Assert.Contains(others, n => n.Tikv.Address == next);
        foreach (var node in others)
            Assert.True(await Proxy(node).AllocateIdAsync(cluster) > id);
        Assert.DoesNotContain(await others[0].PdEventsAsync(), e => e is IncarnationReleased);
    }

    private static ICanTell Proxy(TestNode node) => node.System.ActorSelection("/user/tikv/pd");

    private async Task<(TestNode Pd, TestNode[] Others)> PdNodeAsync()
    {
        var address = await AddressAsync(_group.Nodes[0]);
        return (
            _group.Nodes.Single(n => n.Tikv.Address == address),
            [.. _group.Nodes.Where(n => n.Tikv.Address != address)]
        );
    }

    /// <summary>Waits until PD serves on another node than before, and returns the address of that node.</summary>
    private static async Task<string> NextPdAsync(TestNode before, TestNode asked)
    {
        var address = $"127.0.0.1:{before.Port}";
        return await Eventually.NotNullAsync(
            async () =>
            {
                var now = await AddressAsync(asked);
                return now != address ? now : null;
            },
            $"PD moves from {address}"
        );
    }

    private static async Task<string> AddressAsync(TestNode asked)
    {
        var members = await Proxy(asked)
            .AskPdAsync<GetMembersResponse>(new GetMembersRequest { Header = new RequestHeader() });
        return members.Leader.PeerUrls[0]["tcp://".Length..];
    }
}

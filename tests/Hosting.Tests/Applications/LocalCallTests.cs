using Akka.Actor;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Nodes;
using TiKvActors.Client;
using TiKvActors.Storage;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Hosting.Tests.Applications;

/// <summary>Tests that calls to a node's own store follow the same rules as calls by gRPC.</summary>
[Trait("Tier", "Full")]
public class LocalCallTests
{
    [Fact]
    public async Task Write_whose_response_is_lost_is_undetermined()
    {
        await using var cluster = await StartAsync(node =>
        {
            // No attempt times out, and no split refuses one. So after the first call, each write reaches its region
            // immediately.
            node.Client.AttemptTimeout = node.Client.CallTimeout = TimeSpan.FromHours(1);
            node.Settings = "tikv.pd.split-keyspaces = off";
        });
        var raw = cluster.Client.Raw;
        var system = cluster.Nodes[0].System;
        var node = Tikv.Get(system);
        await raw.PutAsync("key", "0");
        using var disk = new ManualResetEventSlim();
        node.FailPoints.Set(FailPoints.JournalCommit, () => disk.Wait(TestApplication.Timeout));

        using var caller = new CancellationTokenSource();
        var value = "1"u8.ToArray();
        var abandoned = raw.CompareAndSwapAsync("key", "0", value, cancellationToken: caller.Token);
        await caller.CancelAsync();
        await Assert.ThrowsAsync<UndeterminedException>(() => abandoned);
        value[0] = (byte)'x';
        disk.Set();
        await Eventually.TrueAsync(
            async () => await raw.GetStringAsync("key") == "1",
            "the abandoned write has happened"
        );

        disk.Reset();
        var unanswered = raw.CompareAndSwapAsync("key", "1", "2");
        system.Stop(node.Gateway!);
        await Assert.ThrowsAsync<UndeterminedException>(() => unanswered.WaitAsync(TestApplication.Timeout / 2));
        disk.Set();
    }

    [Fact]
    public async Task Timeout_at_the_own_store_does_not_blame_the_network()
    {
        await using var cluster = await StartAsync(node =>
        {
            node.Client.CallTimeout = TimeSpan.FromSeconds(5);
            node.Settings = "tikv.pd.split-keyspaces = off";
        });
        await cluster.Client.Raw.PutAsync("key", "0");
        var node = Tikv.Get(cluster.Nodes[0].System);
        var gateways = Enumerable
            .Range(0, 1000)
            .Select(key => node.GatewayFor((ulong)key))
            .Distinct()
            .Cast<IInternalActorRef>()
            .ToList();

        gateways.ForEach(gateway => gateway.Suspend());
        var error = await Assert.ThrowsAsync<DeadlineExceededException>(() => cluster.Client.Raw.GetAsync("key"));
        gateways.ForEach(gateway => gateway.Resume());

        Assert.Contains("the store in this process is too slow", error.Message);
    }

    [Fact]
    public async Task Closing_the_client_ends_its_running_calls()
    {
        await using var cluster = await StartAsync(node =>
        {
            node.Client.AttemptTimeout = node.Client.CallTimeout = TimeSpan.FromHours(1);
            node.Settings = "tikv.pd.split-keyspaces = off";
        });
        await cluster.Client.Raw.PutAsync("key", "0");
        using var disk = new ManualResetEventSlim();
        Tikv.Get(cluster.Nodes[0].System)
            .FailPoints.Set(FailPoints.JournalCommit, () => disk.Wait(TestApplication.Timeout));
        var unanswered = cluster.Client.Raw.CompareAndSwapAsync("key", "0", "1");
        await cluster.Client.DisposeAsync();
        await Assert.ThrowsAsync<UndeterminedException>(() => unanswered.WaitAsync(TestApplication.Timeout / 2));
        disk.Set();
    }

    [Fact]
    public async Task Limits_of_the_store_port_apply()
    {
        await using var cluster = await StartAsync(node =>
        {
            node.Settings = "tikv.grpc { max-receiving-size = 200 KiB, max-response-size = 100 KiB }";
            node.Client.CallTimeout = TimeSpan.FromSeconds(5);
        });
        var raw = cluster.Client.Raw;
        await raw.PutAsync("a", new byte[150_000]);
        var request = Assert.ThrowsAnyAsync<TikvException>(() => raw.PutAsync("c", new byte[300_000]));
        var response = Assert.ThrowsAnyAsync<TikvException>(() => raw.BatchGetAsync(["a"]));
        Assert.Contains("tikv.grpc.max-receiving-size", (await request).Message, StringComparison.Ordinal);
        Assert.IsNotType<UndeterminedException>(await request);
        Assert.Contains("tikv.grpc.max-response-size", (await response).Message, StringComparison.Ordinal);
        Assert.Equal(0, Tikv.Get(cluster.Nodes[0].System).ResponseMemory.Bytes);
    }

    [Fact]
    public async Task Timestamps_increase_on_the_other_nodes_after_the_node_of_PD_stops()
    {
        await using var cluster = await TikvTestCluster.StartAsync(new() { Nodes = 3 });
        var pd = PdSingleton.NodeOf("", AkkaCluster.Get(cluster.Nodes[0].System).State)!.Address;
        var byRunsPd = cluster.Nodes.ToLookup(node => AkkaCluster.Get(node.System).SelfAddress == pd);
        var before = await TimestampsAsync();
        await byRunsPd[true].Single().StopAsync();
        Assert.All(await TimestampsAsync(), timestamp => Assert.True(timestamp > before.Max()));

        Task<ulong[]> TimestampsAsync() =>
            Task.WhenAll(
                byRunsPd[false].Select(async node => (await node.Client.Transactions.SnapshotAsync()).Timestamp)
            );
    }

    private static Task<TikvTestCluster> StartAsync(Action<TikvNodeOptions> configure) =>
        TikvTestCluster
            .StartAsync(new TikvTestClusterOptions { ConfigureNode = configure })
            .WaitAsync(TestApplication.Timeout);
}

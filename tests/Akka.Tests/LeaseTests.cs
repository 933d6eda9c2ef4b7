using Akka.Actor;
using Akka.Cluster;
using Akka.Cluster.Hosting;
using Akka.Cluster.Hosting.SBR;
using Akka.Cluster.Sharding;
using Akka.Coordination;
using Akka.Hosting;
using Akka.Remote;
using Akka.Remote.Hosting;
using Akka.Remote.Transport;
using TiKvActors.Client;
using TiKvActors.Coordination;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Akka.Tests;

[Collection(nameof(SharedCluster))]
public sealed class LeaseTests(SharedCluster shared)
{
    private readonly TikvLeaseOptions _lease = new()
    {
        ConnectionString = shared.Cluster.ConnectionString,
        KeyPrefix = $"{Guid.NewGuid()}/",
        LeaseDuration = TimeSpan.FromSeconds(12),
    };

    [Fact]
    public async Task Lease_has_one_owner_and_reports_its_loss()
    {
        await using var app = await Application.StartAsync(akka => akka.WithTikvLease(_lease));
        var ada = LeaseOf(app, "ada");
        var grace = LeaseOf(app, "grace");
        var lost = new TaskCompletionSource<Exception>();
        Assert.Equal((true, true, false), (await ada.Acquire(), await ada.Acquire(), await grace.Acquire()));
        Assert.True(await grace.Release() && ada.CheckLease());
        Assert.All(await Task.WhenAll(ada.Release(), ada.Acquire(), ada.Release()), Assert.True);
        Assert.True(await grace.Acquire(lost.SetResult) && !ada.CheckLease());

        await shared.Cluster.Client.Transactions.RunAsync(transaction =>
            transaction.DeleteAsync($"{_lease.KeyPrefix}name")
        );
        Assert.IsType<LeaseException>(await lost.Task.WaitAsync(Application.Timeout));
        Assert.True(!grace.CheckLease() && await grace.Acquire());
    }

    [Fact]
    public async Task Unreachable_store_is_an_error_and_not_a_refusal()
    {
        await using var app = await Application.StartAsync(akka =>
            akka.WithTikvLease(new() { ConnectionString = "127.0.0.1:1" })
        );
        await Assert.ThrowsAnyAsync<LeaseException>(LeaseOf(app, "ada").Acquire);
    }

    [Fact]
    public async Task Singleton_and_shard_run_in_only_one_of_two_clusters_of_the_same_name()
    {
        await using var second = await StartNodeAsync(AddActors);
        Task<string[]> waiting;
        await using (var first = await StartNodeAsync(AddActors))
        {
            await JoinAsync(first, first);
            await AskBothAsync(first);
            using var records = await shared.Cluster.Client.Transactions.SnapshotAsync();
            Assert.Equal(
                2,
                await records.ScanPrefixAsync(_lease.KeyPrefix!).CountAsync(r => !r.KeyString.Contains("Coordinator"))
            );
            await JoinAsync(second, second);
            waiting = AskBothAsync(second);
            await Assert.ThrowsAsync<TimeoutException>(() => waiting.WaitAsync(TimeSpan.FromSeconds(3)));
        }

        await waiting;

        void AddActors(AkkaConfigurationBuilder akka) =>
            akka.WithSingleton<Echo>("echo", Props.Create<Echo>(), new() { LeaseImplementation = _lease })
                .WithShardRegion<ShardRegion>(
                    "echoes",
                    _ => Props.Create<Echo>(),
                    HashCodeMessageExtractor.Create(1, _ => "id"),
                    new ShardOptions { LeaseImplementation = _lease, StateStoreMode = StateStoreMode.DData }
                );

        static Task<string[]> AskBothAsync(Application app) =>
            Task.WhenAll(
                ActorRegistry.For(app.System).Get<Echo>().Ask<string>("hello", Application.Timeout),
                ActorRegistry.For(app.System).Get<ShardRegion>().Ask<string>("hello", Application.Timeout)
            );
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Split_brain_resolver_keeps_the_side_that_gets_the_lease()
    {
        await using var first = await StartNodeAsync(AllowPartitions);
        await using var second = await StartNodeAsync(AllowPartitions);
        await JoinAsync(first, first);
        await JoinAsync(second, first);
        var transport = ((IRemoteActorRefProvider)((ExtendedActorSystem)first.System).Provider).Transport;
        await transport.ManagementCommand(
            new SetThrottle(
                AkkaCluster.Get(second.System).SelfAddress,
                ThrottleTransportAdapter.Direction.Both,
                Blackhole.Instance
            )
        );

        var ended = await Task.WhenAny(first.System.WhenTerminated, second.System.WhenTerminated)
            .WaitAsync(Application.Timeout);
        var survivor = AkkaCluster.Get(ended == first.System.WhenTerminated ? second.System : first.System);
        await Eventually.TrueAsync(
            () => survivor.State.Members is [{ Status: MemberStatus.Up }],
            "a cluster of the survivor"
        );
        using var records = await shared.Cluster.Client.Transactions.SnapshotAsync();
        Assert.Contains(
            $":{survivor.SelfAddress.Port}\"",
            (await records.ScanPrefixAsync(_lease.KeyPrefix!).SingleAsync()).ValueString
        );

        static void AllowPartitions(AkkaConfigurationBuilder akka) =>
            akka.AddHocon(
                "akka.remote.dot-netty.tcp.applied-adapters = [trttl]\n"
                    + "akka.cluster.split-brain-resolver.stable-after = 5s",
                HoconAddMode.Prepend
            );
    }

    private static Lease LeaseOf(Application app, string owner) =>
        LeaseProvider.Get(app.System).GetLease("name", TikvLease.ConfigPath, owner);

    private static Task JoinAsync(Application node, Application seed) =>
        AkkaCluster.Get(node.System).JoinAsync(AkkaCluster.Get(seed.System).SelfAddress).WaitAsync(Application.Timeout);

    private Task<Application> StartNodeAsync(Action<AkkaConfigurationBuilder> configure) =>
        Application.StartAsync(akka =>
            configure(
                akka.WithRemoting("127.0.0.1", 0)
                    .WithTikvLease(_lease)
                    .WithClustering(
                        new ClusterOptions
                        {
                            SplitBrainResolver = new LeaseMajorityOption { LeaseImplementation = _lease },
                        }
                    )
            )
        );

    private sealed class Echo : UntypedActor
    {
        protected override void OnReceive(object message) => Sender.Tell(message);
    }
}

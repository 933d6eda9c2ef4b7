using Akka.Actor;
using Akka.Cluster.Tools.Client;
using Akka.Cluster.Tools.PublishSubscribe;
using Akka.Configuration;
using TiKvActors.ActorProtocol;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Hosting.Tests;

/// <summary>Uses the actor protocol through Akka's <see cref="ClusterClient"/>.</summary>
[Collection<SharedPlayground>]
public sealed class ClusterClientTests(SharedPlayground cluster)
{
    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(60);

    [Theory]
    [InlineData("on")]
    [InlineData("off")]
    public async Task Cluster_client_carries_raw_requests_transactions_and_watches_but_no_poison_pill(string legacy)
    {
        var config = ConfigurationFactory.ParseString(
            $$"""
            akka { loglevel = ERROR, actor.provider = remote, cluster.client.use-legacy-serialization = {{legacy}} }
            akka.remote.dot-netty.tcp { hostname = 127.0.0.1, port = 0 }
            """
        );
        var contact = cluster.ActorAddress;
        var timeout = _timeout;
        // begin
        var system = ActorSystem.Create(
            "shop",
            config
                .WithFallback(TikvActorProtocol.Config)
                .WithFallback(ClusterClientReceptionist.DefaultConfig())
                .WithFallback(DistributedPubSub.DefaultConfig())
        );
        var receptionist = ActorPath.Parse($"akka.tcp://tikv@{contact}/system/receptionist");
        var client = system.ActorOf(
            ClusterClient.Props(ClusterClientSettings.Create(system).WithInitialContacts([receptionist]))
        );

        var request = new RawRequests().Put("vegetable:leek", "green");
        var put = await client.Ask<RawPutResponse>(
            new ClusterClient.Send("/user/tikv/kv", request, localAffinity: true),
            timeout
        );
        // end
        Assert.Equal((null, ""), (put.RegionError, put.Error));

        client.Tell(
            new ClusterClient.Send("/user/tikv/txn", PoisonPill.Instance, localAffinity: true),
            ActorRefs.NoSender
        );
        var transaction = new TxnRequests();
        transaction.Observe(await AskAsync<TxnBeginResponse>(transaction.Begin()));
        Assert.Null((await AskAsync<TxnPutResponse>(transaction.Put($"through:{legacy}", "a client"))).Error);
        Assert.Null((await AskAsync<TxnCommitResponse>(transaction.Commit())).Error);

        using (var subscriber = Inbox.Create(system))
        {
            var subscription = WatchRequests.Prefix($"through:{legacy}");
            subscription.CurrentValues = true;
            subscriber.Send(client, new ClusterClient.Send("/user/tikv/watch", subscription, localAffinity: true));
            var first = Assert.IsType<ChangeBatch>(await subscriber.ReceiveAsync(timeout));
            var next = WatchRequests.Next(first);
            subscriber.Send(client, new ClusterClient.Send("/user/tikv/watch", next, localAffinity: true));
            var second = Assert.IsType<ChangeBatch>(await subscriber.ReceiveAsync(timeout));
            var changes = first.Updates.Concat(second.Updates).SelectMany(update => update.Changes);
            Assert.Equal("a client", Assert.Single(changes).Value.ToStringUtf8());
        }

        await system.Terminate();

        Task<T> AskAsync<T>(object message) =>
            client.Ask<T>(new ClusterClient.Send("/user/tikv/txn", message, localAffinity: true), timeout);
    }
}

using Akka.Actor;
using Google.Protobuf;
using TiKvActors.Actors.Stores;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Client;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Actors.Tests.Requests;

/// <summary>
/// An API v1 cluster has either raw or transactional keys. The first write decides which, permanently and for all
/// stores.
/// </summary>
public sealed class KeyKindTests
{
    private static readonly ByteString _key = ByteString.CopyFromUtf8("key");

    [Fact]
    public async Task Store_responds_to_every_gateway_that_waits_for_the_kind_of_keys()
    {
        await using var cluster = await TestCluster.StartAsync(1, "tikv.pd.api-version = v1");
        var node = (await cluster.LeaderOfAsync("a")).Node;
        IActorRef[] gateways = [node.Tikv.Gateway!, node.System.DeadLetters];

        var responses = await Task.WhenAll(
            gateways.Select(gateway =>
                node.Tikv.Store!.Actor.Ask<KeyKindRecorder.Known>(
                    new KeyKindRecorder.Choose(KeyKind.Raw, gateway),
                    TimeSpan.FromSeconds(60)
                )
            )
        );

        Assert.All(responses, response => Assert.Equal(KeyKind.Raw, response.Kind));
    }

    /// <summary>
    /// Two followers get the first writes, one with a raw key and one with a transactional key. Only one of them can
    /// decide the kind of keys. That write is then refused with NotLeader, because a follower got it, and the other one
    /// because of its kind of keys.
    /// </summary>
    [Fact]
    public async Task First_write_decides_between_raw_and_transactional_keys_when_two_clients_race()
    {
        await using var cluster = await TestCluster.StartAsync(3, "tikv.pd.api-version = v1");
        await cluster.AllReplicasAreEqualAsync();
        var leader = (await cluster.LeaderOfAsync("a")).Node;
        var others = cluster.Nodes.Where(n => n != leader).ToList();
        var raw = AskPeerAsync<RawPutResponse>(cluster, others[0], new RawPutRequest { Key = _key, Value = _key });
        var txn = AskPeerAsync<PrewriteResponse>(cluster, others[1], Prewrite());
        var rawAnswer = await raw;
        var txnAnswer = await txn;

        var isRaw = rawAnswer.RegionError is not null;
        Assert.Equal(isRaw, txnAnswer.RegionError is null);
        Assert.NotNull((isRaw ? rawAnswer.RegionError : txnAnswer.RegionError)!.NotLeader);
        Assert.Contains(
            isRaw
                ? "this cluster of API mode v1 stores only raw keys"
                : "this cluster of API mode v1 stores only transactional keys",
            isRaw ? txnAnswer.Errors.Single().Abort : rawAnswer.Error
        );
        await OneKindIsServedAsync(cluster, isRaw);

        await cluster.StopAsync();
        cluster.Start();
        await OneKindIsServedAsync(cluster, isRaw);
    }

    /// <summary>
    /// Once stores have heard of the first write elsewhere, they refuse reads of the other kind, even if they have no
    /// data yet.
    /// </summary>
    [Fact]
    public async Task Cluster_with_transactional_keys_refuses_raw_requests_and_splits_at_transactional_keys()
    {
        await using var cluster = await TestCluster.StartAsync(3, "tikv.pd.api-version = v1");
        var endpoint = $"127.0.0.1:{cluster.Node(1).Port}";
        await using var first = await ActorClient.ConnectAsync(endpoint);
        var raw = first.Raw;
        // A read does not decide which kind of keys the cluster has.
        Assert.Null(await raw.GetAsync("key"u8.ToArray()));
        await using (var tikv = await ActorClient.ConnectAsync(endpoint))
        {
            var transactions = tikv.Transactions;
            await transactions.RunAsync(async t => await t.PutAsync("key"u8.ToArray(), "value"u8.ToArray()));
            await Eventually.TrueAsync(
                () => cluster.Nodes.All(n => n.Tikv.Engines!.KeyKind == KeyKind.Transactional),
                "all stores know which keys there are"
            );
            foreach (
                var refused in new Func<Task>[]
                {
                    () => raw.GetAsync("key"u8.ToArray()),
                    () => raw.PutAsync("key"u8.ToArray(), "raw"u8.ToArray()),
                }
            )
                Assert.Contains("refuses raw requests", (await Assert.ThrowsAnyAsync<TikvException>(refused)).Message);

            var admin = tikv.Admin;
            // The client connected before the first write.
            Assert.Equal("m"u8.ToArray(), (await admin.Regions.SplitAsync(["m"u8.ToArray()], KeyKind.Raw))[1].StartKey);
            // PD learns of the split from the leader's heartbeat, which may come after the client's response.
            await Eventually.TrueAsync(
                async () =>
                    (await admin.Regions.ListAsync())
                        .Select(r => System.Text.Encoding.UTF8.GetString(r.StartKey))
                        .SequenceEqual(["", "m"]),
                "PD knows both parts"
            );
            await transactions.RunAsync(async t => await t.PutAsync("z"u8.ToArray(), "behind the split"u8.ToArray()));
            Assert.NotNull(await (await transactions.SnapshotAsync()).GetAsync("z"u8.ToArray()));
        }
    }

    private static async Task OneKindIsServedAsync(TestCluster cluster, bool isRaw)
    {
        var leader = (await cluster.LeaderOfAsync("a")).Node;
        var put = await AskPeerAsync<RawPutResponse>(cluster, leader, new RawPutRequest { Key = _key, Value = _key });
        var got = await AskPeerAsync<GetResponse>(
            cluster,
            leader,
            new GetRequest { Key = _key, Version = ulong.MaxValue }
        );
        Assert.Equal((isRaw, isRaw), (put.Error.Length == 0, got.Error is { Abort.Length: > 0 }));
        var prewritten = await AskPeerAsync<PrewriteResponse>(cluster, leader, Prewrite());
        Assert.Equal(!isRaw, prewritten.Errors.Count == 0);
    }

    /// <summary>Sends a request to the peer on the given node, whether it leads the region or not.</summary>
    private static async Task<T> AskPeerAsync<T>(TestCluster cluster, TestNode node, IRegionRequest request)
        where T : class, IRegionResponse
    {
        var peer = await Eventually.NotNullAsync(
            async () => (await node.PeersAsync()).SingleOrDefault(),
            "the peer has started"
        );
        request.Context = peer.NewContext(APIVersion.V1);
        // Retry the request: if the node has just restarted, there may be no connection to it yet.
        return await Eventually.NotNullAsync(
            () => cluster.Client.AskAsync<T>(node, request),
            $"node {node.Number} answers {request}"
        );
    }

    private static PrewriteRequest Prewrite() =>
        new()
        {
            Mutations =
            {
                new Mutation
                {
                    Op = Op.Put,
                    Key = _key,
                    Value = _key,
                },
            },
            PrimaryLock = _key,
            StartVersion = 10,
            LockTtl = 3000,
        };
}

using System.Text;
using Google.Protobuf;
using Grpc.Core;
using Grpc.Net.Client;
using TiKvActors.Client;
using TiKvActors.Protocol;

namespace TiKvActors.Faults.Disasters;

/// <summary>
/// Follows the procedures of docs/operating/recovery.md for nodes that have lost data, and for the loss of most
/// nodes.
/// </summary>
[Trait("Tier", "Full")]
public sealed class DisasterTests(ITestOutputHelper print) : IDisposable
{
    /// <summary>PD accepts that a store is destroyed after 3 s of silence, instead of 20 s.</summary>
    internal const string Impatient =
        "--set tikv.pd.store-disconnect-time=3s --set tikv.store.pd-heartbeat-interval=500ms";

    private readonly TemporaryDirectory _root = new();

    public void Dispose() => _root.Dispose();

    [Fact]
    public async Task Node_whose_logs_were_deleted_does_not_start_and_is_replaced_without_losing_a_write()
    {
        await using var cluster = NewCluster(4);
        await cluster.StartAsync(0, 1, 2);
        var stores = await StoreIdsAsync(cluster, 3);
        await StopAsync(cluster, 1);
        await cluster.RunAsync("raw", "put", "key", "acknowledged");
        await StopAsync(cluster, 0, 2);

        foreach (var log in Directory.GetFiles(DirectoryOf(2), "*.log", SearchOption.AllDirectories))
            File.Delete(log);
        cluster.Launch(1);
        await AssertEndsAsync(cluster.Launch(2), "durable writes are missing");

        await cluster.Launch(0).ReadyAsync();
        Assert.Equal("acknowledged", await cluster.RunAsync("raw", "get", "key"));
        await SucceedsAsync(cluster, "ctl", "store", "remove", $"{stores[2]}", "--force");
        await cluster.StartAsync(3);
        await cluster.RunAsync("ctl", "member", "replace", "3", "4", cluster.AddressOf(3));
        await HasReplicasAsync(cluster, 3, stores[2]);
    }

    [Fact]
    public async Task Node_on_an_older_copy_of_its_directory_ends_when_it_meets_a_node_that_knows_better_and_never_starts_again()
    {
        await using var cluster = NewCluster(3);
        await cluster.StartAsync(0, 1, 2);
        await StopAsync(cluster, 2);
        TemporaryDirectory.Copy(DirectoryOf(2), _root.File("backup"));
        await cluster.StartAsync(2);
        await StopAsync(cluster, 1);
        await cluster.RunAsync("raw", "put", "key", "acknowledged");
        await StopAsync(cluster, 0, 2);

        Directory.Delete(DirectoryOf(2), recursive: true);
        Directory.Move(_root.File("backup"), DirectoryOf(2));
        cluster.Launch(0);
        await AssertEndsAsync(cluster.Launch(2), "lacks writes that it has acknowledged");
        Assert.DoesNotContain("StaleDirectoryException", cluster[2].Output);
        await StopAsync(cluster, 0);
        await AssertEndsAsync(cluster.Launch(2), "lacks writes that it has acknowledged");

        await cluster.StartAsync(0, 1);
        Assert.Equal("acknowledged", await cluster.RunAsync("raw", "get", "key"));
    }

    [Fact]
    public async Task Survivor_of_three_nodes_gets_all_keys_back_refuses_the_lost_nodes_and_grows_again()
    {
        await using var cluster = NewCluster(5);
        await cluster.StartAsync(0, 1, 2);
        var stores = await StoreIdsAsync(cluster, 3);
        await StopAsync(cluster, 2);
        var (exitCode, _, error) = await cluster.TryAsync(
            "ctl",
            "unsafe",
            "reset-pd",
            "--data",
            DirectoryOf(2),
            "--yes"
        );
        Assert.True(exitCode == 1 && error.Contains("so PD has a majority", StringComparison.Ordinal), error);
        // Without node 1, the survivor has to acknowledge every write.
        await cluster.StartAsync(2);
        await cluster[1].KillAsync();
        await cluster.RunAsync("ctl", "keyspace", "create", "shop");
        var before = await FillAsync(cluster.Endpoints);
        var cursor = await FirstCursorAsync(cluster.Endpoints);
        await cluster[0].KillAsync();
        await cluster[2].KillAsync();

        // The second run is that of an operator who doesn't know whether the first one has finished.
        for (var run = 0; run < 2; run++)
        {
            Assert.Equal(
                $"member 3@{cluster.AddressOf(2)} is now the only member of PD",
                await cluster.RunAsync(
                    "ctl",
                    "unsafe",
                    "reset-pd",
                    "--data",
                    DirectoryOf(2),
                    "--yes",
                    "--skip-seconds",
                    "1"
                )
            );
        }

        cluster.Launch(2, join: string.Join(',', new[] { 2, 3, 4 }.Select(cluster.AddressOf)));
        await SucceedsAsync(cluster, "ctl", "unsafe", "recover", $"{stores[0]}", $"{stores[1]}", "--yes");
        await AssertIntactAsync(cluster.Endpoints, before);
        Assert.Contains("shop", await cluster.RunAsync("ctl", "keyspace", "list"));
        await AssertNewHistoryAsync(cluster.PdOf(2), cursor);

        // Together, the lost nodes have a majority of everything as they know it.
        await Task.WhenAll(
            new[] { 0, 1 }.Select(node => AssertEndsAsync(cluster.Launch(node), "has been removed from cluster"))
        );
        await AssertIntactAsync(cluster.Endpoints, before);

        await cluster.StartAsync(3, 4);
        await HasReplicasAsync(cluster, 3, stores[0], stores[1]);
        await cluster[2].KillAsync();
        await AssertIntactAsync($"{cluster.PdOf(3)},{cluster.PdOf(4)}", before);
    }

    [Fact]
    public async Task Learners_in_a_second_site_take_over_when_all_voters_are_lost()
    {
        await using var cluster = NewCluster(4);
        await Task.WhenAll(
            Enumerable
                .Range(0, 4)
                .Select(n =>
                    cluster
                        .Launch(
                            n,
                            n switch
                            {
                                2 => "--site b",
                                3 => "--site a --role store",
                                _ => "--site a",
                            }
                        )
                        .ReadyAsync()
                )
        );
        var stores = await StoreIdsAsync(cluster, 4);
        var before = await FillAsync(cluster.Endpoints);
        Assert.Contains(
            "could stop PD and",
            await cluster.RunAsync("ctl", "site", "set", "a", "b", "--survive", "node")
        );
        await using (var tikv = await TikvClient.ConnectAsync(cluster.Endpoints))
        {
            await Eventually.TrueAsync(
                async () =>
                    (await tikv.Admin.Regions.CheckAsync()).Problems.All(p =>
                        p.Regions == 0 || p.Problem == Protocol.RegionProblem.EmptyRegion
                    ),
                "the learners have caught up"
            );
        }

        await StopAsync(cluster, 2);
        await Task.WhenAll(cluster[0].KillAsync(), cluster[1].KillAsync(), cluster[3].KillAsync());
        await cluster.RunAsync("ctl", "unsafe", "reset-pd", "--data", DirectoryOf(2), "--yes");
        cluster.Launch(2, "--site b");
        var told = await SucceedsAsync(
            cluster,
            "ctl",
            "unsafe",
            "recover",
            $"{stores[0]}",
            $"{stores[1]}",
            $"{stores[3]}",
            "--yes"
        );
        Assert.Contains("A learner's copy takes over", told);
        Assert.Matches($@"store {stores[0]}: 20\d\d-", told);
        await AssertIntactAsync(cluster.PdOf(2), before);
    }

    [Fact]
    public async Task One_PD_continues_if_two_survivors_were_reset()
    {
        await using var cluster = NewCluster(3);
        await cluster.StartAsync(0, 1, 2);
        var before = await FillAsync(cluster.Endpoints);
        await StopAsync(cluster, 0);
        await StopAsync(cluster, 1, 2);
        foreach (var node in new[] { 1, 2 })
            await cluster.RunAsync("ctl", "unsafe", "reset-pd", "--data", DirectoryOf(node), "--yes");

        cluster.Launch(2);
        await AssertEndsAsync(cluster.Launch(1), "PD was reset both on this node and on member 3");
        foreach (var file in new[] { "meta", "members" })
            File.Delete(Path.Combine(DirectoryOf(1), file));
        await Task.WhenAll(
            cluster.Launch(1, "--role store", cluster.AddressOf(2)).ReadyAsync(),
            cluster[2].ReadyAsync()
        );
        await AssertIntactAsync(cluster.PdOf(2), before);
    }

    [Fact]
    public async Task Store_bootstraps_a_new_PD_when_no_PD_node_is_left_and_the_old_PD_is_refused()
    {
        await using var cluster = new ServerCluster(4, print)
        {
            Root = _root.Path,
            Members = 1,
            Settings = $"{Impatient} --set tikv.pd.initial-stores=3",
        };
        await Task.WhenAll(
            Enumerable.Range(0, 4).Select(n => cluster.Launch(n, n == 0 ? "--role pd" : "--role store").ReadyAsync())
        );
        // After a membership change, the table in the stores' directories has a revision.
        await cluster.RunAsync("ctl", "member", "add", "9", "127.0.0.1:1", "--no-wait");
        var stores = await StoreIdsAsync(cluster, 4);
        await cluster.RunAsync("ctl", "keyspace", "create", "shop");
        await cluster.RunAsync("raw", "put", "pear", "40", "--keyspace=shop");
        await Eventually.TrueAsync(
            async () => (await cluster.RunAsync("ctl", "region", "list")).Contains(" 1 raw"),
            "the keyspace has a region of its own"
        );
        var before = await FillAsync(cluster.Endpoints);
        await Task.WhenAll(cluster[0].KillAsync(), cluster[3].KillAsync());
        await Task.WhenAll(cluster[1].KillAsync(), cluster[2].KillAsync());

        var survivor = cluster.AddressOf(1);
        Assert.Equal(
            $"member 101@{survivor} is now the only member of PD",
            await cluster.RunAsync("ctl", "unsafe", "reset-pd", "--data", DirectoryOf(1), "--yes")
        );

        await Task.WhenAll(cluster.StartAsync(1), cluster.Launch(2, "--role store", survivor).ReadyAsync());
        await AssertIntactAsync(cluster.PdOf(1), before);
        await using (var tikv = await TikvClient.ConnectAsync(cluster.PdOf(1)))
        {
            Assert.Equal(3, (int)(await tikv.Admin.Stores.GetReplicationAsync()).Replicas);
            Assert.Contains(stores[3], (await tikv.Admin.Stores.ListAsync()).Select(s => s.Id));
            var refusal = await Assert.ThrowsAsync<ServerErrorException>(() =>
                tikv.Admin.Keyspaces.CreateAsync("blog")
            );
            Assert.Contains("ids up to 1 may have data", refusal.Message);
            await tikv.Admin.Keyspaces.CreateWithIdAsync("shop", id: 1, default);
            Assert.Equal(2u, (await tikv.Admin.Keyspaces.CreateAsync("blog")).Id);
            await using var shop = new TikvClient($"{cluster.PdOf(1)},keyspace=shop");
            Assert.Equal("40"u8.ToArray(), await shop.Raw.GetAsync("pear"));
        }

        await AssertEndsAsync(cluster.Launch(0, "--role pd"), "a meta group that was declared lost");
        await AssertIntactAsync(cluster.PdOf(1), before);
    }

    private static async Task<WatchCursor?> FirstCursorAsync(string endpoints, WatchCursor? from = null)
    {
        await using var client = await TikvClient.ConnectAsync(endpoints);
        await using var watch = new TestWatch(client, new WatchOptions { From = from });
        return (await watch.UntilAsync(update => update.Kind == UpdateKind.Progress)).Cursor;
    }

    /// <summary>Checks that neither a cursor nor a revision of etcd from before a recovery is accepted.</summary>
    private static async Task AssertNewHistoryAsync(string endpoint, WatchCursor? before)
    {
        var lost = await Assert.ThrowsAsync<HistoryLostException>(() => FirstCursorAsync(endpoint, before));
        Assert.Contains("unsafe recovery", lost.Message);
        Assert.NotNull(await FirstCursorAsync(endpoint, await FirstCursorAsync(endpoint)));

        using var channel = GrpcChannel.ForAddress($"http://{endpoint}");
        var etcd = new Protocol.Etcdserverpb.KV.KVClient(channel);
        var key = ByteString.CopyFromUtf8("k");
        await etcd.PutAsync(new() { Key = key });
        var refusal = await Assert.ThrowsAsync<RpcException>(async () =>
            await etcd.RangeAsync(new() { Key = key, Revision = 2 })
        );
        Assert.Contains("compacted", refusal.Message);
    }

    private ServerCluster NewCluster(int nodes) => new(nodes, print) { Root = _root.Path, Settings = Impatient };

    private string DirectoryOf(int node) => _root.File($"node-{node}");

    private static async Task StopAsync(ServerCluster cluster, params int[] nodes) =>
        Assert.All(await Task.WhenAll(nodes.Select(n => cluster[n].TerminateAsync())), status =>
            Assert.Equal(0, status)
        );

    private static async Task AssertEndsAsync(TkvProcess node, string reason)
    {
        Assert.True(await node.ExitAsync() == 1, node.Output);
        Assert.Contains(
            reason,
            node.Output.Split('\n').Single(line => line.StartsWith("tkv:", StringComparison.Ordinal))
        );
    }

    /// <summary>Repeats a command that PD refuses until a store has been unresponsive for long enough.</summary>
    private static async Task<string> SucceedsAsync(ServerCluster cluster, params string[] arguments)
    {
        var last = (ExitCode: 0, Output: "", Error: "");
        await Eventually.TrueAsync(
            async () => (last = await cluster.TryAsync(arguments)).ExitCode == 0,
            () => last.Error
        );
        return last.Error;
    }

    /// <returns>The id of each node's store; 0 for a node without one.</returns>
    private static async Task<ulong[]> StoreIdsAsync(ServerCluster cluster, int nodes)
    {
        await using var tikv = await TikvClient.ConnectAsync(cluster.Endpoints);
        var stores = await tikv.Admin.Stores.ListAsync();
        return
        [
            .. Enumerable
                .Range(0, nodes)
                .Select(n => stores.FirstOrDefault(s => s.Address == cluster.StoreOf(n))?.Id ?? 0),
        ];
    }

    private static async Task HasReplicasAsync(ServerCluster cluster, int replicas, params ulong[] lostStores)
    {
        await using var tikv = await TikvClient.ConnectAsync(cluster.Endpoints);
        await Eventually.TrueAsync(
            async () =>
                (await tikv.Admin.Regions.ListAsync()).All(r =>
                    r.Region.Peers.Count == replicas
                    && r.Region.Peers.All(p =>
                        p.Role == Protocol.Metapb.PeerRole.Voter && !lostStores.Contains(p.StoreId)
                    )
                ),
            $"every region has {replicas} voters on living stores"
        );
    }

    /// <summary>Writes a raw and a transactional key.</summary>
    private static async Task<(ulong Timestamp, ulong HighestId)> FillAsync(string endpoints)
    {
        await using var tikv = await TikvClient.ConnectAsync(endpoints);
        await tikv.Admin.Regions.SplitAsync(["m"u8.ToArray()], KeyKind.Raw);
        await tikv.Raw.PutAsync("raw"u8.ToArray(), "1"u8.ToArray());
        await tikv.Transactions.RunAsync(t => t.PutAsync("txn"u8.ToArray(), "2"u8.ToArray()));
        var regions = await tikv.Admin.Regions.ListAsync();
        return (await tikv.Admin.GetTimestampAsync(), regions.SelectMany(r => r.Region.Peers).Max(p => p.Id));
    }

    private static async Task AssertIntactAsync(string endpoints, (ulong Timestamp, ulong HighestId) before)
    {
        await using var tikv = await TikvClient.ConnectAsync(endpoints);
        Assert.Equal("1", Encoding.UTF8.GetString((await tikv.Raw.GetAsync("raw"u8.ToArray()))!));
        Assert.True(await tikv.Admin.GetTimestampAsync() > before.Timestamp);
        await tikv.Transactions.RunAsync(async t =>
        {
            Assert.Equal("2", Encoding.UTF8.GetString((await t.GetAsync("txn"u8.ToArray()))!));
            await t.PutAsync("later"u8.ToArray(), "3"u8.ToArray());
        });
        var parts = await tikv.Admin.Regions.SplitAsync(
            [Encoding.UTF8.GetBytes($"split {Guid.NewGuid()}")],
            KeyKind.Raw
        );
        Assert.True(parts.Max(p => p.Region.Id) > before.HighestId + 1_000_000);
    }
}

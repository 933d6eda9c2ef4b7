using TiKvActors.Client;
using Xunit.Abstractions;

namespace TiKvActors.Faults.Upgrades;

/// <summary>Starts servers on the data directories that golden/README.md describes.</summary>
public class GoldenServerTests(ITestOutputHelper print)
{
    private const ulong ClusterId = 9217462153872319531;
    private const ulong LastTimestamp = 471544556410896384;

    [Fact]
    public async Task Server_recovers_from_a_golden_directory_with_a_snapshot_of_PD()
    {
        using var root = CopyGolden("one-node");
        await using var cluster = new ServerCluster(1, print) { Root = root.Path };
        await cluster.StartAsync(0);
        await using var tikv = await TikvClient.ConnectAsync(cluster.Endpoints);
        Assert.Equal(ClusterId, tikv.Admin.ClusterId);
        Assert.InRange(await tikv.Admin.GetTimestampAsync(), LastTimestamp + 1, ulong.MaxValue);
        Assert.Equal(cluster.StoreOf(0), Assert.Single(await tikv.Admin.Stores.ListAsync()).Address);
        await HasTheKeysAsync(cluster, tikv);

        await cluster[0].KillAsync();
        await cluster.StartAsync(0);
        Assert.Equal("new", await cluster.RunAsync("raw", "get", "a"));
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Golden_cluster_keeps_its_keys_grants_limits_and_hold()
    {
        using var root = CopyGolden("three-nodes");
        await using var cluster = new ServerCluster(3, print) { Root = root.Path };
        await cluster.StartAsync(0, 1, 2);
        await using var tikv = await TikvClient.ConnectAsync(cluster.Endpoints);
        await HasTheKeysAsync(cluster, tikv);
        Assert.Contains("shop-app write shop", await cluster.RunAsync("ctl", "user", "list"));
        Assert.Matches("shop +1000 +10 GiB", await cluster.RunAsync("ctl", "keyspace", "limit"));
        await Eventually.TrueAsync(
            async () => (await tikv.Admin.Nodes.ListAsync()).Versions is { Version: 1, IsHeld: true },
            "the version is still held"
        );
    }

    [Theory]
    [InlineData("format-1", "format version 1")]
    [InlineData("wide-ids", "wide keyspace ids")]
    public async Task Server_refuses_an_unsupported_directory_and_leaves_it_untouched(string name, string reason)
    {
        using var root = CopyGolden(name);
        var before = TemporaryDirectory.HashFiles(root.Path);
        await using var cluster = new ServerCluster(1, print) { Root = root.Path };

        var server = cluster.Launch(0);

        Assert.Equal(1, await server.ExitAsync());
        Assert.Contains($"was created by an unreleased build with {reason}", server.Output);
        Assert.Equal(before, TemporaryDirectory.HashFiles(root.Path));
    }

    /// <summary>
    /// Checks what the commands of golden/README.md have written, and that the cluster takes new writes.
    /// </summary>
    private static async Task HasTheKeysAsync(ServerCluster cluster, TikvClient tikv)
    {
        Assert.Equal("a\tfirst\nlasting\tdecades\nz\tsecond", await cluster.RunAsync("raw", "scan"));
        Assert.Equal("ada\t70\nzoe\t130", await cluster.RunAsync("txn", "scan"));
        Assert.Equal("pear", await cluster.RunAsync("raw", "get", "cart", "--keyspace", "shop"));
        Assert.Equal("paid", await cluster.RunAsync("txn", "get", "order", "--keyspace", "shop"));
        Assert.InRange(
            (await tikv.Raw.GetTtlAsync("lasting"))!.Value.Remaining!.Value,
            TimeSpan.FromDays(365),
            TimeSpan.MaxValue
        );
        Assert.Contains(await tikv.Admin.Regions.ListAsync(), r => r.StartKey.SequenceEqual("m"u8.ToArray()));
        await cluster.RunAsync("raw", "put", "a", "new");
        await cluster.RunAsync("txn", "put", "zoe", "new");
        Assert.Equal(
            ("new", "new"),
            (await cluster.RunAsync("raw", "get", "a"), await cluster.RunAsync("txn", "get", "zoe"))
        );
        await cluster.RunAsync("ctl", "region", "verify");
    }

    private static TemporaryDirectory CopyGolden(string name)
    {
        var copy = new TemporaryDirectory();
        TemporaryDirectory.Copy(Path.Combine(Checkout.Root, "tests/Faults/Upgrades/golden", name), copy.Path);
        return copy;
    }
}

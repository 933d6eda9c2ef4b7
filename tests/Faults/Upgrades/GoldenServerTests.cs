using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Protocol;
using Xunit.Abstractions;

namespace TiKvActors.Faults.Upgrades;

/// <summary>
/// Checks that this version can start with data of an earlier one. golden/meta-group is the data directory of a killed
/// <c>tkv server</c>, which was the only member of its meta group. It was written once, by
/// <code>TKV_WRITE_GOLDEN=1 dotnet test tests/Faults -c Release --filter GoldenServerTests</code>
/// Never write it again: a new format gets a directory of its own.
/// </summary>
public class GoldenServerTests(ITestOutputHelper print)
{
    private const ulong ClusterId = 1746488760223657167;
    private const ulong LastTimestamp = 471221363340214272;

    [Fact]
    public async Task Server_starts_with_the_meta_group_of_an_earlier_version()
    {
        if (Environment.GetEnvironmentVariable("TKV_WRITE_GOLDEN") == "1")
            await WriteAsync();
        using var root = new TemporaryDirectory();
        Copy(Golden("meta-group"), root.File("node-0"));
        await using var cluster = new ServerCluster(1, print) { Root = root.Path };
        await cluster.StartAsync(0);
        Assert.Equal("first", await cluster.RunAsync("raw", "get", "a"));
        Assert.Equal("second", await cluster.RunAsync("raw", "get", "z"));

        await using var tikv = await TikvClient.ConnectAsync(cluster.PdOf(0));
        var admin = tikv.Admin;
        Assert.Equal(ClusterId, tikv.Admin.ClusterId);
        Assert.InRange(await admin.GetTimestampAsync(), LastTimestamp + 1, ulong.MaxValue);
        Assert.Contains(await admin.Regions.ListAsync(), r => r.StartKey.SequenceEqual("m"u8.ToArray()));
        Assert.Equal(cluster.StoreOf(0), Assert.Single(await admin.Stores.ListAsync()).Address);
        Assert.Equal(KeyspaceState.Disabled, (await admin.Keyspaces.ListAsync()).Single(k => k.Name == "shop").State);
        var safe = await admin.Gc.GetStateAsync();
        Assert.Equal((10ul, 20ul), (safe.GcSafePoint, safe.TxnSafePoint));
        Assert.Equal(("backup", 30ul), safe.Barriers.Select(b => (b.BarrierId, b.BarrierTs)).Single());

        await cluster.RunAsync("raw", "put", "a", "new");
        await cluster[0].KillAsync();
        await cluster.StartAsync(0);
        Assert.Equal("new", await cluster.RunAsync("raw", "get", "a"));
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Cluster_of_the_last_build_without_cluster_versions_starts_after_a_full_stop()
    {
        using var root = new TemporaryDirectory();
        Copy(Golden("466d7af2"), root.Path);
        await using var cluster = new ServerCluster(3, print) { Root = root.Path };
        await cluster.StartAsync(0, 1, 2);
        await using var tikv = await TikvClient.ConnectAsync(cluster.Endpoints);
        await HasTheKeysAsync(cluster, tikv);
        await Eventually.TrueAsync(
            async () =>
                (await tikv.Admin.Nodes.ListAsync()).Versions is { Version: ClusterVersions.Newest } versions
                && versions.Nodes.Count(node => !node.IsSilent) == 3,
            "all nodes have reported their version"
        );
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Cluster_of_release_1_0_0_keeps_its_keys_grants_limits_and_hold()
    {
        using var root = new TemporaryDirectory();
        Copy(Golden("1.0.0"), root.Path);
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

    private async Task WriteAsync()
    {
        using var root = new TemporaryDirectory();
        await using var cluster = new ServerCluster(1, print) { Root = root.Path };
        await cluster.StartAsync(0);
        await cluster.RunAsync("raw", "put", "a", "first");
        await cluster.RunAsync("raw", "put", "z", "second");
        await cluster.RunAsync("ctl", "region", "split", "m");
        await using (var tikv = await TikvClient.ConnectAsync(cluster.PdOf(0)))
        {
            var admin = tikv.Admin;
            var keyspace = await admin.Keyspaces.CreateAsync("shop");
            await admin.Keyspaces.SetStateAsync(keyspace.Id, KeyspaceState.Disabled);
            await admin.Gc.AdvanceTxnSafePointAsync(20);
            await admin.Gc.AdvanceGcSafePointAsync(10);
            await admin.Gc.SetBarrierAsync("backup", 30, ttl: null);
            var last = await admin.GetTimestampAsync();
            print.WriteLine($"cluster {tikv.Admin.ClusterId}, last timestamp {last}");
        }

        await cluster[0].KillAsync();
        Copy(root.File("node-0"), Golden("meta-group"));
    }

    private static string Golden(string name) => Path.Combine(Checkout.Root, "tests/Faults/Upgrades/golden", name);

    /// <summary>
    /// Copies a directory without the files that only a running process needs, and those that RocksDB does not need.
    /// </summary>
    private static void Copy(string from, string to)
    {
        foreach (var file in Directory.GetFiles(from, "*", SearchOption.AllDirectories))
        {
            if (Path.GetFileName(file).Split('-', '.')[0] is "LOG" or "LOCK" or "OPTIONS" or "pid")
                continue;
            var copy = Path.Combine(to, Path.GetRelativePath(from, file));
            Directory.CreateDirectory(Path.GetDirectoryName(copy)!);
            File.Copy(file, copy);
        }
    }
}

using System.CommandLine;
using System.Text;
using TiKvActors.Client;
using TiKvActors.Host.Commands;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Storage;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Faults.Disasters;

/// <summary>
/// Follows the procedures "Repair replicas that differ" and "Replace a damaged store" in docs/operating/recovery.md.
/// </summary>
[Trait("Tier", "Full")]
public class ReplicaRepairTests(ITestOutputHelper print)
{
    private const int Rows = 2000;

    [Fact]
    public async Task Patrol_finds_replicas_that_differ_and_the_operator_keeps_the_odd_one()
    {
        using var data = new TemporaryDirectory();
        await using var playground = await PlaygroundProcess.StartAsync(
            $"--data \"{data.Path}\" --set tikv.pd.verify-interval=0"
        );
        await using var tikv = await TikvClient.ConnectAsync(playground.Endpoints);
        await tikv.Raw.PutAsync("key"u8.ToArray(), "value"u8.ToArray());
        await Eventually.TrueAsync(
            async () => (await CtlAsync("region", "verify")).ExitCode == 0,
            "all replicas have the key"
        );
        var region = (await tikv.Admin.Regions.GetByKeyAsync("key"u8.ToArray()))!.Region.Id;
        var stores = (await tikv.Admin.Stores.ListAsync())
            .OrderBy(s => s.Address, StringComparer.Ordinal)
            .Select(s => s.Id)
            .ToList();

        // Stores 2 and 3 lose the key, so the majority is wrong.
        foreach (var number in new[] { 2, 3 })
        {
            await playground.TypeAsync($"stop {number}");
            await playground.PrintsAsync($"node {number} is stopped");
            Delete(Path.Combine(data.Path, $"store-{number}"), "key"u8);
            await playground.TypeAsync($"start {number}");
            await playground.PrintsAsync($"node {number} is running");
        }

        Assert.Equal(0, (await CtlAsync("config", "set", "verify-interval", "200ms")).ExitCode);
        var finding = $"its replicas differ: stores {string.Join(", ", stores[1..].Order())} against store {stores[0]}";
        await playground.PrintsAsync($"TKA450 Region {region} has failed a verification, because {finding}");
        using var http = new HttpClient();
        Assert.Contains($"region {region}: {finding}", await http.GetStringAsync($"{playground.Management}/ready"));
        Assert.Matches(
            @"(?m)^tikv_pd_inconsistent_regions\{.*\} 1\b",
            await http.GetStringAsync($"{playground.Management}/metrics")
        );
        var check = await CtlAsync("region", "check");
        Assert.Equal(1, check.ExitCode);
        Assert.Matches($@"inconsistent-peer +1 +{region}\b", check.Output);
        var verify = await CtlAsync("region", "verify");
        Assert.Equal(1, verify.ExitCode);
        Assert.Contains($"region {region}: different", verify.Output);

        Assert.Equal(
            0,
            (await CtlAsync("region", "replace-replica", $"{region}", $"{stores[1]}", $"{stores[2]}")).ExitCode
        );
        await playground.PrintsAsync($"TKA451 Region {region} ");
        await Eventually.TrueAsync(
            async () => (await CtlAsync("region", "check")).ExitCode == 0,
            "the region has all replicas again"
        );
        var repaired = await tikv.Admin.Regions.VerifyAsync(region);
        Assert.Equal(RegionVerification.Types.Verdict.Equal, repaired.Verdict);
        Assert.Equal([1ul, 1, 1], repaired.Replicas.Select(r => r.Rows));
        Assert.Equal("value"u8.ToArray(), await tikv.Raw.GetAsync("key"u8.ToArray()));
        Assert.Equal(0, await playground.TerminateAsync());

        async Task<(int ExitCode, string Output)> CtlAsync(params string[] arguments)
        {
            using var output = new StringWriter();
            var exitCode = await Tkv.RunAsync(
                ["ctl", .. arguments, "--endpoint", playground.Endpoints],
                new InvocationConfiguration { Output = output, Error = output }
            );
            print.WriteLine($"ctl {string.Join(' ', arguments)}\n{output}");
            return (exitCode, output.ToString());
        }
    }

    [Fact]
    public async Task Export_succeeds_although_the_leader_has_a_damaged_block_and_the_store_can_be_replaced()
    {
        using var root = new TemporaryDirectory();
        await using var cluster = new ServerCluster(3, print)
        {
            Root = root.Path,
            Settings =
                "--set tikv.pd.schedulers=[] --set tikv.pd.verify-interval=0 --set tikv.pd.store-disconnect-time=5s "
                + "--set tikv.store.pd-heartbeat-interval=500ms --set tikv.store.region-heartbeat-interval=500ms",
        };
        await cluster.StartAsync(0, 1, 2);
        await using var tikv = await TikvClient.ConnectAsync(cluster.Endpoints);
        foreach (var share in Enumerable.Range(0, Rows).Chunk(200))
            await tikv.Raw.BatchPutAsync([
                .. share.Select(i => new RawKeyValue(Encoding.UTF8.GetBytes($"k{i:0000}"), new byte[1000])),
            ]);
        var export = await cluster.RunAsync("raw", "export");
        await Eventually.TrueAsync(
            async () => await SucceedsAsync("ctl", "region", "verify"),
            "all replicas have the rows"
        );
        var store = (await tikv.Admin.Stores.ListAsync()).Single(s => s.Address == cluster.StoreOf(2)).Id;
        var region = (await tikv.Admin.Regions.GetByKeyAsync("k0000"u8.ToArray()))!.Region;

        var directory = Path.Combine(root.Path, "node-2");
        Assert.Equal(0, await cluster[2].TerminateAsync());
        OverwriteBlock(directory);
        await cluster.StartAsync(2);
        await Eventually.TrueAsync(
            async () =>
                await SucceedsAsync("ctl", "region", "transfer-leader", $"{region.Id}", $"{store}")
                && (await tikv.Admin.Regions.GetAsync(region.Id))!.Leader?.StoreId == store,
            "the damaged replica leads"
        );
        Assert.Equal(export, await cluster.RunAsync("raw", "export"));

        // With three stores, the replica is replaced in place. The damaged file stays.
        await Eventually.TrueAsync(
            async () =>
                (await tikv.Admin.Regions.GetAsync(region.Id))!
                    .Region.Peers.Except(region.Peers)
                    .Any(p => p.StoreId == store) && await SucceedsAsync("ctl", "region", "check"),
            "the store has a new replica"
        );
        await cluster.RunAsync("ctl", "region", "verify");
        Assert.Contains("TKA150", cluster[2].Output);
        Assert.Contains("TKA250", cluster[2].Output);
        var (_, list, warnings) = await cluster.TryAsync("ctl", "store", "list");
        Assert.Contains("up (damaged)", list);
        Assert.Contains($"store {store} at {cluster.AddressOf(2)} has a damaged file and must be replaced", warnings);
        Assert.Contains("block checksum mismatch", await cluster.RunAsync("ctl", "store", "show", $"{store}"));

        Assert.Equal(0, await cluster[2].TerminateAsync());
        Directory.Delete(directory, recursive: true);
        await cluster.StartAsync(2);
        await Eventually.TrueAsync(() => SucceedsAsync("ctl", "region", "check"), "the new store has its replicas");
        await cluster.RunAsync("ctl", "region", "verify");
        Assert.Empty((await tikv.Admin.Stores.GetReplicationAsync()).Warnings);
        Assert.Equal(export, await cluster.RunAsync("raw", "export"));

        async Task<bool> SucceedsAsync(params string[] arguments) => (await cluster.TryAsync(arguments)).ExitCode == 0;
    }

    /// <summary>Deletes a raw key from a store that is stopped, behind the back of Raft.</summary>
    private static void Delete(string directory, ReadOnlySpan<byte> key)
    {
        var keys = new RawKeySpace(APIVersion.V2, KeyspaceId.Default);
        using var engines = StoreEngines.Open(directory);
        using var batch = engines.Data.NewBatch();
        batch.Delete(ColumnFamily.Default, keys.ToRegionKey(keys.ToRequestKey(key)).Span);
        engines.Data.Write(batch);
    }

    /// <summary>
    /// Overwrites 16 bytes in the largest SST file of a stopped store, beyond the rows that a new leader samples.
    /// </summary>
    private static void OverwriteBlock(string directory)
    {
        // RocksDB writes its log to SST files when it is opened.
        StoreEngines.Open(directory).Dispose();
        using var file = new DirectoryInfo(Path.Combine(directory, "data"))
            .GetFiles("*.sst")
            .MaxBy(f => f.Length)!
            .OpenWrite();
        file.Position = file.Length * 3 / 4;
        file.Write("sixteen bad byte"u8);
    }
}

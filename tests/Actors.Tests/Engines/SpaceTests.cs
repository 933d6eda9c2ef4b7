using System.Security.Cryptography;
using System.Text;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Client;

namespace TiKvActors.Actors.Tests.Engines;

/// <summary>Tests that stores free the disk space of deleted and expired data while their regions are idle.</summary>
[Trait("Tier", "Full")]
public sealed class SpaceTests
{
    private const int Keys = 240;
    private const int ValueBytes = 100_000;

    /// <summary>Logs below 4 MiB are not flushed.</summary>
    private const long EmptyBytes = 10 << 20;

    private const string Config = """
        tikv.internal.disk.reclaim-interval = 500ms
        tikv.region { split-size = 8 MiB, max-entry-size = 1 MiB }
        tikv.pd { max-merge-region-size = 1 MiB, split-merge-interval = 1s }
        tikv.gc { life-time = 1h, run-interval = 1s }
        """;

    [Theory]
    [InlineData("range")]
    [InlineData("keys")]
    [InlineData("expiry")]
    [InlineData("collection")]
    public async Task Disks_empty_and_regions_merge_when_the_data_is_gone(string how)
    {
        await using var cluster = await TestCluster.StartAsync(config: Config);
        await using var tikv = await ActorClient.ConnectAsync($"127.0.0.1:{cluster.Node(1).Port}");
        for (var i = 0; i < Keys; i++)
        {
            var value = RandomNumberGenerator.GetBytes(ValueBytes);
            if (how == "collection")
                await CommitAsync(tikv, transaction => transaction.PutAsync(Key(i), value));
            else
                await tikv.Raw.PutAsync(Key(i), value);
        }

        await Eventually.TrueAsync(
            async () =>
                (await cluster.Client.RegionsAsync()).Count >= 4
                && cluster.Nodes.All(n => n.Tikv.Store!.Router is { Serving: >= 4, Active: 0 }),
            "the regions have split, and are idle"
        );
        Assert.All(cluster.Nodes, node => Assert.InRange(BytesOf(node), Keys * ValueBytes, long.MaxValue));

        if (how == "range")
            await tikv.Raw.DeleteRangeAsync(Key(0), Key(Keys));
        for (var i = 0; how == "expiry" && i < Keys; i++)
            await tikv.Raw.PutAsync(Key(i), RandomNumberGenerator.GetBytes(ValueBytes), TimeSpan.FromSeconds(5));
        for (var i = 0; how == "keys" && i < Keys; i++)
            await tikv.Raw.DeleteAsync(Key(i));
        if (how == "collection")
        {
            for (var i = 0; i < Keys; i++)
                await CommitAsync(tikv, transaction => transaction.DeleteAsync(Key(i)));
            await tikv.Admin.Gc.AdvanceTxnSafePointAsync(await tikv.Admin.GetTimestampAsync());
        }

        await Eventually.TrueAsync(
            () => cluster.Nodes.All(n => BytesOf(n) < EmptyBytes && n.Tikv.Engines!.Data.Files.TableBytes < 2 << 20),
            () => $"the disks are empty; they have {string.Join(", ", cluster.Nodes.Select(BytesOf))} bytes"
        );
        await Eventually.TrueAsync(
            async () => (await cluster.Client.RegionsAsync()).Count == 1,
            "the regions have merged"
        );
    }

    private static async Task CommitAsync(TikvClient tikv, Func<ITransaction, Task> write)
    {
        await using var transaction = await tikv.Transactions.BeginAsync();
        await write(transaction);
        await transaction.CommitAsync();
    }

    private static byte[] Key(int number) => Encoding.UTF8.GetBytes($"key{number:000}");

    private static long BytesOf(TestNode node) =>
        new DirectoryInfo(node.DataDirectory)
            .EnumerateFiles("*", SearchOption.AllDirectories)
            .Sum(file => file.Exists ? file.Length : 0);
}

using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Client;
using TiKvActors.Client.Admin;

namespace TiKvActors.Actors.Tests.Placement;

/// <summary>Each keyspace gets its own regions soon after it has been created.</summary>
[Trait("Tier", "Full")]
public sealed class KeyspaceRegionTests
{
    [Fact]
    public async Task Keyspace_gets_one_region_for_raw_keys_and_one_for_transactional_keys()
    {
        await using var cluster = await TestCluster.StartAsync(3, "tikv.pd.split-keyspaces = on");
        await using var tikv = await ActorClient.ConnectAsync($"127.0.0.1:{cluster.Node(1).Port}");
        var admin = tikv.Admin;
        await HasRegionsAsync(admin, "-", "0 Raw", "-", "0 Transactional", "-");

        var shop = await admin.Keyspaces.CreateAsync("shop");
        var far = await admin.Keyspaces.CreateAsync("far");
        // Clients can use the keyspace immediately, even if it does not have its own regions yet.
        await using var tikvOfClient = await ActorClient.ConnectAsync(
            $"127.0.0.1:{cluster.Node(1).Port}",
            new TikvClientOptions { Keyspace = "far" }
        );
        var client = tikvOfClient.Raw;
        await client.PutAsync("key"u8.ToArray(), "value"u8.ToArray());
        string[] regions =
        [
            "-",
            "0 Raw",
            "1 Raw",
            "2 Raw",
            "-",
            "0 Transactional",
            "1 Transactional",
            "2 Transactional",
            "-",
        ];
        await HasRegionsAsync(admin, regions);
        Assert.Equal("value"u8.ToArray(), await client.GetAsync("key"u8.ToArray()));
        Assert.Equal(1u, shop.Id);

        // After a restart, PD finds that no region needs to be split.
        await cluster.Node(1).StopAsync();
        cluster.Node(1).Start();
        await client.PutUntilAcknowledgedAsync("key"u8.ToArray(), "again"u8.ToArray());
        await HasRegionsAsync(admin, regions);
        await cluster.AllReplicasAreEqualAsync();
    }

    private static async Task HasRegionsAsync(AdminApi admin, params string[] expected)
    {
        string[] seen = [];
        await Eventually.TrueAsync(
            async () =>
            {
                seen =
                [
                    .. (await admin.Regions.ListAsync()).Select(r =>
                        r.Keyspace is { } own ? $"{own.Id} {own.Keys}" : "-"
                    ),
                ];
                return seen.SequenceEqual(expected);
            },
            () => $"the regions are [{string.Join(", ", expected)}]; they are [{string.Join(", ", seen)}]"
        );
    }
}

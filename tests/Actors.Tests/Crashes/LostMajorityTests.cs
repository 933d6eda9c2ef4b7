using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Client.Admin;
using TiKvActors.Protocol;

namespace TiKvActors.Actors.Tests.Crashes;

/// <summary>Stores are destroyed permanently, and with them the majority of some regions.</summary>
[Trait("Tier", "Full")]
public sealed class LostMajorityTests
{
    private const string Config = "tikv.pd { initial-stores = 3, store-disconnect-time = 3s }";

    [Fact]
    public async Task Regions_continue_with_the_replicas_that_are_left()
    {
        await using var cluster = await TestCluster.StartAsync(5, Config);
        await using var tikv = await ActorClient.ConnectAsync($"127.0.0.1:{cluster.Node(1).Port}");
        var admin = tikv.Admin;
        await cluster.Client.SplitAsync("h");
        foreach (var key in new[] { "a", "p" })
            await cluster.Client.PutAsync(key, $"{key} before");
        // Node 1 runs PD, so it survives.
        var members = cluster.Nodes.Where(n => n.Checksums().Count > 0).ToList();
        var dead = members.Where(n => n.Number != 1).Take(2).ToList();
        var survivor = members.Except(dead).Single();
        // A write is acknowledged before it is applied, so replicas that are equal may all lack it.
        await Eventually.TrueAsync(
            () => survivor.Checksums().Values.Count(region => region.Sum.TotalKvs == 1) == 2,
            "the survivor has the key of each region"
        );
        var lost = dead.Select(n => n.StoreId).ToList();
        foreach (var node in dead)
            await node.StopAsync();
        await Eventually.TrueAsync(async () => await HaveFallenSilentAsync(admin, lost), "PD misses the lost stores");

        var found = await RecoverAsync(admin, lost, isConfirmed: false, now => now.WaitsForStores.Count == 0);
        Assert.Equal(2, found.Regions.Count);
        Assert.Empty(found.LostRanges);
        await RecoverAsync(admin, lost, isConfirmed: true, IsDone);
        foreach (var key in new[] { "a", "p" })
        {
            Assert.Equal($"{key} before", await cluster.Client.GetAsync(key));
            await cluster.Client.PutAsync(key, $"{key} after");
        }

        await Eventually.TrueAsync(
            async () =>
                (await admin.Regions.ListAsync()).All(r =>
                    r.Region.Peers.Count(p => p.Role == Protocol.Metapb.PeerRole.Voter) == 3
                ),
            "all regions have three replicas again"
        );
        await cluster.AllReplicasAreEqualAsync();
        Assert.Equal("p after", await cluster.Client.GetAsync("p"));
        await Eventually.TrueAsync(
            async () => (await admin.Stores.GetStatusAsync(lost[0]))!.Condition == StoreCondition.Tombstone,
            "the lost store is a tombstone"
        );
        // A store that was not destroyed after all cannot return.
        dead[0].Start();
        Assert.Contains(
            $"store {lost[0]}",
            (await dead[0].Tikv.Removed.WaitAsync(TimeSpan.FromSeconds(60))).Reason,
            StringComparison.Ordinal
        );
        Assert.Equal("a after", await cluster.Client.GetAsync("a"));
    }

    [Fact]
    public async Task Keys_without_any_replica_get_an_empty_region()
    {
        await using var cluster = await TestCluster.StartAsync(
            3,
            Config.Replace("initial-stores = 3", "initial-stores = 1", StringComparison.Ordinal)
                + "\ntikv.pd.max-replicas = 1"
        );
        await using var tikv = await ActorClient.ConnectAsync($"127.0.0.1:{cluster.Node(1).Port}");
        var admin = tikv.Admin;
        await cluster.Client.SplitAsync("h");
        foreach (var key in new[] { "a", "p" })
            await cluster.Client.PutAsync(key, "before");
        // One region is on the node that dies, and the other one is not.
        var dead = cluster.Node(3);
        await Eventually.TrueAsync(
            async () => await IsUpAsync(admin, dead.StoreId) && await IsUpAsync(admin, cluster.Node(2).StoreId),
            "all stores are up"
        );
        await MoveAsync(cluster, admin, "a", cluster.Node(1));
        await MoveAsync(cluster, admin, "p", dead);
        // A recovery would restore the keys from an old replica that has not learned of its removal.
        await Eventually.TrueAsync(
            () => cluster.Nodes.Sum(n => n.Checksums().Count) == 2,
            "each region has only its new replica"
        );
        var lost = new[] { dead.StoreId };
        await dead.StopAsync();
        await Eventually.TrueAsync(async () => await HaveFallenSilentAsync(admin, lost), "PD misses the lost store");

        var found = await RecoverAsync(admin, lost, isConfirmed: true, IsDone);
        Assert.Empty(found.Regions);
        Assert.Equal("h"u8.ToArray(), Assert.Single(found.LostRanges).StartKey);
        await RecoverAsync(
            admin,
            lost,
            isConfirmed: true,
            now => IsDone(now) && now.LostRanges.Count == 0,
            fills: true
        );
        Assert.Equal("before", await cluster.Client.GetAsync("a"));
        Assert.Null(await cluster.Client.GetAsync("p"));
        await cluster.Client.PutAsync("p", "after");
        Assert.Equal("after", await cluster.Client.GetAsync("p"));
    }

    private static bool IsDone(UnsafeRecoveryStatus now) =>
        now is { WaitsForStores.Count: 0, Regions.Count: 0, WithoutLeader: 0 };

    private static async Task<UnsafeRecoveryStatus> RecoverAsync(
        AdminApi admin,
        IReadOnlyCollection<ulong> lost,
        bool isConfirmed,
        Func<UnsafeRecoveryStatus, bool> isReached,
        bool fills = false
    )
    {
        UnsafeRecoveryStatus? last = null;
        return await Eventually.NotNullAsync(
            async () =>
            {
                last = await admin.Regions.RecoverAsync(lost, isConfirmed, fills);
                return isReached(last) ? last : null;
            },
            () => $"the recovery is done; last, {last}"
        );
    }

    private static async Task<bool> HaveFallenSilentAsync(AdminApi admin, IEnumerable<ulong> storeIds)
    {
        foreach (var id in storeIds)
        {
            if ((await admin.Stores.GetStatusAsync(id))!.Condition != StoreCondition.Disconnected)
                return false;
        }

        return true;
    }

    private static async Task<bool> IsUpAsync(AdminApi admin, ulong storeId) =>
        storeId != 0 && (await admin.Stores.GetStatusAsync(storeId))?.Condition == StoreCondition.Up;

    private static async Task MoveAsync(TestCluster cluster, AdminApi admin, string key, TestNode to)
    {
        var region = (await cluster.LeaderOfAsync(key)).Status.Region;
        if (region.Peers.Single().StoreId == to.StoreId)
            return;
        await admin.Scheduling.MovePeerAsync(region.Id, region.Peers[0].StoreId, to.StoreId);
        await Eventually.TrueAsync(
            async () =>
                (await cluster.LeaderOfAsync(key)).Status.Region.Peers is [var only] && only.StoreId == to.StoreId,
            $"\"{key}\" is on node {to.Number}"
        );
    }
}

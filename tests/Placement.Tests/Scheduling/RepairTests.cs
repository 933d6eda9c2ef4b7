using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Tests.Scheduling;

/// <summary>Tests the pace of repairs. The other cases are in <c>testdata/scheduling</c>.</summary>
public sealed class RepairTests
{
    [Theory]
    [InlineData(true, 0, 256, 4)]
    [InlineData(true, 2, 64, 16)]
    [InlineData(true, 8, 256, 16)]
    [InlineData(false, 2, 256, 2)]
    [InlineData(false, 2, 64, 8)]
    [InlineData(false, 8, 256, 8)]
    public void Store_gets_only_so_many_bytes_at_a_time(bool isRepair, int receivers, int mebibytes, int operators)
    {
        var cluster = new SimulatedCluster(
            $"store 1\nstore 2\nstore 3\nregion 1 2 3 size={mebibytes} times=80",
            new SchedulingConfig(),
            isRepair ? [] : ["balance-region"]
        );
        cluster.LosesSteps = true;
        cluster.StartStore(4);
        cluster.Set(4, new StoreStats { StoreId = 4, MaxReceivingSnapCount = (uint)receivers });
        if (isRepair)
            cluster.Ask<RemoveStoreResponse>(new RemoveStoreRequest { Header = cluster.Header, StoreId = 3 });
        cluster.Run(TimeSpan.FromMinutes(1));
        Assert.Equal(operators, cluster.Operators.Count);

        cluster.LosesSteps = false;
        cluster.Run(TimeSpan.FromMinutes(2));
        Assert.EndsWith(isRepair ? "4:80" : "4:60", cluster.Peers);
    }

    [Fact]
    public void Waiting_repairs_begin_without_a_heartbeat_when_others_have_ended()
    {
        var cluster = new SimulatedCluster("store 1\nstore 2\nstore 3\nstore 4\nregion 1 2 3 size=256 times=20");
        cluster.Ask<RemoveStoreResponse>(new RemoveStoreRequest { Header = cluster.Header, StoreId = 3 });
        cluster.Run(TimeSpan.FromSeconds(6));
        Assert.Equal("1:20 2:20 4:20", cluster.Peers);
    }

    [Fact]
    public void Store_gets_only_so_many_new_peers_in_a_minute()
    {
        var cluster = new SimulatedCluster(
            """
            store 1
            store 2
            store 3
            store 4
            region 1 2 3 size=96 times=20
            """,
            new SchedulingConfig { StoreLimit = 5 }
        );
        cluster.Ask<RemoveStoreResponse>(new RemoveStoreRequest { Header = cluster.Header, StoreId = 3 });
        cluster.Run(TimeSpan.FromSeconds(1));
        Assert.Equal("1:20 2:20 3:15 4:5", cluster.Peers);
        cluster.Run(TimeSpan.FromSeconds(70));
        Assert.Equal("1:20 2:20 3:10 4:10", cluster.Peers);
        var status = cluster
            .Ask<GetStoreStatusResponse>(new GetStoreStatusRequest { Header = cluster.Header, StoreId = 3 })
            .Stores.Single();
        Assert.InRange(status.RemainingMillis, 30_000u, 180_000u);
        cluster.Run(TimeSpan.FromMinutes(3));
        Assert.Equal("1:20 2:20 4:20", cluster.Peers);
    }
}

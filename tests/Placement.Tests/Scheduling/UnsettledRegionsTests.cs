using TiKvActors.Protocol;

namespace TiKvActors.Placement.Tests.Scheduling;

/// <summary>Tests for which unchanged regions PD needs heartbeats.</summary>
public sealed class UnsettledRegionsTests
{
    private static readonly TimeSpan _interval = TimeSpan.FromSeconds(10);

    private readonly SimulatedCluster _cluster = new SimulatedCluster(
        """
        store 1
        store 2
        store 3
        store 4
        region 1 2 3 size=96
        region 1 2 4 size=96
        """
    ).Run(_interval);

    [Fact]
    public void Idle_regions_send_no_heartbeats_until_PD_restarts()
    {
        Assert.Equal(0, HeartbeatsIn(10 * _interval));
        var before = _cluster.Heartbeats;
        _cluster.RestartPd();
        Assert.Equal(before + 2, _cluster.Heartbeats);
    }

    [Fact]
    public void Lost_step_is_repeated_and_its_repair_does_not_time_out()
    {
        _cluster.LosesSteps = true;
        _cluster.Ask<RemoveStoreResponse>(new RemoveStoreRequest { Header = _cluster.Header, StoreId = 3 });
        Assert.Equal(12, HeartbeatsIn(12 * _interval));
        Assert.Single(_cluster.Operators);

        _cluster.LosesSteps = false;
        Assert.Equal("1:2 2:2 4:2", _cluster.Run(_interval).Peers);
        _cluster.Run(_interval);
        Assert.Equal(0, HeartbeatsIn(_interval));
    }

    [Fact]
    public void Region_sends_heartbeats_until_its_load_has_decayed()
    {
        _cluster.SetReads(_cluster.RegionIds[0], bytesPerSecond: 1 << 20);
        _cluster.Run(10 * _interval);
        _cluster.SetReads(_cluster.RegionIds[0], bytesPerSecond: 0);
        // Each heartbeat halves the load, from almost 1 MiB to less than 1 KiB.
        Assert.Equal(10, HeartbeatsIn(30 * _interval));
    }

    private int HeartbeatsIn(TimeSpan time)
    {
        var before = _cluster.Heartbeats;
        return _cluster.Run(time).Heartbeats - before;
    }
}

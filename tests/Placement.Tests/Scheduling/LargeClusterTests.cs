using TiKvActors.Benchmarks.PdSimulation;
using TiKvActors.Placement.Tables;

namespace TiKvActors.Placement.Tests.Scheduling;

public sealed class LargeClusterTests
{
    private static readonly TimeSpan _minute = TimeSpan.FromMinutes(1);

    [Fact]
    [Trait("Tier", "Full")]
    public void Cluster_with_twice_the_stores_is_balanced_without_needless_moves()
    {
        const int Regions = 6_000;
        var cluster = new LargeCluster(
            new LargeClusterOptions(Regions, Stores: 6, Seed: 1)
            {
                Scheduling = new SchedulingConfig { StoreLimit = 2000, LeaderScheduleLimit = 64 },
                RegionHeartbeatInterval = _minute,
            }
        );
        cluster.ReportAllRegions();
        cluster.Run(2 * _minute);
        var peers = cluster.PeerMoves;
        var leaders = cluster.LeaderMoves;
        cluster.AddStores(6);
        cluster.Run(4 * _minute);

        Assert.InRange(Spread.Of(cluster.DataOfStores).Deviation, 0, 0.05);
        Assert.InRange(Spread.Of(cluster.LeadersOfStores).Deviation, 0, 0.05);
        // Half of all peers and leaders have to move.
        Assert.InRange(cluster.PeerMoves.All - peers.All, 0, 1.02 * 3 * Regions / 2);
        Assert.InRange(cluster.LeaderMoves.All - leaders.All, 0, 1.1 * Regions / 2);
        // Hot regions may return to a store whose load has become lower.
        Assert.InRange(cluster.PeerMoves.Back - peers.Back + cluster.LeaderMoves.Back - leaders.Back, 0, 10);

        peers = cluster.PeerMoves;
        leaders = cluster.LeaderMoves;
        cluster.Run(5 * _minute);
        Assert.Equal((peers, leaders), (cluster.PeerMoves, cluster.LeaderMoves));
    }
}

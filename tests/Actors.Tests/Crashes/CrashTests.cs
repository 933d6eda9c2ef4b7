using System.Reflection;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Regions;
using TiKvActors.Storage;

namespace TiKvActors.Actors.Tests.Crashes;

/// <summary>
/// Crashes a node at every fail point, under load, and in some tests again while it restarts
/// (<see cref="CrashPoints"/>). Afterwards, all acknowledged writes must exist, the replicas must be equal, and no data
/// of removed replicas may be left. The tests of a class use the same cluster, sequentially.
/// </summary>
public sealed class CrashTests(CrashCluster cluster) : IClassFixture<CrashCluster>
{
    public static TheoryData<string, string?> Points =>
        CrashPoints.With(
            Trouble.None,
            Trouble.Restart,
            Trouble.ShortAbsence,
            Trouble.Split,
            Trouble.SplitWhosePeerFails,
            Trouble.FailedPeer
        );

    [Theory]
    [Trait("Tier", "Full")]
    [MemberData(nameof(Points))]
    public Task Cluster_loses_nothing_when_a_node_crashes(string first, string? second) =>
        cluster.CrashAsync(first, second);

    [Fact]
    public void Every_fail_point_is_covered_by_a_test()
    {
        var all = new[] { typeof(FailPoints), typeof(RegionFailPoints), typeof(StoreFailPoints) }
            .SelectMany(t => t.GetFields(BindingFlags.Public | BindingFlags.Static))
            .Where(f => f.IsLiteral)
            .Select(f => (string)f.GetRawConstantValue()!)
            .Order();
        Assert.Equal(
            all,
            CrashPoints.All.Keys.Concat(CrashPoints.Second.Keys).Concat(CrashPoints.Elsewhere).Distinct().Order()
        );
    }
}

/// <summary>Like <see cref="CrashTests"/>, while a replica gets a snapshot.</summary>
public sealed class CrashDuringSnapshotTests(CrashCluster cluster) : IClassFixture<CrashCluster>
{
    public static TheoryData<string, string?> Points => CrashPoints.With(Trouble.LongAbsence, Trouble.FailedPull);

    [Theory]
    [Trait("Tier", "Full")]
    [MemberData(nameof(Points))]
    public Task Cluster_loses_nothing_when_a_node_crashes(string first, string? second) =>
        cluster.CrashAsync(first, second);
}

/// <summary>Like <see cref="CrashTests"/>, while a region moves from one store to another.</summary>
public sealed class CrashDuringMoveTests(CrashCluster cluster) : IClassFixture<CrashCluster>
{
    public static TheoryData<string, string?> Points => CrashPoints.With(Trouble.Move);

    [Theory]
    [Trait("Tier", "Full")]
    [MemberData(nameof(Points))]
    public Task Cluster_loses_nothing_when_a_node_crashes(string first, string? second) =>
        cluster.CrashAsync(first, second);
}

/// <summary>
/// This test needs its own cluster, because the first region is created only once in the lifetime of a cluster.
/// </summary>
public sealed class BootstrapCrashTests
{
    [Fact]
    public async Task Cluster_serves_after_a_node_crashed_while_it_wrote_the_first_region()
    {
        Crash? crash = null;
        await using var cluster = await TestCluster.StartAsync(3, prepare: c =>
        {
            c.Client.Asks = n => n.Number == 1;
            crash = Crash.At(StoreFailPoints.FirstRegionWritten, c.Node(2), c.Node(3));
        });
        await crash!.HappensAsync();
        await using var load = new WriteLoad(cluster.Client);
        await load.ProgressAsync(20);
        await crash.RestartAsync();
        await load.ProgressAsync(20);
        await load.StopAsync();
        await cluster.AllReplicasAreEqualAsync();
        await load.EveryAcknowledgedWriteIsThereAsync();
    }
}

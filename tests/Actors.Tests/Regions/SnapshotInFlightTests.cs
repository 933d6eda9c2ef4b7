using TiKvActors.Actors.Tests.Crashes;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Regions;
using TiKvActors.Storage;

namespace TiKvActors.Actors.Tests.Regions;

/// <summary>
/// Regions that change while one of their replicas receives a snapshot. A fail point delays the snapshot as long as a
/// test needs. <see cref="CrashDuringSnapshotTests"/> has the crashes during a snapshot: of the sender at chunk-read,
/// and of the receiver from chunk-staged on.
/// </summary>
[Trait("Tier", "Full")]
public sealed class SnapshotInFlightTests
{
    public static TheoryData<string> Places =>
        [
            FailPoints.StagingBegun,
            FailPoints.ChunkStaged,
            FailPoints.SnapshotStaged,
            RegionFailPoints.SnapshotStaged,
            FailPoints.SnapshotRecorded,
        ];

    [Theory]
    [MemberData(nameof(Places))]
    public async Task Replica_catches_up_when_its_region_splits_while_it_receives_a_snapshot(string place)
    {
        await using var cluster = await StartAsync();
        await using var load = new WriteLoad(cluster.Client, valueBytes: 1000);
        var (away, held) = await ReturnAsync(cluster, load, place);
        using (held)
        {
            await cluster.Client.SplitAsync("m");
            await load.ProgressAsync(100);
        }

        await load.ProgressAsync(20);
        await load.StopAsync();
        await cluster.AllReplicasAreEqualAsync();
        Assert.Equal(2, away.Checksums().Count);
        await load.EveryAcknowledgedWriteIsThereAsync();
    }

    /// <summary>
    /// The store can't create the new region's peer while the parent has the range. The leader must not become idle
    /// without that peer.
    /// </summary>
    [Fact]
    public async Task Idle_region_gets_its_replica_as_soon_as_its_parent_has_freed_the_range()
    {
        await using var cluster = await StartAsync();
        await using var load = new WriteLoad(cluster.Client, valueBytes: 1000);
        var (away, held) = await ReturnAsync(cluster, load, FailPoints.ChunkStaged);
        using (held)
        {
            await cluster.Client.SplitAsync("m");
            await load.ProgressAsync(100);
            await load.StopAsync();
            await Eventually.TrueAsync(
                async () => (await cluster.LeaderOfAsync("a")).Status.Followers.Any(f => f.SilentChecks >= 3),
                "the new region's leader takes the peer for absent"
            );
        }

        await cluster.AllReplicasAreEqualAsync();
        Assert.Equal(2, away.Checksums().Count);
    }

    /// <param name="responds">
    /// Whether the peer still answers the new leader while the fail point holds it up. Without a response, the leader
    /// doesn't learn that the peer needs a snapshot.
    /// </param>
    [Theory]
    [InlineData(FailPoints.StagingBegun, true)]
    [InlineData(FailPoints.ChunkStaged, true)]
    [InlineData(FailPoints.SnapshotStaged, true)]
    [InlineData(RegionFailPoints.SnapshotStaged, false)]
    [InlineData(FailPoints.SnapshotRecorded, false)]
    public async Task Replica_catches_up_when_the_leader_changes_while_it_receives_a_snapshot(
        string place,
        bool responses
    )
    {
        await using var cluster = await StartAsync();
        await using var load = new WriteLoad(cluster.Client, valueBytes: 1000);
        var (away, held) = await ReturnAsync(cluster, load, place);
        using (held)
        {
            var next = await OtherAsync(cluster, away);
            var made = 0;
            next.Tikv.FailPoints.Set(RegionFailPoints.SnapshotMade, () => Interlocked.Increment(ref made));
            await cluster.MoveLeadershipAsync("a", next);
            // Write so much that the first snapshot and the leader's log together are not enough for the replica to
            // catch up.
            await load.ProgressAsync(100);
            await Eventually.TrueAsync(
                () => !responses || Volatile.Read(ref made) > 0,
                "the next leader has made a snapshot"
            );
        }

        await load.ProgressAsync(20);
        await load.StopAsync();
        await cluster.AllReplicasAreEqualAsync();
        await load.EveryAcknowledgedWriteIsThereAsync();
    }

    /// <summary>
    /// At the configured rate the snapshot would take minutes. A pull from a stopped store would never time out.
    /// </summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Region_that_has_no_majority_without_a_snapshot_gets_it_at_full_speed(bool stopsSender)
    {
        await using var cluster = await StartAsync(
            """
            tikv.snapshot.max-rate = 1 KiB
            tikv.internal.snapshot.chunk-timeout = 1h
            tikv.storage.snapshot-chunk-size = 1 KiB
            tikv.internal.region.catch-up-log-limit = 1 GiB
            """
        );
        await using var load = new WriteLoad(cluster.Client, valueBytes: 1000);
        await load.ProgressAsync(300);
        var away = await cluster.LoseFollowerAsync(load);
        var other = cluster.Running.Single(n => n.Number != 1);
        await cluster.MoveLeadershipAsync("a", stopsSender ? other : cluster.Node(1));
        away.Start();
        await Eventually.TrueAsync(
            () => away.Tikv.Counters.ReceivedSnapshotChunks.Value > 0,
            "the snapshot is on its way"
        );

        await other.StopAsync();
        await load.ProgressAsync(50);
        await load.StopAsync();
        await cluster.AllReplicasAreEqualAsync();
        await load.EveryAcknowledgedWriteIsThereAsync();
    }

    /// <summary>
    /// The node stops again while it receives a snapshot. Before its next start, the region is split and changes its
    /// leader, so the chunks that the node has already staged are useless.
    /// </summary>
    [Fact]
    public async Task Returning_replica_does_not_use_chunks_that_it_staged_for_an_earlier_snapshot()
    {
        await using var cluster = await StartAsync();
        await using var load = new WriteLoad(cluster.Client, valueBytes: 1000);
        var (away, held) = await ReturnAsync(cluster, load, FailPoints.ChunkStaged);
        held.Dispose();
        await away.StopAsync();
        await cluster.Client.SplitAsync("m");
        await cluster.MoveLeadershipAsync("a", await OtherAsync(cluster, away));
        await load.ProgressAsync(100);
        away.Start();
        await load.ProgressAsync(20);
        await load.StopAsync();
        await cluster.AllReplicasAreEqualAsync();
        Assert.Equal(2, away.Checksums().Count);
        await load.EveryAcknowledgedWriteIsThereAsync();
    }

    /// <summary>Returns the follower that is not on <paramref name="away"/>.</summary>
    private static async Task<TestNode> OtherAsync(TestCluster cluster, TestNode away)
    {
        var leader = await cluster.LeaderOfAsync("a");
        return cluster.Nodes.First(n => n != away && n != leader.Node);
    }

    private static Task<TestCluster> StartAsync(string more = "") =>
        TestCluster.StartAsync(
            3,
            $$"""
            tikv.region.log-limit = 16 KiB
            tikv.internal.region { log-compaction-threshold = 8 KiB, catch-up-log-limit = 16 KiB }
            tikv.internal.store.peer-restart-backoff = 50ms
            tikv.internal.snapshot.chunk-timeout = 2s
            tikv.storage.snapshot-chunk-size = 8 KiB
            {{more}}
            """
        );

    /// <summary>
    /// Stops a follower until the other peers have compacted the log entries that it lacks, and starts it again.
    /// Returns when the follower has reached the fail point <paramref name="place"/> of its first snapshot, where it
    /// waits until the caller disposes <c>Held</c>.
    /// </summary>
    private static async Task<(TestNode Away, IDisposable Held)> ReturnAsync(
        TestCluster cluster,
        WriteLoad load,
        string place
    )
    {
        await load.ProgressAsync(20);
        var away = await cluster.LoseFollowerAsync(load);
        away.Start();
        var held = new Hold(away.Tikv.FailPoints, place);
        await held.Reached;
        return (away, held);
    }
}

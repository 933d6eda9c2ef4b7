using Akka.Actor;
using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Protocol;
using TiKvActors.Regions;
using TiKvActors.Regions.Peers;
using TiKvActors.Storage;

namespace TiKvActors.Actors.Tests.Engines;

/// <summary>Disk errors, and failures between steps that involve both storage engines.</summary>
public sealed class DamageTests
{
    [Fact]
    public async Task Store_reopens_its_engines_after_a_journal_failure_and_loses_no_acknowledged_write()
    {
        await using var cluster = await TestCluster.StartAsync(3, "tikv.internal.store.engine-restart-backoff = 100ms");
        await using var load = new WriteLoad(cluster.Client);
        await load.ProgressAsync(100);
        var leader = await cluster.LeaderOfAsync("a");
        var before = leader.Node.Tikv.Engines;
        OneFailure.At(FailPoints.JournalCommit, leader.Node);
        await load.ProgressAsync(100);
        await Eventually.TrueAsync(
            () => leader.Node.Tikv.Engines is { } engines && engines != before,
            "the engines were reopened"
        );
        await load.ProgressAsync(100);
        await load.StopAsync();
        await cluster.AllReplicasAreEqualAsync();
        await load.EveryAcknowledgedWriteIsThereAsync();
    }

    /// <summary>Clients that lose the leader of a region ask PD for the new one.</summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task PD_keeps_answering_region_queries_while_its_disk_refuses_writes()
    {
        await using var cluster = await TestCluster.StartAsync(3, "tikv.internal.store.engine-restart-backoff = 100ms");
        var node = cluster.Node(1);
        // PD answers nothing while it stores a change, and it raises the version of a new cluster.
        await Eventually.TrueAsync(
            () => ClusterVersionGate.Get(node.System).Current == ClusterVersions.Newest,
            "the cluster version is raised"
        );
        var before = node.Tikv.Engines;
        node.Tikv.FailPoints.Set(FailPoints.JournalCommit, () => throw new IOException("disk error made by a test"));
        await using var load = new WriteLoad(cluster.Client);
        await Eventually.TrueAsync(
            () => node.Tikv.Engines is { } engines && engines != before,
            "the engines were reopened"
        );
        await Eventually.TrueAsync(
            async () =>
            {
                try
                {
                    return (await cluster.Client.RegionsAsync()).Count > 0;
                }
                catch (AskTimeoutException)
                {
                    return false;
                }
            },
            "PD tells where the regions are"
        );
        await load.ProgressAsync(100);
    }

    /// <summary>
    /// Otherwise, the region's peer on this store would be down until an operator restarted the node.
    /// </summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Store_reopens_its_engines_when_it_cannot_read_the_state_of_a_failed_peer()
    {
        const string backoffs = "tikv.internal.store { engine-restart-backoff = 100ms, peer-restart-backoff = 50ms }";
        await using var cluster = await TestCluster.StartAsync(3, backoffs);
        await using var load = new WriteLoad(cluster.Client);
        await load.ProgressAsync(50);
        var leader = await cluster.LeaderOfAsync("a");
        var store = cluster.Nodes.First(n => n != leader.Node && n.Number != 1);
        var before = store.Tikv.Engines;
        // Don't throw an exception of RocksDB here: it would make the engine fail, whatever code asked for the sync.
        store.Tikv.FailPoints.Set(FailPoints.DataSync, () =>
        {
            if (store.Tikv.Engines == before)
                throw new IOException("a sync that fails, made by a test");
        });
        await load.ProgressAsync(50);
        OneFailure.At(StoreFailPoints.BeforeApplierWrite, store);
        await Eventually.TrueAsync(
            () => store.Tikv.Engines is { } engines && engines != before,
            "the engines were reopened"
        );
        await load.ProgressAsync(50);
        await load.StopAsync();
        await cluster.AllReplicasAreEqualAsync();
        await load.EveryAcknowledgedWriteIsThereAsync();
    }

    [Theory]
    [Trait("Tier", "Full")]
    [InlineData(FailPoints.SnapshotRecorded)]
    [InlineData(FailPoints.SnapshotCleared)]
    [InlineData(FailPoints.SnapshotIngested)]
    public async Task Restarted_peer_finishes_a_snapshot_installation_that_failed_after_any_step(string step)
    {
        await using var cluster = await TestCluster.StartAsync(
            3,
            """
            tikv.region.log-limit = 32 KiB
            tikv.internal.region.log-compaction-threshold = 16 KiB
            tikv.internal.store.peer-restart-backoff = 50ms
            """
        );
        await using var load = new WriteLoad(cluster.Client, valueBytes: 1000);
        await load.ProgressAsync(20);
        var away = await cluster.LoseFollowerAsync(load);
        await load.StopAsync();

        away.Start();
        var failure = OneFailure.At(step, away);
        await cluster.AllReplicasAreEqualAsync();
        Assert.True(failure.HasHappened, "no snapshot was installed");
        await load.EveryAcknowledgedWriteIsThereAsync();
    }

    /// <summary>One of two peers on a store fails. The other one leads its region, and is not affected.</summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Peer_that_cannot_write_its_data_restarts_without_affecting_other_regions()
    {
        // The back-off must last long enough for the checks that are made while the peer is stopped.
        await using var cluster = await TestCluster.StartAsync(3, "tikv.internal.store.peer-restart-backoff = 3s");
        await cluster.Client.SplitAsync("m");
        var failing = await cluster.LeaderOfAsync("a");
        var store = cluster.Nodes.First(n => n != failing.Node && n.Number != 1);
        await cluster.MoveLeadershipAsync("z", store);
        await cluster.Client.PutAsync("z", "0");
        await cluster.AllReplicasAreEqualAsync();
        var other = await cluster.LeaderOfAsync("z");
        Assert.Equal(store.Number, other.Node.Number);
        failing = await cluster.LeaderOfAsync("a");
        Assert.NotEqual(store.Number, failing.Node.Number);
        Assert.NotEqual(failing.Status.Region.Id, other.Status.Region.Id);
        var engines = store.Tikv.Engines;
        var router = store.Tikv.Store!.Router;
        var failingPeer = router.Find(failing.Status.Region.Id);
        var otherPeer = router.Find(other.Status.Region.Id)!;

        // The store has no replica of the meta group, and clients write only to the region that is to fail.
        await using var load = new WriteLoad(cluster.Client, letters: "abcdefgh");
        await load.ProgressAsync(50);
        var failure = OneFailure.At(StoreFailPoints.BeforeApplierWrite, store);
        await Eventually.TrueAsync(() => router.Find(failing.Status.Region.Id) is null, "the peer has stopped");
        Assert.True(failure.HasHappened);
        await cluster.Client.PutAsync("z", "1");
        Assert.Equal("1", await cluster.Client.GetAsync("z"));
        await Eventually.TrueAsync(
            async () =>
                (await otherPeer.Ask<PeerStatus>(PeerMessage.GetStatus.Instance, TimeSpan.FromSeconds(5))).AppliedIndex
                > other.Status.AppliedIndex,
            "the other region's peer on the store applies the write"
        );
        await load.ProgressAsync(50);

        await Eventually.TrueAsync(
            () => router.Find(failing.Status.Region.Id) is { } peer && !peer.Equals(failingPeer),
            "the peer has come back"
        );
        await load.ProgressAsync(50);
        await load.StopAsync();
        await cluster.AllReplicasAreEqualAsync();
        await load.EveryAcknowledgedWriteIsThereAsync();
        Assert.Same(engines, store.Tikv.Engines);
        Assert.Equal(otherPeer, router.Find(other.Status.Region.Id));
    }

    [Fact]
    public async Task Journal_syncs_every_batch_and_shares_it_among_many_puts()
    {
        const int writers = 64;
        await using var cluster = await TestCluster.StartAsync(3, "tikv.storage.journal.write-timeout = 30s");
        foreach (var key in new[] { "g", "m", "t" })
            await cluster.Client.SplitAsync(key);
        var journals = cluster.Nodes.Select(n => n.Tikv.Engines!.Journal).ToList();
        var before = journals.Select(j => j.Statistics).ToList();
        var acknowledgedBefore = cluster.Nodes.Sum(n => n.Tikv.Counters.AcknowledgedWrites.Value);

        await using var load = new WriteLoad(cluster.Client, writers: writers);
        // Each sync lasts until every writer waits for a put. So the number of puts that share a sync does not depend
        // on the speed of this machine's disk.
        foreach (var node in cluster.Nodes)
            node.Tikv.FailPoints.Set(FailPoints.JournalCommit, () =>
                SpinWait.SpinUntil(() => load.Waiting == writers || load.IsStopping)
            );
        await load.ProgressAsync(1500);
        await load.StopAsync();

        Assert.True(
            cluster.Nodes.Sum(n => n.Tikv.Counters.AcknowledgedWrites.Value) - acknowledgedBefore >= load.Acknowledged
        );
        for (var i = 0; i < journals.Count; i++)
        {
            var now = journals[i].Statistics;
            var batches = now.Batches - before[i].Batches;
            var syncs = now.Syncs - before[i].Syncs;
            var events = now.Events - before[i].Events;
            var figures = $"node {i + 1}: {load.Acknowledged} puts, {events} events, {batches} batches, {syncs} syncs";
            // When the statistics were read first, one batch may have been synced, but not counted yet.
            Assert.True(batches > 1 && syncs >= batches - 1, figures);
            // Puts of a region share an event, and events of several regions share a batch.
            Assert.True(batches * 4 <= load.Acknowledged, figures);
            Assert.True(batches < events, figures);
        }
    }
}

using Akka.Hosting;
using TiKvActors.Client;
using TiKvActors.Persistence;

namespace TiKvActors.Akka.Tests;

/// <summary>Tests that no write of a stale incarnation changes what the next one recovers.</summary>
[Collection(nameof(SharedCluster))]
public sealed class FenceTests(SharedCluster shared)
{
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Stale_incarnation_neither_deletes_nor_replaces_the_live_snapshot(bool hasEvents)
    {
        await using var app = await shared.StartAsync();
        var stale = app.Entity("a");
        await stale.SaveSnapshotAsync("first");
        var live = app.Entity("a");
        var last = hasEvents ? await live.PersistAsync("event") : 0;
        await live.SaveSnapshotAsync("live");
        await live.DeleteAsync(last);

        await Assert.ThrowsAsync<WriterFencedException>(stale.DeleteSnapshotsAsync);
        await Assert.ThrowsAsync<WriterFencedException>(() => stale.DeleteSnapshotAsync(last));
        await Assert.ThrowsAsync<WriterFencedException>(() => stale.SaveSnapshotAsync("stale"));
        Assert.Equal(["live"], await app.Entity("a").RecoveredAsync());
        await live.DeleteSnapshotsAsync();
        Assert.Empty(await app.Entity("a").RecoveredAsync());
    }

    [Fact]
    public async Task Incarnation_that_has_missed_an_event_deletes_nothing_that_the_event_builds_on()
    {
        await using var app = await shared.StartAsync();
        var stale = app.Entity("a");
        await stale.SaveSnapshotAsync("snapshot");
        await stale.PersistAsync("first");
        await app.Entity("a").PersistAsync("second");
        await Assert.ThrowsAsync<WriterFencedException>(() => stale.DeleteAsync(1));
        await Assert.ThrowsAsync<WriterFencedException>(stale.DeleteSnapshotsAsync);
        Assert.Equal(["snapshot", "first", "second"], await app.Entity("a").RecoveredAsync());
    }

    [Theory]
    [InlineData("snapshot")]
    [InlineData("event")]
    public async Task Incarnation_that_has_missed_a_deletion_does_not_delete_the_rest(string kept)
    {
        await using var app = await shared.StartAsync();
        var stale = app.Entity("a");
        await stale.PersistAsync("event");
        await stale.SaveSnapshotAsync("snapshot");
        var live = app.Entity("a");
        await (kept == "snapshot" ? live.DeleteAsync(1) : live.DeleteSnapshotsAsync());
        await Assert.ThrowsAsync<WriterFencedException>(() =>
            kept == "snapshot" ? stale.DeleteSnapshotsAsync() : stale.DeleteAsync(1)
        );
        Assert.Equal([kept], await app.Entity("a").RecoveredAsync());
    }

    [Fact]
    public async Task Late_snapshot_of_a_predecessor_does_not_lock_out_its_successor()
    {
        await using var app = await shared.StartAsync();
        var successor = app.Entity("a");
        await successor.RecoveredAsync();
        await app.Entity("a").SaveSnapshotAsync("late");
        await successor.PersistAsync("event");
        await successor.SaveSnapshotAsync("live");
        Assert.Equal(["live"], await app.Entity("a").RecoveredAsync());
    }

    [Fact]
    public async Task Incarnation_is_fenced_off_after_its_journal_was_reverted()
    {
        var options = shared.NewJournal();
        await using var app = await Application.StartAsync(akka => akka.WithTikvPersistence(options));
        var entity = app.Entity("a");
        await entity.PersistAsync("undone");
        await shared.Cluster.Client.Transactions.RunAsync(async transaction =>
        {
            await foreach (var pair in transaction.ScanPrefixAsync(options.KeyPrefix!))
                await transaction.DeleteAsync(pair.Key);
        });
        await Assert.ThrowsAsync<WriterFencedException>(() => entity.SaveSnapshotAsync("undone"));
        await Assert.ThrowsAsync<WriterFencedException>(() => entity.PersistAsync("next"));
        Assert.Empty(await app.Entity("a").RecoveredAsync());
    }

    [Fact]
    public async Task Snapshot_whose_response_was_lost_is_kept()
    {
        var client = Intercepted.Wrap(shared.Cluster.Client);
        await using var app = await Application.StartAsync(akka =>
            akka.AddSetup(new TikvClientSetup(_ => client))
                .WithTikvPersistence(shared.NewJournal() with { ConnectionString = null })
        );
        var entity = app.Entity("a");
        await entity.SaveSnapshotAsync("first");
        client.OnCall = result => result is Task<bool> write ? LoseAnswerAsync(write) : result;
        await Assert.ThrowsAsync<UndeterminedException>(() => entity.SaveSnapshotAsync("second"));
        Assert.Equal(["second"], await app.Entity("a").RecoveredAsync());

        client.OnCall = result => result;
        await entity.SaveSnapshotAsync("third");

        static async Task LoseAnswerAsync(Task write)
        {
            await write;
            throw new UndeterminedException("the answer was lost");
        }
    }
}

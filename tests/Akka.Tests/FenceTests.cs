using Akka.Actor;
using Akka.Hosting;
using Akka.Persistence;
using TiKvActors.Client;
using TiKvActors.Persistence;
using TiKvActors.Persistence.Rows;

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

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Incarnation_saves_until_one_that_loaded_later_has_saved(bool hasEvents)
    {
        var options = shared.NewJournal();
        await using var one = await Application.StartAsync(akka => akka.WithTikvPersistence(options));
        await using var other = await Application.StartAsync(akka => akka.WithTikvPersistence(options));
        int[][] orders =
        [
            [0, 1, 2],
            [0, 2, 1],
            [1, 0, 2],
            [1, 2, 0],
            [2, 0, 1],
            [2, 1, 0],
        ];
        foreach (var order in orders)
        {
            var id = string.Concat(order);
            if (hasEvents)
                await one.Entity(id).PersistAsync("event");
            Entity[] loaded = [await LoadAsync(one, id), await LoadAsync(other, id), await LoadAsync(one, id)];
            var latest = 0;
            foreach (var next in order.Concat(order))
            {
                var saving = loaded[next].SaveSnapshotAsync($"of {next}");
                await (next >= latest ? saving : Assert.ThrowsAsync<WriterFencedException>(() => saving));
                latest = Math.Max(latest, next);
                // A new incarnation loads the snapshot. That must not prevent the earlier incarnations' saves.
                Assert.Equal([$"of {latest}"], await other.Entity(id).RecoveredAsync());
            }
        }
    }

    [Fact]
    public async Task Successor_that_has_missed_a_change_deletes_only_after_it_has_saved()
    {
        await using var app = await shared.StartAsync();
        var predecessor = app.Entity("a");
        await predecessor.PersistAsync("event");
        await predecessor.SaveSnapshotAsync("first");
        var successor = await LoadAsync(app, "a");
        await predecessor.DeleteAsync(1);

        await Assert.ThrowsAsync<WriterFencedException>(successor.DeleteSnapshotsAsync);
        await Assert.ThrowsAsync<WriterFencedException>(() => successor.DeleteAsync(1));
        await successor.SaveSnapshotAsync("second");
        await Assert.ThrowsAsync<WriterFencedException>(predecessor.DeleteSnapshotsAsync);
        await successor.DeleteSnapshotsAsync();
    }

    [Fact]
    public async Task Recovery_fails_if_its_events_are_replaced_by_a_snapshot_before_their_replay()
    {
        await using var app = await shared.StartAsync();
        var predecessor = app.Entity("a");
        await predecessor.SaveSnapshotAsync("empty");
        await predecessor.PersistAsync("event");
        var recovery = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var compact = async () =>
        {
            await predecessor.SaveSnapshotAsync("complete");
            await predecessor.DeleteAsync(1);
        };

        app.System.ActorOf(Props.Create(() => new PausedRecovery(compact, recovery)));

        await Assert.ThrowsAsync<WriterFencedException>(() => recovery.Task.WaitAsync(Application.Timeout));
        Assert.Equal(["complete"], await app.Entity("a").RecoveredAsync());
    }

    [Theory]
    [InlineData(30, 15, true)]
    [InlineData(30, 25, false)]
    // The head has no load timestamp.
    [InlineData(15, 0, true)]
    [InlineData(30, 0, false)]
    // The head was reverted.
    [InlineData(5, 1, false)]
    public void Fence_supersedes_only_a_missed_change_of_an_earlier_loader(ulong changed, ulong loaded, bool expected)
    {
        var fence = new SnapshotFence();
        fence.NoteLoad(new SnapshotHead { ChangedAt = 10 }, loadedAt: 20);
        Assert.Equal(expected, fence.Supersedes(new SnapshotHead { ChangedAt = changed, LoadedAt = loaded }));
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
        var predecessor = await LoadAsync(app, "a");
        var entity = await LoadAsync(app, "a");
        await predecessor.SaveSnapshotAsync("first");
        client.OnCall = result => result is Task<bool> write ? LoseAnswerAsync(write) : result;
        await Assert.ThrowsAsync<UndeterminedException>(() => entity.SaveSnapshotAsync("second"));
        Assert.Equal(["second"], await app.Entity("a").RecoveredAsync());

        client.OnCall = result => result;
        await Assert.ThrowsAsync<WriterFencedException>(() => predecessor.SaveSnapshotAsync("stale"));
        await entity.SaveSnapshotAsync("third");

        static async Task LoseAnswerAsync(Task write)
        {
            await write;
            throw new UndeterminedException("the answer was lost");
        }
    }

    private static async Task<Entity> LoadAsync(Application app, string id)
    {
        var entity = app.Entity(id);
        await entity.RecoveredAsync();
        return entity;
    }

    /// <summary>Waits for an action between the load of its snapshot and the replay.</summary>
    private sealed class PausedRecovery : ReceivePersistentActor
    {
        private readonly TaskCompletionSource _recovery;

        public PausedRecovery(Func<Task> meanwhile, TaskCompletionSource recovery)
        {
            _recovery = recovery;
            JournalPluginId = "akka.persistence.journal.tikv";
            SnapshotPluginId = "akka.persistence.snapshot-store.tikv";
            Recover<SnapshotOffer>(_ => Task.Run(meanwhile).Wait());
            Recover<RecoveryCompleted>(_ => recovery.SetResult());
        }

        public override string PersistenceId => "a";

        protected override void OnRecoveryFailure(Exception reason, object? message = null) =>
            _recovery.SetException(reason);
    }
}

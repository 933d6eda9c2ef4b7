using Akka.Persistence.Hosting;
using Akka.Persistence.Journal;
using Akka.Persistence.Query;
using Akka.Streams.Dsl;
using TiKvActors.Client;
using TiKvActors.Persistence;

namespace TiKvActors.Akka.Tests;

[Collection(nameof(SharedCluster))]
public sealed class JournalCopyTests(SharedCluster shared)
{
    private readonly TikvPersistenceOptions _old = shared.NewJournal() with
    {
        Identifier = "old",
        IsDefaultPlugin = false,
    };
    private readonly TikvPersistenceOptions _new = shared.NewJournal();

    [Fact]
    public async Task Copy_keeps_numbers_tags_and_snapshots_and_a_second_run_adds_what_is_new()
    {
        await using var app = await StartAsync();
        var longLived = app.Entity("long", "old");
        var compacted = app.Entity("compacted", "old");
        await longLived.PersistAsync([.. Enumerable.Range(1, 1200).Select(n => new Tagged($"{n}", ["red"]))]);
        await longLived.DeleteAsync(100);
        await compacted.PersistAsync("1", "2");
        await compacted.SaveSnapshotAsync("state");
        await compacted.DeleteAsync(2);

        Assert.Contains(
            "lacks event",
            (await Assert.ThrowsAsync<InvalidOperationException>(() => CopyAsync(app, app.Queries))).Message
        );
        Assert.Equal(new JournalCopyTotals(2, 1100, 1), await CopyAsync(app));
        await longLived.PersistAsync("late");
        await longLived.DeleteAsync(200);
        Assert.Equal(new JournalCopyTotals(2, 1, 1), await CopyAsync(app));

        Assert.Equal(await RedAsync(Source(app)), await RedAsync(app.Queries));
        Assert.Equal(["state"], await app.Entity("compacted").RecoveredAsync());
        Assert.Equal(3, await app.Entity("compacted").PersistAsync("new"));
        await compacted.PersistAsync("diverged", "further");
        Assert.Contains(
            "not from the source",
            (await Assert.ThrowsAsync<InvalidOperationException>(() => CopyAsync(app))).Message
        );

        Task<List<(long, long, object)>> RedAsync(TikvReadJournal journal) =>
            app.RunAsync(journal.CurrentEventsByTag("red").Select(e => (e.SequenceNr, e.Timestamp, e.Event)));
    }

    [Fact]
    public async Task Copy_refuses_the_adapters_of_the_source_and_keeps_what_they_have_stored()
    {
        await using var before = await StartAsync(old: AddSplitter);
        await before.Entity("long", "old").PersistAsync("event");
        await Assert.ThrowsAsync<ArgumentException>(() => CopyAsync(before));

        await using var after = await StartAsync(target: AddSplitter);
        await CopyAsync(after);
        Assert.Equal(["v2", "event"], await after.EventsAsync(after.Queries.CurrentEventsByTag("red")));

        static void AddSplitter(AkkaPersistenceJournalBuilder journal) =>
            journal.AddEventAdapter<QueryTests.Splitter>("split", [typeof(string)]);
    }

    [Theory]
    [InlineData("second")]
    [InlineData("third")]
    public async Task Second_run_refuses_a_target_that_has_lost_an_event(string lost)
    {
        await using var app = await StartAsync();
        await app.Entity("long", "old").PersistAsync("first", "second", "third");
        await CopyAsync(app);
        await shared.Cluster.Client.Transactions.RunAsync(async transaction =>
        {
            var row = await transaction
                .ScanPrefixAsync(_new.KeyPrefix!)
                .SingleAsync(pair => pair.ValueString.Contains(lost));
            await transaction.DeleteAsync(row.Key);
        });

        Assert.Contains(
            "new KeyPrefix",
            (await Assert.ThrowsAsync<InvalidOperationException>(() => CopyAsync(app))).Message
        );
    }

    [Fact]
    public async Task Second_run_refuses_a_source_with_another_history()
    {
        await using var app = await StartAsync();
        await app.Entity("long", "old").PersistAsync("first");
        await CopyAsync(app);
        await using var other = await Application.StartAsync(akka =>
            akka.WithTikvPersistence(_new).WithTikvPersistence(_old with { KeyPrefix = shared.NewJournal().KeyPrefix })
        );
        await other.Entity("long", "old").PersistAsync("other", "second");

        Assert.Contains(
            "new KeyPrefix",
            (await Assert.ThrowsAsync<InvalidOperationException>(() => CopyAsync(other))).Message
        );
    }

    private static TikvReadJournal Source(Application app) =>
        app.System.ReadJournalFor<TikvReadJournal>("akka.persistence.query.journal.old");

    private static Task<JournalCopyTotals> CopyAsync(Application app, TikvReadJournal? source = null) =>
        JournalCopy.RunAsync(app.System, Options(source ?? Source(app)));

    private static JournalCopyOptions Options(TikvReadJournal source) =>
        new()
        {
            Journal = "akka.persistence.journal.old",
            SnapshotStore = "akka.persistence.snapshot-store.old",
            ReadJournal = source,
            PersistenceIds = ["long", "compacted"],
        };

    private Task<Application> StartAsync(
        Action<AkkaPersistenceJournalBuilder>? old = null,
        Action<AkkaPersistenceJournalBuilder>? target = null
    ) => Application.StartAsync(akka => akka.WithTikvPersistence(_new, target).WithTikvPersistence(_old, old));
}

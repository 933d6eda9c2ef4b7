using System.Text;
using Akka.Hosting;
using Akka.Persistence.Journal;
using Akka.Persistence.Query;
using Akka.Streams.Dsl;
using TiKvActors.Client;
using TiKvActors.Persistence;

namespace TiKvActors.Akka.Tests;

[Collection(nameof(SharedCluster))]
public sealed class QueryTests(SharedCluster shared)
{
    [Fact]
    public async Task Current_queries_return_what_is_acknowledged_and_not_deleted()
    {
        await using var app = await shared.StartAsync();
        var a = app.Entity("a");
        var b = app.Entity("b");
        var queries = app.Queries;
        await b.PersistAsync(Red("b1"));
        await a.PersistAsync(Red("a1"), "a2", Red("a3"));
        await b.PersistAsync(Red("b2"));
        await a.DeleteAsync(1);

        Assert.Equal(["b", "a"], await app.RunAsync(queries.CurrentPersistenceIds()));
        Assert.Equal(["b1", "a2", "a3", "b2"], await app.EventsAsync(queries.CurrentAllEvents()));
        Assert.Equal(["a2"], await app.EventsAsync(queries.CurrentEventsByPersistenceId("a", 0, 2)));
        var red = await app.RunAsync(queries.CurrentEventsByTag("red"));
        Assert.Equal(
            ["1000000000001 b 1 red", "1000000000003 a 3 red", "1000000000004 b 2 red"],
            red.Select(e => $"{((Sequence)e.Offset).Value / 1_000_000} {e.PersistenceId} {e.SequenceNr} {e.Tags[0]}")
        );
        Assert.Equal(["b2"], await app.EventsAsync(queries.CurrentEventsByTag("red", red[1].Offset)));
        Assert.Empty(await app.EventsAsync(queries.CurrentEventsByTag("red", red[2].Offset)));
        Assert.Equal(["b2"], await app.EventsAsync(queries.CurrentEventsByTag("red", Offset.Sequence(3))));
        Assert.Equal(["a3", "b2"], await app.EventsAsync(queries.CurrentEventsByTag("red", Offset.FromEnd(2))));
        Assert.Empty(await app.EventsAsync(queries.CurrentEventsByTag("re")));
        await Assert.ThrowsAsync<InvalidDataException>(() =>
            app.EventsAsync(queries.CurrentEventsByTag("red", Offset.Sequence(5)))
        );
    }

    [Fact]
    public async Task Live_queries_follow_concurrent_writers_in_one_order()
    {
        await using var app = await shared.StartAsync();
        var readers = Enumerable
            .Range(0, 3)
            .Select(_ => app.RunAsync(app.Queries.EventsByTag("red").Take(1000)))
            .ToList();
        var all = app.EventsAsync(app.Queries.AllEvents().Take(1000));
        var ids = app.RunAsync(app.Queries.PersistenceIds().Take(100));
        var one = app.EventsAsync(app.Queries.EventsByPersistenceId("7", 9, 10));
        await Task.WhenAll(
            Enumerable
                .Range(0, 100)
                .Select(async id =>
                {
                    var entity = app.Entity($"{id}");
                    for (var n = 1; n <= 10; n++)
                        await entity.PersistAsync(Red($"{id}.{n}"));
                })
        );

        var seen = await Task.WhenAll(readers);
        Assert.All(seen, other => Assert.Equal(seen[0].Select(e => e.Event), other.Select(e => e.Event)));
        Assert.All(seen[0].GroupBy(e => e.PersistenceId, e => (int)e.SequenceNr), own =>
            Assert.Equal(Enumerable.Range(1, 10), own)
        );
        Assert.Equal((1000, 100), ((await all).Distinct().Count(), (await ids).Distinct().Count()));
        Assert.Equal(["7.9", "7.10"], await one);
    }

    [Fact]
    public async Task Live_and_resumed_queries_fail_when_the_journal_gets_another_history()
    {
        var journal = shared.NewJournal();
        var other = shared.NewJournal();
        await using var app = await Application.StartAsync(akka => akka.WithTikvPersistence(journal));
        await using var otherApp = await Application.StartAsync(akka => akka.WithTikvPersistence(other));
        await app.Entity("a").PersistAsync(Red("paid bob"));
        await otherApp.Entity("a").PersistAsync(Red("paid carol"), Red("thanked carol"));
        await otherApp.EventsAsync(otherApp.Queries.CurrentEventsByTag("red"));
        var stored = Assert.Single(await app.RunAsync(app.Queries.CurrentEventsByTag("red"))).Offset;
        var queues = new[] { app.Queries.EventsByTag("red"), app.Queries.EventsByPersistenceId("a", 0, long.MaxValue) }
            .Select(query => query.RunWith(Sink.Queue<EventEnvelope>(), app.System))
            .ToList();
        foreach (var queue in queues)
            Assert.Equal("paid bob", (await queue.PullAsync().WaitAsync(Application.Timeout)).Value.Event);

        await using var client = await TikvClient.ConnectAsync(shared.Cluster.ConnectionString);
        await client.Transactions.RunAsync(async transaction =>
        {
            await foreach (var pair in transaction.ScanPrefixAsync(journal.KeyPrefix!))
                await transaction.DeleteAsync(pair.Key);
            foreach (var pair in await transaction.ScanPrefixAsync(other.KeyPrefix!).ToListAsync())
            {
                byte[] key =
                [
                    .. Encoding.UTF8.GetBytes(journal.KeyPrefix!),
                    .. pair.Key.AsSpan(other.KeyPrefix!.Length),
                ];
                await transaction.PutAsync(key, pair.Value);
            }
        });
        await app.Entity("b").PersistAsync(Red("wakes the query"));

        await Assert.ThrowsAsync<InvalidDataException>(() =>
            app.EventsAsync(app.Queries.CurrentEventsByTag("red", stored))
        );
        foreach (var queue in queues)
        {
            var error = await Assert.ThrowsAnyAsync<Exception>(() => queue.PullAsync().WaitAsync(Application.Timeout));
            Assert.Contains("reverted", error.GetBaseException().Message);
        }
    }

    [Fact]
    public async Task Long_history_is_recovered_queried_and_deleted_page_by_page()
    {
        await using var app = await shared.StartAsync();
        object[] events = [.. Enumerable.Range(1, 9000).Select(n => $"{n}")];
        await app.Entity("a").PersistAsync(events);
        await app.Entity("a").DeleteAsync(2500);
        Assert.Equal(events[2500..], await app.Entity("a").RecoveredAsync());
        Assert.Equal(events[2500..], await app.EventsAsync(app.Queries.CurrentAllEvents()));
        Assert.Equal(
            events[2500..],
            await app.EventsAsync(app.Queries.CurrentEventsByPersistenceId("a", 0, long.MaxValue))
        );
    }

    [Fact]
    public async Task Adapters_tag_events_and_get_their_manifests_back()
    {
        await using var app = await Application.StartAsync(akka =>
            akka.WithTikvPersistence(shared.NewJournal() with { AllEvents = false }, journal =>
                journal.AddEventAdapter<Splitter>("split", [typeof(string)])
            )
        );
        await app.Entity("a").PersistAsync("event");
        Assert.Equal(["v2", "event"], await app.Entity("a").RecoveredAsync());
        Assert.Equal(["v2", "event"], await app.EventsAsync(app.Queries.CurrentEventsByTag("red")));
        Assert.Throws<InvalidOperationException>(() => app.Queries.AllEvents());
    }

    [Fact]
    public async Task Live_query_is_quiet_until_an_event_wakes_it()
    {
        var client = Intercepted.Wrap(shared.Cluster.Client);
        var calls = 0;
        client.OnCall = result =>
        {
            Interlocked.Increment(ref calls);
            return result;
        };
        var options = shared.NewJournal() with
        {
            ConnectionString = null,
            RefreshInterval = TimeSpan.FromMilliseconds(1),
        };
        await using var app = await Application.StartAsync(akka =>
            akka.AddSetup(new TikvClientSetup(_ => client)).WithTikvPersistence(options)
        );
        var byTag = app.Queries.EventsByTag("red");
        var byId = app.Queries.EventsByPersistenceId("a", 1, 9);
        var queries = Task.WhenAll(app.EventsAsync(byTag.Take(1)), app.EventsAsync(byId.Take(1)));
        await Eventually.TrueAsync(() => calls > 1, "the first looks");
        await Eventually.TrueAsync(IsQuietAsync, "the end of the polls");
        await app.Entity("a").PersistAsync(Red("late"));
        Assert.All(await queries, events => Assert.Equal(["late"], events));

        async Task<bool> IsQuietAsync()
        {
            var before = calls;
            await Task.Delay(500);
            return calls == before;
        }
    }

    private static Tagged Red(object payload) => new(payload, ["red"]);

    public sealed class Splitter : IEventAdapter
    {
        public string Manifest(object evt) => "v2";

        public object ToJournal(object evt) => Red(evt);

        public IEventSequence FromJournal(object evt, string manifest) => EventSequence.Create(manifest, evt);
    }
}

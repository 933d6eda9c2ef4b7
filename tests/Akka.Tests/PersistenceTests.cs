using System.Runtime.Serialization;
using Akka.Configuration;
using Akka.Hosting;
using Akka.Persistence.Journal;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using TiKvActors.Client;
using TiKvActors.Hosting;
using TiKvActors.Persistence;

namespace TiKvActors.Akka.Tests;

[Collection(nameof(SharedCluster))]
public sealed class PersistenceTests(SharedCluster shared)
{
    [Theory]
    [InlineData("json")]
    [InlineData("hyperion")]
    public async Task Events_and_snapshots_keep_what_the_serializers_of_the_application_produce(string serializer)
    {
        await using var app = await shared.StartAsync(
            $$"""
            akka.actor.serializers.hyperion = "Akka.Serialization.HyperionSerializer, Akka.Serialization.Hyperion"
            akka.actor.serializers.proto = "Akka.Remote.Serialization.ProtobufSerializer, Akka.Remote"
            akka.actor.serialization-identifiers { "Akka.Remote.Serialization.ProtobufSerializer, Akka.Remote" = 2 }
            akka.actor.serialization-bindings { "System.Object" = {{serializer}}, "Google.Protobuf.IMessage, Google.Protobuf" = proto }
            """
        );
        object[] values =
        [
            new Added("pear", 1),
            new Added("fig", 2),
            new Protocol.Metapb.Store { Id = 7 },
            "text",
            Array.Empty<byte>(),
        ];
        var entity = app.Entity("a");
        await entity.SaveSnapshotAsync(values[0]);
        await entity.PersistAsync(values[1..]);
        Assert.Equal(values, await app.Entity("a").RecoveredAsync());

        var key = $"{Guid.NewGuid()}";
        await shared.Cluster.Client.Raw.PutObjectAsync(key, values[0]);
        var found = new Found(await shared.Cluster.Client.Raw.BatchGetObjectsAsync<Added>([key]));
        await app.Entity("b").PersistAsync(found);
        Assert.Equivalent(found, Assert.Single(await app.Entity("b").RecoveredAsync()));
    }

    [Fact]
    public async Task Value_that_the_default_serializer_cannot_recover_is_not_stored()
    {
        await using var app = await shared.StartAsync();
        var numbers = new List<KeyValuePair<string, int>> { new("figs", 1) };
        foreach (var value in new object[] { numbers, new Found([new("fig", 1)]) })
        {
            var rejection = await Assert.ThrowsAsync<InvalidDataException>(() => app.Entity("a").PersistAsync(value));
            Assert.Contains("bind another serializer", rejection.Message);
            await Assert.ThrowsAsync<SerializationException>(() => app.Entity("a").SaveSnapshotAsync(value));
        }

        Assert.Empty(await app.Entity("a").RecoveredAsync());
    }

    [Fact]
    public async Task Snapshot_may_be_larger_than_a_value_and_leaves_no_chunks_when_it_is_replaced()
    {
        var options = shared.NewJournal();
        await using var app = await Application.StartAsync(akka => akka.WithTikvPersistence(options));
        var large = new byte[(20 << 20) + 1];
        new Random(1).NextBytes(large);
        await app.Entity("a").SaveSnapshotAsync(large);
        Assert.True(Enumerable.SequenceEqual(large, (byte[])(await app.Entity("a").RecoveredAsync()).Single()));

        await app.Entity("a").SaveSnapshotAsync("small");
        using var keys = await shared.Cluster.Client.Transactions.SnapshotAsync();
        // The head, the row and one chunk.
        Assert.Equal(3, await keys.ScanPrefixAsync(options.KeyPrefix!).CountAsync());
    }

    [Fact]
    public async Task Backlog_of_independent_events_may_exceed_a_transaction()
    {
        var options = shared.NewJournal();
        options.ConnectionString += ",maxTransactionBytes=3000000";
        await using var app = await Application.StartAsync(akka => akka.WithTikvPersistence(options));
        await app.Entity("a").PersistEachAsync(Enumerable.Repeat(new byte[100_000], 50));
        Assert.Equal(50, (await app.EventsAsync(app.Queries.CurrentAllEvents())).Count);
    }

    [Fact]
    public async Task Stale_incarnation_is_fenced_off_even_after_a_deletion_and_opens_no_circuit_breaker()
    {
        await using var app = await shared.StartAsync();
        var incarnations = Enumerable.Range(0, 15).Select(_ => app.Entity("a")).ToList();
        await Task.WhenAll(incarnations.Select(entity => entity.RecoveredAsync()));
        await incarnations[0].DeleteAsync(await incarnations[0].PersistAsync("deleted"));
        foreach (var stale in incarnations[1..])
            await Assert.ThrowsAsync<WriterFencedException>(() => stale.PersistAsync("stale"));
        await incarnations[0].PersistAsync("kept");
        Assert.Equal(["kept"], await app.Entity("a").RecoveredAsync());
    }

    [Fact]
    public async Task Rejected_write_stores_nothing_and_is_no_way_past_the_fence()
    {
        await using var app = await shared.StartAsync();
        var stale = app.Entity("a");
        await Assert.ThrowsAsync<InvalidDataException>(() => stale.PersistAsync("small", new byte[8 << 20]));
        await Assert.ThrowsAsync<InvalidDataException>(() =>
            stale.PersistAsync(new Tagged("small", [new string('x', 2000)]))
        );
        await app.Entity("a").PersistAsync("kept");
        await Assert.ThrowsAsync<WriterFencedException>(() => stale.PersistAsync("stale"));
        Assert.Equal(["kept"], await app.Entity("a").RecoveredAsync());
    }

    [Fact]
    public async Task Unknown_outcome_is_a_failure_and_the_next_incarnation_recovers_the_event()
    {
        var client = Intercepted.Wrap(shared.Cluster.Client);
        client.OnCall = result => result is Task<bool> write ? LoseAnswerAsync(write) : result;
        await using var app = await Application.StartAsync(akka =>
            akka.AddSetup(new TikvClientSetup(_ => client))
                .WithTikvPersistence(shared.NewJournal() with { ConnectionString = null })
        );
        await Assert.ThrowsAsync<UndeterminedException>(() => app.Entity("a").PersistAsync("written"));
        Assert.Equal(["written"], await app.Entity("a").RecoveredAsync());

        static async Task<bool> LoseAnswerAsync(Task write)
        {
            await write;
            throw new UndeterminedException("the answer was lost");
        }
    }

    [Fact]
    public async Task Recoveries_and_queries_wait_for_a_store_that_starts_later()
    {
        var offset = Ports.FreeOffset();
        using var directory = new TemporaryDirectory();
        await using (
            var early = await Application.StartAsync(a =>
                a.WithTikvPersistence($"127.0.0.1:{2379 + offset},connectTimeout=1s")
            )
        )
        {
            var write = early.Entity("a").PersistAsync("first");
            var query = early.RunAsync(early.Queries.CurrentEventsByTag("none"));
            Assert.Equal([HealthStatus.Unhealthy, HealthStatus.Unhealthy], await early.CheckPluginsAsync());

            await using var embedded = await Application.StartAsync(akka =>
                akka.WithTikvPersistence()
                    .WithTikv(node =>
                    {
                        node.DataDirectory = directory.Path;
                        node.Port = 2551 + offset;
                        node.ClientPortOffset = offset;
                    })
            );
            await Task.WhenAll(write, query);
            Assert.Equal(["first"], await embedded.Entity("a").RecoveredAsync());
            Assert.Equal([HealthStatus.Healthy, HealthStatus.Healthy], await early.CheckPluginsAsync());
        }
    }

    [Theory]
    [InlineData(null, typeof(ConfigurationException))]
    [InlineData("pd:2379,keyspase=shop", typeof(InvalidRequestException))]
    public Task Application_does_not_start_without_a_valid_connection(string? connectionString, Type error) =>
        Assert.ThrowsAsync(error, () => Application.StartAsync(akka => akka.WithTikvPersistence(connectionString)));

    public sealed record Added(string Item, int Count);

    public sealed record Found(IReadOnlyList<Added?> Items);
}

using Akka.Actor;
using Akka.Persistence.Query;
using Akka.Persistence.Sql.Query;
using Akka.Streams.Dsl;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Npgsql;
using TiKvActors.Client;
using TiKvActors.Persistence;

namespace TiKvActors.Benchmarks.Journals;

/// <summary>A record for each entity with its number of events, and an index of that number.</summary>
internal interface IReadModel
{
    /// <summary>Does what a database's own maintenance would have done since the events were written.</summary>
    Task PrepareAsync() => Task.CompletedTask;

    /// <summary>Runs a new projection until it has committed all events of a tag, each exactly once.</summary>
    Task ProjectAsync(ActorSystem system, string tag, int events);
}

internal sealed class OwnReadModel(ITikvClient client) : IReadModel
{
    private static readonly TikvTable<Total, string> _totals = new("total", total => total.Id);

    static OwnReadModel() => _totals.Index("events", total => total.Events);

    public async Task ProjectAsync(ActorSystem system, string tag, int events)
    {
        var handler = new Handler(events);
        using var host = new HostBuilder()
            .ConfigureServices(services =>
                services
                    .AddSingleton(client)
                    .AddSingleton(system)
                    .AddSingleton(handler)
                    .AddTikvProjection<Handler>(tag, tag)
            )
            .Build();
        await host.StartAsync();
        await handler.HasSeenAll;
        var projection = host.Services.GetRequiredKeyedService<TikvProjection>(tag);
        using var polls = new PeriodicTimer(TimeSpan.FromMilliseconds(5));
        while (await projection.GetStatusAsync() is { Lag: > 0 })
            await polls.WaitForNextTickAsync();
        await host.StopAsync();
    }

    private sealed record Total(string Id, long Events);

    private sealed class Handler(int events) : IProjectionHandler
    {
        private readonly TaskCompletionSource _hasSeenAll = new(TaskCreationOptions.RunContinuationsAsynchronously);
        private int _seen;

        public Task HasSeenAll => _hasSeenAll.Task;

        public async Task HandleAsync(ITransaction transaction, EventEnvelope envelope, CancellationToken token)
        {
            var old = await _totals.GetAsync(transaction, envelope.PersistenceId, token);
            await _totals.PutAsync(transaction, new Total(envelope.PersistenceId, (old?.Events ?? 0) + 1), token);
            if (++_seen == events)
                _hasSeenAll.SetResult();
        }

        public Task<int> ClearAsync(ITransaction transaction, CancellationToken token) => Task.FromResult(0);
    }
}

/// <summary>Sends the upserts of 128 events and the offset in one round trip, and so reads no record.</summary>
internal sealed class SqlReadModel(NpgsqlDataSource pool) : IReadModel
{
    private const string Schema = """
        CREATE TABLE IF NOT EXISTS totals (id text PRIMARY KEY, events bigint NOT NULL);
        CREATE INDEX IF NOT EXISTS totals_events ON totals (events);
        CREATE TABLE IF NOT EXISTS offsets (name text PRIMARY KEY, position bigint NOT NULL);
        """;

    private const string AddEvent =
        "INSERT INTO totals VALUES ($1, 1) ON CONFLICT (id) DO UPDATE SET events = totals.events + 1";

    private const string SetOffset =
        "INSERT INTO offsets VALUES ($1, $2) ON CONFLICT (name) DO UPDATE SET position = $2";

    public async Task PrepareAsync()
    {
        await using var command = pool.CreateCommand($"{Schema} ANALYZE");
        await command.ExecuteNonQueryAsync();
    }

    public async Task ProjectAsync(ActorSystem system, string tag, int events)
    {
        await system
            .ReadJournalFor<SqlReadJournal>(SqlReadJournal.Identifier)
            .EventsByTag(tag, Offset.NoOffset())
            .Take(events)
            .Grouped(128)
            .SelectAsync(parallelism: 1, batch => ApplyAsync(tag, [.. batch]))
            .RunWith(Sink.Ignore<int>(), system);
    }

    /// <summary>A batch of statements is one transaction.</summary>
    private async Task<int> ApplyAsync(string tag, List<EventEnvelope> envelopes)
    {
        await using var batch = pool.CreateBatch();
        foreach (var envelope in envelopes)
            batch.BatchCommands.Add(new(AddEvent) { Parameters = { new() { Value = envelope.PersistenceId } } });
        var offset = ((Sequence)envelopes[^1].Offset).Value;
        batch.BatchCommands.Add(
            new(SetOffset)
            {
                Parameters =
                {
                    new() { Value = tag },
                    new() { Value = offset },
                },
            }
        );
        return await batch.ExecuteNonQueryAsync();
    }
}

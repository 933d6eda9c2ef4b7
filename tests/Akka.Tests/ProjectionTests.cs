using System.Diagnostics.Metrics;
using System.Text.Json;
using Akka.Hosting;
using Akka.Persistence;
using Akka.Persistence.Journal;
using Akka.Persistence.Query;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using TiKvActors.Client;
using TiKvActors.Client.Locks;
using TiKvActors.Persistence;
using TiKvActors.Persistence.Projections;
using TiKvActors.Persistence.Rows;

namespace TiKvActors.Akka.Tests;

[Collection(nameof(SharedCluster))]
public sealed class ProjectionTests(SharedCluster shared) : IAsyncLifetime
{
    private static readonly TikvTable<Note, string> _notes = new("note", note => note.Text);

    private readonly TikvPersistenceOptions _journal = shared.NewJournal();
    private readonly Model _model = new($"{Guid.NewGuid()}");

    /// <summary>A new projection looks at all others in its keyspace, so each test has its own.</summary>
    private readonly string _keyspace = $"models-{Random.Shared.Next()}";
    private TikvClient _client = null!;

    private string ConnectionString => $"{shared.Cluster.ConnectionString},keyspace={_keyspace}";

    public async ValueTask InitializeAsync()
    {
        await shared.Cluster.Client.Admin.Keyspaces.CreateAsync(_keyspace);
        _client = new TikvClient(ConnectionString);
    }

    public ValueTask DisposeAsync() => _client.DisposeAsync();

    [Fact]
    public async Task Another_instance_continues_and_any_can_rebuild()
    {
        var (first, _) = await StartAsync();
        await first.Entity("a").PersistAsync(Red("a"), "untagged", Red("b"));
        await TextIsAsync("ab");
        var (second, services) = await StartAsync();
        await using var disposal = second;
        await first.DisposeAsync();
        await second.Entity("b").PersistAsync(Red("c"));
        await TextIsAsync("abc");

        _model.Apply = (_, text) => Task.FromResult(text.ToUpperInvariant());
        var projection = services.GetRequiredKeyedService<TikvProjection>(_model.Name);
        await projection.RebuildAsync();
        await TextIsAsync("ABC");
        Assert.Equal(new ProjectionStatus(0, null), await projection.GetStatusAsync());
    }

    [Fact]
    public async Task Rebuild_is_refused_while_an_instance_with_other_code_would_run_it()
    {
        var (old, _) = await StartAsync();
        await old.Entity("a").PersistAsync(Red("a"), new Tagged("b", ["blue"]));
        await TextIsAsync("a");
        var (upgraded, services) = await StartAsync(tag: "blue");
        await using var disposal = upgraded;
        var projection = services.GetRequiredKeyedService<TikvProjection>(_model.Name);

        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => projection.RebuildAsync());

        Assert.Contains("(tag red, build ", refusal.Message);
        await old.DisposeAsync();
        await projection.RebuildAsync();
        await TextIsAsync("b");
    }

    [Theory]
    [InlineData("throw", "poison")]
    [InlineData("commit", "the handler must not commit")]
    [InlineData("roll back", "the handler must not commit")]
    [InlineData("catch", "the handler must not catch a TikvException")]
    [InlineData("catch in a table", "the handler must not catch a TikvException")]
    [InlineData("hang", "The operation has timed out")]
    public async Task Failing_event_stops_the_projection_visibly_until_it_can_be_applied(string fault, string error)
    {
        var (app, services) = await StartAsync();
        await using var disposal = app;
        var unnoticedHangs = 0;
        _model.Apply = async (transaction, text) =>
        {
            if (text != "c")
                return text;
            if (fault == "hang" && (await CheckAsync()).Status == HealthStatus.Healthy)
                unnoticedHangs++;
            if (fault == "throw")
                throw new IOException("poison");
            if (fault == "catch")
                await Assert.ThrowsAnyAsync<TikvException>(() => transaction.PutAsync("", ""));
            else if (fault == "catch in a table")
                await Assert.ThrowsAnyAsync<TikvException>(() => InsertTwiceAsync(transaction));
            else if (fault == "roll back")
                transaction.RollBack();
            else
                await (fault == "commit" ? transaction.CommitAsync() : new TaskCompletionSource().Task);
            return text;
        };
        if (fault == "hang")
            services.GetRequiredKeyedService<ProjectionRunner>(_model.Name).EventTimeout = TimeSpan.FromSeconds(2);
        await app.Entity("a").PersistAsync(Red("a"), Red("b"), Red("c"), Red("d"));

        await Eventually.TrueAsync(async () => (await CheckAsync()).Status == HealthStatus.Degraded, "it has stopped");
        var health = await CheckAsync();
        Assert.StartsWith($"stopped: event 3 of a cannot be applied: {error}", health.Description);
        Assert.Equal(2L, health.Data["lag"]);
        Assert.InRange(unnoticedHangs, 0, 1);
        await TextIsAsync("ab");

        _model.Apply = (_, text) => Task.FromResult(text);
        await TextIsAsync("abcd");
        Assert.Equal(HealthStatus.Healthy, (await CheckAsync()).Status);

        static async Task InsertTwiceAsync(ITransaction transaction)
        {
            await _notes.InsertAsync(transaction, new Note("twice"));
            await _notes.InsertAsync(transaction, new Note("twice"));
        }

        async Task<HealthReportEntry> CheckAsync() =>
            (await services.GetRequiredService<HealthCheckService>().CheckHealthAsync()).Entries[
                $"tikv-projection-{_model.Name}"
            ];
    }

    [Fact]
    public async Task Deposed_instance_cannot_write()
    {
        var store = Store();
        var stale = await store.ReadAsync(default);
        await store.RequestRebuildAsync(new RebuildRequest("", DateTimeOffset.UtcNow, 0), default);
        await Assert.ThrowsAsync<ProjectionMovedException>(() =>
            store.HandleAsync(stale, (_, _) => Task.FromResult(stale with { Offset = 1 }), default)
        );
    }

    [Theory]
    [InlineData("red")]
    [InlineData("blue")]
    public async Task Renamed_projection_is_refused_until_it_names_its_previous_name(string tag)
    {
        await ProjectAndStopAsync<Handler>("old", "ab");
        var (renamed, services) = await StartAsync<OtherHandler>("new", tag);
        await renamed.Entity("b").PersistAsync(new Tagged("c", ["red", "blue"]));

        await ErrorAsync(services, "new", "may be a new name of old: its read model has data");

        Assert.Equal("ab", await TextAsync());
        await renamed.DisposeAsync();
        (renamed, services) = await StartAsync<OtherHandler>("new", configure: o => o.PreviousName = "old");
        await using var disposal = renamed;
        await CaughtUpAsync(services, "new");
        Assert.Equal("abc", await TextAsync());
    }

    [Fact]
    public async Task Rename_stops_the_instances_of_the_old_name_and_can_be_undone()
    {
        var (old, oldServices) = await StartAsync<Handler>("old");
        await old.Entity("a").PersistAsync(Red("a"));
        await TextIsAsync("a");
        var (renamed, services) = await StartAsync<Handler>("new", configure: o => o.PreviousName = "old");
        await old.Entity("b").PersistAsync(Red("b"));

        await ErrorAsync(oldServices, "old", "was renamed to new");
        await Assert.ThrowsAsync<InvalidOperationException>(() => Projection(oldServices, "old").RebuildAsync());
        await old.Entity("c").PersistAsync(Red("c"));
        await CaughtUpAsync(services, "new");
        Assert.Equal("abc", await TextAsync());
        // An instance of 1.0.0-rc.2 reads the key like this, so it stops too.
        var stored = await _client.Transactions.GetAsync(new TupleKey("projection", "old"));
        Assert.Throws<JsonException>(() => JsonSerializer.Deserialize(stored, ProjectionJson.Default.ProjectionState));

        await old.DisposeAsync();
        await renamed.DisposeAsync();
        (old, oldServices) = await StartAsync<Handler>("old", configure: o => o.PreviousName = "new");
        await using var disposal = old;
        await old.Entity("d").PersistAsync(Red("d"));
        await CaughtUpAsync(oldServices, "old");
        Assert.Equal("abcd", await TextAsync());
    }

    [Fact]
    public async Task Misspelled_previous_name_is_refused()
    {
        await ProjectAndStopAsync<Handler>("old", "ab");

        var (app, services) = await StartAsync<Handler>("new", configure: o => o.PreviousName = "odl");

        await using var disposal = app;
        await ErrorAsync(services, "new", "may be a new name of old");
        await Assert.ThrowsAsync<InvalidOperationException>(() => Projection(services, "new").RebuildAsync());
        Assert.Equal("ab", await TextAsync());
    }

    [Theory]
    [InlineData(false, "no read model")]
    [InlineData(true, "the same handler and tag")]
    public async Task Renamed_projection_without_a_read_model_is_refused(bool startsAtEnd, string reason)
    {
        await ProjectAndStopAsync<Mailer>("old", "ab");

        var (app, services) = await StartAsync<Mailer>("new", configure: o => o.StartsAtEnd = startsAtEnd);

        await using var disposal = app;
        await ErrorAsync(services, "new", reason);
        Assert.Equal("ab", await TextAsync());
    }

    [Fact]
    public async Task Refused_projection_can_be_rebuilt()
    {
        await ProjectAndStopAsync<Handler>("old", "ab");
        _model.Apply = (_, text) => Task.FromResult(text.ToUpperInvariant());
        var (app, services) = await StartAsync<Handler>("new");
        await using var disposal = app;
        await ErrorAsync(services, "new", "call RebuildAsync");

        await Projection(services, "new").RebuildAsync();

        await CaughtUpAsync(services, "new");
        Assert.Equal("AB", await TextAsync());
    }

    [Fact]
    public async Task New_projection_starts_beside_those_of_other_applications()
    {
        await ProjectAndStopAsync<Handler>("foreign", "ab");

        var (app, services) = await StartAsync(s => s.AddTikvProjection<NoteHandler>("notes", "red"));

        await using var disposal = app;
        await CaughtUpAsync(services, "notes");
        Assert.Equal(["a", "b"], await _notes.ScanAsync(_client.Transactions).Select(note => note.Text).ToListAsync());
    }

    [Fact]
    public async Task New_projection_without_a_read_model_starts_beside_the_others_of_its_application()
    {
        await ProjectAndStopAsync<NoteHandler>("notes", "ab");

        var (app, services) = await StartAsync(s =>
            s.AddTikvProjection<NoteHandler>("notes", "red").AddTikvProjection<Mailer>("mails", "red")
        );

        await using var disposal = app;
        await CaughtUpAsync(services, "mails");
        Assert.Equal("ab", await TextAsync());
    }

    [Fact]
    public void Projection_cannot_be_added_under_two_names()
    {
        var services = new ServiceCollection().AddTikvProjection<Handler>("old", "red");

        Assert.Throws<InvalidOperationException>(() => services.AddTikvProjection<Handler>("new", "red"));
        Assert.Throws<InvalidOperationException>(() => services.AddTikvProjection<Mailer>("old", "blue"));
        Assert.Throws<InvalidOperationException>(() =>
            services.AddTikvProjection<Mailer>("new", "red", o => o.PreviousName = "old")
        );
        Assert.Throws<ArgumentException>(() =>
            services.AddTikvProjection<Mailer>("new", "red", o => o.PreviousName = "new")
        );
    }

    [Theory]
    [InlineData("")]
    [InlineData("ab")]
    public async Task Projection_that_starts_at_the_end_applies_every_event_since_its_first_start(string history)
    {
        await ProjectAndStopAsync<NoteHandler>("notes", history);
        // The event comes after the application's start, but before the projection's.
        var other = await new TikvLockProvider(_client).CreateLock("projection:mails").AcquireAsync();
        var (app, services) = await StartAsync<Mailer>("mails", configure: o => o.StartsAtEnd = true);
        await app.Entity("c").PersistAsync(Red("c"));
        await other.DisposeAsync();
        await TextIsAsync("c");
        await app.DisposeAsync();

        await ProjectAndStopAsync<NoteHandler>("notes", "d");
        (app, services) = await StartAsync<Mailer>("mails", configure: o => o.StartsAtEnd = true);

        await using var disposal = app;
        await CaughtUpAsync(services, "mails");
        Assert.Equal("cd", await TextAsync());
        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() =>
            Projection(services, "mails").RebuildAsync()
        );
        Assert.Contains("StartsAtEnd", refusal.Message);
    }

    [Fact]
    public async Task Rebuild_is_refused_if_an_event_was_deleted()
    {
        var (app, services) = await StartAsync();
        await using var disposal = app;
        var entity = app.Entity("a");
        await entity.PersistAsync(Red("a"), Red("b"));
        await TextIsAsync("ab");
        await entity.DeleteAsync(1);

        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() =>
            Projection(services, _model.Name).RebuildAsync()
        );

        Assert.Contains("event 1 of a was deleted", refusal.Message);
        await entity.PersistAsync(Red("c"));
        await TextIsAsync("abc");
    }

    [Fact]
    public async Task Deleted_event_stops_a_projection_unless_it_skips_them()
    {
        var (writer, _) = await StartAsync(_ => { });
        await using var writerDisposal = writer;
        await writer.Entity("a").PersistAsync(Red("a"));
        var entity = writer.Entity("b");
        await entity.PersistAsync(Red("b"), Red("c"));
        await entity.DeleteAsync(1);

        var (app, services) = await StartAsync();

        await ErrorAsync(services, _model.Name, "event 1 of b cannot be applied: it was deleted");
        Assert.Equal("a", await TextAsync());
        await app.DisposeAsync();
        (app, services) = await StartAsync<Handler>(_model.Name, configure: o => o.SkipsDeletedEvents = true);
        await using var disposal = app;
        await TextIsAsync("ac");
        _model.Apply = (_, text) => Task.FromResult(text.ToUpperInvariant());
        await Projection(services, _model.Name).RebuildAsync();
        await TextIsAsync("AC");
    }

    [Fact]
    public async Task Rebuild_is_left_by_an_old_standby_and_continued_by_a_later_deployment()
    {
        var (upgraded, services) = await StartAsync(tag: "blue");
        await upgraded.Entity("a").PersistAsync(Red("a"), new Tagged("b", ["blue"]));
        await TextIsAsync("b");
        var (old, oldServices) = await StartAsync();
        await using var oldDisposal = old;
        _model.Apply = (_, text) => text == "b" ? throw new IOException("poison") : Task.FromResult(text);
        await Projection(services, _model.Name).RebuildAsync();
        await ErrorAsync(services, _model.Name, "poison");

        await upgraded.DisposeAsync();

        await ErrorAsync(oldServices, _model.Name, "its rebuild needs an instance with (tag blue");
        Assert.Equal("", await TextAsync());
        _model.Apply = (_, text) => Task.FromResult(text);
        // The interface is of another assembly, so it counts as another build.
        var (later, laterServices) = await StartAsync(s =>
            s.AddScoped<IProjectionHandler, Handler>().AddTikvProjection<IProjectionHandler>(_model.Name, "blue")
        );
        await using var disposal = later;
        await CaughtUpAsync(laterServices, _model.Name);
        Assert.Equal("b", await TextAsync());
    }

    [Fact]
    public async Task Error_ends_without_a_further_event()
    {
        await ProjectAndStopAsync<Handler>(_model.Name, "ab");
        var (wrong, services) = await StartAsync(tag: "blue");
        await ErrorAsync(services, _model.Name, "is from another tag");
        await wrong.DisposeAsync();

        var (app, corrected) = await StartAsync();

        await using var disposal = app;
        await CaughtUpAsync(corrected, _model.Name);
        Assert.Equal("ab", await TextAsync());
    }

    [Fact]
    public async Task Projection_that_is_a_minute_behind_is_degraded_and_its_gauges_say_so()
    {
        var release = new TaskCompletionSource<string>();
        _model.Apply = (_, _) => release.Task;
        var (app, services) = await StartAsync();
        await using var disposal = app;
        var health = services.GetRequiredService<HealthCheckService>();
        var old = app.Queries.Tables.Codec.ToRow(
            new Persistent(Red("a"), 1, "old", timestamp: DateTime.UtcNow.AddSeconds(-70).Ticks)
        );
        await app.Queries.Tables.Writer.WriteAsync(new Append("old", 0, 1, [old]));
        await app.Entity("new").PersistAsync(Red("b"));

        var behind = await CheckAsync();

        Assert.Equal(HealthStatus.Degraded, behind.Status);
        Assert.StartsWith("2 events behind, with a delay of ", behind.Description);
        var gauges = await ReadGaugesAsync();
        Assert.Equal(2, gauges["tikv.projection.lag"]);
        Assert.InRange(gauges["tikv.projection.delay"], 70, 300);
        release.SetResult("");
        await CaughtUpAsync(services, _model.Name);
        Assert.Equal(HealthStatus.Healthy, (await CheckAsync()).Status);

        async Task<HealthReportEntry> CheckAsync() =>
            (await health.CheckHealthAsync(check => check.Tags.Contains("projection"))).Entries.Single().Value;
    }

    [Theory]
    [InlineData(false, 5, 3600)]
    [InlineData(true, 5, 5)]
    [InlineData(true, 90, 90)]
    public void Delay_of_a_rebuild_counts_from_its_last_step(bool isRebuilding, int idleSeconds, int delaySeconds)
    {
        var now = DateTimeOffset.UnixEpoch.AddDays(1);
        var request = new RebuildRequest("", now.AddMinutes(-10), Events: isRebuilding ? 8 : 7);
        var state = new ProjectionState(Offset: 7, Request: request, AdvancedAt: now.AddSeconds(-idleSeconds));

        Assert.Equal(TimeSpan.FromSeconds(delaySeconds), state.DelayAt(now, oldestEvent: now.AddHours(-1)));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Handler_waits_for_no_read_that_was_prefetched_or_that_its_entity_has_made_before(bool prefetches)
    {
        var handler = prefetches ? new Prefetcher() : new WaitCounter();
        var (app, services) = await StartAsync(all =>
            all.AddSingleton(handler).AddTikvProjection<WaitCounter>(_model.Name, "red")
        );
        await using var disposal = app;
        var entities = Enumerable.Range(0, 20).Select(i => app.Entity($"{i}")).ToList();
        for (var round = 0; round < 3; round++)
        {
            await Task.WhenAll(entities.Select(entity => entity.PersistAsync(Red("a"))));
            await CaughtUpAsync(services, _model.Name);
        }

        // A get may also wait for the table's definition, whose lease ends now and then.
        Assert.InRange(handler.Waits, 0, (prefetches ? 0 : entities.Count) + 5);
        Assert.Equal("aaa", (await WaitCounter.Statements.GetAsync(_client.Transactions, "7"))!.Text);
    }

    [Fact]
    public async Task Example_renames_a_projection()
    {
        var (old, services) = await StartAsync(s =>
            s.AddTikvProjection<StatementProjection>("statements", DepositTagger.Tag)
        );
        await old.Entity("a").PersistAsync(Red("a"));
        await TextIsAsync("a");
        await old.DisposeAsync();

        (var app, services) = await StartAsync(all =>
        {
            var builder = new { Services = all };
            // begin
            builder.Services.AddTikvProjection<StatementProjection>("account-statements", DepositTagger.Tag, options =>
                options.PreviousName = "statements"
            );
            // end
        });

        await using var disposal = app;
        await CaughtUpAsync(services, "account-statements");
        Assert.Equal("a", await TextAsync());
    }

    private static Tagged Red(string text) => new(text, ["red"]);

    private static TikvProjection Projection(IServiceProvider services, string name) =>
        services.GetRequiredKeyedService<TikvProjection>(name);

    private static Task CaughtUpAsync(IServiceProvider services, string name) =>
        StatusAsync(services, name, status => status is (0, null));

    private static Task ErrorAsync(IServiceProvider services, string name, string part) =>
        StatusAsync(services, name, status => status.Error?.Contains(part) == true);

    private static Task StatusAsync(IServiceProvider services, string name, Func<ProjectionStatus, bool> isExpected)
    {
        ProjectionStatus? status = null;
        return Eventually.TrueAsync(
            async () =>
            {
                status = await Projection(services, name).GetStatusAsync();
                return isExpected(status);
            },
            () => $"{name} has another status than {status}"
        );
    }

    private async Task<Dictionary<string, double>> ReadGaugesAsync()
    {
        var values = new Dictionary<string, double>();
        using var listener = new MeterListener();
        listener.InstrumentPublished = (instrument, _) =>
        {
            if (instrument.Name.StartsWith("tikv.projection.", StringComparison.Ordinal))
                listener.EnableMeasurementEvents(instrument);
        };
        listener.SetMeasurementEventCallback<double>(
            (gauge, value, tags, _) =>
            {
                if (tags[0].Value as string == _model.Name)
                    values[gauge.Name] = value;
            }
        );
        listener.Start();
        await Eventually.TrueAsync(
            () =>
            {
                listener.RecordObservableInstruments();
                return Task.FromResult(values.Count == 2);
            },
            "the gauges have values"
        );
        return values;
    }

    private ProjectionStore Store()
    {
        var services = new ServiceCollection().AddSingleton(_model).AddScoped<Handler>().BuildServiceProvider();
        return new ProjectionStore(_model.Name, _client, services, typeof(Handler));
    }

    private Task<string?> TextAsync() => _client.Transactions.GetStringAsync(_model.Name);

    private Task TextIsAsync(string expected) =>
        Eventually.TrueAsync(async () => await TextAsync() == expected, $"the read model is {expected}");

    /// <summary>Persists an event for each letter, and stops when a projection has applied them.</summary>
    private async Task ProjectAndStopAsync<THandler>(string name, string letters)
        where THandler : class, IProjectionHandler
    {
        var (app, services) = await StartAsync<THandler>(name);
        await using var disposal = app;
        var entity = app.Entity("history");
        foreach (var letter in letters)
            await entity.PersistAsync(Red($"{letter}"));
        await CaughtUpAsync(services, name);
    }

    private Task<(Application, IServiceProvider)> StartAsync(string tag = "red") =>
        StartAsync<Handler>(_model.Name, tag);

    private Task<(Application, IServiceProvider)> StartAsync<THandler>(
        string name,
        string tag = "red",
        Action<TikvProjectionOptions>? configure = null
    )
        where THandler : class, IProjectionHandler =>
        StartAsync(services => services.AddTikvProjection<THandler>(name, tag, options => configure?.Invoke(options)));

    private async Task<(Application, IServiceProvider)> StartAsync(Action<IServiceCollection> addProjections)
    {
        var host = new HostBuilder()
            .ConfigureServices(addProjections)
            .ConfigureServices(services =>
                services
                    .AddSingleton(_model)
                    .AddTikvClient(ConnectionString)
                    .AddAkka("shop", akka => akka.WithTikvPersistence(_journal))
            )
            .Build();
        await host.StartAsync();
        return (new Application(host), host.Services);
    }

    private static class DepositTagger
    {
        public const string Tag = "red";
    }

    private sealed record Note(string Text);

    private sealed class NoteHandler : IProjectionHandler
    {
        public Task HandleAsync(ITransaction transaction, EventEnvelope envelope, CancellationToken token) =>
            _notes.InsertAsync(transaction, new Note((string)envelope.Event), token);

        public async Task<int> ClearAsync(ITransaction transaction, CancellationToken token)
        {
            var page = await _notes.PageAsync(transaction, cancellationToken: token);
            await _notes.BatchDeleteAsync(transaction, page.Items.Select(_notes.KeyOf), token);
            return page.Items.Count;
        }
    }

    private sealed record Statement(string Account, string Text);

    /// <summary>Appends each event to its entity's record, and counts the reads that had to wait for a store.</summary>
    private class WaitCounter : IProjectionHandler
    {
        public static readonly TikvTable<Statement, string> Statements = new("statement", s => s.Account);

        public int Waits { get; private set; }

        public async Task HandleAsync(ITransaction transaction, EventEnvelope envelope, CancellationToken token)
        {
            var reading = Statements.GetAsync(transaction, envelope.PersistenceId, token);
            Waits += reading.IsCompleted ? 0 : 1;
            var text = (await reading)?.Text + envelope.Event;
            await Statements.PutAsync(transaction, new Statement(envelope.PersistenceId, text), token);
        }

        public Task<int> ClearAsync(ITransaction transaction, CancellationToken token) => Task.FromResult(0);
    }

    private sealed class Prefetcher : WaitCounter, IProjectionHandler
    {
        // begin
        public Task PrefetchAsync(
            ITransactionalReader reader,
            IReadOnlyList<EventEnvelope> envelopes,
            CancellationToken cancellationToken
        ) => Statements.BatchGetAsync(reader, [.. envelopes.Select(e => e.PersistenceId)], cancellationToken);
        // end
    }

    private sealed class OtherHandler(Model model) : Handler(model);

    private sealed class StatementProjection(Model model) : Handler(model);

    /// <summary>Has effects that it cannot clear.</summary>
    private sealed class Mailer(Model model) : IProjectionHandler
    {
        public Task HandleAsync(ITransaction transaction, EventEnvelope envelope, CancellationToken token) =>
            new Handler(model).HandleAsync(transaction, envelope, token);

        public Task<int> ClearAsync(ITransaction transaction, CancellationToken token) =>
            throw new NotSupportedException();
    }

    /// <summary>One key, to which each event appends its text.</summary>
    private sealed record Model(string Name)
    {
        public Func<ITransaction, string, Task<string>> Apply { get; set; } = (_, text) => Task.FromResult(text);
    }

    private class Handler(Model model) : IProjectionHandler
    {
        public async Task HandleAsync(ITransaction transaction, EventEnvelope envelope, CancellationToken token)
        {
            var old = await transaction.GetStringAsync(model.Name, token);
            var text = await model.Apply(transaction, (string)envelope.Event);
            await transaction.PutAsync(model.Name, old + text, token);
        }

        public async Task<int> ClearAsync(ITransaction transaction, CancellationToken token)
        {
            if (await transaction.GetStringAsync(model.Name, token) is not [_, .. var rest])
                return 0;
            await transaction.PutAsync(model.Name, rest, token);
            return 1;
        }
    }
}

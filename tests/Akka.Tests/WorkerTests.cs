using System.Collections.Concurrent;
using System.Diagnostics;
using System.Diagnostics.Metrics;
using System.Text.Json.Serialization;
using System.Threading.Channels;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;
using TiKvActors.Client;
using TiKvActors.Client.Tables;
using TiKvActors.Hosting;

namespace TiKvActors.Akka.Tests;

/// <summary>Tests the workers of queues, the deletion of expired records, and the health check of tables.</summary>
[Collection(nameof(SharedCluster))]
public sealed class WorkerTests(SharedCluster shared) : IDisposable
{
    private readonly TikvQueue<Mail> _queue = new($"{Guid.NewGuid()}");
    private readonly List<IHost> _hosts = [];

    private delegate Task Handle(TikvJob<Mail> job, CancellationToken cancellationToken);

    private ITransactionClient Transactions => shared.Cluster.Client.Transactions;

    public void Dispose() => _hosts.ForEach(host => host.Dispose());

    [Fact]
    public async Task Workers_share_the_jobs_and_commit_each_one_once()
    {
        var total = new TupleKey(_queue.Name, "total");
        var running = 0;
        await Transactions.RunAsync(async transaction =>
        {
            foreach (var i in Enumerable.Range(0, 300))
                await _queue.EnqueueAsync(transaction, new($"{i}"));
        });
        for (var i = 0; i < 3; i++)
            await StartAsync(HandleAsync, options => options.Concurrency = 4);

        await StatusIsAsync(deadLetters: 0);
        Assert.Equal(300, await Transactions.GetCounterAsync(total));

        async Task HandleAsync(TikvJob<Mail> job, CancellationToken cancellationToken)
        {
            Assert.InRange(Interlocked.Increment(ref running), 1, 12);
            await Task.Yield();
            Interlocked.Decrement(ref running);
            await job.CompleteAsync(transaction => transaction.AddToCounterAsync(total), null, cancellationToken);
        }
    }

    [Fact]
    public async Task Shutdown_hands_a_job_back_without_counting_its_attempt()
    {
        var attempts = new ConcurrentQueue<int>();
        await EnqueueAsync("a");
        for (var i = 1; i <= 2; i++)
        {
            var host = await StartAsync(HangAsync, options =>
            {
                options.LeaseDuration = TimeSpan.FromHours(1);
                options.ShutdownGrace = TimeSpan.Zero;
            });
            await Eventually.TrueAsync(() => attempts.Count == i, "the job has started");
            await host.StopAsync();
            Assert.Equal(1, (await _queue.GetStatusAsync(Transactions)).Backlog);
        }

        Assert.Equal([1, 1], attempts);

        // It returns as if it were done.
        async Task HangAsync(TikvJob<Mail> job, CancellationToken cancellationToken)
        {
            attempts.Enqueue(job.Attempt);
            await Task.Delay(Timeout.Infinite, cancellationToken)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    [Fact]
    public async Task Failing_and_unreadable_jobs_become_dead_letters_and_block_no_others()
    {
        var longer = new TikvQueue<LongerMail>(_queue.Name) { ClassName = nameof(Mail) };
        await Transactions.RunAsync(transaction => longer.EnqueueAsync(transaction, new("ada", Removed: 7)));
        var newer = new TikvQueue<NewerMail>(_queue.Name) { ClassName = nameof(Mail) };
        await Transactions.RunAsync(t => newer.EnqueueAsync(t, new("ada", 7, "eve"), new() { Id = "new" }));
        foreach (var id in new[] { "throw", "roll back", "fine" })
            await EnqueueAsync(id);
        await StartAsync(HandleAsync, options =>
        {
            options.MaxAttempts = 2;
            options.RetryDelay = TimeSpan.FromMilliseconds(10);
        });

        await StatusIsAsync(deadLetters: 3);
        var letters = await _queue.ScanDeadLettersAsync(Transactions).ToDictionaryAsync(letter => letter.Id);
        Assert.Matches("cannot be read as Mail.*'copy'", letters["new"].Error);
        Assert.Contains("no mail server", letters["throw"].Error);
        Assert.Contains("was rolled back", letters["roll back"].Error);
        Assert.All(letters.Values, letter => Assert.Equal(2, letter.Attempts));

        // It ignores the failure of its completion.
        static async Task HandleAsync(TikvJob<Mail> job, CancellationToken cancellationToken)
        {
            var completion = job.CompleteAsync(
                transaction =>
                {
                    if (job.Id == "roll back")
                        transaction.RollBack();
                    return job.Id == "throw" ? throw new IOException("no mail server") : Task.CompletedTask;
                },
                cancellationToken: cancellationToken
            );
            await completion.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    [Fact]
    public async Task Jobs_and_records_follow_the_clock_of_an_application_under_test()
    {
        var cluster = shared.Cluster;
        var queue = _queue;
        var mail = new Mail("ada");
        var sessions = new TikvTable<Session, int>("session", session => session.Id);
        sessions.Expiry(session => session.Expires);
        var started = Channel.CreateUnbounded<TikvJob<Mail>>();
        using var mayEnd = new SemaphoreSlim(0);
        var builder = new HostApplicationBuilder(new HostApplicationBuilderSettings { DisableDefaults = true });
        builder.Services.AddTikvClient("").AddSingleton<Handle>(HandleAsync).AddTikvWorker<Mail, Handler>(queue);
        builder.Services.AddTikvRecurringJob(queue, "yearly", "0 0 1 1 *", TimeZoneInfo.Utc, mail);
        // begin
        var time = new FakeTimeProvider();
        builder.Services.AddSingleton<TimeProvider>(time).UseTikvTestCluster(cluster);
        using var app = builder.Build();
        await app.StartAsync();
        var transactions = app.Services.GetRequiredService<ITikvClient>().Transactions;
        await transactions.RunAsync(txn => queue.EnqueueAsync(txn, mail, new() { Delay = TimeSpan.FromDays(30) }));
        time.Advance(TimeSpan.FromDays(30));
        // end
        var delayed = await NextAsync();

        var tomorrow = time.GetUtcNow().AddDays(1);
        await transactions.RunAsync(txn => sessions.PutAsync(txn, new(1, tomorrow)));
        await transactions.RunAsync(txn => queue.EnqueueAsync(txn, mail, new() { Id = "at", At = tomorrow }));
        time.SetUtcNow(tomorrow.AddTicks(-1));
        var stored = KeyRange.Prefix(new TupleKey("table:session", "record"));
        Assert.Equal(1, await transactions.CountAsync(stored));
        Assert.NotNull(await sessions.GetAsync(transactions, 1));
        // The running job keeps its lease.
        Assert.True(await queue.GetStatusAsync(transactions) is { Backlog: 0, Scheduled: 1, Running: 1 });
        time.SetUtcNow(tomorrow);
        Assert.Null(await sessions.GetAsync(transactions, 1));
        Assert.Equal("at", (await NextAsync()).Id);
        await Eventually.TrueAsync(async () => await transactions.CountAsync(stored) == 0, "the record is deleted");

        delayed.Snooze(TimeSpan.FromDays(7));
        mayEnd.Release(4);
        await Eventually.TrueAsync(async () => (await queue.GetStatusAsync(transactions)).Scheduled == 1, "a snooze");
        time.Advance(TimeSpan.FromDays(7));
        Assert.Equal(delayed.Id, (await NextAsync()).Id);
        time.Advance(TimeSpan.FromDays(365));
        Assert.Equal("yearly@2001-01-01T00:00:00Z", (await NextAsync()).Id);
        await app.StopAsync();

        Task<TikvJob<Mail>> NextAsync() => started.Reader.ReadAsync().AsTask().WaitAsync(Application.Timeout);

        async Task HandleAsync(TikvJob<Mail> job, CancellationToken cancellationToken)
        {
            await started.Writer.WriteAsync(job, cancellationToken);
            await mayEnd.WaitAsync(cancellationToken);
        }
    }

    [Fact]
    public async Task Span_of_an_attempt_is_linked_to_that_of_its_enqueuing()
    {
        var spans = new ConcurrentDictionary<string, Activity>();
        using var listener = new ActivityListener
        {
            ShouldListenTo = source => source.Name == TikvClient.TelemetryName,
            Sample = (ref _) => ActivitySamplingResult.AllData,
            ActivityStopped = span => spans[span.DisplayName] = span,
        };
        ActivitySource.AddActivityListener(listener);
        await StartAsync((_, _) => Task.CompletedTask);
        await EnqueueAsync("a");

        await Eventually.TrueAsync(() => spans.ContainsKey($"process {_queue.Name}"), "the attempt has a span");
        var process = spans[$"process {_queue.Name}"];
        Assert.Equal(spans[$"send {_queue.Name}"].SpanId, process.Links.Single().Context.SpanId);
        Assert.Equal(_queue.Name, process.GetTagItem("messaging.destination.name"));
    }

    [Fact]
    public async Task Expired_records_of_all_partitions_are_deleted_by_the_rules_of_their_references()
    {
        var sessions = new TikvTable<Session, (int, int)>(_queue.Name, s => (s.Id % 3, s.Id), isPartitioned: true);
        var byExpiry = sessions.Expiry(session => session.Expires);
        var carts = new TikvTable<Cart, int>($"{_queue.Name}-cart", cart => cart.Id);
        carts.MultiReference("owner", sessions, cart => cart.IsPaid ? [] : [(cart.Id % 3, cart.Id)], OnDelete.Cascade);
        carts.MultiReference("payer", sessions, cart => cart.IsPaid ? [(cart.Id % 3, cart.Id)] : []);
        // The writer must leave the sweeps to this test.
        TableCatalog.Of(Transactions).SweptTables[sessions.Name] = true;
        var past = DateTimeOffset.UtcNow.AddMinutes(-1);
        Session[] expired = [.. Enumerable.Range(0, 300).Select(id => new Session(id, past))];
        Session[] staying = [new(300, null), new(301, DateTimeOffset.MinValue.AddDays(30)), new(302, past.AddHours(1))];
        await Transactions.RunAsync(async transaction =>
        {
            // An expired record gets no children, so the sessions expire afterwards.
            await sessions.BatchPutAsync(transaction, [.. expired.Select(session => session with { Expires = null })]);
            await sessions.BatchPutAsync(transaction, staying);
            await carts.BatchPutAsync(transaction, [new(0, IsPaid: true), new(1, false), new(299, IsPaid: true)]);
        });
        await Transactions.RunAsync(transaction => sessions.BatchPutAsync(transaction, expired));

        var sweeper = new ExpirySweeper(Transactions, sessions.Schema, NullLogger.Instance);
        var unreadable = new TupleKey($"table:{sessions.Name}", 2, "record", 5);
        var original = await Transactions.GetAsync(unreadable);
        await Transactions.RunAsync(transaction => transaction.PutAsync(unreadable, "damaged"));
        Assert.Equal(3, await sweeper.SweepAsync(default));
        Assert.Equal(0, await sweeper.SweepAsync(default));
        await Transactions.RunAsync(transaction => transaction.PutAsync(unreadable, original!));

        Assert.Equal([0, 5, 299, 300, 301, 302], await FindStoredAsync());
        Assert.Equal([300, 301, 302], await sessions.ScanAsync(Transactions).Select(s => s.Id).Order().ToListAsync());
        Assert.Equal([0, 299], await carts.ScanAsync(Transactions).Select(cart => cart.Id).ToListAsync());
        await carts.ClearAsync(Transactions);
        await StartAsync(services => services.AddTikvExpiry(sessions));
        await Eventually.TrueAsync(async () => await FindStoredAsync() is [300, 301, 302], "the service has swept");
        Assert.Equal(1, await byExpiry.CountAsync(Transactions));

        // The table's queries don't see expired records.
        async Task<List<int>> FindStoredAsync()
        {
            var table = $"table:{sessions.Name}";
            var pairs = await Transactions.ScanAsync(KeyRange.Prefix(new TupleKey(table))).ToListAsync();
            var stored = pairs.Select(pair => (TikvBytes)pair.Key).ToHashSet();
            return
            [
                .. Enumerable.Range(0, 303).Where(id => stored.Contains(new TupleKey(table, id % 3, "record", id))),
            ];
        }
    }

    [Fact]
    public async Task Health_check_names_a_pending_index_and_the_refused_one_of_two_classes_of_a_queue()
    {
        var host = await StartAsync(_ => { });
        var transactions = host.Services.GetRequiredService<ITikvClient>().Transactions;
        await transactions.RunAsync(transaction => _queue.EnqueueAsync(transaction, new("ada")));
        Assert.Equal(HealthStatus.Healthy, (await TestApplication.CheckHealthAsync(host)).Status);

        var older = new TikvTable<Cart, int>($"{Guid.NewGuid()}", cart => cart.Id);
        await Transactions.RunAsync(transaction => older.PutAsync(transaction, new Cart(1, IsPaid: true)));
        var carts = new TikvTable<Cart, int>(older.Name, cart => cart.Id);
        carts.Index("paid", cart => cart.IsPaid).Pending();
        await transactions.RunAsync(transaction => carts.PutAsync(transaction, new Cart(2, IsPaid: false)));
        var other = new TikvQueue<Cart>(_queue.Name);
        await Assert.ThrowsAsync<TableDefinitionException>(() =>
            transactions.RunAsync(transaction => other.EnqueueAsync(transaction, new(1, IsPaid: true)))
        );

        var health = (await TestApplication.CheckHealthAsync(host)).Entries["tikv"];
        Assert.Equal(HealthStatus.Degraded, health.Status);
        Assert.Matches($"paid.*BuildAsync.*\n.*{nameof(Cart)}", health.Description);
        GC.KeepAlive((other, carts));
    }

    [Fact]
    public async Task Program_without_a_worker_reports_its_queue_and_counts_only_committed_jobs()
    {
        var values = new ConcurrentDictionary<string, double>();
        using var listener = new MeterListener();
        listener.InstrumentPublished = (instrument, own) =>
        {
            if (instrument.Meter.Name == TikvClient.TelemetryName)
                own.EnableMeasurementEvents(instrument);
        };
        listener.SetMeasurementEventCallback<double>((gauge, value, tags, _) => Record(gauge, tags, _ => value));
        listener.SetMeasurementEventCallback<long>(
            (counter, value, tags, _) => Record(counter, tags, sum => sum + value)
        );
        listener.Start();
        var host = await StartAsync(_ => { });
        var transactions = host.Services.GetRequiredService<ITikvClient>().Transactions;
        // The first job has a sequence, so the queue starts in format 2, which the pause below needs. Raising the
        // format later would make the test wait until the leases of the queue's definition have expired.
        using (var aborted = await transactions.BeginAsync())
            await _queue.EnqueueAsync(aborted, new("never"), new() { Sequence = "a" });
        await transactions.RunAsync(async transaction =>
        {
            await _queue.EnqueueAsync(transaction, new("ada"));
            var savepoint = transaction.SetSavepoint();
            await _queue.EnqueueAsync(transaction, new("never"));
            transaction.RollBackTo(savepoint);
        });

        await Eventually.TrueAsync(
            () =>
            {
                listener.RecordObservableInstruments();
                return values.GetValueOrDefault("tikv.queue.backlog.age") > 0;
            },
            "the gauges have the job"
        );
        Assert.Equal(1, values["tikv.queue.backlog"]);
        Assert.Equal(0, values["tikv.queue.dead_letters"] + values["tikv.queue.running.age"]);
        Assert.Equal(1, values["messaging.client.sent.messages"]);
        Assert.Equal(HealthStatus.Healthy, (await TestApplication.CheckHealthAsync(host)).Status);
        await _queue.PauseAsync(Transactions);
        Assert.Contains("is paused", (await TestApplication.CheckHealthAsync(host)).Entries["tikv"].Description);

        void Record(
            Instrument instrument,
            ReadOnlySpan<KeyValuePair<string, object?>> tags,
            Func<double, double> change
        )
        {
            if (tags.ToArray().Contains(new("messaging.destination.name", _queue.Name)))
                values[instrument.Name] = change(values.GetValueOrDefault(instrument.Name));
        }
    }

    private Task<bool> EnqueueAsync(string id) =>
        Transactions.RunAsync(transaction => _queue.EnqueueAsync(transaction, new(id), new() { Id = id }));

    private Task StatusIsAsync(int deadLetters) =>
        Eventually.TrueAsync(
            async () => await _queue.GetStatusAsync(Transactions) == new QueueStatus(0, null, 0, 0, deadLetters),
            $"the queue has only {deadLetters} dead letters"
        );

    private Task<IHost> StartAsync(Handle handle, Action<TikvWorkerOptions>? configure = null) =>
        StartAsync(services => services.AddSingleton(handle).AddTikvWorker<Mail, Handler>(_queue, configure));

    private async Task<IHost> StartAsync(Action<IServiceCollection> add)
    {
        var host = new HostBuilder()
            .ConfigureServices(services => add(services.AddTikvClient(shared.Cluster.ConnectionString)))
            .Build();
        _hosts.Add(host);
        await host.StartAsync();
        return host;
    }

    private sealed record Mail(string To)
    {
        [JsonIgnore]
        public int Removed { get; init; }
    }

    private sealed record LongerMail(string To, int Removed);

    private sealed record NewerMail(string To, int Removed, string Copy);

    private sealed record Session(int Id, DateTimeOffset? Expires);

    private sealed record Cart(int Id, bool IsPaid);

    private sealed class Handler(Handle handle) : IJobHandler<Mail>
    {
        public Task HandleAsync(TikvJob<Mail> job, CancellationToken cancellationToken) =>
            handle(job, cancellationToken);
    }
}

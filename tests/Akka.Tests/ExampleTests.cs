using System.Collections.Concurrent;
using System.Diagnostics;
using Akka.Actor;
using Akka.Cluster.Hosting;
using Akka.Cluster.Hosting.SBR;
using Akka.Cluster.Sharding;
using Akka.Configuration;
using Akka.Hosting;
using Akka.Persistence.Journal;
using Akka.Persistence.Query;
using Akka.Remote.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using OpenTelemetry;
using OpenTelemetry.Trace;
using TiKvActors.Client;
using TiKvActors.Client.Locks;
using TiKvActors.Coordination;
using TiKvActors.Persistence;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Akka.Tests;

/// <summary>
/// Runs the examples of the pages in docs/start. CodeBlockTests in Repository.Tests compares the marked text with the
/// pages.
/// </summary>
[Collection(nameof(SharedCluster))]
public sealed class ExampleTests(SharedCluster shared)
{
    [Fact]
    public async Task Actor_recovers_its_events_with_Akka_Hosting_and_with_HOCON_alone()
    {
        var builder = Microsoft.Extensions.Hosting.Host.CreateEmptyApplicationBuilder(null);
        var endpoint = shared.Cluster.ConnectionString;
        // begin
        builder.Services.AddAkka("shop", akka => akka.WithTikvPersistence(endpoint));
        // end
        var host = builder.Build();
        await host.StartAsync();
        await using var app = new Application(host);
        var entity = new Entity(app.System, "basket", plugin: null);
        await entity.SaveSnapshotAsync("empty");
        await entity.PersistAsync("pear");

        using var plain = ActorSystem.Create(
            "plain",
            ConfigurationFactory
                .ParseString(
                    """
                    // begin
                    akka.persistence {
                      journal { plugin = akka.persistence.journal.tikv, tikv.connection-string = "127.0.0.1:2379" }
                      snapshot-store { plugin = akka.persistence.snapshot-store.tikv, tikv.connection-string = "127.0.0.1:2379" }
                    }
                    // end
                    """.Replace("127.0.0.1:2379", endpoint)
                )
                .WithFallback(TikvPersistence.DefaultConfiguration)
        );
        Assert.Equal(["empty", "pear"], await new Entity(plain, "basket", plugin: null).RecoveredAsync());
    }

    [Fact]
    public async Task Query_follows_the_events_that_an_adapter_has_tagged()
    {
        // The other tests use the tag "order" in the default keyspace.
        await shared.Cluster.Client.Admin.Keyspaces.CreateAsync("orders");
        var host = new HostBuilder()
            .ConfigureServices(services =>
                services
                    .AddTikvClient($"{shared.Cluster.ConnectionString},keyspace=orders")
                    .AddAkka("shop", akka =>
                    {
                        // begin
                        akka.WithTikvPersistence(journalBuilder: journal =>
                            journal.AddWriteEventAdapter<OrderTagger>("orders", [typeof(OrderPlaced)])
                        );
                        // end
                    })
            )
            .Build();
        await host.StartAsync();
        await using var app = new Application(host);
        await app.Entity("ada").PersistAsync(new OrderPlaced("pear"), "no order", new OrderPlaced("fig"));

        var console = new FirstLine();
        await await Task.WhenAny(FollowAsync(app.System, stored: 1), console.Written.Task)
            .WaitAsync(Application.Timeout);
        Assert.Equal(new OrderPlaced("fig"), await console.Written.Task.WaitAsync(Application.Timeout));

        async Task FollowAsync(ActorSystem system, long stored)
        {
            // begin
            var queries = system.ReadJournalFor<TikvReadJournal>(TikvReadJournal.Identifier);
            await queries
                .EventsByTag("order", Offset.Sequence(stored))
                .RunForeach(envelope => console.WriteLine(envelope.Event), system);
            // end
        }
    }

    [Fact]
    public async Task Journal_with_options_gets_a_copy_of_another_one()
    {
        var endpoint = shared.Cluster.ConnectionString;
        await using var app = await Application.StartAsync(akka =>
        {
            // begin
            akka.WithTikvPersistence(
                new TikvPersistenceOptions
                {
                    ConnectionString = endpoint,
                    KeyPrefix = "shop/",
                    AllEvents = false,
                }
            );
            // end
            // A second journal stands in for that of Akka.Persistence.Sql.
            akka.WithTikvPersistence(shared.NewJournal() with { Identifier = "sql", IsDefaultPlugin = false });
        });
        await app.Entity("ada", "sql").PersistAsync("pear", "fig");
        var system = app.System;
        var console = new FirstLine();
        var ids = new[] { "ada" };
        var sqlReadJournal = system.ReadJournalFor<TikvReadJournal>("akka.persistence.query.journal.sql");

        // begin
        var totals = await JournalCopy.RunAsync(
            system,
            new JournalCopyOptions
            {
                Journal = "akka.persistence.journal.sql",
                SnapshotStore = "akka.persistence.snapshot-store.sql",
                ReadJournal = sqlReadJournal,
                PersistenceIds = ids, // SELECT persistence_id FROM journal UNION SELECT persistence_id FROM snapshot
                Progress = new Progress<JournalCopyTotals>(soFar => console.WriteLine(soFar)),
            }
        );
        // end

        Assert.Equal(new JournalCopyTotals(1, 2, 0), totals);
        Assert.IsType<JournalCopyTotals>(await console.Written.Task.WaitAsync(Application.Timeout));
        Assert.Equal(["pear", "fig"], await app.Entity("ada").RecoveredAsync());
    }

    [Fact]
    public async Task Lock_fences_a_transaction_and_an_election_runs_its_leader()
    {
        var builder = Microsoft.Extensions.Hosting.Host.CreateEmptyApplicationBuilder(null);
        var endpoint = shared.Cluster.ConnectionString;
        // begin
        builder.Services.AddTikvClient(endpoint).AddTikvLocks();
        // end
        await using var services = builder.Services.BuildServiceProvider();
        var locks = services.GetRequiredService<TikvLockProvider>();
        var tikv = services.GetRequiredService<ITikvClient>();
        await tikv.Transactions.RunAsync(transaction => transaction.DeleteAsync("invoice:7"));

        // begin
        await using var held = await locks.CreateLock("billing").AcquireAsync(TimeSpan.FromSeconds(10));
        await SendInvoicesAsync(held.HandleLostToken);
        // end
        // begin
        await tikv.Transactions.RunAsync(async transaction =>
        {
            await transaction.PutAsync("invoice:7", "sent");
            await held.CommitAsync(transaction); // LockLostException: nothing was written
        });
        // end
        Assert.Equal("sent", await tikv.Transactions.RunAsync(transaction => transaction.GetStringAsync("invoice:7")));

        var stoppingToken = CancellationToken.None;
        var hasLed = false;
        // begin
        var election = locks.CreateElection("scheduler");
        await election.RunAsync((term, token) => ScheduleAsync(term.FencingToken, token), stoppingToken);
        // end
        Assert.True(hasLed);
        Assert.Null(await election.GetLeaderAsync());

        async Task SendInvoicesAsync(CancellationToken lost) =>
            Assert.Null(await locks.CreateLock("billing").TryAcquireAsync(TimeSpan.Zero, lost));

        async Task ScheduleAsync<T>(T fencingToken, CancellationToken token) =>
            hasLed = await locks.CreateElection("scheduler").GetLeaderAsync(token) is not null;
    }

    [Fact]
    public async Task Singleton_and_shard_run_under_leases()
    {
        var endpoint = shared.Cluster.ConnectionString;
        var props = Props.Create<Scheduler>();
        var extractor = HashCodeMessageExtractor.Create(1, _ => "ada");
        Func<string, Props> cartProps = _ => Props.Create<Cart>();
        await using var app = await Application.StartAsync(akka =>
        {
            akka.WithRemoting("127.0.0.1", 0);
            // begin
            var lease = new TikvLeaseOptions { ConnectionString = endpoint };
            akka.WithTikvLease(lease)
                .WithClustering(
                    new ClusterOptions { SplitBrainResolver = new LeaseMajorityOption { LeaseImplementation = lease } }
                )
                .WithSingleton<Scheduler>(
                    "scheduler",
                    props,
                    new ClusterSingletonOptions { LeaseImplementation = lease }
                )
                .WithShardRegion<Cart>("cart", cartProps, extractor, new ShardOptions { LeaseImplementation = lease });
            // end
        });
        await AkkaCluster
            .Get(app.System)
            .JoinAsync(AkkaCluster.Get(app.System).SelfAddress)
            .WaitAsync(Application.Timeout);

        var actors = ActorRegistry.For(app.System);
        await Task.WhenAll(
            actors.Get<Scheduler>().Ask("hi", Application.Timeout),
            actors.Get<Cart>().Ask("hi", Application.Timeout)
        );
        using var records = await shared.Cluster.Client.Transactions.SnapshotAsync();
        var prefix = TikvLease.DefaultConfiguration.GetString($"{TikvLease.ConfigPath}.key-prefix");
        var names = await records.ScanPrefixAsync(prefix).Select(record => record.KeyString).ToListAsync();
        Assert.Contains(names, name => name.Contains("scheduler"));
        Assert.Contains(names, name => name.Contains("shard-cart"));
    }

    /// <summary>It listens to all clients of the process, so it is here, where tests run one at a time.</summary>
    [Fact]
    public async Task OpenTelemetry_listens_to_the_client()
    {
        var builder = Microsoft.Extensions.Hosting.Host.CreateEmptyApplicationBuilder(null);
        // begin
        builder
            .Services.AddOpenTelemetry()
            .WithTracing(traces => traces.AddSource(TikvClient.TelemetryName))
            .WithMetrics(metrics => metrics.AddMeter(TikvClient.TelemetryName));
        // end
        var spans = new Spans();
        builder.Services.ConfigureOpenTelemetryTracerProvider(traces => traces.AddProcessor(spans));
        using var host = builder.Build();
        await host.StartAsync();
        await shared.Cluster.Client.Raw.GetAsync("traced");
        Assert.Contains(spans.Names, name => name.StartsWith("raw.get"));
        await host.StopAsync();
    }

    public sealed record OrderPlaced(string Item);

    public sealed class OrderTagger : IWriteEventAdapter
    {
        public string Manifest(object evt) => "";

        public object ToJournal(object evt) => new Tagged(evt, ["order"]);
    }

    /// <summary>Represents the console, and keeps the first thing that is written.</summary>
    private sealed class FirstLine
    {
        public TaskCompletionSource<object> Written { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public void WriteLine(object value) => Written.TrySetResult(value);
    }

    private sealed class Spans : BaseProcessor<Activity>
    {
        public ConcurrentQueue<string> Names { get; } = new();

        public override void OnEnd(Activity data) => Names.Enqueue(data.DisplayName);
    }

    private sealed class Scheduler : UntypedActor
    {
        protected override void OnReceive(object message) => Sender.Tell(message);
    }

    private sealed class Cart : UntypedActor
    {
        protected override void OnReceive(object message) => Sender.Tell(message);
    }
}

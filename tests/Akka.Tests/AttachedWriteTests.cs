using System.Threading.Channels;
using Akka.Actor;
using Akka.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using TiKvActors.Client;
using TiKvActors.Persistence;

namespace TiKvActors.Akka.Tests;

/// <summary>Tests <c>PersistWith</c>, and the reminders that build on it.</summary>
[Collection(nameof(SharedCluster))]
public sealed class AttachedWriteTests(SharedCluster shared)
{
    private readonly TikvTable<User, string> _users = new($"user-{Guid.NewGuid()}", user => user.Id);
    private readonly string _key = $"{Guid.NewGuid()}";

    private ITransactionClient Transactions => shared.Cluster.Client.Transactions;

    [Fact]
    public async Task Duplicate_is_rejected_with_all_its_events_and_the_entity_lives_on()
    {
        _users.UniqueIndex("email", user => user.Email);
        await using var app = await StartAsync(shared.NewJournal());
        var second = app.Entity("b");
        Assert.Null(await app.Entity("a").PersistWithAsync(Insert("a", "ada@example.org"), "registered"));

        var rejection = await second.PersistWithAsync(Insert("b", "ada@example.org"), "lost", "lost too");

        Assert.IsType<DuplicateValueException>(rejection);
        Assert.Null(await second.PersistWithAsync(Insert("b", "bob@example.org"), "registered"));
        Assert.Equal(["registered"], await app.Entity("b").RecoveredAsync());
        Assert.Equal(2, await _users.ScanAsync(Transactions).CountAsync());
    }

    [Fact]
    public async Task Adapters_tag_the_event()
    {
        await using var app = await Application.StartAsync(akka =>
            akka.WithTikvPersistence(shared.NewJournal(), journal =>
                journal.AddWriteEventAdapter<ExampleTests.OrderTagger>("orders", [typeof(string)])
            )
        );

        Assert.Null(await app.Entity("a").PersistWithAsync(PutAsync, "placed"));

        Assert.Equal(["placed"], await app.EventsAsync(app.Queries.CurrentEventsByTag("order")));
    }

    [Theory]
    [InlineData("throw", "broken")]
    [InlineData("commit", "must not commit")]
    [InlineData("roll back", "must not commit")]
    public async Task Function_that_misbehaves_stores_nothing(string fault, string error)
    {
        await using var app = await StartAsync(shared.NewJournal());

        var rejection = await app.Entity("a").PersistWithAsync(MisbehaveAsync, "lost");

        Assert.Contains(error, rejection!.Message);
        Assert.Null(await Transactions.GetAsync(_key));
        Assert.Empty(await app.Entity("a").RecoveredAsync());

        async Task MisbehaveAsync(ITransaction transaction)
        {
            await PutAsync(transaction);
            if (fault == "throw")
                throw new IOException("broken");
            if (fault == "commit")
                await transaction.CommitAsync();
            transaction.RollBack();
        }
    }

    [Fact]
    public async Task Function_that_blocks_holds_up_no_other_entity()
    {
        await using var app = await StartAsync(shared.NewJournal());
        var started = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        using var release = new ManualResetEventSlim();
        var blocked = app.Entity("slow").PersistWithAsync(Block, "late");
        await started.Task;

        await app.Entity("plain").PersistAsync("early");
        Assert.Null(await app.Entity("attached").PersistWithAsync(PutAsync, "early"));

        Assert.False(blocked.IsCompleted);
        release.Set();
        Assert.Null(await blocked);

        Task Block(ITransaction transaction)
        {
            started.SetResult();
            release.Wait();
            return Task.CompletedTask;
        }
    }

    [Fact]
    public async Task Stale_incarnation_fails_even_if_its_writes_are_duplicates()
    {
        await using var app = await StartAsync(shared.NewJournal());
        var stale = app.Entity("a");
        await stale.RecoveredAsync();
        await app.Entity("a").PersistWithAsync(Insert("a", "ada@example.org"), "registered");

        await Assert.ThrowsAsync<WriterFencedException>(() => stale.PersistWithAsync(Insert("a", ""), "again"));
    }

    [Fact]
    public async Task Journal_in_another_keyspace_refuses_the_call()
    {
        await shared.Cluster.Client.Admin.Keyspaces.CreateAsync(_key[..8]);
        var elsewhere = $"{shared.Cluster.ConnectionString},keyspace={_key[..8]}";
        await using var app = await StartAsync(shared.NewJournal() with { ConnectionString = elsewhere });

        var rejection = await app.Entity("a").PersistWithAsync(PutAsync, "lost");

        Assert.Contains("different clusters or keyspaces", rejection!.Message);
        Assert.Empty(await app.Entity("a").RecoveredAsync());
    }

    [Fact]
    public async Task Another_plugin_refuses_the_call()
    {
        await using var app = await StartAsync(shared.NewJournal());

        var error = await Assert.ThrowsAsync<InvalidOperationException>(() =>
            app.Entity("a", plugin: "inmem").PersistWithAsync(PutAsync, "lost")
        );

        Assert.Contains("is another plugin", error.Message);
        Assert.Empty(await app.Entity("a", plugin: "inmem").RecoveredAsync());
    }

    [Fact]
    public async Task Reminder_is_sent_again_until_the_actor_responds_without_a_failure()
    {
        var queue = new TikvQueue<User>(_key);
        var received = Channel.CreateUnbounded<User>();
        using var host = new HostBuilder()
            .ConfigureServices(services =>
                services
                    .AddTikvClient(shared.Cluster.ConnectionString)
                    .AddTikvReminders<User, FailsOnce>(queue, worker => worker.RetryDelay = TimeSpan.Zero)
                    .AddAkka("shop", akka =>
                        akka.WithActors(
                            (system, actors) =>
                                actors.Register<FailsOnce>(system.ActorOf(Props.Create(() => new FailsOnce(received))))
                        )
                    )
            )
            .Build();
        await host.StartAsync();
        var reminder = new User("a", "ada@example.org");

        await Transactions.RunAsync(transaction => queue.EnqueueAsync(transaction, reminder, new() { Id = "a" }));

        await Eventually.TrueAsync(async () => await queue.GetAsync(Transactions, "a") is null, "the job's end");
        await host.StopAsync();
        received.Writer.Complete();
        Assert.Equal([reminder, reminder], await received.Reader.ReadAllAsync().ToListAsync());
    }

    [Fact]
    public async Task Reminders_for_an_unknown_actor_stop_the_start()
    {
        using var host = new HostBuilder()
            .ConfigureServices(services =>
                services
                    .AddTikvClient(shared.Cluster.ConnectionString)
                    .AddTikvReminders<User, FailsOnce>(new(_key))
                    .AddAkka("shop", _ => { })
            )
            .Build();

        var error = await Assert.ThrowsAsync<InvalidOperationException>(() => host.StartAsync());

        Assert.Contains("no actor with the key FailsOnce", error.Message);
        await host.StopAsync();
    }

    private Task PutAsync(ITransaction transaction) => transaction.PutAsync(_key, "");

    private Func<ITransaction, Task> Insert(string id, string email) =>
        transaction => _users.InsertAsync(transaction, new User(id, email));

    /// <summary>Starts an application whose own client is not that of its journal.</summary>
    private Task<Application> StartAsync(TikvPersistenceOptions journal) =>
        Application.StartAsync(akka =>
            akka.AddSetup(new TikvClientSetup(_ => shared.Cluster.Client)).WithTikvPersistence(journal)
        );

    private sealed record User(string Id, string Email);

    private sealed class FailsOnce : ReceiveActor
    {
        public FailsOnce(Channel<User> received) =>
            Receive<User>(reminder =>
            {
                received.Writer.TryWrite(reminder);
                Sender.Tell(received.Reader.Count == 1 ? new Status.Failure(new IOException("busy")) : "done");
            });
    }
}

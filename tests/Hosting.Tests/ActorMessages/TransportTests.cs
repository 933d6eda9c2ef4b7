using TiKvActors.Client;
using TiKvActors.Client.Locks;

namespace TiKvActors.Hosting.Tests.ActorMessages;

/// <summary>Runs a client's calls over each transport.</summary>
[Collection<SharedPlayground>]
public sealed class TransportTests(SharedPlayground cluster) : IAsyncDisposable
{
    private readonly TestClients _clients = new();

    public ValueTask DisposeAsync() => _clients.DisposeAsync();

    /// <summary>Uses each kind of call once, in a keyspace that is empty.</summary>
    internal static async Task UseEverythingAsync(TikvClient client)
    {
        var users = new TikvTable<User, int>("user", user => user.Id);
        var byEmail = users.UniqueIndex("email", user => user.Email);
        var welcome = new TikvQueue<User>("welcome");
        var ada = new User(1, "ada@example.org");
        await using var watch = await TestWatch.BeginAsync(client, new(), KeyRange.Key("invoice"));

        await client.Raw.PutAsync("fruit", "pear");
        Assert.True((await client.Raw.CompareAndSwapAsync("fruit", "pear", "fig")).Swapped);
        Assert.Equal("fig", await client.Raw.GetStringAsync("fruit"));

        await client.Transactions.RunAsync(async txn =>
        {
            await users.InsertAsync(txn, ada);
            await welcome.EnqueueAsync(txn, ada);
        });
        await Assert.ThrowsAsync<DuplicateValueException>(() =>
            client.Transactions.RunAsync(txn => users.InsertAsync(txn, ada with { Id = 2 }))
        );
        Assert.Equal(ada, await byEmail.GetAsync(client.Transactions, ada.Email));
        var greeter = new Greeter();
        await welcome.RunAllAsync(client.Transactions, greeter);
        Assert.Equal([ada], greeter.Greeted);

        await using var held = await new TikvLockProvider(client).CreateLock("billing").AcquireAsync();
        await using var billing = await client.Transactions.BeginAsync(new TransactionOptions { Pessimistic = true });
        await billing.PutAsync("invoice", "sent");
        await held.CommitAsync(billing);
        Assert.Equal(["Put invoice sent"], await watch.CatchUpAsync(client));

        var report = await client.Admin.Monitoring.GetReportAsync();
        Assert.Contains(report.Nodes, node => node.StoreId > 0);
        await Assert.ThrowsAsync<ServerErrorException>(() => client.Admin.Keyspaces.CreateAsync("DEFAULT"));
    }

    [Theory]
    [InlineData(Transport.Grpc)]
    [InlineData(Transport.ApplicationSystem)]
    [InlineData(Transport.OwnSystem)]
    public async Task Keys_tables_queues_locks_watches_and_administration_work(Transport transport) =>
        await UseEverythingAsync((await _clients.CreateKeyspaceAsync(cluster, transport)).Client);

    [Theory]
    [InlineData(Transport.Grpc)]
    [InlineData(Transport.ApplicationSystem)]
    public async Task Values_and_responses_may_be_far_larger_than_a_frame(Transport transport)
    {
        var (_, client) = await _clients.CreateKeyspaceAsync(cluster, transport);
        var value = new byte[3 << 20];
        new Random(1).NextBytes(value);
        await using var watch = await TestWatch.BeginAsync(client);

        await Task.WhenAll(client.Raw.PutAsync("a", value), client.Raw.PutAsync("b", value));
        Assert.True((await client.Raw.CompareAndSwapAsync("c", null, value)).Swapped);
        await client.Transactions.RunAsync(txn => txn.PutAsync("d", value));

        var found = await client.Raw.BatchGetAsync(["a", "b", "c"]);
        Assert.Equal(3, found.Count(stored => value.AsSpan().SequenceEqual(stored)));
        await watch.UntilAsync(update => update.Changes.Count > 0);
        Assert.True(value.AsSpan().SequenceEqual(Assert.Single(watch.Changes).Value.Span));
    }

    [Theory]
    [InlineData("on")]
    [InlineData("off")]
    public async Task Transaction_and_watch_outlive_the_actor_system(string isCoordinated)
    {
        var system = _clients.StartSystem($"akka.coordinated-shutdown.run-by-actor-system-terminate = {isCoordinated}");
        var client = _clients.ByActors(cluster.ActorAddress, system);
        await using var watch = await TestWatch.BeginAsync(client, new(), KeyRange.Key("terminated"));
        await using var open = await client.Transactions.BeginAsync(new TransactionOptions { Pessimistic = true });
        await open.PutAsync("terminated", isCoordinated);

        await system.Terminate();

        await open.CommitAsync();
        Assert.Equal([$"Put terminated {isCoordinated}"], await watch.CatchUpAsync(client));
    }

    [Theory]
    [InlineData("akka.actor.provider = local")]
    [InlineData("akka.remote.dot-netty.tcp.applied-adapters = [trttl]")]
    public async Task Client_has_a_system_of_its_own_if_the_application_cannot_reach_nodes(string settings)
    {
        var system = _clients.StartSystem(settings);
        var client = _clients.ByActors(cluster.ActorAddress, system);
        await client.Raw.PutAsync("own system", settings);

        await system.Terminate();

        Assert.Equal(settings, await client.Raw.GetStringAsync("own system"));
    }

    [Fact]
    public async Task Client_that_restarts_on_its_port_during_calls_gets_its_responses()
    {
        var port = $"akka.remote.dot-netty.tcp.port = {Ports.Node + Ports.FreeOffset()}";
        for (var start = 0; start < 3; start++)
        {
            // Without a coordinated shutdown, the node learns only from the closed socket that its client is gone.
            var system = _clients.StartSystem($"{port}\nakka.coordinated-shutdown.run-by-actor-system-terminate = off");
            var client = _clients.ByActors($"{cluster.ActorAddress},callTimeout=1m", system);
            await client.Raw.PutAsync("restarts", $"{start}");
            Assert.Equal($"{start}", await client.Raw.GetStringAsync("restarts"));
            await using var watch = await TestWatch.BeginAsync(client, new(), KeyRange.Key("restarts"));
            await system.Terminate();
        }
    }

    [Fact]
    public async Task Closed_port_fails_the_connection_long_before_its_timeout_with_advice()
    {
        var closed = $"127.0.0.1:{Ports.Node + Ports.FreeOffset()}";
        var client = _clients.ByActors($"{closed},connectTimeout=1h,callTimeout=1h", _clients.StartSystem());

        var error = await Assert.ThrowsAsync<ConnectionFailedException>(() =>
            client.Raw.GetAsync("key").WaitAsync(TimeSpan.FromMinutes(1))
        );

        Assert.Contains($"no response from {closed}", error.Message);
        Assert.Contains("are these the actor ports", error.Message);
    }

    [Fact]
    public void Options_that_cannot_work_are_refused()
    {
        Assert.Throws<InvalidRequestException>(() => new TikvClientOptions().UseActorMessages(ownAddress: "a b:1"));
        var translating = new TikvClientOptions { TranslateAddress = address => address };
        Assert.Throws<InvalidRequestException>(() => new TikvClient("n1", translating.UseActorMessages()));
    }

    private sealed record User(int Id, string Email);

    private sealed class Greeter : IJobHandler<User>
    {
        public List<User> Greeted { get; } = [];

        public Task HandleAsync(TikvJob<User> job, CancellationToken cancellationToken)
        {
            Greeted.Add(job.Value);
            return Task.CompletedTask;
        }
    }
}

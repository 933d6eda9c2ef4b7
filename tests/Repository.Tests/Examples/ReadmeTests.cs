using Akka.Actor;
using Akka.Hosting;
using Microsoft.Extensions.DependencyInjection;
using TiKvActors.ActorProtocol;
using TiKvActors.Client;
using TiKvActors.Persistence;
using TiKvActors.Protocol;
using TiKvActors.Stress;

namespace TiKvActors.Repository.Tests.Examples;

/// <summary>
/// Runs the code of the README and of the pages that it links to. CodeBlockTests compares it with them.
/// </summary>
[Collection<SharedPlayground>]
public class ReadmeTests(SharedPlayground cluster)
{
    private const string Remoting = """akka.remote.dot-netty.tcp { hostname = "127.0.0.1", port = 0 }""";

    private static readonly TimeSpan _timeout = TimeSpan.FromMinutes(1);

    [Fact]
    public async Task Keyspace_is_opened_by_its_name_and_by_its_id()
    {
        await using var client = new TikvClient(cluster.Endpoint);
        await client.Raw.PutAsync("keyspace-probe", "v");
        foreach (var keyspace in new[] { "DEFAULT", "0" })
        {
            await using var same = new TikvClient($"{cluster.Endpoint},keyspace={keyspace}");
            Assert.Equal("v", await same.Raw.GetStringAsync("keyspace-probe"));
        }

        await Assert.ThrowsAsync<InvalidRequestException>(() =>
            TikvClient.ConnectAsync($"{cluster.Endpoint},keyspace=999999")
        );
    }

    [Fact]
    public async Task Examples_of_the_tutorial_run()
    {
        var console = new StringWriter { NewLine = "\n" };
        var endpoint = cluster.Endpoint;
        // begin
        await using var client = new TikvClient(endpoint);
        // end
        await TutorialExample.RunAsync(client, console);
        Assert.Equal("product:fig costs 90\nproduct:pear costs 40\norder 1 of 1\n", console.ToString());
    }

    [Fact]
    public async Task Examples_of_the_patterns_run()
    {
        var console = new StringWriter { NewLine = "\n" };
        await using var client = new TikvClient(cluster.Endpoint);
        await PatternsExample.RunAsync(client, console);
        Assert.Equal("9: pears\n10: figs\n", console.ToString());
    }

    [Fact]
    public Task Examples_of_jobs_and_expiry_run() => JobsExample.RunAsync(cluster.Endpoint, TextWriter.Null);

    [Fact]
    public async Task README_example_of_raw_keys_runs()
    {
        var console = new StringWriter { NewLine = "\n" };
        await ReadmeExample.RunAsync(cluster.Endpoint, console);
        Assert.Equal("user:1 = Ada\nuser:2 = Grace\nTrue\n", console.ToString());
    }

    [Fact]
    public async Task Examples_of_tables_run()
    {
        var console = new StringWriter { NewLine = "\n" };
        await using var client = new TikvClient(cluster.Endpoint);
        await TablesExample.RunAsync(client, console);
        Assert.Equal("(1): goodbye\n", console.ToString());
        await TablesExample.MigrateAsync(client, TextWriter.Null);
    }

    [Fact]
    public async Task Actor_makes_concurrent_transfers_by_actor_messages()
    {
        var builder = Microsoft.Extensions.Hosting.Host.CreateEmptyApplicationBuilder(null);
        var actorPorts = $"{cluster.ActorAddress},keyspace={(await cluster.CreateKeyspaceAsync()).Name}";
        // begin
        builder.Services.AddTikvClient(actorPorts, client => client.UseActorMessages());
        // end
        builder.Services.AddAkka("bank", akka =>
            akka.AddHocon(Remoting, HoconAddMode.Prepend)
                .WithActorRefProvider(ProviderSelection.Remote.Instance)
                .WithTikvPersistence()
                .WithActors(
                    (system, registry, resolver) =>
                        registry.Register<ReadmeActor.Teller>(system.ActorOf(resolver.Props<ReadmeActor.Teller>()))
                )
        );
        using var host = builder.Build();
        await host.StartAsync();
        var transactions = host.Services.GetRequiredService<ITikvClient>().Transactions;
        var accounts = ReadmeActor.Teller.Accounts;
        await transactions.RunAsync(txn => accounts.PutAsync(txn, new("ada", 3_000)));
        var teller = host.Services.GetRequiredService<IRequiredActor<ReadmeActor.Teller>>().ActorRef;

        var moved = await Task.WhenAll(
            Enumerable
                .Range(0, 32)
                .Select(_ => teller.Ask<bool>(new ReadmeActor.Transfer("ada", "grace", 100), _timeout))
        );

        Assert.Equal(30, moved.Count(isDone => isDone));
        Assert.Equal([new("ada", 0), new("grace", 3_000)], await accounts.ScanAsync(transactions).ToListAsync());
        await host.StopAsync();
    }

    [Fact]
    public async Task Session_commits_by_plain_messages()
    {
        using var system = ApplicationSystem.Create();
        var txn = TikvActorProtocol.Get(system).Transactions(cluster.ActorAddress);
        var requests = new TxnRequests();

        requests.Observe(await txn.Ask<TxnBeginResponse>(requests.Begin(), _timeout));
        requests.Observe(await txn.Ask<TxnPutResponse>(requests.Put(("session", "done")), _timeout));

        Assert.Null((await txn.Ask<TxnCommitResponse>(requests.Commit(), _timeout)).Error);
        Assert.Equal("done", await cluster.Client.Transactions.RunAsync(other => other.GetStringAsync("session")));
    }
}

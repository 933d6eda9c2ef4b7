using Akka.Actor;
using Akka.Configuration;
using TiKvActors.ActorProtocol;
using TiKvActors.Client;
using TiKvActors.Protocol;

namespace TiKvActors.Repository.Tests.Examples;

/// <summary>
/// Runs the code of the README and of the pages that it links to. CodeBlockTests compares it with them.
/// </summary>
[Collection<SharedPlayground>]
public class ReadmeTests(SharedPlayground cluster)
{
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
    public async Task README_example_of_a_transaction_by_messages_runs()
    {
        await using var tikv = await OpenAccountsAsync();
        var system = ActorSystem.Create(
            "bank",
            ConfigurationFactory
                .ParseString(
                    """
                    akka { actor.provider = remote, remote.dot-netty.tcp { hostname = "127.0.0.1", port = 0 } }
                    """
                )
                .WithFallback(TikvActorProtocol.Config)
        );
        try
        {
            Assert.IsType<TxnCommitResponse>(await TransferAsync(system));
            await HasMovedAsync(tikv.Transactions);
            Assert.IsType<TxnRollbackResponse>(await TransferAsync(system));
            await HasMovedAsync(tikv.Transactions);
        }
        finally
        {
            await system.Terminate();
        }
    }

    private async Task<ITxnSessionResponse> TransferAsync(ActorSystem system)
    {
        var txn = TikvActorProtocol.Get(system).Transactions(cluster.ActorAddress);
        var end = new TaskCompletionSource<ITxnSessionResponse>();
        var caller = system.ActorOf(Props.Create(() => new Caller(end)));
        system.ActorOf(Props.Create(() => new ReadmeActor.Transfer(txn, caller)));
        var response = await end.Task.WaitAsync(TimeSpan.FromSeconds(60));
        Assert.Null(response.Error);
        return response;
    }

    private async Task<TikvClient> OpenAccountsAsync()
    {
        var client = await TikvClient.ConnectAsync(cluster.Endpoint);
        await client.Transactions.RunAsync(async opening =>
        {
            await opening.PutAsync("account:ada"u8.ToArray(), BitConverter.GetBytes(150L));
            await opening.PutAsync("account:grace"u8.ToArray(), BitConverter.GetBytes(0L));
        });
        return client;
    }

    private static async Task HasMovedAsync(ITransactionClient client)
    {
        var after = await client.SnapshotAsync();
        Assert.Equal(50, BitConverter.ToInt64(await after.GetAsync("account:ada"u8.ToArray())));
        Assert.Equal(100, BitConverter.ToInt64(await after.GetAsync("account:grace"u8.ToArray())));
    }

    private sealed class Caller : ReceiveActor
    {
        public Caller(TaskCompletionSource<ITxnSessionResponse> end) =>
            Receive<ITxnSessionResponse>(response => end.TrySetResult(response));
    }
}

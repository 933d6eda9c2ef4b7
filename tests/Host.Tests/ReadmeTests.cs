using Akka.Actor;
using Akka.Configuration;
using TiKvActors.ActorProtocol;
using TiKvActors.Client;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Tests;

/// <summary>Compiles and runs the code that the README and the pages that it links to show.</summary>
[Collection(nameof(SharedPlayground))]
public class ReadmeTests(SharedPlayground cluster)
{
    [Theory]
    [InlineData("docs/start/getting-started.md", "ReadmeExample.cs", "using TiKvActors.Client;\n\n")]
    [InlineData("docs/start/dotnet.md", "TutorialExample.cs", "")]
    [InlineData("README.md", "ReadmeTransaction.cs", "")]
    [InlineData("README.md", "../Plugins.Tests/ReadmeTests.cs", "")]
    [InlineData("docs/concepts/transactions.md", "ReadmeActor.cs", "")]
    [InlineData("docs/start/watch.md", "Watches/WatchExamples.cs", "")]
    public void Page_shows_the_example_that_is_compiled(string page, string file, string before)
    {
        var source = File.ReadAllLines(Path.Combine(Repository.Root, "tests", "Host.Tests", file));
        var shown = File.ReadAllText(Path.Combine(Repository.Root, page));
        var begins = Enumerable.Range(0, source.Length).Where(i => source[i].Trim() == "// begin").ToList();
        Assert.NotEmpty(begins);
        foreach (var begin in begins)
        {
            var indent = source[begin].IndexOf('/', StringComparison.Ordinal);
            var compiled = source.Skip(begin + 1).TakeWhile(l => l.Trim() != "// end").Select(
                l => l[Math.Min(indent, l.Length)..].Replace("(endpoint)", "(\"127.0.0.1:2379\")").Replace("console.", "Console."));
            Assert.Contains($"```csharp\n{before}{string.Join('\n', compiled)}\n```", shown);
        }
    }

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

        await Assert.ThrowsAsync<InvalidRequestException>(() => TikvClient.ConnectAsync($"{cluster.Endpoint},keyspace=999999"));
    }

    [Fact]
    public async Task Examples_of_the_tutorial_run()
    {
        var console = new StringWriter { NewLine = "\n" };
        await using var client = new TikvClient(cluster.Endpoint);
        await TutorialExample.RunAsync(client, console);
        Assert.Equal("product:fig costs 90\nproduct:pear costs 40\norder 1 of 1\n", console.ToString());
    }

    [Fact]
    public async Task README_example_of_raw_keys_runs()
    {
        var console = new StringWriter { NewLine = "\n" };
        await ReadmeExample.RunAsync(cluster.Endpoint, console);
        Assert.Equal("user:1 = Ada\nuser:2 = Grace\nTrue\n", console.ToString());
    }

    [Fact]
    public async Task README_example_of_a_transaction_runs()
    {
        await ReadmeTransaction.RunAsync(cluster.Endpoint);
        await using var tikv = new TikvClient(cluster.Endpoint);
        using var after = await tikv.Transactions.SnapshotAsync();
        Assert.Equal([50, 100], await after.ScanObjectsAsync<int>("balance:").Select(pair => pair.Value).ToListAsync());
    }

    [Fact]
    public async Task README_example_of_a_transaction_by_messages_runs()
    {
        await using var tikv = await OpenAccountsAsync();
        var system = ActorSystem.Create("bank", ConfigurationFactory.ParseString("""
            akka { actor.provider = remote, remote.dot-netty.tcp { hostname = "127.0.0.1", port = 0 } }
            """).WithFallback(TikvActorProtocol.Config));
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

namespace TiKvActors.Client.Tests.Tables;

/// <summary>A fake cluster in virtual time, so that leases cost nothing.</summary>
public abstract class TableTestBase
{
    private protected TableTestBase()
    {
        Cluster = new FakeCluster { Time = Time };
        Client = Time.Run(ConnectAsync);
    }

    private protected VirtualTime Time { get; } = new();

    private protected FakeCluster Cluster { get; }

    private protected ITransactionClient Client { get; }

    /// <summary>Returns the client of another program, which has its own cache of definitions.</summary>
    private protected async Task<ITransactionClient> ConnectAsync() => (await Cluster.ConnectAsync()).Transactions;

    private protected Task PutAsync<T, TKey>(TikvTable<T, TKey> table, params T[] records)
        where T : class
        where TKey : notnull => Client.RunAsync(transaction => table.BatchPutAsync(transaction, records));

    /// <summary>Stores the pairs of a file in the repository, which has one a line in hex.</summary>
    private protected async Task LoadRecordingAsync(string file)
    {
        // The recording has timestamps of the first seconds.
        await Task.Delay(TimeSpan.FromMinutes(1), Time);
        var lines = File.ReadAllLines(Path.Combine(Checkout.Root, file));
        await Client.RunAsync(async transaction =>
        {
            foreach (var hex in lines.Select(line => $"{line} ".Split(' ')))
                await transaction.PutAsync(Convert.FromHexString(hex[0]), Convert.FromHexString(hex[1]));
        });
    }

    /// <summary>Counts the keys of all tables, except the samples of their indexes.</summary>
    private protected async Task<int> CountKeysAsync() =>
        await Client
            .ScanAsync(KeyRange.All)
            .CountAsync(pair => !$"{TupleKey.FromBytes(pair.Key)}".Contains("\"samples\""));

    /// <summary>Returns the message of the call's exception.</summary>
    private protected static async Task<string> RefusalOfAsync(Func<Task> call) =>
        (await Assert.ThrowsAsync<TableDefinitionException>(call)).Message;

    /// <summary>Returns the types of the requests that a transaction sends to stores.</summary>
    private protected async Task<string> RequestsOfAsync(Func<ITransaction, Task> body)
    {
        Cluster.KvRequests.Clear();
        await Client.RunAsync(body);
        return string.Join(' ', Cluster.KvRequests.Select(sent => sent.Request.Descriptor.Name)).Replace("Request", "");
    }

    private protected sealed class Reporter(Action onReport) : IProgress<TableReport>
    {
        public void Report(TableReport value) => onReport();
    }
}

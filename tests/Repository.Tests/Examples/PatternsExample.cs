using TiKvActors.Client;

namespace TiKvActors.Repository.Tests.Examples;

/// <summary>The examples of docs/coding/patterns.md. ReadmeTests runs them.</summary>
internal static class PatternsExample
{
    public static async Task RunAsync(ITikvClient client, TextWriter console)
    {
        // begin
        await client.Transactions.RunAsync(async transaction =>
        {
            await transaction.PutObjectAsync(new TupleKey("order", "ada", 10), "figs");
            await transaction.PutObjectAsync(new TupleKey("order", "ada", 9), "pears");
        });

        using var snapshot = await client.Transactions.SnapshotAsync();
        await foreach (var (key, item) in snapshot.ScanObjectsAsync<string>(new TupleKey("order", "ada")))
            console.WriteLine($"{TupleKey.FromBytes(key).Get<int>(^1)}: {item}");
        // end

        // begin
        var orders = KeyRange.Prefix(new TupleKey("order", "ada"));
        var newestFirst = new ScanOptions { Limit = 1, Reverse = true };
        var first = await snapshot.ScanObjectPageAsync<string>(orders, null, newestFirst);
        var second = await snapshot.ScanObjectPageAsync<string>(orders, first.ContinuationToken, newestFirst);
        // end
        Assert.Equal(("pears", null), (second.Items.Single().Value, second.ContinuationToken));

        Assert.Single(await Task.WhenAll(Enumerable.Range(0, 8).Select(i => BookAsync(client, $"{i}"))), won => won);

        // begin
        var numbers = new TikvSequence(client.Transactions, new TupleKey("last-job"));
        var jobs = new TupleKey("job");
        var number = await numbers.NextAsync();
        await client.Transactions.RunAsync(transaction => transaction.PutObjectAsync(jobs.Append(number), "send mail"));
        // end

        // begin
        var hasWorked = await client.Transactions.RunAsync(
            async transaction =>
            {
                if (await transaction.LockAvailableObjectsAsync<string>(KeyRange.Prefix(jobs)) is not [var job])
                    return false;
                console.WriteLine($"working: {job.Value}");
                await transaction.DeleteAsync(job.Key);
                return true;
            },
            new TransactionOptions { Pessimistic = true }
        );
        // end
        Assert.True(hasWorked);

        // begin
        await client.Transactions.RunAsync(transaction => transaction.AddToCounterAsync(new TupleKey("visits"), 3));
        long visits = await client.Transactions.GetCounterAsync(new TupleKey("visits"));
        // end
        Assert.Equal(3, visits);
    }

    private static async Task<bool> BookAsync(ITikvClient client, string guest)
    {
        // begin
        var room = new TupleKey("booking", "room 7");
        var isBooked = await client.Transactions.RunAsync(
            async transaction =>
            {
                if (await transaction.ScanPrefixAsync(room).AnyAsync())
                    return false;
                await transaction.PutAsync(room.Append(guest), "");
                return true;
            },
            new TransactionOptions { Isolation = TransactionIsolation.Serializable }
        );
        // end
        return isBooked;
    }
}

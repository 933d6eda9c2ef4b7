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
        long total = await snapshot.CountAsync(orders);
        // end
        Assert.Equal(2, total);
        Assert.Equal(("pears", null), (second.Items.Single().Value, second.ContinuationToken));

        Assert.Single(await Task.WhenAll(Enumerable.Range(0, 8).Select(i => BookAsync(client, $"{i}"))), won => won);

        // begin
        var numbers = new TikvSequence(client.Transactions, new TupleKey("last-order"));
        var number = await numbers.NextAsync();
        // end
        Assert.Equal(1, number);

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
        var isBooked = await client.Transactions.RunAsync(async transaction =>
        {
            if (await transaction.ScanPrefixAsync(room).AnyAsync())
                return false;
            await transaction.PutAsync(room.Append(guest), "");
            return true;
        });
        // end
        return isBooked;
    }
}

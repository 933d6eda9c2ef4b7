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
        var numbers = new TikvSequence(client.Transactions, new TupleKey("last-job"));
        var number = await numbers.NextAsync();
        // end
        await RunQueueAsync(client, number, console);

        // begin
        await client.Transactions.RunAsync(transaction => transaction.AddToCounterAsync(new TupleKey("visits"), 3));
        long visits = await client.Transactions.GetCounterAsync(new TupleKey("visits"));
        // end
        Assert.Equal(3, visits);
    }

    private static async Task RunQueueAsync(ITikvClient client, long number, TextWriter console)
    {
        var clock = new ShiftedClock();
        // begin
        var jobs = new TupleKey("job");
        await client.Transactions.RunAsync(transaction =>
            transaction.PutAsync(jobs.Append(clock.GetUtcNow(), number, 0), "send mail")
        );
        // end
        await client.Transactions.RunAsync(transaction =>
            transaction.PutAsync(jobs.Append(DateTimeOffset.UnixEpoch, 0, 0), "poison")
        );
        foreach (var (minutes, dueJobs) in new[] { (0, 2), (1, 1), (2, 0), (3, 1), (60, 0) })
        {
            clock.Shift = TimeSpan.FromMinutes(minutes);
            for (var i = 0; i < dueJobs; i++)
                Assert.True(await RunJobAsync(client, jobs, clock, console));
            Assert.False(await RunJobAsync(client, jobs, clock, console));
        }

        Assert.Equal("poison", await client.Transactions.GetStringAsync(new TupleKey("failed-job", 0)));
        var done = await client.Transactions.ScanPrefixAsync(new TupleKey("done")).SingleAsync();
        Assert.Equal("send mail", done.ValueString);
    }

    private static async Task<bool> RunJobAsync(
        ITikvClient client,
        TupleKey jobs,
        TimeProvider clock,
        TextWriter console
    )
    {
        // begin
        var pessimistic = new TransactionOptions { Pessimistic = true };
        IReadOnlyList<Pair> claimed = [];
        try
        {
            await client.Transactions.RunAsync(RunNextAsync, pessimistic);
        }
        catch (Exception error) when (claimed is [var job])
        {
            console.WriteLine($"failed: {error.Message}");
            await client.Transactions.RunAsync(transaction => PostponeAsync(transaction, job), pessimistic);
        }

        async Task RunNextAsync(ITransaction transaction)
        {
            claimed = await transaction.LockAvailableAsync(new KeyRange(jobs, jobs.Append(clock.GetUtcNow())));
            if (claimed is not [var job])
                return;
            await transaction.DeleteAsync(job.Key);
            await WorkAsync(transaction, job.ValueString);
        }

        async Task PostponeAsync(ITransaction transaction, Pair job)
        {
            // The job may have been completed or postponed meanwhile.
            if (await transaction.LockAsync(job.Key) is null)
                return;
            var key = TupleKey.FromBytes(job.Key);
            var id = key.Get<long>(2);
            var failures = key.Get<int>(3) + 1;
            var retry = jobs.Append(clock.GetUtcNow().AddMinutes(failures), id, failures);
            await transaction.DeleteAsync(key);
            await transaction.PutAsync(failures < 3 ? retry : new TupleKey("failed-job", id), job.Value);
        }
        // end
        return claimed.Count > 0;

        async Task WorkAsync(ITransaction transaction, string job)
        {
            await transaction.PutAsync(new TupleKey("done", job), job);
            var unfinished = transaction.GetAsync("customer");
            if (job == "poison")
                throw new InvalidDataException(job);
            await unfinished;
            console.WriteLine($"working: {job}");
        }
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

    private sealed class ShiftedClock : TimeProvider
    {
        public TimeSpan Shift { get; set; }

        public override DateTimeOffset GetUtcNow() => base.GetUtcNow() + Shift;
    }
}

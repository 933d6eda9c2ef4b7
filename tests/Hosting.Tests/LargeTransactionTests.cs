using System.Globalization;
using System.Text;
using TiKvActors.Client;

namespace TiKvActors.Hosting.Tests;

/// <summary>Tests transactions with so many keys that their commit takes a while.</summary>
[Trait("Tier", "Full")]
[Collection<SharedPlayground>]
public class LargeTransactionTests(SharedPlayground shared)
{
    private const int Keys = 50_000;

    [Fact]
    public async Task Large_transaction_of_a_killed_client_is_never_seen_and_leaves_no_locks()
    {
        await using var playground = await PlaygroundProcess.StartAsync("--ephemeral");
        await using var tikv = await TikvClient.ConnectAsync(playground.Endpoint);
        var client = tikv.Transactions;
        await client.RunAsync(old => old.PutAsync(Key(Keys / 2), "old"u8.ToArray()));
        using var directory = new TemporaryDirectory();
        var script = directory.File("script.txt");
        await File.WriteAllLinesAsync(
            script,
            Enumerable.Range(0, Keys).Select(i => $"put {Encoding.ASCII.GetString(Key(i))} new")
        );
        // The writer has to wait for this lock, so it can't commit before it is killed.
        await using var blocker = await client.BeginAsync(new TransactionOptions { Pessimistic = true });
        await blocker.LockAsync(Key(Keys - 1));
        await using (var writer = new TkvProcess($"txn run {script} --endpoint {playground.Endpoint}"))
        {
            var admin = tikv.Admin;
            await Eventually.TrueAsync(
                async () =>
                    (await admin.Mvcc.ListOldestLocksAsync(2)).Any(held => held.Transaction != blocker.StartTimestamp),
                () => $"the writer locks its keys, but said: {writer.Output}"
            );
            await writer.KillAsync();
            blocker.RollBack();

            using var snapshot = await client.SnapshotAsync();
            var seen = new List<string>();
            await foreach (var (_, value) in snapshot.ScanAsync(Key(0), Key(Keys)))
                seen.Add(Encoding.ASCII.GetString(value));
            Assert.Equal(["old"], seen);
            // Reads skip the locks, and resolve them once they have expired.
            await Eventually.TrueAsync(
                async () => await CountAsync(client) == 1 && (await admin.Mvcc.ListOldestLocksAsync(1)).Count == 0,
                "all locks are taken away"
            );
        }
    }

    [Fact]
    public async Task Large_transaction_that_outlives_its_locks_is_seen_completely_or_not_at_all()
    {
        var (name, tikvOfReader) = await shared.CreateKeyspaceAsync();
        await using var tikv = await TikvClient.ConnectAsync(
            shared.Endpoint,
            new TikvClientOptions { Keyspace = name, LockTtl = TimeSpan.FromSeconds(1) }
        );
        var writer = tikv.Transactions;
        var reader = tikvOfReader.Transactions;
        var writing = CommitsAsync(writer);
        var counts = new List<int>();
        do counts.Add(await CountAsync(reader));
        while (!writing.IsCompleted);
        var commits = await writing;
        counts.Add(await CountAsync(reader));
        Assert.Equal((0, commits ? Keys : 0), (counts[0], counts[^1]));
        Assert.All(counts, count => Assert.True(count is 0 or Keys, $"{count} keys were seen of {Keys}"));
    }

    /// <summary>
    /// Returns whether the transaction was committed. On a busy machine its heartbeats can come too late, so that
    /// readers roll it back.
    /// </summary>
    private static async Task<bool> CommitsAsync(ITransactionClient client)
    {
        await using var transaction = await client.BeginAsync();
        for (var i = 0; i < Keys; i++)
            await transaction.PutAsync(Key(i), "new"u8.ToArray());
        try
        {
            await transaction.CommitAsync();
            return true;
        }
        catch (TxnRetryableException)
        {
            return false;
        }
    }

    private static async Task<int> CountAsync(ITransactionClient client)
    {
        using var snapshot = await client.SnapshotAsync();
        var count = 0;
        await foreach (var _ in snapshot.ScanAsync(Key(0), Key(Keys), new ScanOptions { KeysOnly = true }))
            count++;
        return count;
    }

    private static byte[] Key(int number) =>
        Encoding.ASCII.GetBytes("large:" + number.ToString("D6", CultureInfo.InvariantCulture));
}

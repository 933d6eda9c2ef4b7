using TiKvActors.Client;
using TiKvActors.Client.Admin;

namespace TiKvActors.Repository.Tests.Metrics;

/// <summary>Makes a playground do everything that some metric needs before it appears.</summary>
internal static class MixedLoad
{
    /// <summary>
    /// Adds a backup schedule and a paused feed, writes and reads, runs into a deadlock, and lets PD transfer a leader.
    /// </summary>
    public static async Task RunAsync(TikvClient client)
    {
        var unwritable = "s3://metrics/backups?endpoint=http://127.0.0.1:1";
        await client.Admin.BackupSchedules.AddAsync(
            new BackupSchedule
            {
                Name = "metrics",
                Cron = "@yearly",
                Location = unwritable,
            }
        );
        await client.Admin.LogBackups.CreateAsync(new LogBackupTask { Name = "metrics", Location = unwritable });
        await client.Admin.LogBackups.PauseAsync("metrics");
        await WriteAndReadAsync(client);
        await DeadlockAsync(client);
        await Eventually.TrueAsync(() => TryTransferLeaderAsync(client), "PD accepts the transfer of a leader");
    }

    public static async Task WriteAndReadAsync(TikvClient client)
    {
        await client.Raw.PutAsync("metrics", "value");
        // Only some reads publish their stages.
        await Task.WhenAll(Enumerable.Range(0, 500).Select(_ => client.Raw.GetAsync("metrics")));
        await client.Transactions.RunAsync(txn => txn.PutAsync("metrics", "value"));
    }

    private static async Task DeadlockAsync(TikvClient client)
    {
        var pessimistic = new TransactionOptions { Pessimistic = true };
        await using var first = await client.Transactions.BeginAsync(pessimistic);
        await using var second = await client.Transactions.BeginAsync(pessimistic);
        await first.LockAsync("metrics-a");
        await second.LockAsync("metrics-b");
        var failure = await Assert.ThrowsAsync<TxnRetryableException>(() =>
            Task.WhenAll(LockAndEndAsync(first, "metrics-b"), LockAndEndAsync(second, "metrics-a"))
        );
        Assert.StartsWith("deadlock", failure.Message);

        static async Task LockAndEndAsync(ITransaction transaction, string key)
        {
            await using (transaction)
                await transaction.LockAsync(key, TimeSpan.FromMinutes(1));
        }
    }

    private static async Task<bool> TryTransferLeaderAsync(TikvClient client)
    {
        var region = (await client.Admin.Regions.ListAsync())[0];
        if (
            region.Leader is not { } leader
            || region.Region.Peers.FirstOrDefault(peer => peer.Id != leader.Id) is not { } follower
        )
            return false;
        await client.Admin.Scheduling.TransferLeaderAsync(region.Region.Id, follower.StoreId);
        return true;
    }
}

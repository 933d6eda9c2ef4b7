using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Logs;
using TiKvActors.Client;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Backup.Tests.Jobs;

/// <summary>Tests backups beside a transaction whose lock is valid for a day.</summary>
[Collection<SharedPlayground>]
[Trait("Tier", "Full")]
public sealed class BlockingLockTests(SharedPlayground cluster) : BackupTestBase
{
    [Fact]
    public async Task Backup_aborts_a_transaction_that_does_not_let_it_pass()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await FillAsync(client, KeyKinds.Transactional);
        var before = await ScanTransactionalAsync(client);
        var startTs = await LockAsync(client, name, letsReadersPass: false);
        Assert.Contains(await client.Admin.Mvcc.ListOldestLocksAsync(1000), held => held.Transaction == startTs);
        await using var hasty = await TikvClient.ConnectAsync(
            cluster.Endpoint,
            new TikvClientOptions { CallTimeout = TimeSpan.FromSeconds(4) }
        );

        await hasty.Backups.CreateAsync(Location, new BackupOptions { Keyspace = name });

        Assert.Equal(before, await ScanTransactionalAsync(client));
    }

    [Fact]
    public async Task Log_of_the_cluster_aborts_a_transaction_that_holds_back_its_checkpoint()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        var task = new LogBackupRecord
        {
            Spec = new LogBackupSpec { Name = name, KeepMillis = 3_600_000 },
            Progress = new LogBackupProgress(),
        };
        var checkpoint = 0ul;
        var job = new LogBackupJob(new BulkClient(cluster.Client), Location, task, null, p => checkpoint = p.Checkpoint)
        {
            UnblockInterval = TimeSpan.FromSeconds(1),
        };
        using var stop = new CancellationTokenSource();
        var running = job.RunAsync(stop.Token);
        await Eventually.TrueAsync(() => checkpoint > 0 || running.IsCompleted, "the log has begun");

        await LockAsync(client, name, letsReadersPass: true);
        var lockedAt = await client.Admin.GetTimestampAsync();
        await Eventually.TrueAsync(() => checkpoint > lockedAt || running.IsCompleted, "the log has passed the lock");

        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => running);
    }

    /// <returns>The lock's transaction.</returns>
    private static async Task<ulong> LockAsync(TikvClient client, string keyspace, bool letsReadersPass)
    {
        var key = await KeyInAsync(client, keyspace, "k100");
        var startTs = await client.Admin.GetTimestampAsync();
        var prewrite = new PrewriteRequest
        {
            Mutations =
            {
                new Mutation { Op = Op.Del, Key = key },
            },
            PrimaryLock = key,
            StartVersion = startTs,
            MinCommitTs = letsReadersPass ? startTs + 1 : 0,
            LockTtl = (ulong)RequestLimits.MaxLockTtl.TotalMilliseconds,
        };
        await SendAsync(client, key, prewrite);
        return startTs;
    }
}

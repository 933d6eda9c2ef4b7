using TiKvActors.Backup.Tests.Logs;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Protocol;

namespace TiKvActors.Backup.Tests.Jobs;

/// <summary>Moves a bank from three nodes to one, while commands and nodes are killed.</summary>
[Trait("Tier", "Full")]
public sealed class BankBackupTests(ITestOutputHelper print) : BackupTestBase
{
    private const int Accounts = 1_000;
    private const int Opening = 100;

    private int _transfers;

    [Fact]
    public async Task Bank_that_is_backed_up_and_restored_during_faults_has_the_right_total()
    {
        var expected = await BackUpAsync();
        var restored = await RestoreAsync();

        Assert.Equal(Accounts * Opening, restored.Sum(account => int.Parse(account.Value)));
        Assert.Contains(restored, account => int.Parse(account.Value) != Opening);
        Assert.Equal(expected, restored);
    }

    [Fact]
    public async Task Log_outlasts_the_death_of_its_node_and_restores_a_later_keyspace_in_another_cluster()
    {
        await using var cluster = new ServerCluster(3, print);
        await cluster.StartAsync(0, 1, 2);
        await cluster.AreMembersAsync(0, 1, 2);
        await cluster.RunAsync("backup", "log", "start", $"{Location}");
        await cluster.RunAsync("ctl", "keyspace", "create", "bank");
        await using var client = await TikvClient.ConnectAsync($"{cluster.Endpoints},keyspace=bank");
        await Eventually.TrueAsync(
            async () =>
                (await client.Admin.Regions.ListAsync()).All(r => r.Region.Peers.Count(p => p.Role == default) == 3),
            "three voters"
        );
        await CommitAsync(client, Enumerable.Range(0, Accounts).Select(i => (Key(i), (string?)Balance(Opening))));
        using var stop = new CancellationTokenSource(TimeSpan.FromMinutes(5));
        var load = Task.WhenAll(TransferAsync(client, stop.Token), TransferAsync(client, stop.Token));

        await client.Admin.Regions.SplitAsync([Key(200), Key(400), Key(600), Key(800)], KeyKind.Transactional);
        // Regions that PD learns of later would hide the merges from ShuffleAsync.
        await Eventually.TrueAsync(
            async () =>
                (await client.Admin.Regions.ListAsync()).Count(r => r.Region.StartKey.Span.IndexOf("acc"u8) >= 0) == 4,
            "PD knows the new regions"
        );
        await ShuffleAsync(cluster);
        await cluster[cluster.NodeAt((await cluster.ShowAsync(0)).Pd)].KillAsync();
        await TransfersGoOnAsync();
        using var moment = await client.Transactions.SnapshotAsync();
        await LogBackupTests.ReachesPresentAsync(client, "log");
        await stop.CancelAsync();
        await load;

        await using var target = await PlaygroundProcess.StartAsync("--ephemeral --stores 1");
        await target.RunAsync(0, "restore", $"{Location}", "--to", $"{moment.Timestamp}");
        Assert.Single(await Location.ListAsync());
        Assert.Equal(await ScanAsync(moment), await ScanTransactionalAsync(await target.OpenAsync("bank")));
    }

    /// <returns>The accounts at the backup's timestamp.</returns>
    private async Task<List<(string Key, string Value)>> BackUpAsync()
    {
        await using var cluster = new ServerCluster(3, print);
        await cluster.StartAsync(0, 1, 2);
        await cluster.AreMembersAsync(0, 1, 2);
        await using var client = await TikvClient.ConnectAsync(cluster.Endpoints);
        var admin = client.Admin;
        await Eventually.TrueAsync(
            async () => (await admin.Regions.ListAsync()).All(r => r.Region.Peers.Count(p => p.Role == default) == 3),
            "three voters"
        );
        await FillAsync(client, KeyKinds.Raw);
        await CommitAsync(client, Enumerable.Range(0, Accounts).Select(i => (Key(i), (string?)Balance(Opening))));
        // The first regions are small, so that the slow commands finish some of them long before the end.
        await admin.Regions.SplitAsync([Key(2), Key(4), Key(8), Key(16), Key(400), Key(600)], KeyKind.Transactional);
        using var stop = new CancellationTokenSource();
        var load = Task.WhenAll(TransferAsync(client, stop.Token), TransferAsync(client, stop.Token));
        try
        {
            await TransfersGoOnAsync();
            await KillAsync($"backup create \"{Location}\" bank", cluster, async () =>
                await Location.ListAsync() is [{ Keys: > 0 }]
            );
            var killed = await Location.GetAsync("bank");
            Assert.Equal(BackupState.Unfinished, killed.State);

            var pd = cluster.NodeAt((await cluster.ShowAsync(0)).Pd);
            var faults = Between(
                TransfersGoOnAsync,
                () => admin.Regions.SplitAsync([Key(200), Key(800)], KeyKind.Transactional),
                () => ShuffleAsync(cluster),
                () => cluster[pd].KillAsync()
            );
            var backup = await client.Backups.CreateAsync(
                Location,
                new()
                {
                    Name = "bank",
                    BytesPerSecond = 64 << 10,
                    Progress = faults,
                }
            );

            Assert.True(cluster[pd].HasExited);
            Assert.Equal(killed.Timestamp, backup.Timestamp);
            Assert.DoesNotContain((await admin.Gc.GetStateAsync()).Barriers, barrier =>
                barrier.BarrierTs == backup.Timestamp
            );
            using var snapshot = client.Transactions.SnapshotAt(backup.Timestamp);
            return await ScanAsync(snapshot);
        }
        finally
        {
            await stop.CancelAsync();
            await load;
        }
    }

    private async Task<List<(string Key, string Value)>> RestoreAsync()
    {
        await using var cluster = new ServerCluster(1, print);
        await cluster.Launch(0, join: "").ReadyAsync();
        await using var client = await TikvClient.ConnectAsync(cluster.Endpoints);
        await client.Backups.RestoreAsync(Location, new() { Kinds = KeyKinds.Raw });
        await KillAsync($"restore \"{Location}\" --only txn", cluster, async () =>
            await client.Imports.ListAsync() is [{ Bytes: > 0 }]
        );

        var restarts = 0;
        var notices = new List<string>();
        var restart = Between(async () =>
        {
            await cluster[0].KillAsync();
            await cluster.Launch(0, join: "").ReadyAsync();
            await Assert.ThrowsAsync<ServerErrorException>(() => ScanTransactionalAsync(client));
            restarts++;
        });
        var options = new RestoreOptions
        {
            Kinds = KeyKinds.Transactional,
            BytesPerSecond = SmallPages,
            Progress = restart,
            OnNotice = notices.Add,
        };
        await client.Backups.RestoreAsync(Location, options);

        Assert.Equal(1, restarts);
        Assert.Contains(notices, notice => notice.Contains("takes over a chunk"));
        Assert.Empty(await client.Imports.ListAsync());
        Assert.Equal(Rows, await ScanAsync(client.Raw));
        return await ScanTransactionalAsync(client);
    }

    /// <summary>
    /// Runs a command so slowly that it would take minutes, and kills it once it has recorded some progress.
    /// </summary>
    private static async Task KillAsync(string arguments, ServerCluster cluster, Func<Task<bool>> hasProgress)
    {
        await using var command = new TkvProcess($"{arguments} --rate 2KiB --endpoint {cluster.Endpoints}");
        await Eventually.TrueAsync(hasProgress, () => $"{arguments} records progress:\n{command.Output}");
        await command.KillAsync();
    }

    /// <summary>Lets PD merge regions and move leaders from now on, and waits until it has done both.</summary>
    private static async Task ShuffleAsync(ServerCluster cluster)
    {
        await using var client = await TikvClient.ConnectAsync(cluster.Endpoints);
        var before = (await client.Admin.Regions.ListAsync()).ToDictionary(r => r.Region.Id, r => r.Leader);
        await cluster.RunAsync("ctl", "scheduler", "add", "shuffle-leader");
        await Eventually.TrueAsync(
            async () => (await client.Admin.Regions.ListAsync()).Any(HasAnotherLeader),
            "a leader moves"
        );
        await cluster.RunAsync("ctl", "scheduler", "add", "random-merge");
        await Eventually.TrueAsync(
            async () =>
                before.Keys.Except((await client.Admin.Regions.ListAsync()).Select(r => r.Region.Id)).Count() > 2,
            "regions merge"
        );

        bool HasAnotherLeader(RegionInfo now) =>
            now.Leader is not null && before.GetValueOrDefault(now.Region.Id) is { } old && old.Id != now.Leader.Id;
    }

    private Task TransfersGoOnAsync()
    {
        var goal = _transfers + 20;
        return Eventually.TrueAsync(() => _transfers >= goal, "transfers go on");
    }

    private async Task TransferAsync(TikvClient client, CancellationToken stop)
    {
        while (!stop.IsCancellationRequested)
        {
            try
            {
                await client.Transactions.RunAsync(
                    async transaction =>
                    {
                        foreach (var amount in new[] { -7, 7 })
                        {
                            var key = Key(Random.Shared.Next(Accounts));
                            await transaction.PutAsync(
                                key,
                                Balance(int.Parse((await transaction.GetStringAsync(key))!) + amount)
                            );
                        }
                    },
                    null,
                    CancellationToken.None
                );
                Interlocked.Increment(ref _transfers);
            }
            catch (TikvException e)
            {
                print.WriteLine($"a transfer has failed, which must not change the total: {e.Message}");
            }
        }
    }

    private static string Key(int account) => $"account{account:0000}";

    private static string Balance(int amount) => $"{amount}".PadRight(300);
}

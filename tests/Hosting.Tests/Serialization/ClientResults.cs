using TiKvActors.Backup;
using TiKvActors.Client;
using TiKvActors.Client.Admin;

namespace TiKvActors.Hosting.Tests.Serialization;

/// <summary>Collects what the client's calls return, each in an object as an event would hold it.</summary>
internal sealed class ClientResults(TikvClient client)
{
    private readonly List<object> _results = [];

    public static async Task<List<object>> CollectAsync(TikvClient client, string directory)
    {
        var results = new ClientResults(client);
        await results.AddDataAsync();
        await results.AddBackupsAsync(directory);
        await results.AddAdministrationAsync();
        return results._results;
    }

    private async Task AddDataAsync()
    {
        var range = KeyRange.Prefix("k");
        TikvBytes[] keys = ["k1", "missing"];
        var start = new WatchOptions { From = WatchCursor.At(await client.Admin.GetTimestampAsync()) };
        await client.Raw.PutObjectAsync("k1", 7);
        await client.Transactions.RunAsync(write => write.PutObjectAsync("k1", 7));
        Add(await client.WatchAsync(range, start).FirstAsync(update => update.Changes.Count > 0));
        Add(await client.WatchAsync(range, new() { CurrentValues = true }).Take(2).ToListAsync());
        Add(await client.Raw.BatchScanAsync([new("k", "l")], eachLimit: 5));

        using var snapshot = await client.Transactions.SnapshotAsync();
        await using var transaction = await client.Transactions.BeginAsync(new() { Pessimistic = true });
        Add(await transaction.LockAvailableObjectsAsync<long>(range));
        Add(await transaction.LockAvailableAsync(range));
        Add(await transaction.LockAsync(keys));
        foreach (var reader in new IKeyReader[] { client.Raw, client.Transactions, snapshot, transaction })
        {
            Add(await reader.BatchGetAsync(keys));
            Add(await reader.BatchGetObjectsAsync<int>(keys));
            Add(await reader.ScanPageAsync(range));
            Add(await reader.ScanObjectPageAsync<int>(range));
        }
    }

    private async Task AddBackupsAsync(string directory)
    {
        using var location = BackupLocation.Open(directory);
        Add(await client.Backups.CreateAsync(location));
        Add(await location.ListAsync());
        Add(await location.VerifyAsync());
        Add(await client.Backups.CompareAsync(location));
        await client.Raw.DeleteAsync("k1");
        await client.Transactions.RunAsync(write => write.DeleteAsync("k1"));
        Add(await client.Backups.RestoreAsync(location));
        Add(await client.Imports.ListAsync());

        await client.Admin.BackupSchedules.AddAsync(
            new()
            {
                Name = "daily",
                Cron = "0 0 * * *",
                Location = directory,
            }
        );
        Add(await client.Admin.BackupSchedules.ListAsync());
        await client.Admin.LogBackups.CreateAsync(new() { Name = "log", Location = directory });
        await Eventually.TrueAsync(async () => (await location.ListLogsAsync()).Count > 0, "the first segment");
        Add(await client.Admin.LogBackups.ListAsync());
        Add(await location.ListLogsAsync());
    }

    private async Task AddAdministrationAsync()
    {
        await client.Admin.Keyspaces.CreateAsync("shop");
        Add(await client.Admin.Keyspaces.ListAsync());
        Add(await client.Admin.Access.GrantAsync(new("ada", Privilege.Write, "shop")));
        Add(await client.Admin.Access.SetLimitsAsync("shop", requestsPerSecond: 5));
        Add(await client.Admin.Access.GetAsync());
        await client.Admin.Sites.SetAsync(new(["a"], "a", SurvivalGoal.Node, 3));
        Add(await client.Admin.Sites.ListAsync());
    }

    private void Add<T>(T result) => _results.Add(new ClientValueTests.Holder<T>(result));
}

using System.Text.RegularExpressions;
using TiKvActors.Backup;
using TiKvActors.Client;
using TiKvActors.Client.Admin;

namespace TiKvActors.Repository.Tests.Examples;

/// <summary>
/// Runs the examples of the pages about backups. A directory represents their bucket; ObjectStoreTests has real ones.
/// </summary>
[Trait("Tier", "Full")]
public sealed class BackupExampleTests : IAsyncLifetime
{
    private readonly Shell _shell = new();
    private PlaygroundProcess _cluster = null!;

    public async ValueTask InitializeAsync()
    {
        _cluster = await PlaygroundProcess.StartAsync("--ephemeral --stores 1");
        await _shell.RunAsync($"export TKV_ENDPOINT={_cluster.Endpoint}");
    }

    public async ValueTask DisposeAsync()
    {
        await _cluster.DisposeAsync();
        _shell.Dispose();
    }

    [Fact]
    public async Task Commands_back_up_restore_undo_and_load_keys()
    {
        var page = Page.Read("docs/operating/backup.md");
        var client = _cluster.Client;
        var shop = await CreateShopAsync();
        await PutAsync("user:1", "Ada");
        _shell.Replacements["LOCATION"] = "./backups";
        _shell.Replacements[" [NAME]"] = "";

        var first = page.Section("Backup and restore").Lines;
        var restore = page.Section("Restore").Lines;
        await _shell.RunAsync(first[0]);
        foreach (var line in new[] { first[1], restore[0] })
        {
            await DeleteAsync("user:1");
            await shop.Raw.DeleteAsync("pear");
            await _shell.RunAsync(line);
            Assert.Equal(("Ada", "40"), (await GetAsync("user:1"), await shop.Raw.GetStringAsync("pear")));
        }

        await shop.Raw.DeleteAsync("pear");
        await _shell.RunAsync(restore[1..4]);
        Assert.Equal("40", await shop.Raw.GetStringAsync("pear"));
        Assert.Equal("40", await (await _cluster.OpenAsync("shop-copy")).Raw.GetStringAsync("pear"));
        var manage = page.Section("Manage backups");
        await _shell.RunAsync(manage.Span("backup show"), manage.Span("backup verify"), manage.Span("backup compare"));

        await _shell.RunAsync([.. page.Section("Back up").Lines, .. page.Section("Encryption").Lines]);
        Assert.Equal(6, Regex.Count(await _shell.RunAsync(manage.Span("backup list")), @"\bcomplete\b"));

        // The cluster is not five minutes old.
        _shell.Replacements["5m"] = $"{await client.Admin.GetTimestampAsync()}";
        _shell.Replacements["| less"] = "| cat";
        await PutAsync("user:1", "a mistake");
        Assert.Contains("user:1\tAda", await _shell.RunAsync(page.Section("Undo a mistake").Lines));
        Assert.Equal("Ada", await GetAsync("user:1"));

        await File.WriteAllTextAsync(_shell.FileOf("users.csv"), "id\n2\n");
        var orders = new TikvTable<Order, long>("order", order => order.Id);
        await client.Transactions.RunAsync(transaction => orders.PutAsync(transaction, new Order(7)));
        await _shell.RunAsync(Page.Read("docs/operating/import.md").Lines);
        Assert.Equal(["""{"id":7}"""], await File.ReadAllLinesAsync(_shell.FileOf("orders.jsonl")));
        Assert.Equal(
            ["""{"key":"user:1","valueText":"Ada"}""", """{"key":"user:2","value":{"id":"2"}}"""],
            await File.ReadAllLinesAsync(_shell.FileOf("users.jsonl"))
        );
    }

    [Fact]
    public async Task Commands_restore_a_log_and_run_a_schedule()
    {
        var page = Page.Read("docs/operating/log-backup.md");
        var first = page.Section("Restoring to a point in time").Lines;
        var undo = page.Section("Undo a mistake");
        _shell.Replacements["/var/backups/tikv"] = _shell.FileOf("log");
        await _shell.RunAsync(first[0]);
        await PutAsync("account:ada", "150");
        var second = await SecondOfPdAsync() + 1;
        await Eventually.TrueAsync(async () => await SecondOfPdAsync() > second, "the second to restore is over");
        _shell.Replacements["2026-12-28T09:29:59Z"] = $"{DateTimeOffset.FromUnixTimeSeconds(second):s}Z";
        await DeleteAsync("account:ada");

        await _shell.RunAsync(undo.Span("log status"));
        // A stop waits until the log has everything.
        await _shell.RunAsync("./tkv backup log stop");
        Assert.Contains("restorable", await _shell.RunAsync(first[1]));
        Assert.Contains("account:ada", await _shell.RunAsync(undo.Lines));
        Assert.Equal("150", await GetAsync("account:ada"));
        await DeleteAsync("account:ada");
        await _shell.RunAsync(first[2]);
        Assert.Equal("150", await GetAsync("account:ada"));

        _shell.Replacements["s3://backups/shop"] = _shell.FileOf("nightly");
        await _shell.RunAsync(Page.Read("docs/operating/backup-schedules.md").Lines);
        using var location = BackupLocation.Open(_shell.FileOf("nightly"));
        Assert.Contains(await location.ListAsync(), backup => backup.Name.StartsWith("nightly-"));

        async Task<long> SecondOfPdAsync() => (long)(await _cluster.Client.Admin.GetTimestampAsync() >> 18) / 1000;
    }

    [Fact]
    public async Task Calls_copy_a_keyspace_and_add_a_schedule()
    {
        var client = _cluster.Client;
        var bucket = _shell.FileOf("bucket");
        await CreateShopAsync();
        // begin
        using var location = BackupLocation.Open(bucket);
        var backup = await client.Backups.CreateAsync(location, new() { Keyspace = "shop" });
        await client.Backups.RestoreAsync(location, new() { Name = backup.Name, IntoKeyspace = "shop-copy" });
        // end
        Assert.Equal("40", await (await _cluster.OpenAsync("shop-copy")).Raw.GetStringAsync("pear"));

        // begin
        await client.Admin.BackupSchedules.AddAsync(
            new BackupSchedule
            {
                Name = "nightly",
                Cron = "@daily",
                Location = bucket,
                KeepCount = 7,
            }
        );
        // end
        Assert.NotNull(await client.Admin.BackupSchedules.GetAsync("nightly"));
    }

    private async Task<TikvClient> CreateShopAsync()
    {
        await _cluster.Client.Admin.Keyspaces.CreateAsync("shop");
        var shop = await _cluster.OpenAsync("shop");
        await shop.Raw.PutAsync("pear", "40");
        return shop;
    }

    private Task PutAsync(string key, string value) =>
        _cluster.Client.Transactions.RunAsync(write => write.PutAsync(key, value));

    private Task DeleteAsync(string key) => _cluster.Client.Transactions.RunAsync(write => write.DeleteAsync(key));

    private Task<string?> GetAsync(string key) =>
        _cluster.Client.Transactions.RunAsync(read => read.GetStringAsync(key));

    private sealed record Order(long Id);
}

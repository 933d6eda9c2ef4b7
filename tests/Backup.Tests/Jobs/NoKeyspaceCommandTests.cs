using TiKvActors.Client;

namespace TiKvActors.Backup.Tests.Jobs;

/// <summary>Commands find the keys of clients without a keyspace, or say that they overlook them.</summary>
[Collection<SharedPlayground>]
public sealed class NoKeyspaceCommandTests(SharedPlayground cluster) : BackupTestBase, IAsyncLifetime
{
    private const string None = "--keyspace=.none";
    private const string Hint = "use --keyspace .none";
    private const string Saved = "myjfs/a\told\ntable\told\nzebra\told\n";

    /// <summary>One key before, one between and one after the prefixes of keyspaces.</summary>
    private static readonly string[] _keys = ["myjfs/a", "table", "zebra"];

    private TikvClient _client = null!;

    public async ValueTask InitializeAsync()
    {
        _client = await cluster.OpenAsync(".none");
        await PutAllAsync("old");
    }

    public async ValueTask DisposeAsync()
    {
        Dispose();
        await DeleteAllAsync();
    }

    [Fact]
    public async Task Command_that_finds_nothing_in_DEFAULT_points_to_the_keys()
    {
        var now = await _client.Admin.GetTimestampAsync();
        string[] backup = ["backup", "create", $"{Location}", "--start=myjfs", "--end=myjft"];

        Assert.Contains(Hint, (await cluster.RunAsync(3, "txn", "get", "myjfs/a")).Error);
        Assert.Contains(Hint, (await cluster.RunAsync(0, "txn", "scan", "--prefix=myjfs")).Error);
        Assert.Contains(Hint, (await cluster.RunAsync(2, backup)).Error);
        Assert.Contains(Hint, (await cluster.RunAsync(0, [.. backup, "--keyspace=DEFAULT"])).Error);
        Assert.Contains("backed up 1 key", (await cluster.RunAsync(0, [.. backup, None])).Error);
        Assert.Equal(2, (await Location.ListAsync()).Count);

        await DeleteAllAsync();
        Assert.Contains(Hint, (await cluster.RunAsync(2, "ctl", "flashback", "--prefix=myjfs", $"--to={now}")).Error);
    }

    [Fact]
    public async Task Command_that_finds_keys_in_DEFAULT_too_warns_of_those_that_it_leaves_out()
    {
        const string LeftOut = "has keys in this range too, which are left out";
        var before = await _client.Admin.GetTimestampAsync();
        await cluster.RunAsync(0, "txn", "put", "zebra/default", "value");

        Assert.Contains(
            LeftOut,
            (await cluster.RunAsync(0, "backup", "create", $"{Location}", "--prefix=zebra")).Error
        );
        Assert.Contains(
            LeftOut,
            (await cluster.RunAsync(0, "ctl", "flashback", "--prefix=zebra", $"--to={before}")).Error
        );
    }

    [Fact]
    public async Task Flashback_of_all_keys_stays_on_its_side_and_says_so()
    {
        var (name, tenant) = await cluster.CreateKeyspaceAsync();
        string[] flashback = ["ctl", "flashback", "--all", $"--to={await _client.Admin.GetTimestampAsync()}"];
        await PutAllAsync("new");
        await CommitAsync(tenant, ("k", "kept"));

        Assert.Contains("left out the keys of all keyspaces", (await cluster.RunAsync(0, [.. flashback, None])).Error);

        Assert.Equal(Saved, await ScanAsync(None));
        Assert.Equal("k\tkept\n", await ScanAsync($"--keyspace={name}"));
        Assert.Contains("--keyspace .none", (await cluster.RunAsync(0, [.. flashback, $"--keyspace={name}"])).Error);
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Backup_is_restored_in_place_and_its_log_into_a_keyspace()
    {
        await cluster.RunAsync(0, "backup", "create", $"{Location}", "full", None);
        await cluster.RunAsync(0, "backup", "log", "start", $"{Location}", None);
        await PutAllAsync("new");
        await cluster.RunAsync(0, "backup", "log", "stop");
        await DeleteAllAsync();

        await cluster.RunAsync(0, "restore", $"{Location}", "full", None);
        await cluster.RunAsync(0, "restore", $"{Location}", "--to=latest", None, "--into=from-none");

        await cluster.RunAsync(0, "backup", "compare", $"{Location}", "full", None);
        Assert.Equal(Saved, await ScanAsync(None));
        Assert.Equal(Saved.Replace("old", "new"), await ScanAsync("--keyspace=from-none"));
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Restore_of_DEFAULT_is_refused_if_all_keys_lack_a_keyspace_and_warns_if_some_do()
    {
        await using var own = await EmbeddedCluster.StartAsync();
        string[] restore = ["restore", $"{Location}", "--keyspace=DEFAULT", "--into=r"];
        await own.RunAsync(0, "backup", "log", "start", $"{Location}");
        await own.RunAsync(0, "txn", "put", "a", "1", None);
        await own.RunAsync(0, "backup", "create", $"{Location}", "full");
        var before = await own.Client.Admin.GetTimestampAsync();
        await own.RunAsync(0, "txn", "put", "b", "2");
        await own.RunAsync(0, "backup", "log", "stop");

        Assert.Contains(Hint, (await own.RunAsync(2, [.. restore, $"--to={before}"])).Error);
        Assert.Contains(Hint, (await own.RunAsync(2, [.. restore, "full"])).Error);
        Assert.Contains(Hint, (await own.RunAsync(0, [.. restore, "--to=latest"])).Error);
        Assert.Equal("b\t2\n", (await own.RunAsync(0, "txn", "scan", "--keyspace=r")).Output);
    }

    [Fact]
    public async Task Watch_omits_the_keys_of_keyspaces()
    {
        var (_, tenant) = await cluster.CreateKeyspaceAsync();
        var from = await _client.Admin.GetTimestampAsync();
        await CommitAsync(tenant, ("k", "hidden"));
        await PutAllAsync("new");

        var (changes, _) = await cluster.RunAsync(0, "watch", None, $"--from={from}", "--ordered", "--limit=3");

        Assert.All(_keys, key => Assert.Contains(key, changes));
        Assert.DoesNotContain("hidden", changes);
    }

    [Fact]
    public async Task Bulk_load_that_would_fence_the_keyspaces_is_refused()
    {
        var file = WriteFile("rows", "w\t1\ny\t2\n");
        Assert.Contains("must not span", (await cluster.RunAsync(1, "txn", "import", file, "--mode=bulk", None)).Error);
    }

    private Task PutAllAsync(string? value) => CommitAsync(_client, [.. _keys.Select(key => (key, value))]);

    private Task DeleteAllAsync() => PutAllAsync(null);

    private async Task<string> ScanAsync(string keyspace) =>
        (await cluster.RunAsync(0, "txn", "scan", keyspace)).Output;
}

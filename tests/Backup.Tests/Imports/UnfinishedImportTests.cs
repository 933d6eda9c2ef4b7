using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Backup.Imports;
using TiKvActors.Backup.Tests.Logs;
using TiKvActors.Client;

namespace TiKvActors.Backup.Tests.Imports;

/// <summary>Backups and logs of a keyspace or a cluster in which an import has fenced some keys.</summary>
[Collection<SharedPlayground>]
public sealed class UnfinishedImportTests(SharedPlayground cluster) : BackupTestBase
{
    [Fact]
    public async Task Backup_has_the_keys_around_imports_that_began_before_it_or_while_it_ran()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        // A client reads four regions at a time, so it has not reached the last ones when it is held.
        List<(string Key, string Value)> rows = [.. "abcdez".Select(key => ($"{key}", "1"))];
        await client.Admin.Regions.SplitAsync(["b", "c", "d", "e", "f"], Protocol.KeyKind.Raw);
        await client.Raw.BatchPutAsync(rows.ConvertAll(row => new RawKeyValue(row.Key, row.Value)));
        await CommitAsync(client, rows.Select(row => (row.Key, (string?)row.Value)));
        await BeginLoadAsync(client);

        await client.Backups.CreateAsync(
            Location,
            new()
            {
                Name = "b",
                Keyspace = name,
                Route = TransferRoute.Client,
                Progress = Between(() => BeginLoadAsync(client, isTransactional: false)),
            }
        );

        Assert.Contains(
            "was unfinished",
            (await cluster.RunAsync(2, "restore", $"{Location}", "--into", $"{name}-copy")).Error
        );
        await cluster.RunAsync(0, "restore", $"{Location}", "b", "--into", $"{name}-copy");
        await AssertRowsAsync(rows, await cluster.OpenAsync($"{name}-copy"));
        await AbortAsync(client);
        await AbortAsync(client);
    }

    [Fact]
    public async Task Aborted_restore_leaves_the_history_that_a_flashback_needs()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await FillAsync(client, KeyKinds.Transactional);
        await client.Backups.CreateAsync(Location, new() { Keyspace = name });
        // The first region has no history. The last one has a long value that is newer than the backup.
        await client.Admin.Regions.SplitAsync(["a", "k001"], Protocol.KeyKind.Transactional);
        await CommitAsync(client, Rows.Select(row => (row.Key, (string?)null)));
        (string, string?)[] newer = [("k002", new string('n', 1000)), ("z", "newer")];
        await CommitAsync(client, newer);
        var beforeMistake = await client.Admin.GetTimestampAsync();
        await CommitAsync(client, ("k002", null), ("z", null));
        await InterruptAsync(
            (progress, stop) =>
                client.Backups.RestoreAsync(Location, new() { Progress = progress, BytesPerSecond = SmallPages }, stop)
        );

        await AbortAsync(client);

        Assert.Empty(await ScanTransactionalAsync(client));
        await client.Backups.FlashbackAsync("", "", beforeMistake);
        Assert.Equal(newer!, await ScanTransactionalAsync(client));
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Abort_deletes_more_rows_beside_a_history_than_one_request_does()
    {
        const int Count = 150_000;
        var (_, client) = await cluster.CreateKeyspaceAsync();
        await CommitAsync(client, ("k000007", "old"));
        using var older = await client.Transactions.SnapshotAsync();
        await CommitAsync(client, ("k000007", null));
        var rows = AsyncEnumerable.Range(0, Count).Select(i => new RawKeyValue($"k{i:000000}", "v"));
        using var stop = new CancellationTokenSource();
        var options = new BulkLoadOptions { Transactional = true, Progress = AfterKeys(Count, stop.CancelAsync) };
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() =>
            client.Imports.LoadAsync(rows, options, stop.Token)
        );

        await AbortAsync(client);

        Assert.Empty(await ScanTransactionalAsync(client));
        Assert.Equal("old"u8.ToArray(), await older.GetAsync("k000007"));
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Log_of_the_cluster_continues_during_an_import_and_gets_its_rows_when_it_is_committed()
    {
        await using var source = await PlaygroundProcess.StartAsync("--ephemeral --stores 1");
        var (name, scratch) = await source.CreateKeyspaceAsync();
        Directory.CreateDirectory($"{Location}/unreadable/manifest.json");
        await source.RunAsync(0, "backup", "log", "start", $"{Location}");
        await BeginLoadAsync(scratch);
        await CommitAsync(source.Client, ("k", "during"));
        var during = await scratch.Admin.GetTimestampAsync();
        await LogBackupTests.ReachesPresentAsync(scratch, "log");
        await source.RunAsync(0, "backup", "create", $"{Location}", "without-rows");

        await scratch.Imports.LoadAsync(RowsToLoad, new() { Transactional = true });
        await CommitAsync(scratch, ("k000", null));
        await source.RunAsync(0, "backup", "log", "stop");

        Assert.Single((await Location.ListLogsAsync())[0].Windows);
        Assert.Equal([("k", "during")], await RestoreAsync(source, "DEFAULT", during));
        Assert.Empty(await RestoreAsync(source, name, during));
        Assert.Equal(Rows.Skip(1), await RestoreAsync(source, name, ulong.MaxValue, "without-rows"));
    }

    /// <param name="isLogFirst">
    /// If true, the log sees nothing of the import until it has ended. Otherwise it begins during it.
    /// </param>
    [Theory]
    [Trait("Tier", "Full")]
    [InlineData(true, true)]
    [InlineData(true, false)]
    [InlineData(false, true)]
    [InlineData(false, false)]
    public async Task Import_that_ends_while_the_log_backup_is_paused_leaves_no_gap(bool isLogFirst, bool commits)
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await CommitAsync(client, ("a", "1"));
        if (!isLogFirst)
            await BeginLoadAsync(client);
        await cluster.RunAsync(0, "backup", "log", "start", $"{Location}", name, "--keyspace", name);
        await client.Admin.LogBackups.PauseAsync(name);
        await Eventually.TrueAsync(
            async () => (await client.Admin.LogBackups.GetAsync(name))!.Lag.TotalSeconds > 3,
            "the task falls behind"
        );
        if (isLogFirst)
            await BeginLoadAsync(client);
        if (commits)
            await client.Backups.CreateAsync(Location, new() { Keyspace = name });

        await (commits ? client.Imports.LoadAsync(RowsToLoad, new() { Transactional = true }) : AbortAsync(client));
        await client.Admin.LogBackups.ResumeAsync(name);
        await LogBackupTests.ReachesPresentAsync(client, name);
        await client.Admin.LogBackups.RemoveAsync(name);

        Assert.Single((await Location.ListLogsAsync())[0].Windows);
        Assert.Equal([("a", "1"), .. commits ? Rows : []], await RestoreAsync(cluster, name, ulong.MaxValue));
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Backup_outlasts_an_import_that_was_killed_while_it_closed_its_range()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        var records = new ImportRecords(new BulkClient(client));
        var import = await records.BeginAsync(await PlanAsync(client, name), default);
        await CommitAsync(client, ("k", "written before the range was closed"));
        await records.CloseAsync(import, default);

        Assert.Equal(1, (await client.Backups.CreateAsync(Location, new() { Keyspace = name })).Keys);
    }

    [Fact]
    public async Task Import_is_refused_if_its_range_had_a_key_after_it_began()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        var bulk = new BulkClient(client);
        await new ImportRecords(bulk).BeginAsync(await PlanAsync(client, name), default);
        await CommitAsync(client, ("k", "v"));
        await CommitAsync(client, ("k", null));
        Assert.Empty(await ScanTransactionalAsync(client));

        using var workers = new BackupWorkerPool(bulk, TransferRoute.Client, notice: null);
        var running = new ImportJob(bulk, new BulkLoadOptions()).RunAsync(
            await PlanAsync(client, name),
            workers,
            default
        );

        Assert.Contains("has just written", (await Assert.ThrowsAsync<TargetNotEmptyException>(() => running)).Message);
    }

    private static async Task<ImportPlan> PlanAsync(TikvClient client, string keyspace)
    {
        var prefix = await KeyInAsync(client, keyspace, "");
        var range = new RowRange(
            Protocol.KeyKind.Transactional,
            keyspace,
            prefix,
            prefix,
            await KeyInAsync(client, keyspace, "z")
        );
        return new ImportPlan("test", "test", [range], [], []);
    }

    private static Task BeginLoadAsync(TikvClient client, bool isTransactional = true) =>
        InterruptAsync(
            (progress, stop) =>
                client.Imports.LoadAsync(
                    RowsToLoad,
                    new()
                    {
                        Transactional = isTransactional,
                        BytesPerSecond = SmallPages,
                        Progress = progress,
                    },
                    stop
                )
        );

    private static async Task AbortAsync(TikvClient client) =>
        await client.Imports.AbortAsync((await client.Imports.ListAsync())[^1].Id);

    private async Task<List<(string Key, string Value)>> RestoreAsync(
        PlaygroundProcess target,
        string keyspace,
        ulong timestamp,
        string? backup = null
    )
    {
        var (into, client) = await target.CreateKeyspaceAsync();
        await client.Backups.RestoreAsync(
            Location,
            new()
            {
                Name = backup,
                Keyspace = keyspace,
                IntoKeyspace = into,
                ToTimestamp = timestamp,
            }
        );
        return await ScanTransactionalAsync(client);
    }
}

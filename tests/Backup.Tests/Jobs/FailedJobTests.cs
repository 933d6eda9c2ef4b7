using System.Security.Cryptography;
using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Imports;
using TiKvActors.Backup.Jobs;
using TiKvActors.Backup.Locations;
using TiKvActors.Backup.Logs;
using TiKvActors.Client;
using TiKvActors.Protocol;

namespace TiKvActors.Backup.Tests.Jobs;

/// <summary>What a job leaves when it fails, and how far the next attempt trusts that.</summary>
[Collection<SharedPlayground>]
public sealed class FailedJobTests(SharedPlayground cluster) : BackupTestBase
{
    private string[] DataFiles => Directory.GetFiles($"{Location}", "*.rows", SearchOption.AllDirectories);

    [Theory]
    [InlineData(ImportState.Writing)]
    [InlineData(ImportState.Committed)]
    internal async Task Resumed_restore_checks_the_chunks_that_PD_calls_done(ImportState state)
    {
        var (name, source) = await cluster.CreateKeyspaceAsync();
        await FillAsync(source);
        await source.Backups.CreateAsync(Location, new() { Keyspace = name });
        var (into, target) = await cluster.CreateKeyspaceAsync();
        var options = new RestoreOptions { IntoKeyspace = into, BytesPerSecond = SmallPages };
        await InterruptAsync(
            (progress, stop) => target.Backups.RestoreAsync(Location, options with { Progress = progress }, stop)
        );
        await ClaimProgressAsync(target, state);

        var resuming = target.Backups.RestoreAsync(Location, options);

        if (state == ImportState.Committed)
        {
            Assert.Contains("differ", (await Assert.ThrowsAnyAsync<BackupException>(() => resuming)).Message);
            return;
        }

        await resuming;
        await AssertRowsAsync(Rows, target);
    }

    [Fact]
    public async Task Resumed_bulk_load_checks_the_chunks_that_PD_calls_done()
    {
        var (_, client) = await cluster.CreateKeyspaceAsync();
        await InterruptAsync(
            (progress, stop) =>
                client.Imports.LoadAsync(RowsToLoad, new() { BytesPerSecond = SmallPages, Progress = progress }, stop)
        );
        await ClaimProgressAsync(client, ImportState.Writing);

        await client.Imports.LoadAsync(RowsToLoad);

        Assert.Equal(Rows, await ScanAsync(client.Raw));
    }

    [Fact]
    public async Task Resumed_backup_does_not_keep_a_damaged_file()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await FillAsync(client, KeyKinds.Raw);
        var options = new BackupOptions
        {
            Name = "b",
            Keyspace = name,
            Kinds = KeyKinds.Raw,
        };
        using var full = FullWhen(path => path == "b/manifest.json");
        await Assert.ThrowsAsync<BackupException>(() => client.Backups.CreateAsync(full, options));
        var file = Assert.Single(DataFiles);
        File.WriteAllBytes(file, new byte[new FileInfo(file).Length]);

        await client.Backups.CreateAsync(Location, options);

        Assert.Equal(Rows.Count, (await Location.VerifyAsync()).Keys);
    }

    [Fact]
    public async Task Backup_on_a_full_volume_leaves_no_file_that_it_cannot_resume_from()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await FillAsync(client, KeyKinds.Raw);
        using var full = FullWhen(_ => DataFiles.Length > 0);

        await Assert.ThrowsAsync<BackupException>(() =>
            client.Backups.CreateAsync(full, new() { Keyspace = name, Kinds = KeyKinds.Raw })
        );

        Assert.Empty(DataFiles);
    }

    /// <param name="mebibytes">With one data file the segment fails, and with two the second file.</param>
    [Theory]
    [Trait("Tier", "Full")]
    [InlineData(1)]
    [InlineData(10)]
    public async Task Log_on_a_full_volume_leaves_no_files(int mebibytes)
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        var task = new LogBackupRecord
        {
            Spec = new LogBackupSpec
            {
                Name = name,
                Keyspace = name,
                KeepMillis = 3_600_000,
            },
            Progress = new LogBackupProgress(),
        };
        using var full = FullWhen(_ => DataFiles.Length > 0);
        var begun = new TaskCompletionSource();
        var job = new LogBackupJob(new BulkClient(client), full, task, null, _ => begun.TrySetResult());
        var running = job.RunAsync(default);
        await Task.WhenAny(begun.Task, running);
        Assert.False(running.IsCompleted);

        for (var i = 0; i < mebibytes; i++)
            await CommitAsync(client, ($"k{i}", RandomNumberGenerator.GetHexString(1 << 20)));

        await Assert.ThrowsAsync<BackupException>(() => running);
        Assert.Empty(DataFiles);
    }

    [Fact]
    public async Task Retention_of_a_log_neither_relies_on_a_damaged_backup_nor_deletes_it_early()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await FillAsync(client, KeyKinds.Transactional);
        var options = new BackupOptions { Keyspace = name, Kinds = KeyKinds.Transactional };
        var log = Location.LogOf("a@log", null);
        var writer = new BackupLogWriter(log, await client.Admin.GetTimestampAsync(), ulong.MaxValue);
        for (var i = 1; i <= 4; i++)
            await client.Backups.CreateAsync(Location, options with { Name = $"a.0{i}" });
        var bulk = new BulkClient(client);
        var (summary, content) = await BackupPlan.CreateAsync(bulk, options, default);
        var timeline = await bulk.MarkAsync(default);
        summary = summary with { Mark = timeline.LastMark, Timeline = timeline };
        await writer.CheckpointAsync(summary.Timestamp, summary, content, default);
        File.Delete(Directory.GetFiles($"{Location}/a.03", "*.rows")[0]);
        File.WriteAllText($"{Location}/a.04/manifest.json", "");

        await new LogBackupRetention(bulk, Location, log, options, keepFor: TimeSpan.Zero).TendAsync(_ => { }, default);

        Assert.Equal(
            ["a.02", "a.03", "a.04"],
            Directory.GetDirectories($"{Location}", "a.0?").Select(Path.GetFileName).Order()
        );
    }

    /// <summary>
    /// Leaves an import as an unsafe recovery can: PD has its progress, and the regions lack its rows.
    /// </summary>
    private static async Task ClaimProgressAsync(TikvClient client, ImportState state)
    {
        var claim = new AdvanceImportRequest
        {
            Id = (await client.Imports.ListAsync())[^1].Id,
            State = state,
            DoneChunks = 2,
        };
        await new ImportRecords(new BulkClient(client)).AdvanceAsync(claim, default);
    }

    private BackupLocation FullWhen(Func<string, bool> isFull) =>
        new(new Volume(new LocalStorage(Directory.CreateDirectory($"{Location}").FullName), isFull));

    private sealed class Volume(LocalStorage folder, Func<string, bool> isFull) : IBackupStorage
    {
        public bool IsObjectStore => false;

        public string Describe(string path) => folder.Describe(path);

        public Task<bool> WriteAsync(
            string path,
            ReadOnlyMemory<byte> bytes,
            bool overwrite,
            CancellationToken cancellation
        ) =>
            isFull(path)
                ? throw new BackupException("no space left")
                : folder.WriteAsync(path, bytes, overwrite, cancellation);

        public Task<byte[]?> ReadAsync(string path, CancellationToken cancellation) =>
            folder.ReadAsync(path, cancellation);

        public Task<IReadOnlyList<string>> ListFoldersAsync(CancellationToken cancellation) =>
            folder.ListFoldersAsync(cancellation);

        public Task<IReadOnlyDictionary<string, long>> ListFilesAsync(string path, CancellationToken cancellation) =>
            folder.ListFilesAsync(path, cancellation);

        public Task DeleteAsync(string path, CancellationToken cancellation) => folder.DeleteAsync(path, cancellation);

        public void Dispose() => folder.Dispose();
    }
}

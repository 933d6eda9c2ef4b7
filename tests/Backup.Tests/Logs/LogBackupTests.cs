using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Logs;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Protocol;

namespace TiKvActors.Backup.Tests.Logs;

[Collection<SharedPlayground>]
public sealed class LogBackupTests(SharedPlayground cluster) : BackupTestBase
{
    [Fact]
    public async Task Log_restores_the_keys_of_every_moment()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await FillAsync(client, KeyKinds.Transactional);
        string[] key = ["--encryption-key-file", WriteFile("key", new string('7', 64))];
        await cluster.RunAsync(0, ["backup", "create", $"{Location}", "with-raw-keys", "--keyspace", name, .. key]);
        await cluster.RunAsync(0, ["backup", "log", "start", $"{Location}", name, "--keyspace", name, .. key]);
        var moments = new List<(ulong Timestamp, List<(string, string)> Rows)>();

        await CommitAsync(client, ("a", "new"), ("k001", null), ("k002", "changed"), ("k150", ""), ("z", "new"));
        await NoteAsync();
        await DestroyRangeAsync(client, name, "k100", "k199");
        await CommitAsync(client, ("a", null), ("k001", "back"), ("k160", "after the deletion"));
        await NoteAsync();
        await CommitAsync(client, moments[^1].Rows.Select(row => (row.Item1, (string?)null)));
        Assert.Contains((await client.Admin.Gc.GetStateAsync()).Barriers, barrier =>
            barrier.BarrierId == $"feed-{name}"
        );
        await cluster.RunAsync(0, "backup", "log", "stop", name);

        Assert.DoesNotContain((await client.Admin.Gc.GetStateAsync()).Barriers, barrier =>
            barrier.BarrierId == $"feed-{name}"
        );
        Assert.Contains("\nrestorable 20", (await cluster.RunAsync(0, "backup", "show", $"{Location}")).Output);
        // The feed's own full backup is newer, but a restore would not take it.
        Assert.Contains(
            "backup with-raw-keys is intact",
            (await cluster.RunAsync(0, ["backup", "verify", $"{Location}", .. key])).Error
        );
        await cluster.RunAsync(0, ["backup", "compare", $"{Location}", "--to", "latest", .. key]);
        Assert.Contains(
            "can't be restored",
            (await cluster.RunAsync(3, ["restore", $"{Location}", "--to", "1h", .. key])).Error
        );
        foreach (var ((timestamp, rows), into) in moments.Zip([$"{name}-copy", name]))
        {
            await cluster.RunAsync(0, ["restore", $"{Location}", "--to", $"{timestamp}", "--into", into, .. key]);
            Assert.Equal(rows, await ScanTransactionalAsync(await cluster.OpenAsync(into)));
        }

        var log = Assert.Single(await Location.ListLogsAsync()).Name;
        File.Delete(Directory.GetFiles(Path.Combine($"{Location}", log, "rows"))[0]);
        Assert.Contains("is missing", (await cluster.RunAsync(1, ["backup", "verify", $"{Location}", .. key])).Error);
        await cluster.RunAsync(0, "backup", "delete", $"{Location}", log);
        Assert.Empty(await Location.ListLogsAsync());

        async Task NoteAsync() =>
            moments.Add((await client.Admin.GetTimestampAsync(), await ScanTransactionalAsync(client)));
    }

    [Fact]
    public async Task Log_backup_expires_nothing_while_the_location_has_another_history()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        var log = Location.LogOf("feed-1@log", key: null);
        var timeline = await new BulkClient(client).MarkAsync(default);
        var own = Samples.Summary with
        {
            ClusterId = client.Admin.ClusterId,
            Mark = timeline.LastMark,
            Timeline = timeline,
        };
        await Samples.WriteBackupAsync(Location, "feed-1.expired", summary: own);
        await Samples.WriteBackupAsync(Location, "feed-1.kept", summary: own with { Timestamp = 20 });
        await Samples.WriteBackupAsync(Location, "copy", summary: own with { Mark = new TimelineMark(2, 1) });
        var now = await client.Admin.GetTimestampAsync();
        await Samples.WriteBackupAsync(Location, "feed-1.new", summary: own with { Timestamp = now });
        var content = await Samples.WriteRowsAsync(log.Rows);
        await new BackupLogWriter(log, from: 10, segmentLength: 1).CheckpointAsync(now, own, content, default);
        var keeper = new LogBackupRetention(
            new BulkClient(client),
            Location,
            log,
            new() { Keyspace = name },
            TimeSpan.FromDays(1)
        );

        await keeper.TendAsync(_ => { }, default);
        Assert.Equal(4, (await Location.ListAsync()).Count);

        await Location.DeleteAsync("copy");
        await keeper.TendAsync(_ => { }, default);
        Assert.Equal(["feed-1.kept", "feed-1.new"], (await Location.ListAsync()).Select(backup => backup.Name));
    }

    [Fact]
    public async Task Log_backup_takes_a_full_backup_if_its_newest_one_lacks_raw_keys()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await FillAsync(client);
        var log = Location.LogOf("feed-1@log", key: null);
        var old = new BackupOptions
        {
            Name = "feed-1.0",
            Keyspace = name,
            Kinds = KeyKinds.Transactional,
        };
        await client.Backups.CreateAsync(Location, old);
        await InterruptAsync(
            (progress, stop) =>
                client.Backups.CreateAsync(
                    Location,
                    old with
                    {
                        Name = "feed-1.1",
                        Progress = progress,
                        BytesPerSecond = SmallPages,
                    },
                    stop
                )
        );
        var (manifest, content) = await Location.FilesOf(old.Name, key: null).ReadCompleteAsync(default);
        var now = await client.Admin.GetTimestampAsync();
        await new BackupLogWriter(log, from: 10, segmentLength: 1).CheckpointAsync(
            now,
            manifest.Summary,
            content,
            default
        );
        var keeper = new LogBackupRetention(
            new BulkClient(client),
            Location,
            log,
            new() { Keyspace = name },
            TimeSpan.FromDays(1)
        );

        await keeper.TendAsync(_ => { }, default);
        await keeper.TendAsync(_ => { }, default);

        Assert.Equal(3, (await Location.ListAsync()).Count);
        Assert.Equal(2 * Rows.Count, (await Location.GetAsync()).Keys);
    }

    [Fact]
    public async Task Stop_fails_if_the_log_lacks_the_latest_changes()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await cluster.RunAsync(0, "backup", "log", "start", $"{Location}", name, "--keyspace", name);
        await cluster.RunAsync(0, "backup", "log", "pause", name);
        await CommitAsync(client, ("k", "not logged"));

        Assert.Contains("latest changes", (await cluster.RunAsync(1, "backup", "log", "stop", name)).Error);
        Assert.Null(await client.Admin.LogBackups.GetAsync(name));
    }

    /// <param name="folder">The pattern of the directory that loses its files.</param>
    [Theory]
    [InlineData("*@log/rows", true)]
    [InlineData("*Z", false)]
    public async Task Status_notices_a_lost_file_and_the_task_takes_a_new_full_backup(string folder, bool isEncrypted)
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await CommitAsync(client, ("a", "in the full backup"));
        string[] key = isEncrypted ? ["--encryption-key-file", WriteFile("key", new string('7', 64))] : [];
        await cluster.RunAsync(0, ["backup", "log", "start", $"{Location}", name, "--keyspace", name, .. key]);
        await CommitAsync(client, ("k", "in the log"));
        var lost = await client.Admin.GetTimestampAsync();
        await ReachesPresentAsync(client, name);
        var parts = folder.Split('/');
        var directory = Path.Combine([Directory.GetDirectories($"{Location}", parts[0]).Single(), .. parts[1..]]);

        File.Delete(Directory.GetFiles(directory, "*.rows").Single());

        Assert.Contains($"task {name} has a gap", (await cluster.RunAsync(0, "backup", "log", "status")).Error);
        Assert.NotInRange((await client.Admin.LogBackups.GetAsync(name))!.RestorableFrom, 1ul, lost);
        await ReachesPresentAsync(client, name);
        await client.Admin.LogBackups.RemoveAsync(name);
        await cluster.RunAsync(0, ["backup", "compare", $"{Location}", "--to", "latest", .. key]);
    }

    [Theory]
    [Trait("Tier", "Full")]
    [InlineData(1)]
    [InlineData(3)]
    public async Task Log_has_the_last_commit_before_a_clean_stop(int stores)
    {
        ulong committed;
        await using (var source = await PlaygroundProcess.StartAsync($"--ephemeral --stores {stores}"))
        {
            await source.RunAsync(0, "backup", "log", "start", $"{Location}");
            await CommitAsync(source.Client, ("k", "last"));
            committed = await source.Client.Admin.GetTimestampAsync();
            Assert.Equal(0, await source.TerminateAsync());
        }

        var (name, client) = await cluster.CreateKeyspaceAsync();
        await cluster.RunAsync(0, "restore", $"{Location}", $"--to={committed}", "--keyspace=DEFAULT", "--into", name);
        Assert.Equal([("k", "last")], await ScanTransactionalAsync(client));
    }

    [Fact, NeedsProgram("mkfifo")]
    public async Task Removal_waits_until_the_log_backup_has_stopped()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        var logBackups = client.Admin.LogBackups;
        using var folder = new TemporaryDirectory();
        var keyFile = folder.File("key");
        await Programs.RunAsync("mkfifo", keyFile);
        await logBackups.CreateAsync(
            new LogBackupTask
            {
                Name = name,
                Location = $"{Location}",
                KeyFile = keyFile,
            }
        );
        Task removal;

        // The pipe opens when the feed reads its key, and holds the feed until it is closed.
        await using (await Task.Run(() => File.Open(keyFile, FileMode.Open, FileAccess.Write, FileShare.ReadWrite)))
        {
            using var cancel = new CancellationTokenSource();
            var pause = logBackups.PauseAsync(name, cancel.Token);
            await Eventually.TrueAsync(
                async () => (await logBackups.GetAsync(name))!.State == LogBackupState.Paused,
                "PD pauses the task"
            );

            removal = logBackups.RemoveAsync(name);
            await Eventually.TrueAsync(async () => await logBackups.GetAsync(name) is null, "PD forgets the task");
            Assert.DoesNotContain(name, (await cluster.RunAsync(0, "backup", "log", "status")).Output);
            Assert.False(removal.IsCompleted);

            await cancel.CancelAsync();
            var cancelled = await Assert.ThrowsAsync<UndeterminedException>(() => pause);
            Assert.Contains("PD has recorded the change", cancelled.Message, StringComparison.Ordinal);
        }

        await removal;
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Log_backup_that_has_lost_changes_leaves_a_gap_and_later_deletes_what_has_expired()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await cluster.RunAsync(
            0,
            "backup",
            "log",
            "start",
            $"{Location}",
            name,
            "--keyspace",
            name,
            "--keep-for",
            "20s"
        );

        await cluster.RunAsync(0, "backup", "log", "pause", name);
        await Eventually.TrueAsync(
            async () => (await client.Admin.LogBackups.GetAsync(name))!.Lag.TotalSeconds > 12,
            "the task misses a checkpoint"
        );
        await CommitAsync(client, ("k", "lost"), ("z", "stays"));
        var lost = await client.Admin.GetTimestampAsync();
        await DestroyRangeAsync(client, name, "a", "m");
        await cluster.RunAsync(0, "backup", "log", "resume", name);
        await ReachesPresentAsync(client, name);

        Assert.Contains("has a gap", (await cluster.RunAsync(0, "backup", "log", "status")).Error);
        Assert.Equal(2, (await Location.ListLogsAsync())[0].Windows.Count);
        Assert.Empty((await Location.ListLogsAsync())[0].Problems);
        await cluster.RunAsync(3, "restore", $"{Location}", "--to", $"{lost}");
        await Eventually.TrueAsync(
            async () => await Location.ListLogsAsync() is [{ Windows: [var only] }] && only.From > lost,
            "trimming"
        );
        await client.Admin.LogBackups.RemoveAsync(name);
        await cluster.RunAsync(0, "backup", "compare", $"{Location}", "--to", "latest");
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Lost_files_are_diagnosed_and_the_log_backup_begins_again_unless_its_whole_log_is_gone()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await cluster.RunAsync(0, "backup", "log", "start", $"{Location}", name, "--keyspace", name);
        await CommitAsync(client, ("k", "v"));
        await ReachesPresentAsync(client, name);

        var log = Assert.Single(await Location.ListLogsAsync()).Name;
        Directory.Delete(Path.Combine($"{Location}", log, "rows"), recursive: true);
        Assert.Empty((await Location.ListLogsAsync())[0].Windows);

        await Location.DeleteAsync(Assert.Single(await Location.ListAsync()).Name);
        await Eventually.TrueAsync(
            async () => $"{(await client.Admin.Monitoring.GetReportAsync()).Findings}".Contains(log),
            "the diagnosis names the log"
        );
        await cluster.RunAsync(0, "backup", "log", "pause", name);
        await cluster.RunAsync(0, "backup", "log", "resume", name);
        await Eventually.TrueAsync(
            async () => (await client.Admin.LogBackups.GetAsync(name))!.GapReason is not null,
            "the task reports a gap"
        );
        await ReachesPresentAsync(client, name);
        await cluster.RunAsync(0, "backup", "compare", $"{Location}", "--to", "latest");

        await cluster.RunAsync(0, "backup", "log", "pause", name);
        Directory.Delete($"{Location}", recursive: true);
        await cluster.RunAsync(0, "backup", "log", "resume", name);
        await Eventually.TrueAsync(
            async () => (await client.Admin.LogBackups.GetAsync(name))!.Error?.Contains("backup log stop") == true,
            "the task says how to begin a new log"
        );
        await client.Admin.LogBackups.RemoveAsync(name);
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Restore_gives_a_keyspace_the_state_that_it_had_at_that_time()
    {
        await using var source = await EmbeddedCluster.StartAsync();
        var name = (await source.Client.Admin.Keyspaces.CreateAsync("shop")).Name;
        var client = source.Open(name);
        await source.RunAsync(0, "backup", "log", "start", $"{Location}");
        await CommitAsync(client, ("k", "v"));
        var whileEnabled = await client.Admin.GetTimestampAsync();
        await source.RunAsync(0, "ctl", "keyspace", "disable", name);
        await ReachesPresentAsync(source.Client, "log");
        await source.RunAsync(0, "backup", "log", "stop");

        await using var target = await EmbeddedCluster.StartAsync();
        await target.RunAsync(0, "restore", $"{Location}", "--to", $"{whileEnabled}");

        Assert.Equal([("k", "v")], await ScanTransactionalAsync(target.Open(name)));
    }

    internal static async Task ReachesPresentAsync(TikvClient client, string task)
    {
        var now = await client.Admin.GetTimestampAsync();
        await Eventually.TrueAsync(
            async () =>
                await client.Admin.LogBackups.GetAsync(task) is { State: LogBackupState.Running } info
                && info.Checkpoint >= now,
            "the log catches up"
        );
    }
}

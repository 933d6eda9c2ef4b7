using TiKvActors.Backup.Locations;
using TiKvActors.Backup.Logs;

namespace TiKvActors.Backup.Tests.Locations;

/// <summary>What Azure does, and its emulator doesn't.</summary>
public sealed class AzureContainerTests : IAsyncLifetime
{
    private readonly MockAzureServer _server = new();

    public async ValueTask InitializeAsync() => await _server.StartAsync();

    public async ValueTask DisposeAsync() => await _server.DisposeAsync();

    [Fact]
    public async Task Error_whose_body_comes_late_does_not_block_the_thread_that_polls_sockets()
    {
        using var location = Open();
        await Samples.WriteBackupAsync(location, "b");
        _server.Blobs["shop/other/file"] = [];
        _server.BodyDelay = TimeSpan.FromMilliseconds(200);
        var environment = MockServer.SocketsOfANode();
        environment["AZURE_STORAGE_KEY"] = MockAzureServer.Key;

        await using var command = new TkvProcess($"backup list {_server.Location}", environment);

        Assert.True(await command.ExitAsync() == 0, command.Output);
        Assert.Matches("b +complete", command.Output);
    }

    [Fact]
    public async Task Deletion_removes_only_the_empty_directories_of_a_hierarchical_namespace()
    {
        _server.Directories = [];
        using var location = Open();
        await Samples.WriteBackupAsync(location, "a");
        await Samples.WriteBackupAsync(location, "b");
        _server.Blobs["shop/b/notes.txt"] = [];
        var log = location.LogOf("a@log", key: null);
        await new BackupLogWriter(log, 10, segmentLength: 1).CheckpointAsync(
            20,
            Samples.Summary,
            await Samples.WriteRowsAsync(log.Rows),
            default
        );
        Assert.Contains("shop/a@log/rows", _server.Directories);

        foreach (var name in new[] { "a", "b", "a@log" })
            Assert.True(await location.DeleteAsync(name));

        Assert.Equal(["shop", "shop/b"], _server.Directories.Order());
    }

    [Fact]
    public async Task Deletion_keeps_a_blob_that_has_the_name_of_the_backup()
    {
        using var location = Open();
        await Samples.WriteBackupAsync(location, "b");
        _server.Blobs["shop/b"] = [];

        await location.DeleteAsync("b");

        Assert.Equal(["shop/b"], _server.Blobs.Keys);
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Immutable_container_is_refused_before_a_backup_or_a_log_writes_to_it()
    {
        _server.IsImmutable = true;
        await using var cluster = await StartClusterAsync();
        using var location = Open();

        var failure = await Assert.ThrowsAsync<BackupException>(() => cluster.Client.Backups.CreateAsync(location));
        var (_, error) = await cluster.RunAsync(1, "backup", "log", "start", _server.Location);

        Assert.All([failure.Message, error], message => Assert.Contains("the container is immutable", message));
        Assert.Equal(["shop/.write-check"], _server.Blobs.Keys);
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Log_resumes_and_schedule_keeps_its_count_although_their_files_are_archived()
    {
        await using var cluster = await StartClusterAsync();
        using var location = Open();
        await cluster.Client.Transactions.RunAsync(transaction => transaction.PutAsync("key", "value"));
        await cluster.RunAsync(0, "backup", "log", "start", _server.Location);
        await cluster.RunAsync(0, "backup", "log", "pause", "log");
        await cluster.RunAsync(0, "backup", "schedule", "add", "s", _server.Location, "--cron=@yearly", "--keep=2");
        var names = new List<string>();

        for (var i = 0; i < 3; i++)
        {
            _server.ArchiveAll();
            await cluster.RunAsync(0, "backup", "schedule", "run", "s");
            var backup = (await cluster.Client.Admin.BackupSchedules.GetAsync("s"))!.LastGood!;
            Assert.Null(backup.Error);
            names.Add(backup.Name);
        }

        Assert.Equal(
            [$"{names[1]} Archived", $"{names[2]} Complete"],
            (await location.ListAsync()).Where(b => names.Contains(b.Name)).Select(b => $"{b.Name} {b.State}")
        );
        await cluster.RunAsync(0, "backup", "log", "resume", "log");
        await Eventually.TrueAsync(
            async () => await location.ListLogsAsync() is [{ Windows.Count: > 0 }],
            "the log can be restored again"
        );
        await cluster.Client.Backups.RestoreAsync(
            location,
            new()
            {
                ToTimestamp = ulong.MaxValue,
                Keyspace = "DEFAULT",
                IntoKeyspace = "copy",
            }
        );
        Assert.Equal("value\n", (await cluster.RunAsync(0, "txn", "get", "key", "--keyspace=copy")).Output);
    }

    private static async Task<PlaygroundProcess> StartClusterAsync()
    {
        var cluster = await PlaygroundProcess.StartAsync(
            "--ephemeral --stores 1",
            environment: new Dictionary<string, string> { ["AZURE_STORAGE_KEY"] = MockAzureServer.Key }
        );
        await Eventually.TrueAsync(
            async () =>
                (await cluster.Client.Admin.Monitoring.GetReportAsync(null, default)).Cluster.Versions?.Version >= 2,
            "the cluster version allows locations in Azure"
        );
        return cluster;
    }

    private BackupLocation Open() => new(new AzureStorage(_server.Location, MockAzureServer.Key));
}

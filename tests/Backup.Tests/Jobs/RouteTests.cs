using TiKvActors.Backup.Locations;
using TiKvActors.Client;
using TiKvActors.Client.Transport;
using TiKvActors.Protocol;

namespace TiKvActors.Backup.Tests.Jobs;

/// <summary>Whether the nodes or the client move the data of a backup or restore.</summary>
[Collection<SharedPlayground>]
public sealed class RouteTests(SharedPlayground cluster) : BackupTestBase
{
    private const string DataFile = "00000000000000000000000000000000.rows";

    private readonly List<string> _notices = [];

    private string[] DataFiles => Directory.GetFiles($"{Location}", "*.rows", SearchOption.AllDirectories);

    [Theory]
    [InlineData("auto", "client")]
    [InlineData("client", "nodes")]
    public async Task Encrypted_backup_that_went_one_way_is_restored_the_other_way(string there, string back)
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await FillAsync(client);
        string[] backup = [$"{Location}", "--encryption-key-file", WriteFile("key", new string('a', 64))];

        await RunAsync(there, ["backup", "create", .. backup, "--keyspace", name]);
        await RunAsync(back, ["restore", .. backup, "--into", $"{name}-copy"]);

        await AssertRowsAsync(Rows, await cluster.OpenAsync($"{name}-copy"));
        Assert.Equal(2, DataFiles.Length);

        async Task RunAsync(string via, string[] command)
        {
            var (_, notices) = await cluster.RunAsync(0, [.. command, "--via", via]);
            Assert.Contains(via == "client" ? "through this client" : "the location and 3 stores", notices);
            Assert.DoesNotContain("takes over", notices);
        }
    }

    [Fact]
    public async Task Nodes_restore_files_that_the_client_does_not_have()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await FillAsync(client);
        // The client itself reads the files that may have the definitions of queues.
        await client.Backups.CreateAsync(
            Location,
            new()
            {
                Name = "b",
                Keyspace = name,
                Start = "0",
            }
        );
        Directory.CreateDirectory($"{Location}-client/b");
        File.Copy($"{Location}/b/manifest.json", $"{Location}-client/b/manifest.json");
        using var onlyManifest = new BackupLocation(new LocalStorage($"{Location}-client"), address: $"{Location}");

        await client.Backups.RestoreAsync(onlyManifest, new() { IntoKeyspace = $"{name}-copy" });

        await AssertRowsAsync(Rows, await cluster.OpenAsync($"{name}-copy"));
    }

    [Fact]
    public async Task Nodes_write_nothing_to_a_folder_that_is_not_shared()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await FillAsync(client);
        var ofNodes = Directory.CreateDirectory($"{Location}-nodes");
        using var unshared = new BackupLocation(new LocalStorage($"{Location}"), ofNodes.FullName);
        var options = new BackupOptions { Name = "b", Keyspace = name };

        var refusal = await Assert.ThrowsAsync<RouteRefusedException>(() =>
            client.Backups.CreateAsync(unshared, options with { Route = TransferRoute.Nodes })
        );
        await client.Backups.CreateAsync(unshared, options with { OnNotice = _notices.Add });

        Assert.Contains("does not share the location", refusal.Message);
        Assert.Contains(_notices, notice => notice.Contains("through this client"));
        Assert.Empty(ofNodes.GetFileSystemInfos());
        Assert.Equal(2 * Rows.Count, (await Location.VerifyAsync()).Keys);
    }

    [Theory]
    [InlineData(KeyKinds.All)]
    [InlineData(KeyKinds.Raw)]
    public async Task Refused_backup_leaves_nothing_and_names_the_other_routes(KeyKinds kinds)
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        using var unshared = new BackupLocation(new LocalStorage($"{Location}"), $"{Location}-nodes");
        var before = await client.Admin.GetTimestampAsync();
        var options = new BackupOptions
        {
            Keyspace = name,
            Kinds = kinds,
            Route = TransferRoute.Nodes,
            OnNotice = _notices.Add,
        };

        var refusal = await Assert.ThrowsAnyAsync<BackupException>(() => client.Backups.CreateAsync(unshared, options));

        Assert.Empty(Directory.GetFileSystemEntries($"{Location}"));
        Assert.DoesNotContain((await client.Admin.Gc.GetStateAsync()).Barriers, barrier => barrier.BarrierTs > before);
        Assert.Contains("--via auto or --via client", refusal.Message);
        Assert.Empty(_notices);
    }

    [Fact]
    public async Task Refused_backup_keeps_the_unfinished_one_that_it_was_to_resume()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await FillAsync(client);
        using var unshared = new BackupLocation(new LocalStorage($"{Location}"), $"{Location}-nodes");
        var options = new BackupOptions { Name = "b", Keyspace = name };
        await InterruptAsync(
            (progress, stop) => client.Backups.CreateAsync(unshared, options with { Progress = progress }, stop)
        );

        await Assert.ThrowsAsync<RouteRefusedException>(() =>
            client.Backups.CreateAsync(unshared, options with { Route = TransferRoute.Nodes })
        );
        await client.Backups.CreateAsync(unshared, options with { OnNotice = _notices.Add });

        Assert.Contains(_notices, notice => notice.Contains("resuming"));
    }

    [Fact]
    public async Task Refused_restore_changes_nothing_and_names_the_other_routes()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await FillAsync(client);
        await client.Backups.CreateAsync(Location, new() { Keyspace = name });
        using var unshared = new BackupLocation(new LocalStorage($"{Location}"), $"{Location}-nodes");
        var before = await client.Admin.GetTimestampAsync();

        var refusal = await Assert.ThrowsAnyAsync<BackupException>(() =>
            client.Backups.RestoreAsync(unshared, new() { IntoKeyspace = $"{name}-copy", Route = TransferRoute.Nodes })
        );

        Assert.Null(await client.Admin.Keyspaces.GetAsync($"{name}-copy"));
        Assert.DoesNotContain(await client.Imports.ListAsync(), import => import.Id > before);
        Assert.Contains("--via auto or --via client", refusal.Message);
    }

    [Fact]
    public async Task Client_takes_over_from_a_node_whose_folder_is_unmounted_during_a_chunk()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await FillAsync(client, KeyKinds.Raw);
        Needs.Unix("symbolic links");
        var mount = Directory.CreateSymbolicLink(
            $"{Location}-nodes",
            Directory.CreateDirectory($"{Location}").FullName
        );
        using var mounted = new BackupLocation(new LocalStorage($"{Location}"), mount.FullName);
        var unmount = Between(() => Task.Run(mount.Delete));

        await client.Backups.CreateAsync(
            mounted,
            new()
            {
                Keyspace = name,
                Kinds = KeyKinds.Raw,
                Progress = unmount,
                OnNotice = _notices.Add,
            }
        );

        Assert.Contains(_notices, notice => notice.Contains("takes over"));
        Assert.Empty(Directory.GetFiles(mount.FullName, "*", SearchOption.AllDirectories));
        Assert.Equal(Rows.Count, (await Location.VerifyAsync()).Keys);
    }

    [Fact]
    public async Task Backup_ends_by_deleting_the_files_of_a_node_that_died_during_a_chunk()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await FillAsync(client, KeyKinds.Raw);
        string[] abandoned = [$"{Location}/b/{DataFile}", $"{Location}/b/{DataFile}.{Guid.NewGuid():N}.tmp"];
        var abandon = Between(() => Task.WhenAll(abandoned.Select(file => File.WriteAllTextAsync(file, "rows"))));

        await client.Backups.CreateAsync(
            Location,
            new()
            {
                Name = "b",
                Keyspace = name,
                Progress = abandon,
            }
        );

        Assert.DoesNotContain(abandoned, File.Exists);
        Assert.Equal(Rows.Count, (await Location.VerifyAsync()).Keys);
    }

    [Fact]
    public async Task Chunk_waits_for_the_memory_that_another_job_uses_on_its_node()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await FillAsync(client, KeyKinds.Raw);
        var stores = await client.Admin.Stores.ListAsync();
        var huge = new ChunkTask
        {
            Backup = new BackupAddress
            {
                ClusterId = client.Admin.ClusterId,
                Location = $"{Location}",
                Name = "other",
            },
            Check = new BackupFile { Name = DataFile, RowBytes = 1L << 40 },
        };
        var waited = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var checks = Task.CompletedTask;

        await client.Backups.CreateAsync(
            Location,
            new()
            {
                Keyspace = name,
                Kinds = KeyKinds.Raw,
                Progress = Between(CheckOnAllStoresAsync),
            }
        );

        await checks;
        Assert.True(waited.Task.IsCompleted);

        Task CheckOnAllStoresAsync()
        {
            checks = Task.WhenAll(stores.Select(store => CheckAsync(store.Address)));
            return Task.WhenAny(waited.Task, checks);
        }

        async Task CheckAsync(string address)
        {
            using var connection = new BackupWorkerConnection(new TikvClientOptions(), address);
            var failure = await Assert.ThrowsAsync<NodeUnreachableException>(() =>
                connection.RunAsync(huge, _ => Task.FromResult(waited.TrySetResult()), TimeSpan.FromMinutes(1), default)
            );
            Assert.Contains("is missing", failure.Message);
        }
    }

    [Fact]
    public async Task Nodes_with_another_key_do_not_take_part()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await FillAsync(client);
        var key = BackupKey.FromFile(WriteFile("key", new string('a', 64)));
        WriteFile("key", new string('b', 64));

        await client.Backups.CreateAsync(
            Location,
            new()
            {
                Keyspace = name,
                Key = key,
                OnNotice = _notices.Add,
            }
        );

        Assert.Contains(_notices, notice => notice.Contains("through this client"));
        Assert.Equal(2 * Rows.Count, (await Location.VerifyAsync(key: key)).Keys);
    }

    [Theory]
    [InlineData("relative", "b", DataFile, "absolute path")]
    [InlineData("s3://user:hunter2@bucket/b", "b", DataFile, "without credentials")]
    [InlineData("s3://bucket", "..", DataFile, "cannot be the name")]
    [InlineData("s3://bucket", "b", "../secret", "no data file")]
    public async Task Node_refuses_a_path_that_no_schedule_could_name(
        string location,
        string name,
        string file,
        string expected
    )
    {
        var store = (await cluster.Client.Admin.Stores.ListAsync())[0];
        using var connection = new BackupWorkerConnection(new TikvClientOptions(), store.Address);
        var backup = new BackupAddress
        {
            ClusterId = cluster.Client.Admin.ClusterId,
            Location = location,
            Name = name,
        };
        var order = new ChunkTask
        {
            Backup = backup,
            Check = new BackupFile { Name = file },
        };

        var refusal = await Assert.ThrowsAsync<NodeUnreachableException>(() =>
            connection.RunAsync(order, _ => Task.CompletedTask, TimeSpan.FromMinutes(1), default)
        );

        Assert.Contains(expected, refusal.Message);
        Assert.DoesNotContain("hunter2", refusal.Message);
    }
}

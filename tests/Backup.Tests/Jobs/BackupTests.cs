using System.Text.Json;
using TiKvActors.Client;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Backup.Tests.Jobs;

/// <summary>Backups, restores and flashbacks within one cluster.</summary>
[Collection<SharedPlayground>]
public sealed class BackupTests(SharedPlayground cluster) : BackupTestBase
{
    [Fact]
    public async Task Backup_that_is_deleted_while_it_runs_fails_and_leaves_nothing()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await FillAsync(client, KeyKinds.Raw);
        var delete = Between(() => Location.DeleteAsync("b"));
        // With a single region, no progress is being saved while the backup is deleted.
        var options = new BackupOptions
        {
            Keyspace = name,
            Name = "b",
            Kinds = KeyKinds.Raw,
            Progress = delete,
        };

        var failure = await Assert.ThrowsAnyAsync<BackupException>(() => client.Backups.CreateAsync(Location, options));

        Assert.Contains("was deleted while it ran", failure.Message);
        Assert.Empty(await Location.ListAsync());
    }

    [Fact]
    public async Task Commands_create_list_verify_restore_compare_and_delete_a_backup()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await FillAsync(client);
        string[] backup =
        [
            $"{Location}",
            "first",
            "--encryption-key-file",
            WriteFile("key", new string('a', 64) + "\n"),
        ];

        Assert.Contains(
            "within each region only",
            (await cluster.RunAsync(0, ["backup", "create", .. backup, "--keyspace", name])).Error
        );
        Assert.Contains(
            "already exists",
            (await cluster.RunAsync(1, ["backup", "create", .. backup, "--keyspace", name])).Error
        );
        Assert.Matches(
            $"first +complete .* {client.Admin.ClusterId} .* 400 .*encrypted",
            (await cluster.RunAsync(0, "backup", "list", $"{Location}")).Output
        );
        Assert.Matches($"{name} +txn +all +200 ", (await cluster.RunAsync(0, ["backup", "show", .. backup])).Output);
        await cluster.RunAsync(0, ["backup", "verify", .. backup]);
        Assert.Contains("not empty", (await cluster.RunAsync(1, ["restore", .. backup])).Error);
        await cluster.RunAsync(0, ["restore", .. backup, "--into", $"{name}-copy"]);

        await AssertRowsAsync(Rows, await cluster.OpenAsync($"{name}-copy"));
        await client.Raw.PutAsync("k000", "value X");
        await cluster.RunAsync(0, ["backup", "compare", .. backup, "--into", $"{name}-copy"]);
        Assert.Contains("DIFFERENT", (await cluster.RunAsync(1, ["backup", "compare", .. backup])).Output);
        await cluster.RunAsync(0, "backup", "delete", $"{Location}", "first");
        await cluster.RunAsync(3, ["backup", "show", .. backup]);
    }

    /// <summary>
    /// Commit 79e6a0a8 wrote the golden backups, which must never change. The plain one is of a whole cluster. Each has
    /// a raw key that has expired since, and one with a TTL of 99 years.
    /// </summary>
    [Theory]
    [InlineData("v1-plain")]
    [InlineData("v1-encrypted")]
    public async Task Golden_backup_is_restored(string name)
    {
        using var golden = OpenGolden("full");
        var key = name.EndsWith("encrypted", StringComparison.Ordinal)
            ? new BackupKey("the key of the golden backups..."u8)
            : null;
        var lifeTime = TimeSpan.FromDays(99 * 365);

        var (backup, _) = await cluster.Client.Backups.RestoreAsync(
            golden,
            new()
            {
                Name = name,
                Keyspace = "shop",
                IntoKeyspace = name,
                Key = key,
            }
        );

        var client = await cluster.OpenAsync(name);
        Assert.Equal((2 * Rows.Count) + 1, backup.Keys);
        await AssertRowsAsync(Rows, client);
        var expiry = DateTimeOffset.UtcNow + (await client.Raw.GetTtlAsync(Rows[0].Key))!.Value.Remaining!.Value;
        Assert.InRange(expiry - lifeTime, backup.Time.AddMinutes(-1), backup.Time.AddMinutes(1));
        Assert.Equal(new RawTtl(null), await client.Raw.GetTtlAsync(Rows[1].Key));
    }

    [Theory]
    [InlineData("no-mark")]
    [InlineData("wide-ids")]
    public async Task Backup_of_an_unsupported_build_is_refused_and_stays_untouched(string name)
    {
        using var golden = OpenGolden("unsupported");
        TemporaryDirectory.Copy($"{golden}", $"{Location}");
        var before = TemporaryDirectory.HashFiles($"{Location}");

        var refusal = await Assert.ThrowsAsync<BackupUnreadableException>(() =>
            cluster.Client.Backups.RestoreAsync(Location, new() { Name = name })
        );
        await Assert.ThrowsAsync<BackupUnreadableException>(() =>
            cluster.Client.Backups.CreateAsync(Location, new() { Name = name })
        );

        Assert.Contains("was written by an unreleased build", refusal.Message);
        Assert.Equal(before, TemporaryDirectory.HashFiles($"{Location}"));
    }

    [Fact]
    public async Task Scan_returns_every_key_after_all_were_deleted_and_restored()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await FillAsync(client);
        await client.Backups.CreateAsync(Location, new() { Keyspace = name });
        // In the second round no region has to split, which might make it forget what it knows.
        for (var round = 0; round < 2; round++)
        {
            await client.Raw.DeleteRangeAsync("k", "l");
            await CommitAsync(client, Rows.Select(row => (row.Key, (string?)null)));
            // These scans record that the range has no values, so that later ones may skip it.
            for (var scan = 0; scan < 3; scan++)
                await AssertRowsAsync([], client);
            using var older = await client.Transactions.BeginAsync();

            await client.Backups.RestoreAsync(Location);

            await AssertRowsAsync(Rows, client);
            Assert.Empty(await ScanAsync(older));
        }
    }

    [Fact]
    public async Task Range_is_restored_between_live_keys_and_conflicts_with_an_older_transaction()
    {
        var (name, source) = await cluster.CreateKeyspaceAsync();
        await FillAsync(source);
        await source.Backups.CreateAsync(
            Location,
            new()
            {
                Keyspace = name,
                Start = "k010",
                End = "k020",
            }
        );
        var (into, target) = await cluster.CreateKeyspaceAsync();
        await target.Admin.Regions.SplitAsync(["k010", "k020"], KeyKind.Transactional);
        // After a first write, a leader looks for conflicts only among the keys that it has written itself.
        await CommitAsync(target, ("k009", "before"), ("k011", null), ("k020", "after"));
        using var older = await target.Transactions.BeginAsync();
        await older.PutAsync("k015", "lost update");

        await target.Backups.RestoreAsync(Location, new() { IntoKeyspace = into });

        await Assert.ThrowsAsync<WriteConflictException>(() => older.CommitAsync());
        Assert.Equal(
            [("k009", "before"), .. Rows.Take(10..20), ("k020", "after")],
            await ScanTransactionalAsync(target)
        );
    }

    [Fact]
    public async Task Damaged_file_is_refused_before_anything_changes()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await FillAsync(client);
        await client.Backups.CreateAsync(Location, new() { Keyspace = name });
        var file = Directory.GetFiles($"{Location}", "*.rows", SearchOption.AllDirectories)[0];
        File.WriteAllBytes(file, File.ReadAllBytes(file)[..^1]);

        Assert.Contains(file, (await cluster.RunAsync(1, "restore", $"{Location}", "--into", "never")).Error);
        Assert.Null(await client.Admin.Keyspaces.GetAsync("never"));
    }

    [Fact]
    public async Task Backup_has_the_raw_keys_of_a_region_from_one_moment_although_it_is_written_and_split()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await FillAsync(client, KeyKinds.Raw);
        var changes = Between(
            () => client.Raw.DeleteRangeAsync("k", "l"),
            () => client.Admin.Regions.SplitAsync(["k150"], KeyKind.Raw)
        );

        var backup = await client.Backups.CreateAsync(
            Location,
            new()
            {
                Keyspace = name,
                BytesPerSecond = SmallPages,
                Progress = changes,
            }
        );

        // If the follower is slow to answer after the split, the backup reads the whole region again from another
        // store.
        Assert.Contains(backup.Keys, new long[] { Rows.Count, 0 });
        Assert.Empty(await ScanAsync(client.Raw));
    }

    [Fact]
    public async Task Interrupted_backup_holds_its_versions_and_resumes_at_its_timestamp()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await FillAsync(client, KeyKinds.Transactional);
        var options = new BackupOptions
        {
            Name = "b",
            Keyspace = name,
            BytesPerSecond = SmallPages,
        };
        await InterruptAsync(
            (progress, stop) => client.Backups.CreateAsync(Location, options with { Progress = progress }, stop)
        );
        var timestamp = (await Location.GetAsync("b")).Timestamp;
        Assert.Contains((await client.Admin.Gc.GetStateAsync()).Barriers, barrier => barrier.BarrierTs == timestamp);
        await CommitAsync(client, Rows.Select(row => (row.Key, (string?)null)));
        await Assert.ThrowsAsync<BackupException>(() =>
            client.Backups.CreateAsync(Location, options with { Keyspace = "DEFAULT" })
        );

        await client.Backups.CreateAsync(Location, options);

        Assert.DoesNotContain((await client.Admin.Gc.GetStateAsync()).Barriers, barrier =>
            barrier.BarrierTs == timestamp
        );
        await client.Backups.RestoreAsync(Location);
        Assert.Equal(Rows, await ScanTransactionalAsync(client));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task KvDeleteRange_discards_a_running_backup_unless_another_program_has_completed_it(bool isCompleted)
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await FillAsync(client, KeyKinds.Transactional);
        var options = new BackupOptions
        {
            Name = "b",
            Keyspace = name,
            Kinds = KeyKinds.Transactional,
            BytesPerSecond = SmallPages,
        };
        var erase = Between(
            () => isCompleted ? client.Backups.CreateAsync(Location, options) : Task.CompletedTask,
            () => DestroyRangeAsync(client, name)
        );

        var failure = await Assert.ThrowsAnyAsync<BackupException>(() =>
            client.Backups.CreateAsync(Location, options with { Progress = erase })
        );

        Assert.Contains(isCompleted ? "another program" : "KvDeleteRange", failure.Message);
        Assert.Equal(
            isCompleted ? [BackupState.Complete] : Array.Empty<BackupState>(),
            (await Location.ListAsync()).Select(b => b.State)
        );
    }

    [Fact]
    public async Task KvDeleteRange_before_the_first_read_discards_a_backup()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        for (var round = 0; round < 10; round++)
        {
            await CommitAsync(client, ("k", "erased"));
            var options = new BackupOptions
            {
                Keyspace = name,
                Progress = AtStart(() => DestroyRangeAsync(client, name)),
            };
            var failure = await Assert.ThrowsAnyAsync<BackupException>(() =>
                client.Backups.CreateAsync(Location, options)
            );
            Assert.Contains("KvDeleteRange", failure.Message);
        }

        Assert.Empty(await Location.ListAsync());
    }

    [Fact]
    public async Task Backup_right_after_KvDeleteRange_succeeds()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        for (var round = 0; round < 10; round++)
        {
            await CommitAsync(client, ("k", "erased"), ("z", "stays"));
            await DestroyRangeAsync(client, name);
            Assert.Equal(1, (await client.Backups.CreateAsync(Location, new() { Keyspace = name })).Keys);
        }
    }

    [Fact]
    public async Task Export_shows_the_past_and_a_flashback_returns_to_it_until_it_is_undone()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await CommitAsync(client, ("a", "old"), ("b", "old"), ("c", "old"));
        var past = $"{await client.Admin.GetTimestampAsync()}";
        await CommitAsync(client, ("a", "new"), ("b", "new"), ("c", null));
        await AbandonAsync(client, await KeyInAsync(client, name, "0"), await KeyInAsync(client, name, "d"));

        Assert.Equal(
            "# tkv export: escaped\na\told\nb\told\nc\told\n# tkv export: end\n",
            (await cluster.RunAsync(0, "txn", "export", "--at", past, "--keyspace", name)).Output
        );
        var (output, _) = await cluster.RunAsync(
            0,
            "ctl",
            "flashback",
            "b",
            "z",
            "--to",
            past,
            "--keyspace",
            name,
            "--json"
        );
        Assert.Equal([("a", "new"), ("b", "old"), ("c", "old")], await ScanTransactionalAsync(client));

        var undo = JsonDocument.Parse(output).RootElement.GetProperty("undoTimestamp").ToString();
        await cluster.RunAsync(2, "ctl", "flashback", "b", "", "--to", undo, "--keyspace", name);
        await cluster.RunAsync(0, "ctl", "flashback", "--all", "--to", undo, "--keyspace", name);
        Assert.Equal([("a", "new"), ("b", "new"), ("d", "left")], await ScanTransactionalAsync(client));
    }

    [Fact]
    public async Task Flashback_and_checksum_of_a_large_region_take_several_requests()
    {
        var (_, client) = await cluster.CreateKeyspaceAsync();
        var before = await client.Admin.GetTimestampAsync();
        await client.Transactions.RunAsync(async transaction =>
        {
            for (var i = 0; i < 9000; i++)
                await transaction.PutAsync($"k{i}", "new");
        });
        await client.Backups.FlashbackAsync("k", "l", before);
        Assert.Equal(0, await client.Transactions.CountAsync(Client.KeyRange.All));

        for (var i = 0; i < 9; i++)
            await client.Raw.PutAsync($"k{i}", new byte[5_000_000]);
        var checksum = await client.Raw.ChecksumAsync(default, default);
        var halves = new[] { await client.Raw.ChecksumAsync("k", "k4"), await client.Raw.ChecksumAsync("k4", "l") };
        Assert.Equal((9ul, halves[0].Crc64Xor ^ halves[1].Crc64Xor), (checksum.TotalKeys, checksum.Crc64Xor));
    }

    [Fact]
    public async Task Interrupted_flashback_is_finished_by_repeating_it()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await client.Admin.Regions.SplitAsync(["k", "k100"], KeyKind.Transactional);
        await FillAsync(client, KeyKinds.Transactional);
        Assert.Equal(Rows, await ScanTransactionalAsync(client));
        var prepare = new PrepareFlashbackToVersionRequest { Version = await client.Admin.GetTimestampAsync() };
        await CommitAsync(client, ("k001", null), ("k199", "new"));
        prepare.StartKey = await KeyInAsync(client, name, "k");
        prepare.EndKey = await KeyInAsync(client, name, "k100");
        prepare.StartTs = await client.Admin.GetTimestampAsync();
        await SendAsync(client, prepare.StartKey, prepare);
        await Assert.ThrowsAsync<ServerErrorException>(() => ScanTransactionalAsync(client));

        await client.Backups.FlashbackAsync("k", "l", prepare.Version);

        Assert.Equal(Rows, await ScanTransactionalAsync(client));
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Largest_keys_and_values_are_loaded_backed_up_and_restored()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        var largest = new string('v', RequestLimits.MaxEntryBytes - RequestLimits.MaxKeyBytes);
        (string Key, string Value)[] rows =
        [
            ("a", largest[..1_000_000]),
            (new('b', RequestLimits.MaxKeyBytes), largest),
            (new('c', RequestLimits.MaxKeyBytes), ""),
        ];
        foreach (var isTransactional in new[] { false, true })
        {
            await client.Imports.LoadAsync(
                rows.Select(row => new RawKeyValue(row.Key, row.Value)).ToAsyncEnumerable(),
                new() { Transactional = isTransactional }
            );
        }

        await client.Backups.CreateAsync(Location, new() { Keyspace = name, BytesPerSecond = 0 });
        await client.Backups.RestoreAsync(Location, new() { IntoKeyspace = $"{name}-copy" });

        await AssertRowsAsync(rows, await cluster.OpenAsync($"{name}-copy"));
    }

    private static BackupLocation OpenGolden(string folder) =>
        BackupLocation.Open(Path.Combine(Checkout.Root, "tests/Backup.Tests/golden", folder));

    private static async Task DestroyRangeAsync(TikvClient client, string keyspace)
    {
        var start = await KeyInAsync(client, keyspace, "k");
        var end = await KeyInAsync(client, keyspace, "l");
        await SendAsync(client, start, new DeleteRangeRequest { StartKey = start, EndKey = end });
    }
}

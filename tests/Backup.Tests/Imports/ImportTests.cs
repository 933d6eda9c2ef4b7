using TiKvActors.Client;

namespace TiKvActors.Backup.Tests.Imports;

/// <summary>Bulk loads, and what they share with restores: the closed range, resuming and aborting.</summary>
[Collection<SharedPlayground>]
public sealed class ImportTests(SharedPlayground cluster) : BackupTestBase
{
    [Fact]
    public async Task Interrupted_restore_keeps_its_range_closed_until_it_is_aborted_or_resumed()
    {
        var (name, source) = await cluster.CreateKeyspaceAsync();
        await FillAsync(source);
        await source.Backups.CreateAsync(Location, new() { Keyspace = name, Name = "b" });
        var (into, target) = await cluster.CreateKeyspaceAsync();
        var options = new RestoreOptions
        {
            Name = "b",
            IntoKeyspace = into,
            BytesPerSecond = SmallPages,
        };

        await InterruptAsync(RestoreAsync);
        var id = $"{(await target.Imports.ListAsync())[^1].Id}";
        Func<Task>[] refused =
        [
            () => target.Raw.GetAsync("k000"),
            () => target.Raw.PutAsync("z", "1"),
            () => ScanTransactionalAsync(target),
            () => CommitAsync(target, ("z", "1")),
            () => target.Imports.LoadAsync(RowsToLoad),
            () => target.Backups.CreateAsync(Location, new() { Keyspace = into }),
            () => target.Backups.FlashbackAsync("", "", 1),
        ];
        foreach (var call in refused)
            Assert.Contains($"import {id}", (await Assert.ThrowsAnyAsync<TikvException>(call)).Message);
        await AssertRowsAsync(Rows, source);
        Assert.Matches(
            $"{id} +restore of backup b +writing",
            (await cluster.RunAsync(0, "ctl", "import", "list")).Output
        );

        await cluster.RunAsync(0, "ctl", "import", "abort", id);
        await cluster.RunAsync(3, "ctl", "import", "abort", id);
        await AssertRowsAsync([], target);

        await InterruptAsync(RestoreAsync);
        Assert.Contains("resuming import", (await cluster.RunAsync(0, "restore", $"{Location}", "--into", into)).Error);
        await AssertRowsAsync(Rows, target);
        await AssertRowsAsync(Rows, source);

        Task RestoreAsync(IProgress<TransferProgress> progress, CancellationToken stop) =>
            target.Backups.RestoreAsync(Location, options with { Progress = progress }, stop);
    }

    [Fact]
    public async Task Range_with_a_key_or_a_lock_is_refused_and_stays_open()
    {
        var (_, client) = await cluster.CreateKeyspaceAsync();
        await client.Raw.PutAsync("k199", "mine");
        using var running = await client.Transactions.BeginAsync(new TransactionOptions { Pessimistic = true });
        await running.LockAsync("k199");

        Assert.Contains("there is", await RefusalAsync(isTransactional: false));
        Assert.Contains("has locked", await RefusalAsync(isTransactional: true));
        await running.PutAsync("k199", "mine");
        await running.CommitAsync();
        Assert.Contains("k199", await RefusalAsync(isTransactional: true));
        await AssertRowsAsync([("k199", "mine")], client);

        async Task<string> RefusalAsync(bool isTransactional) =>
            (
                await Assert.ThrowsAsync<TargetNotEmptyException>(() =>
                    client.Imports.LoadAsync(RowsToLoad, new() { Transactional = isTransactional })
                )
            ).Message;
    }

    /// <summary>
    /// The abort deletes the record of the primary key, which is the only proof that the transaction has committed.
    /// </summary>
    [Fact]
    public async Task Abort_stops_a_running_load_and_spares_a_transaction_whose_primary_key_is_in_the_range()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await AbandonAsync(client, await KeyInAsync(client, name, "k100"), await KeyInAsync(client, name, "outside"));
        // These locks don't concern the load, but fill more than a page before the one that does.
        using var unrelated = await client.Transactions.BeginAsync(new TransactionOptions { Pessimistic = true });
        await unrelated.LockAsync(Enumerable.Range(0, 300).Select(i => (TikvBytes)$"m{i}").ToList());
        using var older = await client.Transactions.SnapshotAsync();
        var abort = Between(async () => await client.Imports.AbortAsync((await client.Imports.ListAsync())[^1].Id));

        var failure = await Assert.ThrowsAnyAsync<TikvException>(() =>
            client.Imports.LoadAsync(
                RowsToLoad,
                new()
                {
                    Transactional = true,
                    BytesPerSecond = SmallPages,
                    Progress = abort,
                }
            )
        );

        Assert.Contains("another program has aborted", failure.Message);
        Assert.Equal([("outside", "left")], await ScanTransactionalAsync(client));
        Assert.Null(await older.GetAsync("k100"));
    }

    [Theory]
    [InlineData("raw")]
    [InlineData("txn")]
    public async Task Bulk_load_sorts_its_lines_and_stores_all_or_none(string kind)
    {
        var (name, _) = await cluster.CreateKeyspaceAsync();

        Assert.Contains("nothing was imported", (await ImportAsync(1, "bulk", "z\t1\nno tab\n")).Error);
        var (_, notices) = await ImportAsync(
            0,
            "bulk",
            "# tkv export: escaped\nc\tfirst\na\t1\n\nc\tlast\nb\\x00\t2\n# tkv export: end\n"
        );
        Assert.Contains("line 5 replaces line 2", notices);
        Assert.Contains("not empty", (await ImportAsync(1, "bulk", "0\t1\nz\t1\n")).Error);
        await ImportAsync(0, "auto", "a\tonline\n");

        Assert.Equal(
            "# tkv export: escaped\na\tonline\nb\\x00\t2\nc\tlast\n# tkv export: end\n",
            (await cluster.RunAsync(0, kind, "export", "--keyspace", name)).Output
        );

        Task<(string Output, string Error)> ImportAsync(int exitCode, string mode, string lines) =>
            cluster.RunAsync(
                exitCode,
                kind,
                "import",
                WriteFile("keys.tsv", lines),
                "--mode",
                mode,
                "--keyspace",
                name
            );
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Megabytes_of_short_and_long_values_are_loaded_across_regions(bool isTransactional)
    {
        var (_, client) = await cluster.CreateKeyspaceAsync();
        await client.Admin.Regions.SplitAsync(
            ["k2000", "k3990"],
            isTransactional ? Protocol.KeyKind.Transactional : Protocol.KeyKind.Raw
        );
        var values = Enumerable.Range(0, 4000).Select(i => Random.Shared.GetHexString(i % 2 == 0 ? 10 : 2000)).ToList();
        var rows = values.Select((value, i) => new RawKeyValue($"k{i:0000}", value)).ToAsyncEnumerable();
        using var older = await client.Transactions.BeginAsync();

        await client.Imports.LoadAsync(rows, new() { Transactional = isTransactional });

        if (!isTransactional)
        {
            Assert.Equal(values[2001], System.Text.Encoding.ASCII.GetString((await client.Raw.GetAsync("k2001"))!));
            return;
        }

        Assert.Equal(values, (await ScanTransactionalAsync(client)).Select(row => row.Item2));
        await older.PutAsync("k0001", "older");
        await Assert.ThrowsAsync<WriteConflictException>(() => older.CommitAsync());
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Large_file_is_loaded_into_one_region_and_written_normally_if_its_range_has_keys()
    {
        var (name, client) = await cluster.CreateKeyspaceAsync();
        var file = WriteFile(
            "keys.tsv",
            string.Concat(Enumerable.Range(0, 450).Select(i => $"k{i:000}\t{new string('v', 300_000)}\n"))
        );

        var (_, notices) = await cluster.RunAsync(0, "raw", "import", file, "--keyspace", name);

        Assert.DoesNotContain("splitting", notices);
        var first = await client.Admin.Regions.GetByKeyAsync("k000");
        var last = await client.Admin.Regions.GetByKeyAsync("k449");
        Assert.Equal(first!.Region.Id, last!.Region.Id);
        var loaded = await client.Raw.ChecksumAsync("", "");
        await client.Raw.DeleteRangeAsync("k001", "l");
        Assert.Contains(
            "by normal writes",
            (await cluster.RunAsync(0, "raw", "import", file, "--keyspace", name)).Error
        );
        Assert.Equal(loaded, await client.Raw.ChecksumAsync("", ""));
    }
}

using TiKvActors.Client;

namespace TiKvActors.Backup.Tests.Jobs;

[Collection<SharedPlayground>]
public sealed class TableRestoreTests(SharedPlayground cluster) : BackupTestBase
{
    [Fact]
    public async Task Restored_table_keeps_its_indexes_and_references()
    {
        var folders = new TikvTable<Folder, int>("folder", folder => folder.Id);
        var children = folders.Reference("parent", folders, folder => folder.Parent, OnDelete.Cascade);
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await client.Transactions.RunAsync(transaction => folders.InsertAsync(transaction, new Folder(1, null)));
        await client.Transactions.RunAsync(transaction => folders.InsertAsync(transaction, new Folder(2, 1)));

        await client.Backups.CreateAsync(Location, new() { Keyspace = name });
        await client.Backups.RestoreAsync(Location, new() { IntoKeyspace = $"{name}-copy" });

        await using var copy = new TikvClient($"{cluster.Endpoint},keyspace={name}-copy");
        Assert.Equal(new Folder(2, 1), await children.ScanAsync(copy.Transactions, new(1)).SingleAsync());
        await copy.Transactions.RunAsync(transaction => folders.DeleteAsync(transaction, 1));
        Assert.Equal(0, await folders.CountAsync(copy.Transactions));
    }

    [Fact]
    public async Task Restored_queues_are_paused_and_still_match_their_backup()
    {
        TikvQueue<string>[] queues = [new("a"), new("empty"), new("paused")];
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await client.Transactions.RunAsync(transaction => queues[0].EnqueueAsync(transaction, "job"));
        await queues[1].ResumeAsync(client.Transactions);
        await queues[2].PauseAsync(client.Transactions);
        // The pause of the empty queue belongs to a region without rows.
        TikvBytes[] splits = [new TupleKey("table:queue:empty", "a"), new TupleKey("table:queue:empty", "z")];
        await client.Admin.PreSplitAsync(splits, raw: false);
        await client.Backups.CreateAsync(Location, new() { Keyspace = name });
        var notices = new List<string>();
        var options = new RestoreOptions { IntoKeyspace = $"{name}-copy", OnNotice = notices.Add };

        await client.Backups.RestoreAsync(Location, options);

        await using var copy = new TikvClient($"{cluster.Endpoint},keyspace={name}-copy");
        foreach (var queue in queues)
            Assert.True((await queue.GetStatusAsync(copy.Transactions)).IsPaused);
        Assert.Matches($": a, empty\\. .*tkv queue resume NAME --keyspace {name}-copy$", notices[^1]);
        await AssertMatchesAsync(options);
        await AssertMatchesAsync(new());
        await queues[0].ResumeAsync(copy.Transactions);
        await AssertMatchesAsync(options);
        Assert.Equal(
            new QueueStatus(1, null, 0, 0, 0),
            await queues[0].GetStatusAsync(copy.Transactions) with
            {
                OldestDue = null,
            }
        );

        async Task AssertMatchesAsync(RestoreOptions target) =>
            Assert.All(await client.Backups.CompareAsync(Location, target), section => Assert.True(section.IsEqual));
    }

    private sealed record Folder(int Id, int? Parent);
}

using TiKvActors.Client;

namespace TiKvActors.Backup.Tests.Jobs;

[Collection(nameof(SharedPlayground))]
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

    private sealed record Folder(int Id, int? Parent);
}

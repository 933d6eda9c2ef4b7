using TiKvActors.Client;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Backup.Tests.Jobs;

/// <summary>Operations on ranges with tables. Lines refer to products, and notes stand alone.</summary>
[Collection<SharedPlayground>]
public sealed class TableRangeTests(SharedPlayground cluster) : BackupTestBase
{
    private readonly TikvTable<Item, (int, int)> _lines = new(
        "line",
        item => (item.Tenant, item.Id),
        isPartitioned: true
    );
    private readonly TikvTable<Item, int> _notes = new("note", item => item.Id);
    private readonly TikvTable<Item, int> _products = new("product", item => item.Id);

    [Fact]
    public async Task Backup_restore_and_flashback_take_only_whole_tables_with_their_relatives()
    {
        var (name, client) = await CreateShopAsync();
        (string Start, string End, string? Refusal)[] ranges =
        [
            ("""("table:line", 1)""", """("table:line", 2)""", "only a part of table line"),
            ("""("table:note")\x00""", """("table:note")\xFF""", "only a part of table note"),
            ("", """("table:product", "record")""", "only a part of table product"),
            ("""("table:line")""", """("table:line")\xFF""", "table line without table product"),
            ("""("table:m")""", "", "table product without table line"),
            ("""("table:note")""", """("table:product")""", null),
            ("""("table:line")""", """("table:product")\xFF""", null),
            ("a", "b", null),
        ];
        foreach (var (index, (first, after, refusal)) in ranges.Index())
        {
            var start = TupleText.ParseAnyKey(first);
            var end = TupleText.ParseAnyKey(after);
            var now = await client.Admin.GetTimestampAsync();
            var options = new BackupOptions
            {
                Keyspace = name,
                Start = start,
                End = end,
            };
            var backup = await client.Backups.CreateAsync(Location, options with { Force = true });
            var restore = new RestoreOptions { Name = backup.Name, IntoKeyspace = $"{name}-{index}" };
            Func<Task>[] calls =
            [
                () => client.Backups.CreateAsync(Location, options),
                () => client.Backups.RestoreAsync(Location, restore),
                () => client.Backups.FlashbackAsync(start, end, now),
            ];
            foreach (var call in calls)
            {
                if (refusal is null)
                    await call();
                else
                    Assert.Contains(refusal, (await Assert.ThrowsAsync<InvalidRequestException>(call)).Message);
            }
        }
    }

    [Fact]
    public async Task Flashback_minds_a_reference_that_exists_at_only_one_of_its_times()
    {
        var (_, client) = await CreateShopAsync();
        var withLines = await client.Admin.GetTimestampAsync();
        await TikvTables.DropAsync(client.Transactions, "line");
        var withoutLines = await client.Admin.GetTimestampAsync();
        TikvBytes start = new TupleKey("table:product");

        await Assert.ThrowsAsync<InvalidRequestException>(() => client.Backups.FlashbackAsync(start, "", withLines));
        await client.Backups.FlashbackAsync("", "", withLines);
        await Assert.ThrowsAsync<InvalidRequestException>(() => client.Backups.FlashbackAsync(start, "", withoutLines));
    }

    [Fact]
    public async Task Interrupted_flashback_of_a_table_is_finished_by_repeating_it()
    {
        var (name, client) = await CreateShopAsync();
        await client.Admin.Regions.SplitAsync(["\u0002table:m", "\u0002table:o"], KeyKind.Transactional);
        var prepare = new PrepareFlashbackToVersionRequest
        {
            Version = await client.Admin.GetTimestampAsync(),
            StartKey = await KeyInAsync(client, name, "\u0002table:m"),
            EndKey = await KeyInAsync(client, name, "\u0002table:o"),
        };
        await client.Transactions.RunAsync(transaction => _notes.PutAsync(transaction, new Item(0, 2)));
        Assert.Equal(2, await _notes.CountAsync(client.Transactions));
        prepare.StartTs = await client.Admin.GetTimestampAsync();
        await SendAsync(client, prepare.StartKey, prepare);

        await client.Backups.FlashbackAsync("\u0002table:m", "\u0002table:o", prepare.Version);

        Assert.Equal(1, await _notes.CountAsync(client.Transactions));
    }

    [Fact]
    public async Task Commands_take_a_partition_only_by_force()
    {
        var (name, client) = await CreateShopAsync();
        var now = await client.Admin.GetTimestampAsync();
        string[][] commands =
        [
            ["backup", "create", $"{Location}", "--tuples", "--prefix", """("table:line", 1)""", $"--keyspace={name}"],
            ["ctl", "flashback", "--tuples", "--prefix", """("table:line", 1)""", $"--to={now}", $"--keyspace={name}"],
            ["restore", $"{Location}", "--into", $"{name}-copy"],
        ];
        foreach (var command in commands)
        {
            Assert.Matches("table line.*--force.*DeletePartitionAsync", (await cluster.RunAsync(2, command)).Error);
            await cluster.RunAsync(0, [.. command, "--force"]);
        }
    }

    private async Task<(string Name, TikvClient Client)> CreateShopAsync()
    {
        _lines.Reference("product", _products, line => line.Id);
        var (name, client) = await cluster.CreateKeyspaceAsync();
        await client.Transactions.RunAsync(async transaction =>
        {
            await _products.PutAsync(transaction, new Item(0, 1));
            await _notes.PutAsync(transaction, new Item(0, 1));
            await _lines.BatchPutAsync(transaction, [new Item(1, 1), new Item(2, 1)]);
        });
        return (name, client);
    }

    private sealed record Item(int Tenant, int Id);
}

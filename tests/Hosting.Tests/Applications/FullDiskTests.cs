using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging.Abstractions;
using TiKvActors.Client;
using TiKvActors.Client.Tables;

namespace TiKvActors.Hosting.Tests.Applications;

/// <summary>Tests an application whose disk has less free space than its reserve.</summary>
public sealed class FullDiskTests : IDisposable
{
    private const int Records = 1200;

    private readonly TestApplication _application = new();
    private readonly TemporaryDirectory _root = new();
    private readonly TikvTable<Note, int> _cleared = new("cleared", note => note.Id);
    private readonly TikvTable<Note, int> _dropped = new("dropped", note => note.Id);
    private readonly TikvTable<Note, int> _expiring = new("expiring", note => note.Id);

    public FullDiskTests()
    {
        _cleared.UniqueIndex("text", note => note.Text);
        _dropped.Index("text", note => note.Text);
        _expiring.Expiry(note => note.Expires);
    }

    public void Dispose()
    {
        _application.Dispose();
        _root.Dispose();
    }

    [Fact]
    public async Task Every_kind_of_deletion_works_until_most_of_the_reserve_is_used()
    {
        await RunAsync(reserveFactor: 0, async transactions =>
        {
            // The expired records must stay until the disk is full.
            TableCatalog.Of(transactions).SweptTables[_expiring.Name] = true;
            var notes = Enumerable.Range(0, Records).Select(id => new Note(id, $"{id}", DateTime.UnixEpoch)).ToList();
            foreach (var table in new[] { _cleared, _dropped, _expiring })
                await transactions.RunAsync(t => table.BatchInsertAsync(t, notes));
        });

        await RunAsync(reserveFactor: 16, async transactions =>
        {
            var refusal = await Assert.ThrowsAsync<DiskFullException>(() => _cleared.ClearAsync(transactions));
            Assert.Contains("even for the deletions", refusal.Message);
        });

        await RunAsync(reserveFactor: 2, async transactions =>
        {
            await Assert.ThrowsAsync<DiskFullException>(() => transactions.RunAsync(t => t.PutAsync("key", "value")));
            await transactions.RunAsync(t => _cleared.DeleteAsync(t, 0));
            await transactions.RunAsync(t => _cleared.DeleteAsync(t, 1), new TransactionOptions { Pessimistic = true });
            Assert.Equal(Records - 2, (await _cleared.ClearAsync(transactions)).Records);
            Assert.True(await _dropped.DropIndexAsync(transactions, "text"));
            Assert.True(await TikvTables.DropAsync(transactions, _dropped.Name));
            Assert.Equal(Records, await CountStoredAsync(transactions, _expiring));
            await new ExpirySweeper(transactions, _expiring.Schema, NullLogger.Instance).SweepAsync(default);
            Assert.Equal(0, await CountStoredAsync(transactions, _expiring));
        });
    }

    private static ValueTask<int> CountStoredAsync(ITransactionClient transactions, TikvTable<Note, int> table) =>
        transactions.ScanAsync(table.Schema.Keys.Records.Bounds).CountAsync();

    /// <param name="reserveFactor">The reserve, as a multiple of the free space.</param>
    private async Task RunAsync(int reserveFactor, Func<ITransactionClient, Task> use)
    {
        var reserve = Math.Max(1, reserveFactor * new DriveInfo(_root.Path).AvailableFreeSpace);
        using var host = _application.Build(services =>
            services.AddTikvNode(node =>
            {
                node.DataDirectory = _root.Path;
                node.Settings = $"tikv.disk.reserve = {reserve} B";
                node.Client.CallTimeout = TimeSpan.FromSeconds(5);
            })
        );
        await host.StartAsync();
        var service = host.Services.GetRequiredService<TikvService>();
        await Eventually.TrueAsync(async () => (await service.Node.CheckReadinessAsync()).IsUsable, "the node serves");
        await use(service.Client.Transactions);
        await host.StopAsync();
    }

    private sealed record Note(int Id, string Text, DateTime Expires);
}

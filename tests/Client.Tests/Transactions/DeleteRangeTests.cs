using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tests.Transactions;

/// <summary>The keys b, d, f and x exist, and a second region begins at e.</summary>
public sealed class DeleteRangeTests
{
    private readonly FakeCluster _cluster = new();

    public DeleteRangeTests()
    {
        _cluster.SplitTxn("e");
        foreach (var key in "bdfx")
            _cluster.PutTxn($"{key}", "old");
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Deletion_covers_earlier_writes_but_not_later_ones(bool isPessimistic)
    {
        var scanMayRun = new TaskCompletionSource();
        _cluster.OnKv = async (_, request, _, _) =>
        {
            if (request is ScanRequest)
                await scanMayRun.Task;
            return null;
        };
        await using var tikv = await _cluster.ConnectAsync();
        await using var transaction = await tikv.Transactions.BeginAsync(new() { Pessimistic = isPessimistic });

        var earlier = transaction.PutAsync("c", "new");
        var deletion = transaction.DeleteRangeAsync("c", "x");
        var later = transaction.PutAsync("d", "new");
        var read = transaction.GetAsync("f");
        scanMayRun.SetResult();
        await Task.WhenAll(earlier, later);

        Assert.Equal(3, await deletion);
        Assert.Null(await read);
        await transaction.CommitAsync();
        Assert.Equal("bdx", await KeysAsync(tikv.Transactions));
    }

    [Theory]
    [InlineData(false, 2)]
    [InlineData(false, 4)]
    [InlineData(true, 4)]
    public async Task Deletion_beyond_the_limit_deletes_nothing(bool isPessimistic, int maxKeys)
    {
        await using var tikv = await _cluster.ConnectAsync(options => options with { MaxTransactionKeys = maxKeys });
        await using var transaction = await tikv.Transactions.BeginAsync(new() { Pessimistic = isPessimistic });
        await transaction.PutAsync("a", "new");

        await Assert.ThrowsAsync<TxnTooLargeException>(() => transaction.DeleteRangeAsync("b", ""));

        await transaction.CommitAsync();
        Assert.Equal("abdfx", await KeysAsync(tikv.Transactions));
    }

    [Fact]
    public async Task Deleted_values_count_only_if_locks_would_load_them()
    {
        await using var tikv = await _cluster.ConnectAsync(options => options with { MaxTransactionBytes = 1000 });
        await tikv.Transactions.RunAsync(write => write.PutAsync("b", new byte[600]));
        await tikv.Transactions.RunAsync(write => write.PutAsync("d", new byte[600]));
        await using var pessimistic = await tikv.Transactions.BeginAsync(new() { Pessimistic = true });

        await Assert.ThrowsAsync<TxnTooLargeException>(() => pessimistic.DeleteRangeAsync("", ""));

        Assert.Equal(4, await tikv.Transactions.RunAsync(optimistic => optimistic.DeleteRangeAsync("", "")));
    }

    [Theory]
    [InlineData(TransactionIsolation.Snapshot, "c", "c")]
    [InlineData(TransactionIsolation.Snapshot, "d", "bdfx")]
    [InlineData(TransactionIsolation.Serializable, "c", "bcdfx")]
    public async Task Concurrent_write_is_never_lost(TransactionIsolation isolation, string written, string left)
    {
        await using var tikv = await _cluster.ConnectAsync();
        await using var transaction = await tikv.Transactions.BeginAsync(new() { Isolation = isolation });
        await transaction.DeleteRangeAsync("", "");
        _cluster.PutTxn(written, "new");

        var failure = await Record.ExceptionAsync(() => transaction.CommitAsync());

        Assert.Equal(left != written, failure is WriteConflictException);
        Assert.Equal(left, await KeysAsync(tikv.Transactions));
    }

    [Fact]
    public async Task Prefix_must_not_be_empty_and_a_savepoint_undoes_its_deletion()
    {
        await using var tikv = await _cluster.ConnectAsync();
        await using var transaction = await tikv.Transactions.BeginAsync();
        await Assert.ThrowsAsync<InvalidRequestException>(() => transaction.DeletePrefixAsync(""));
        await Assert.ThrowsAsync<InvalidRequestException>(() => transaction.DeletePrefixAsync(new TupleKey()));
        var savepoint = transaction.SetSavepoint();

        await transaction.DeletePrefixAsync("d");
        Assert.Equal("bfx", await KeysAsync(transaction));
        transaction.RollBackTo(savepoint);
        Assert.Equal("bdfx", await KeysAsync(transaction));
    }

    private static async Task<string> KeysAsync(IKeyReader reader) =>
        string.Concat(await reader.ScanAsync(KeyRange.All).Select(pair => pair.KeyString).ToListAsync());
}

using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tests.Transactions;

public class SavepointTests
{
    private readonly FakeCluster _cluster = new();

    [Fact]
    public async Task Rollback_to_a_savepoint_undoes_later_writes()
    {
        _cluster.PutTxn("kept", "old");
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        await using var transaction = await client.BeginAsync();
        await transaction.PutAsync("a".B(), "1".B());
        var first = transaction.SetSavepoint();
        await transaction.PutAsync("a".B(), "2".B());
        await transaction.PutAsync("a".B(), "3".B());
        await transaction.InsertAsync("b".B(), "1".B());
        var second = transaction.SetSavepoint();
        await transaction.DeleteAsync("a".B());
        await transaction.DeleteAsync("kept".B());
        await transaction.LockAsync("c".B());
        transaction.RollBackTo(second);
        Assert.Equal(["3", "1", "old"], await ReadAsync(transaction));
        await transaction.DeleteAsync("b".B());
        transaction.RollBackTo(second);
        transaction.RollBackTo(first);
        Assert.Equal(["1", null, "old"], await ReadAsync(transaction));
        Assert.Throws<ArgumentException>(() => transaction.RollBackTo(second));
        await transaction.CommitAsync();
        Assert.Equal(("1", null, "old"), (_cluster.TxnValue("a"), _cluster.TxnValue("b"), _cluster.TxnValue("kept")));
        var prewrite = Assert.Single(_cluster.KvRequests.Select(r => r.Request).OfType<PrewriteRequest>());
        Assert.Equal([Op.Put, Op.Lock], prewrite.Mutations.Select(mutation => mutation.Op));
    }

    [Fact]
    public async Task Rollback_to_a_savepoint_keeps_the_locks()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        await using var transaction = await client.BeginAsync(new TransactionOptions { Pessimistic = true });
        var savepoint = transaction.SetSavepoint();
        await transaction.PutAsync("a".B(), "1".B());
        transaction.RollBackTo(savepoint);
        Assert.Equal(1, _cluster.LockCount);
        Assert.Null(await transaction.GetAsync("a".B()));
        await transaction.PutAsync("b".B(), "1".B());
        await transaction.CommitAsync();
        Assert.Equal((null, "1"), (_cluster.TxnValue("a"), _cluster.TxnValue("b")));
    }

    [Fact]
    public async Task Rollback_to_a_savepoint_restores_the_state_after_random_writes()
    {
        await using var tikv = await _cluster.ConnectAsync(o => o with { MaxTransactionBytes = 200 });
        var client = tikv.Transactions;
        var random = new Random(20261218);
        for (var round = 0; round < 200; round++)
        {
            await using var transaction = await client.BeginAsync();
            var marks = new Stack<(Savepoint Savepoint, IReadOnlyList<string?> State)>();
            for (var step = 0; step < 60; step++)
            {
                var key = $"{(char)('a' + random.Next(5))}".B();
                switch (random.Next(6))
                {
                    case 0:
                        marks.Push((transaction.SetSavepoint(), await StateAsync(transaction)));
                        break;
                    case 1 when marks.Count > 0:
                        for (var skipped = random.Next(marks.Count); skipped > 0; skipped--)
                            marks.Pop();
                        transaction.RollBackTo(marks.Peek().Savepoint);
                        Assert.Equal(marks.Peek().State, await StateAsync(transaction));
                        break;
                    case 2:
                        await transaction.DeleteAsync(key);
                        break;
                    case 3:
                        await transaction.LockAsync(key);
                        break;
                    default:
                        await transaction.PutAsync(key, new string('x', random.Next(30)).B());
                        break;
                }
            }
        }
    }

    private static async Task<IReadOnlyList<string?>> StateAsync(ITransaction transaction) =>
        [.. (await transaction.BatchGetAsync([.. "abcde".Select(c => (TikvBytes)$"{c}".B())])).Select(v => v.S())];

    private static async Task<IReadOnlyList<string?>> ReadAsync(ITransaction transaction) =>
        [.. (await transaction.BatchGetAsync(["a".B(), "b".B(), "kept".B()])).Select(v => v.S())];
}

using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Client.Tests.Transactions;

public class LatestGetTests
{
    private readonly FakeCluster _cluster = new() { Time = TimeProvider.System };

    [Fact]
    public async Task Get_takes_one_request_and_no_timestamp()
    {
        _cluster.PutTxn("a", "1");
        await using var tikv = await _cluster.ConnectAsync();
        Assert.Equal(1, await tikv.Transactions.GetObjectAsync<int>("a"));
        Assert.Null(await tikv.Transactions.GetAsync("b"));
        Assert.Equal(2, _cluster.KvRequests.Count);
        Assert.DoesNotContain(_cluster.PdRequests, sent => sent.Request is TsoRequest);
    }

    [Fact]
    public async Task Get_fences_a_delayed_commit_whose_deadline_has_passed()
    {
        await using var tikv = await _cluster.ConnectAsync();
        await using var late = await tikv.Transactions.BeginAsync();
        await late.PutAsync("a", "1");
        _cluster.OnKv = async (_, request, _, attempt) =>
        {
            if (request is not PrewriteRequest)
                return null;
            _cluster.PdClockOffset += TimeSpan.FromHours(2);
            await tikv.Admin.GetTimestampAsync(attempt);
            Assert.Null(await tikv.Transactions.GetAsync("a", attempt));
            return null;
        };
        var oneHour = (ulong)Protocol.TimestampLayout.Compose(3_600_000, 0);
        await Assert.ThrowsAsync<CommitTooLateException>(() => late.CommitBeforeAsync(late.StartTimestamp + oneHour));
    }

    [Fact]
    public async Task Get_sees_an_async_commit_whose_locks_are_left()
    {
        _cluster.SplitTxn("m");
        await using var tikv = await _cluster.ConnectAsync();
        _cluster.OnKv = (_, request, _, _) =>
            Task.FromResult<IRegionResponse?>(request is CommitRequest ? new CommitResponse() : null);
        await tikv.Transactions.RunAsync(async transaction =>
        {
            await transaction.PutAsync("a", "1");
            await transaction.PutAsync("z", "2");
        });
        Assert.Equal(2, _cluster.LockCount);
        Assert.Equal("1", await tikv.Transactions.GetStringAsync("a"));
        Assert.Equal("2", await tikv.Transactions.GetStringAsync("z"));
    }

    [Fact]
    public async Task Get_sees_a_serializable_transaction_that_precedes_an_acknowledged_commit()
    {
        _cluster.TwoPhasesOnly = true;
        await using var tikv = await _cluster.ConnectAsync();
        var serializable = new TransactionOptions { Isolation = TransactionIsolation.Serializable };
        await using var deposit = await tikv.Transactions.BeginAsync(serializable);
        Assert.Null(await deposit.GetAsync("closed"));
        await deposit.PutAsync("receipt", "1");
        var validated = new TaskCompletionSource();
        var getIsWaiting = new TaskCompletionSource();
        _cluster.OnKv = async (_, request, _, attempt) =>
        {
            if (request is CheckTxnStatusRequest)
                getIsWaiting.TrySetResult();
            if (request is CommitRequest && validated.TrySetResult())
                await getIsWaiting.Task.WaitAsync(attempt);
            return null;
        };
        var commit = deposit.CommitAsync();
        await validated.Task;

        _cluster.PutTxn("closed", "yes");
        var receipt = await tikv.Transactions.GetStringAsync("receipt");
        await commit;
        Assert.Equal("1", receipt);
    }
}

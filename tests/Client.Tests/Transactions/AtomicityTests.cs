using TiKvActors.Client.Transactions;
using TiKvActors.Client.Transport;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tests.Transactions;

/// <summary>
/// Tests failures that could commit half of a transaction, commit it twice, or report a wrong outcome to its client.
/// </summary>
public class AtomicityTests
{
    private static readonly Task<IRegionResponse?> _served = Task.FromResult<IRegionResponse?>(null);

    private readonly VirtualTime _time = new();
    private readonly FakeCluster _cluster;

    public AtomicityTests()
    {
        _cluster = new FakeCluster { Time = _time };
        _cluster.SplitTxn("m");
    }

    private static Task<IRegionResponse?> Never => new TaskCompletionSource<IRegionResponse?>().Task;

    /// <summary>
    /// Key x is only checked. A reader that finds all locks of an async commit considers the transaction committed, so
    /// the check must leave a lock, too.
    /// </summary>
    [Fact]
    public async Task Transaction_with_a_failed_check_is_not_committed_by_a_reader_that_finds_its_locks()
    {
        _cluster.PutTxn("x", "there");
        var transaction = await (await _cluster.ConnectAsync()).Transactions.BeginAsync();
        await transaction.PutAsync("a".B(), "new".B());
        await transaction.InsertAsync("x".B(), "new".B());
        await transaction.DeleteAsync("x".B());
        // The client dies before it has rolled back.
        _cluster.OnKv = (_, request, _, _) => request is BatchRollbackRequest ? Never : _served;
        await Assert.ThrowsAsync<KeyExistsException>(() => transaction.CommitAsync());
        _time.Pass(TimeSpan.FromMinutes(1));
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        var snapshot = await client.SnapshotAsync();
        Assert.Null(_time.Run(() => snapshot.GetAsync("a".B())));
    }

    /// <summary>
    /// Another client finds an expired pessimistic lock on a, and a prewritten lock on b. It may remove the pessimistic
    /// lock: the transaction can still commit if no other transaction writes the key. That must not lead it to roll
    /// back the prewritten lock, too.
    /// </summary>
    [Fact]
    public async Task Rollback_of_an_expired_pessimistic_lock_does_not_abort_a_prewritten_transaction()
    {
        await using var tikv = await _cluster.ConnectAsync(o => o with { MaxBatchRequests = 1 });
        var client = tikv.Transactions;
        await using var slow = await client.BeginAsync(new TransactionOptions { Pessimistic = true });
        foreach (var key in new[] { "x", "a", "b" })
            await slow.PutAsync(key.B(), "slow".B());
        _time.Pass(TimeSpan.FromMinutes(1));
        var other = await (await _cluster.ConnectAsync()).Transactions.BeginAsync();
        await other.PutAsync("a".B(), "other".B());
        await other.PutAsync("b".B(), "other".B());

        var late = new TaskCompletionSource<IRegionResponse?>();
        var tries = 0;
        _cluster.OnKv = (_, request, _, _) =>
            request switch
            {
                PrewriteRequest r when r.StartVersion == slow.StartTimestamp => r.Mutations[0].Key
                == _cluster.TxnKey("b")
                    ? _served
                    : late.Task,
                // The other client dies after it has resolved the locks.
                PrewriteRequest when ++tries > 1 => Never,
                _ => _served,
            };
        var commit = slow.CommitAsync();
        _ = other.CommitAsync();
        late.SetResult(null);
        await commit;
        Assert.Equal(["slow", "slow", "slow"], new[] { "a", "b", "x" }.Select(_cluster.TxnValue));
    }

    [Fact]
    public async Task Asking_for_an_outcome_with_a_wrong_key_undoes_nothing()
    {
        _cluster.TwoPhasesOnly = true;
        var transaction = await (await _cluster.ConnectAsync()).Transactions.BeginAsync();
        await transaction.PutAsync("a".B(), "new".B());
        await transaction.PutAsync("x".B(), "new".B());
        _cluster.OnKv = (_, request, _, _) =>
            request is CommitRequest { CommitRole: CommitRole.Secondary } ? Never : _served;
        await transaction.CommitAsync();
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        Assert.Null(await client.FindOutcomeAsync(transaction.StartTimestamp, "b".B()));
        var snapshot = await client.SnapshotAsync();
        Assert.Equal("new", _time.Run(() => snapshot.GetAsync("x".B())).S());
    }

    /// <summary>
    /// After a long absence, a client may find no trace of its commit: the value may have been overwritten and its
    /// record garbage-collected.
    /// </summary>
    [Theory]
    [InlineData(false, typeof(TxnRetryableException))]
    [InlineData(true, typeof(CommitUndeterminedException))]
    public async Task Commit_that_left_no_record_has_failed_unless_GC_may_have_removed_the_record(
        bool isOld,
        Type expected
    )
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        await using var transaction = await client.BeginAsync();
        await transaction.PutAsync("a".B(), "1".B());
        if (isOld)
        {
            _time.Pass(TimeSpan.FromMinutes(10));
            _cluster.GcSafePoint = transaction.StartTimestamp + 1;
        }

        _cluster.OnKv = (address, request, delivery, _) =>
            request is PrewriteRequest && delivery.TryMarkSent()
                ? throw new NodeUnreachableException(address, "cut")
                : _served;
        Assert.Throws(expected, () => _time.Run(() => transaction.CommitAsync()));
    }

    [Fact]
    public async Task Committed_run_is_not_repeated_after_a_later_error()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        var runs = 0;
        Assert.Throws<TxnRetryableException>(() =>
            _time.Run(() =>
                client.RunAsync(async transaction =>
                {
                    await transaction.PutAsync("a".B(), $"{++runs}".B());
                    await transaction.CommitAsync();
                    throw new TxnRetryableException("another one");
                })
            )
        );
        Assert.Equal((1, "1"), (runs, _cluster.TxnValue("a")));
    }

    /// <summary>The body gives its commit a short deadline, and ignores that the outcome is unknown.</summary>
    [Fact]
    public async Task Run_that_may_have_committed_is_not_repeated()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        using var cancellation = new CancellationTokenSource();
        _cluster.OnKv = (address, request, delivery, attempt) =>
        {
            if (request is not PrewriteRequest || !delivery.TryMarkSent())
                throw new NodeUnreachableException(address, "cut");
            _cluster.Handle(address, request);
            cancellation.Cancel();
            return Task.FromCanceled<IRegionResponse?>(attempt);
        };
        var runs = 0;
        Assert.Throws<TxnRetryableException>(() =>
            _time.Run(() =>
                client.RunAsync(async transaction =>
                {
                    await transaction.PutAsync("a".B(), $"{++runs}".B());
                    await Assert.ThrowsAsync<CommitUndeterminedException>(() =>
                        transaction.CommitAsync(cancellation.Token)
                    );
                    throw new TxnRetryableException("another one");
                })
            )
        );
        Assert.Equal((1, "1"), (runs, _cluster.TxnValue("a")));
    }

    [Fact]
    public async Task Lock_fails_with_a_retryable_error_after_another_client_rolled_the_transaction_back()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        await using var transaction = await client.BeginAsync(new TransactionOptions { Pessimistic = true });
        Assert.Null(await client.FindOutcomeAsync(transaction.StartTimestamp, "a".B()));
        await Assert.ThrowsAsync<TxnRetryableException>(() => transaction.LockAsync("a".B()));
    }

    /// <summary>
    /// The commit timestamp of a one-phase commit is one above PD's last timestamp, so PD's next timestamp may be equal
    /// to it.
    /// </summary>
    [Fact]
    public async Task Commit_timestamp_is_above_the_version_that_was_locked()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        await using var transaction = await client.BeginAsync(new TransactionOptions { Pessimistic = true });
        var other = 0ul;
        await client.RunAsync(async run =>
        {
            await run.PutAsync("a".B(), "other".B());
            await run.CommitAsync();
            other = run.CommitTimestamp!.Value;
        });
        await transaction.LockAsync("a".B());
        await transaction.PutAsync("a".B(), "new".B());
        // Too many keys for a one-phase commit.
        for (var i = 0; i < 300; i++)
            await transaction.PutAsync($"{i}".B(), "new".B());
        await transaction.CommitAsync();
        Assert.True(transaction.CommitTimestamp > other, $"{transaction.CommitTimestamp} <= {other}");
    }

    /// <summary>
    /// A client has read at a timestamp ahead of PD, so one region chooses a commit timestamp above it. The primary's
    /// region falls back to two phases.
    /// </summary>
    [Fact]
    public async Task Keys_are_committed_with_their_primary_when_only_the_primary_falls_back_to_two_phases()
    {
        var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        var now = (await client.SnapshotAsync()).Timestamp;
        await new Snapshot(tikv.TxnContext, now + 1000).GetAsync("x".B());
        _cluster.OnKv = (_, request, _, _) =>
        {
            if (request is PrewriteRequest prewrite)
                _cluster.TwoPhasesOnly = prewrite.Mutations[0].Key == _cluster.TxnKey("a");
            return _served;
        };
        await client.RunAsync(async transaction =>
        {
            await transaction.PutAsync("a".B(), "new".B());
            await transaction.PutAsync("x".B(), "new".B());
        });
        // Dispose the client first, which waits for its background work.
        await tikv.DisposeAsync();
        Assert.Equal(("new", 0), (_cluster.TxnValue("x"), _cluster.LockCount));
    }

    /// <summary>A retry in two phases would succeed, but with a new timestamp that no record has.</summary>
    [Theory]
    [InlineData(false, 1)]
    [InlineData(true, 1)]
    [InlineData(false, 3000)] // too long for an async commit
    [InlineData(true, 3000)]
    public void One_phase_commit_reports_its_true_timestamp_after_a_lost_response_and_a_split(
        bool isPessimistic,
        int keyBytes
    ) =>
        _time.Run(async () =>
        {
            var link = new FlakyLink(_cluster);
            var client = link.Client.Transactions;
            var transaction = await client.BeginAsync(new TransactionOptions { Pessimistic = isPessimistic });
            await client.GetAsync("locates the region");
            await transaction.PutAsync(new string('a', keyBytes), "new");
            await transaction.PutAsync(new string('c', keyBytes), "new");
            link.LosesAnswer = request =>
            {
                Assert.True(request is PrewriteRequest { TryOnePc: true });
                link.LosesAnswer = _ => false;
                _cluster.SplitTxn("b");
                _cluster.PdClockOffset = TimeSpan.FromSeconds(15);
                return true;
            };
            await transaction.CommitAsync();

            var reported = transaction.CommitTimestamp!.Value;
            Assert.Equal(0, await client.SnapshotAt(reported - 1).ScanAsync(KeyRange.All).CountAsync());
            Assert.Equal(2, await client.SnapshotAt(reported).ScanAsync(KeyRange.All).CountAsync());
        });

    [Fact]
    public async Task Reader_passes_the_locks_of_its_own_client_without_asking_about_them()
    {
        var client = (await _cluster.ConnectAsync()).Transactions;
        _cluster.SplitTxn("own2");
        _cluster.OnKv = (_, request, _, _) => request is CommitRequest ? Never : _served;
        await client.RunAsync(async transaction =>
        {
            await transaction.PutAsync("own1".B(), "new".B());
            await transaction.PutAsync("own3".B(), "new".B());
        });
        var snapshot = await client.SnapshotAsync();
        Assert.Equal("new", _time.Run(() => snapshot.GetAsync("own3".B())).S());
        Assert.DoesNotContain(_cluster.KvRequests, r => r.Request is CheckTxnStatusRequest or ResolveLockRequest);
    }

    [Fact]
    public async Task Reader_does_not_wait_for_a_large_transaction()
    {
        var transaction = await (await _cluster.ConnectAsync()).Transactions.BeginAsync();
        for (var i = 0; i < 300; i++)
            await transaction.PutAsync($"{i}".B(), "new".B());
        _cluster.OnKv = (_, request, _, _) => request is CommitRequest ? Never : _served;
        _ = transaction.CommitAsync();
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        var snapshot = await client.SnapshotAsync();
        var before = _time.GetTimestamp();
        Assert.Null(_time.Run(() => snapshot.GetAsync("7".B())));
        Assert.Equal(before, _time.GetTimestamp());
    }

    /// <summary>
    /// A transaction that meets one of the locks looks for the primary's lock. Here the primary was written first,
    /// but is the last in key order.
    /// </summary>
    [Fact]
    public async Task Large_transaction_is_not_rolled_back_while_it_is_still_locking_its_keys()
    {
        await using var tikv = await _cluster.ConnectAsync(
            o => o with { MaxParallelShares = 1 },
            callTimeout: TimeSpan.FromMinutes(5)
        );
        var client = tikv.Transactions;
        await using var transaction = await client.BeginAsync();
        await transaction.PutAsync("z".B(), "new".B());
        for (var i = 100; i < 400; i++)
            await transaction.PutAsync($"{i}".B(), "new".B());
        var late = new TaskCompletionSource<IRegionResponse?>();
        _cluster.OnKv = (_, request, _, _) =>
            request is PrewriteRequest prewrite && prewrite.Mutations.Any(m => m.Key == _cluster.TxnKey("399"))
                ? late.Task
                : _served;
        var commit = transaction.CommitAsync();
        _time.RunFor(TimeSpan.FromMinutes(1));
        using var snapshot = await client.SnapshotAsync();
        Assert.Null(_time.Run(() => snapshot.GetAsync("100".B())));
        late.SetResult(null);
        await commit;
        Assert.Equal(("new", "new"), (_cluster.TxnValue("100"), _cluster.TxnValue("z")));
    }

    /// <summary>
    /// The TTL of a lock counts from the start timestamp, so here it would have to exceed the maximum that stores
    /// accept. The client sends the maximum and lets the store decide whether the transaction is too old.
    /// </summary>
    [Fact]
    public async Task Transaction_that_began_two_days_ago_can_commit()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        await using var transaction = await client.BeginAsync();
        _time.Pass(TimeSpan.FromDays(2));
        await transaction.PutAsync("a".B(), "new".B());
        await transaction.CommitAsync();
        Assert.Equal("new", _cluster.TxnValue("a"));
    }

    [Fact]
    public async Task Commit_is_undetermined_if_its_client_is_closed_meanwhile()
    {
        var cluster = new FakeCluster();
        var tikv = await cluster.ConnectAsync();
        var client = tikv.Transactions;
        var transaction = await client.BeginAsync();
        await transaction.PutAsync("a".B(), "new".B());
        var closed = new TaskCompletionSource();
        cluster.OnKv = async (address, request, delivery, _) =>
        {
            Assert.True(delivery.TryMarkSent());
            await closed.Task;
            throw new NodeUnreachableException(address, "the client was closed");
        };
        var commit = transaction.CommitAsync();
        await tikv.DisposeAsync();
        closed.SetResult();
        await Assert.ThrowsAsync<CommitUndeterminedException>(() => commit);
    }

    [Fact]
    public async Task Closed_client_throws_ObjectDisposedException()
    {
        var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        var snapshot = await client.SnapshotAsync();
        var transaction = await client.BeginAsync();
        await transaction.PutAsync("a".B(), "new".B());
        await tikv.DisposeAsync();
        await Assert.ThrowsAsync<ObjectDisposedException>(() => snapshot.GetAsync("a".B()));
        await Assert.ThrowsAsync<ObjectDisposedException>(() => transaction.CommitAsync());
        await Assert.ThrowsAsync<ObjectDisposedException>(() => client.BeginAsync());
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Commit_cancelled_after_it_was_sent_leaves_no_locks(bool arrives)
    {
        _cluster.TwoPhasesOnly = true;
        var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        var transaction = await client.BeginAsync();
        await transaction.PutAsync("a".B(), "new".B());
        await transaction.PutAsync("x".B(), "new".B());
        using var cancellation = new CancellationTokenSource();
        _cluster.OnKv = async (address, request, delivery, attempt) =>
        {
            if (request is not CommitRequest { CommitRole: CommitRole.Primary })
                return null;
            Assert.True(delivery.TryMarkSent());
            if (arrives)
                _cluster.Handle(address, request);
            cancellation.Cancel();
            attempt.ThrowIfCancellationRequested();
            return null;
        };
        var commit = transaction.CommitAsync(cancellation.Token);
        await (arrives ? commit : Assert.ThrowsAsync<OperationCanceledException>(() => commit));
        await tikv.DisposeAsync();
        var expected = arrives ? "new" : null;
        Assert.Equal((expected, expected, 0), (_cluster.TxnValue("a"), _cluster.TxnValue("x"), _cluster.LockCount));
    }
}

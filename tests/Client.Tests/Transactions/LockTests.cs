using TiKvActors.Client.Transport;
using TiKvActors.Protocol.Deadlockpb;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tests.Transactions;

/// <summary>Tests how a client handles the locks of other transactions, whose clients are active or gone.</summary>
public class LockTests
{
    private static readonly TransactionOptions _pessimistic = new() { Pessimistic = true };

    private readonly VirtualTime _time = new();
    private readonly FakeCluster _cluster;

    public LockTests()
    {
        _cluster = new FakeCluster { Time = _time };
        _cluster.SplitTxn("m");
        _cluster.PutTxn("a", "old");
        _cluster.PutTxn("x", "old");
    }

    /// <summary>
    /// The commit of two keys in two regions sends two prewrites, and then a commit of the primary key if the stores
    /// allow only two-phase commits.
    /// </summary>
    public static TheoryData<bool, int, string> Deaths =>
        new()
        {
            { false, 0, "old" },
            { false, 1, "old" },
            { false, 2, "new" },
            { false, 3, "new" },
            { true, 0, "old" },
            { true, 1, "old" },
            { true, 2, "old" },
            { true, 3, "new" },
        };

    [Theory]
    [MemberData(nameof(Deaths))]
    public async Task Commit_of_a_client_that_died_is_seen_completely_or_not_at_all(
        bool twoPhases,
        int after,
        string expected
    )
    {
        _cluster.TwoPhasesOnly = twoPhases;
        await CommitAndDieAsync(after);
        _time.Pass(TimeSpan.FromMinutes(1));
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        var snapshot = await client.SnapshotAsync();
        Assert.Equal(
            [expected, expected],
            _time.Run(() => snapshot.BatchGetAsync(["a".B(), "x".B()])).Select(v => v.S())
        );
    }

    [Theory]
    [MemberData(nameof(Deaths))]
    public async Task Write_resolves_the_locks_of_a_dead_client(bool twoPhases, int after, string expected)
    {
        _cluster.TwoPhasesOnly = twoPhases;
        await CommitAndDieAsync(after);
        var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        var read = "";
        _time.Run(() =>
            client.RunAsync(async transaction =>
            {
                read = (await transaction.GetAsync("x".B())).S();
                await transaction.PutAsync("a".B(), "next".B());
                await transaction.PutAsync("x".B(), "next".B());
            })
        );
        Assert.Equal(expected, read);
        _time.Run(() => tikv.DisposeAsync().AsTask());
        Assert.Equal(("next", "next", 0), (_cluster.TxnValue("a"), _cluster.TxnValue("x"), _cluster.LockCount));
    }

    [Fact]
    public async Task A_reader_does_not_wait_for_a_transaction_that_commits_later()
    {
        _cluster.TwoPhasesOnly = true;
        await CommitAndDieAsync(after: 2);
        var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        var before = _time.GetTimestamp();
        Assert.Equal("old", (await (await client.SnapshotAsync()).GetAsync("x".B())).S());
        Assert.Equal((before, 2), (_time.GetTimestamp(), _cluster.LockCount));
    }

    /// <summary>
    /// Each transaction has locked a key that the other one needs next. Only the expiry of the locks would end the
    /// wait, and no time passes here.
    /// </summary>
    [Fact]
    public async Task Commits_of_the_same_keys_do_not_wait_for_each_other()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        await using var older = await client.BeginAsync();
        await using var younger = await client.BeginAsync();
        foreach (var transaction in new[] { older, younger })
        {
            await transaction.PutAsync("a".B(), $"{transaction.StartTimestamp}".B());
            await transaction.PutAsync("x".B(), $"{transaction.StartTimestamp}".B());
        }

        var olders = new TaskCompletionSource<IRegionResponse?>();
        var youngers = new TaskCompletionSource<IRegionResponse?>();
        _cluster.OnKv = (_, request, _, _) =>
            request switch
            {
                PrewriteRequest r
                    when r.StartVersion == older.StartTimestamp && r.Mutations[0].Key == _cluster.TxnKey("x") =>
                    olders.Task,
                PrewriteRequest r
                    when r.StartVersion == younger.StartTimestamp && r.Mutations[0].Key == _cluster.TxnKey("a") =>
                    youngers.Task,
                _ => Task.FromResult<IRegionResponse?>(null),
            };
        var first = older.CommitAsync();
        var second = younger.CommitAsync();
        await Eventually.TrueAsync(() => _cluster.LockCount == 2, "each has locked a key");
        olders.SetResult(null);
        await Assert.ThrowsAsync<WriteConflictException>(() => first).WaitAsync(TimeSpan.FromSeconds(60));
        youngers.SetResult(null);
        await second;
        Assert.Equal(
            [$"{younger.StartTimestamp}", $"{younger.StartTimestamp}"],
            new[] { "a", "x" }.Select(_cluster.TxnValue)
        );
    }

    [Fact]
    public async Task A_pessimistic_transaction_sees_what_it_has_locked()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        await using var transaction = await client.BeginAsync(_pessimistic);
        _cluster.PutTxn("a", "newer");
        Assert.Equal("newer", (await transaction.LockAsync("a".B())).S());
        Assert.Equal("newer", (await transaction.GetAsync("a".B())).S());
        Assert.Equal("old", (await transaction.GetAsync("x".B())).S());
        await transaction.PutAsync("a".B(), "mine".B());
        await transaction.CommitAsync();
        Assert.Equal("mine", _cluster.TxnValue("a"));
    }

    [Fact]
    public async Task A_pessimistic_write_of_a_key_that_changed_since_the_snapshot_conflicts_immediately()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        await using var transaction = await client.BeginAsync(_pessimistic);
        await transaction.GetAsync("b");
        _cluster.PutTxn("a", "newer");
        await Assert.ThrowsAsync<WriteConflictException>(() => transaction.PutAsync("a".B(), "mine".B()));
    }

    [Fact]
    public async Task Optimistic_lock_conflicts_with_a_later_write_of_the_key()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        await using var transaction = await client.BeginAsync();
        Assert.Equal("old", (await transaction.LockAsync("a".B())).S());
        await transaction.PutAsync("x".B(), "mine".B());
        _cluster.PutTxn("a", "theirs");
        await Assert.ThrowsAsync<WriteConflictException>(() => transaction.CommitAsync());
    }

    [Theory]
    [InlineData(0)]
    [InlineData(3)]
    public async Task Lock_request_fails_after_its_wait_time(int seconds)
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        await using var holder = await client.BeginAsync(_pessimistic);
        await holder.LockAsync("a".B());
        await using var other = await client.BeginAsync(_pessimistic);
        var begin = _time.GetTimestamp();
        var timeout = Assert.Throws<LockTimeoutException>(() =>
            _time.Run(() => other.LockAsync(["x".B(), "a".B()], TimeSpan.FromSeconds(seconds)))
        );
        Assert.Contains($"\"a\" is locked by transaction {holder.StartTimestamp}", timeout.Message);
        Assert.InRange(_time.GetElapsedTime(begin).TotalSeconds, seconds, seconds + 0.5);
        // The locks that the call had acquired are released.
        await holder.LockAsync("x".B(), TimeSpan.Zero);
    }

    /// <summary>
    /// In .NET, the negative time span Timeout.InfiniteTimeSpan means no limit. Here, it would mean no waiting.
    /// </summary>
    [Fact]
    public async Task Lock_request_refuses_a_negative_wait_time()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        await using var transaction = await client.BeginAsync(_pessimistic);
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(() =>
            transaction.LockAsync("a".B(), Timeout.InfiniteTimeSpan)
        );
    }

    /// <summary>
    /// The store does not answer while the request waits for the lock, so the client has no response yet when its call
    /// times out.
    /// </summary>
    [Fact]
    public async Task Lock_request_names_the_lock_holder_when_the_call_times_out()
    {
        await using var tikv = await _cluster.ConnectAsync(callTimeout: TimeSpan.FromSeconds(2.5));
        var client = tikv.Transactions;
        await using var holder = await client.BeginAsync(_pessimistic);
        await holder.LockAsync("a".B());
        await using var other = await client.BeginAsync(_pessimistic);
        LetStoresWait();
        var timeout = Assert.Throws<LockTimeoutException>(() => _time.Run(() => other.LockAsync("a".B())));
        Assert.StartsWith("locking 1 key did not finish", timeout.Message, StringComparison.Ordinal);
        Assert.Contains($"\"a\" is locked by transaction {holder.StartTimestamp}", timeout.Message);
        // The client closes only when its last lock request has ended.
        _time.RunFor(TimeSpan.FromSeconds(3));
    }

    /// <summary>A store lets a request wait for the first lock that it finds, and reports only that lock.</summary>
    [Fact]
    public async Task Closing_a_client_releases_the_locks_of_its_open_transactions()
    {
        var closed = await _cluster.ConnectAsync();
        var open = await closed.Transactions.BeginAsync(_pessimistic);
        await open.PutAsync("a", "new");
        await open.LockAsync("x");
        _time.Run(() => closed.DisposeAsync().AsTask());

        await using var client = await _cluster.ConnectAsync();
        using var next = await client.Transactions.BeginAsync(_pessimistic);
        Assert.Equal(
            ["old", "old"],
            _time.Run(() => next.LockAsync(["a", "x"], wait: TimeSpan.Zero)).Select(value => value.S())
        );
    }

    [Fact]
    public async Task Locks_of_a_dead_client_are_resolved_immediately_and_together()
    {
        var keys = Enumerable.Range(0, 30).Select(i => (TikvBytes)$"{(i % 2 == 0 ? "k" : "n")}{i}".B()).ToList();
        await LockAndDieAsync(keys);
        await using var tikv = await _cluster.ConnectAsync();
        await using var next = await tikv.Transactions.BeginAsync(_pessimistic);
        LetStoresWait();
        var begin = _time.GetTimestamp();
        _time.Run(() => next.LockAsync(keys));
        Assert.InRange(_time.GetElapsedTime(begin).TotalSeconds, 0, 0.1);
        Assert.Equal(2, _cluster.KvRequests.Count(r => r.Request is PessimisticRollbackRequest));
    }

    [Fact]
    public async Task Lock_request_names_a_resolved_lock_when_the_call_times_out()
    {
        var dead = await LockAndDieAsync(["a".B()]);
        await using var tikv = await _cluster.ConnectAsync(callTimeout: TimeSpan.FromSeconds(2.5));
        await using var next = await tikv.Transactions.BeginAsync(_pessimistic);
        var tries = 0;
        _cluster.OnKv = (_, request, delivery, attempt) =>
        {
            if (request is not PessimisticLockRequest || tries++ == 0)
                return Task.FromResult<IRegionResponse?>(null);
            Assert.True(delivery.TryMarkSent());
            var silence = new TaskCompletionSource<IRegionResponse?>();
            attempt.Register(() => silence.TrySetCanceled(attempt));
            return silence.Task;
        };
        var timeout = Assert.Throws<LockTimeoutException>(() => _time.Run(() => next.LockAsync("a".B())));
        Assert.Contains($"\"a\" is locked by transaction {dead}", timeout.Message);
        // The client closes only when its last lock request has ended.
        _time.RunFor(TimeSpan.FromSeconds(3));
    }

    /// <summary>
    /// TiKV tells every transaction that has waited for a lock to retry, whether or not the key was written meanwhile.
    /// </summary>
    [Fact]
    public async Task Key_that_was_unlocked_without_a_write_causes_no_conflict()
    {
        await using var tikv = await _cluster.ConnectAsync();
        await using var transaction = await tikv.Transactions.BeginAsync(_pessimistic);
        var tries = 0;
        _cluster.OnKv = (_, request, delivery, _) =>
            Task.FromResult<IRegionResponse?>(
                request is PessimisticLockRequest && tries++ == 0 && delivery.TryMarkSent()
                    ? new PessimisticLockResponse
                    {
                        Errors =
                        {
                            new KeyError
                            {
                                Conflict = new WriteConflict
                                {
                                    Key = _cluster.TxnKey("a"),
                                    ConflictTs = 7,
                                    Reason = WriteConflict.Types.Reason.PessimisticRetry,
                                },
                            },
                        },
                    }
                    : null
            );
        await transaction.PutAsync("a".B(), "mine".B());
        await transaction.CommitAsync();
        Assert.Equal(("mine", 2), (_cluster.TxnValue("a"), tries));
    }

    [Fact]
    public async Task Lock_request_returns_the_value_that_the_previous_holder_wrote()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        await using var holder = await client.BeginAsync(_pessimistic);
        await holder.PutAsync("a".B(), "first".B());
        await using var other = await client.BeginAsync(_pessimistic);
        var locked = other.LockAsync("a".B());
        Assert.False(locked.IsCompleted);
        await holder.CommitAsync();
        Assert.Equal("first", _time.Run(() => locked).S());
    }

    /// <summary>
    /// Otherwise, all transactions that wait for a hot key would have to start again whenever one of them ends.
    /// </summary>
    [Fact]
    public async Task Single_key_is_locked_immediately_even_if_it_changed_since_the_snapshot()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        await using var transaction = await client.BeginAsync(_pessimistic);
        _cluster.PutTxn("a", "newer");
        Assert.Equal("newer", (await transaction.LockAsync("a".B())).S());
        Assert.Single(_cluster.KvRequests, r => r.Request is PessimisticLockRequest);
        await transaction.PutAsync("a".B(), "newest".B());
        await transaction.CommitAsync();
        Assert.Equal("newest", _cluster.TxnValue("a"));
    }

    /// <summary>
    /// The leader dies with the lock in its memory, another transaction writes the key, and then a repeated lock
    /// request arrives late.
    /// </summary>
    [Fact]
    public async Task Lock_of_a_delayed_request_does_not_replace_a_lost_lock()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        await using var transaction = await client.BeginAsync(_pessimistic);
        await transaction.LockAsync("a".B());
        await transaction.PutAsync("a".B(), "mine".B());
        var (address, request) = _cluster.KvRequests.Single(r => r.Request is PessimisticLockRequest);
        _cluster.LoseMemoryLocks();
        _cluster.PutTxn("a", "theirs");
        Assert.Empty(((PessimisticLockResponse)_cluster.Handle(address, request)).Errors);
        await Assert.ThrowsAsync<TxnRetryableException>(() => transaction.CommitAsync());
        Assert.Equal("theirs", _cluster.TxnValue("a"));
    }

    [Fact]
    public async Task Key_beyond_the_transactions_size_limit_is_not_locked()
    {
        await using var tikv = await _cluster.ConnectAsync(o => o with { MaxTransactionKeys = 1 });
        var client = tikv.Transactions;
        await using var full = await client.BeginAsync(_pessimistic);
        await full.LockAsync("a".B());
        await Assert.ThrowsAsync<TxnTooLargeException>(() => full.PutAsync("x".B(), "new".B()));
        await using var other = await client.BeginAsync(_pessimistic);
        await other.LockAsync("x".B(), TimeSpan.Zero);
    }

    [Fact]
    public async Task Heartbeats_keep_the_locks_of_a_long_transaction()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        var holder = await client.BeginAsync(_pessimistic);
        await holder.LockAsync("a".B());
        await using var other = await client.BeginAsync(_pessimistic);
        _time.RunFor(TimeSpan.FromMinutes(2));
        await Assert.ThrowsAsync<LockTimeoutException>(() => other.LockAsync("a".B(), TimeSpan.Zero));
        await holder.DisposeAsync();
        Assert.Equal("old", (await other.LockAsync("a".B(), TimeSpan.Zero)).S());
    }

    /// <summary>The connection is restored before the lock expires.</summary>
    [Fact]
    public async Task Failed_heartbeat_is_repeated_immediately()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        await using var holder = await client.BeginAsync(_pessimistic);
        var begin = _time.GetTimestamp();
        await holder.LockAsync("a".B());
        await using var other = await client.BeginAsync(_pessimistic);
        _cluster.OnKv = (address, request, _, _) =>
            request is TxnHeartBeatRequest && _time.GetElapsedTime(begin).TotalSeconds is > 11 and < 31
                ? throw new NodeUnreachableException(address, "cut")
                : Task.FromResult<IRegionResponse?>(null);
        _time.RunFor(TimeSpan.FromSeconds(35));
        await Assert.ThrowsAsync<LockTimeoutException>(() => other.LockAsync("a".B(), TimeSpan.Zero));
    }

    /// <summary>
    /// The locks of the first attempt are released in the background, which can take longer than the next attempt.
    /// </summary>
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task Delayed_rollback_of_a_failed_lock_request_does_not_release_the_lock_of_the_next_one(int keys)
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        await using var holder = await client.BeginAsync(_pessimistic);
        await holder.LockAsync("x".B());
        await using var other = await client.BeginAsync(_pessimistic);
        var late = new TaskCompletionSource<IRegionResponse?>();
        _cluster.OnKv = (_, request, _, _) =>
            request is PessimisticRollbackRequest back
            && back.StartVersion == other.StartTimestamp
            && back.Keys.Contains(_cluster.TxnKey("a"))
                ? late.Task
                : Task.FromResult<IRegionResponse?>(null);
        await Assert.ThrowsAsync<LockTimeoutException>(() => other.LockAsync(["a".B(), "x".B()], TimeSpan.Zero));
        var again = other.LockAsync(
            [.. new[] { "a".B(), "b".B() }.Take(keys).Select(key => (TikvBytes)key)],
            TimeSpan.Zero
        );
        late.SetResult(null);
        await again;
        await Assert.ThrowsAsync<LockTimeoutException>(() => holder.LockAsync("a".B(), TimeSpan.Zero));
    }

    /// <summary>An optimistic lock reads the value of the key, and this read fails.</summary>
    [Fact]
    public async Task Failed_optimistic_lock_causes_no_conflict()
    {
        _cluster.TwoPhasesOnly = true;
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        await using var transaction = await client.BeginAsync(new() { Isolation = TransactionIsolation.Snapshot });
        _cluster.OnKv = (_, request, delivery, _) =>
            Task.FromResult<IRegionResponse?>(
                request is BatchGetRequest && delivery.TryMarkSent()
                    ? new BatchGetResponse { Error = new KeyError { Abort = "no" } }
                    : null
            );
        await Assert.ThrowsAsync<ServerErrorException>(() => transaction.LockAsync("a".B()));
        _cluster.PutTxn("a", "theirs");
        await transaction.PutAsync("x".B(), "mine".B());
        await transaction.CommitAsync();
        Assert.Equal("x", transaction.PrimaryKey.S());
    }

    [Fact]
    public async Task Transaction_that_fails_to_lock_a_key_commits_nothing()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        await using var transaction = await client.BeginAsync(_pessimistic);
        await transaction.GetAsync("b");
        await transaction.PutAsync("b".B(), "half".B());
        await client.RunAsync(other => other.PutAsync("a".B(), "other".B()));
        await Assert.ThrowsAsync<WriteConflictException>(() => transaction.PutAsync("a".B(), "half".B()));
        Assert.False(transaction.IsOpen);
        await Assert.ThrowsAsync<WriteConflictException>(() => transaction.CommitAsync());
        await using var next = await client.BeginAsync(_pessimistic);
        Assert.Null(await next.LockAsync("b".B()));
    }

    [Fact]
    public async Task Conflict_that_the_body_has_caught_still_repeats_the_run()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        var runs = 0;
        await client.RunAsync(
            async transaction =>
            {
                await transaction.GetAsync("b");
                await transaction.PutAsync("b".B(), $"{++runs}".B());
                if (runs == 1)
                    await client.RunAsync(other => other.PutAsync("a".B(), "other".B()));
                try
                {
                    await transaction.PutAsync("a".B(), "all".B());
                }
                catch (TxnRetryableException)
                {
                    // Like code that logs an error and continues.
                }
            },
            _pessimistic
        );
        using var snapshot = await client.SnapshotAsync();
        Assert.Equal(("2", "all"), ((await snapshot.GetAsync("b".B())).S(), (await snapshot.GetAsync("a".B())).S()));
    }

    [Fact]
    public async Task A_deadlock_names_its_cycle()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        _cluster.OnKv = (_, request, delivery, _) =>
        {
            if (request is not PessimisticLockRequest)
                return Task.FromResult<IRegionResponse?>(null);
            Assert.True(delivery.TryMarkSent());
            var deadlock = new Deadlock
            {
                LockTs = 7,
                LockKey = _cluster.TxnKey("a"),
                WaitChain =
                {
                    new WaitForEntry
                    {
                        Txn = 9,
                        WaitForTxn = 7,
                        Key = _cluster.TxnKey("a"),
                    },
                    new WaitForEntry
                    {
                        Txn = 7,
                        WaitForTxn = 9,
                        Key = _cluster.TxnKey("b"),
                    },
                },
            };
            return Task.FromResult<IRegionResponse?>(
                new PessimisticLockResponse { Errors = { new KeyError { Deadlock = deadlock } } }
            );
        };
        await using var transaction = await client.BeginAsync(_pessimistic);
        var deadlock = await Assert.ThrowsAsync<TxnRetryableException>(() => transaction.LockAsync("a".B()));
        Assert.Matches("^deadlock: .*; 9 waits for 7 on key .?a.?; 7 waits for 9 on key .?b.?$", deadlock.Message);
    }

    /// <summary>Lets stores answer a lock request for a locked key only after the request's wait timeout.</summary>
    private void LetStoresWait() =>
        _cluster.OnKv = async (address, request, delivery, attempt) =>
        {
            if (request is not PessimisticLockRequest { WaitTimeout: > 0 } waits)
                return null;
            Assert.True(delivery.TryMarkSent());
            var response = (PessimisticLockResponse)_cluster.Handle(address, request);
            if (!response.Errors.Any(e => e.Locked is not null))
                return response;
            // Don't use Task.Delay: the code after its cancellation runs on another thread.
            var responses = new TaskCompletionSource();
            using var wait = _time.CreateTimer(
                _ => responses.TrySetResult(),
                null,
                TimeSpan.FromMilliseconds(waits.WaitTimeout),
                Timeout.InfiniteTimeSpan
            );
            using var end = attempt.Register(() => responses.TrySetCanceled(attempt));
            await responses.Task;
            return _cluster.Handle(address, request);
        };

    /// <returns>The start timestamp of the transaction. Its locks have expired.</returns>
    private async Task<ulong> LockAndDieAsync(IReadOnlyList<TikvBytes> keys)
    {
        var client = await _cluster.ConnectAsync();
        var transaction = await client.Transactions.BeginAsync(_pessimistic);
        await transaction.LockAsync(keys);
        // The heartbeats end, and the release of the locks never reaches the stores.
        var handler = _cluster.OnKv;
        _cluster.OnKv = (_, _, _, _) => Task.FromResult<IRegionResponse?>(new PessimisticRollbackResponse());
        _time.Run(() => client.DisposeAsync().AsTask());
        _cluster.OnKv = handler;
        _cluster.KvRequests.Clear();
        _time.Pass(TimeSpan.FromMinutes(1));
        return transaction.StartTimestamp;
    }

    /// <param name="after">The number of the commit's requests that arrive before the client dies.</param>
    private async Task CommitAndDieAsync(int after)
    {
        var transaction = await (await _cluster.ConnectAsync()).Transactions.BeginAsync();
        await transaction.PutAsync("a".B(), "new".B());
        await transaction.PutAsync("x".B(), "new".B());
        var isDead = new TaskCompletionSource();
        var sent = 0;
        _cluster.OnKv = (_, _, _, _) =>
        {
            if (Interlocked.Increment(ref sent) <= after)
                return Task.FromResult<IRegionResponse?>(null);
            isDead.TrySetResult();
            return new TaskCompletionSource<IRegionResponse?>().Task;
        };
        _ = transaction.CommitAsync();
        await isDead.Task;
        _cluster.OnKv = null;
    }
}

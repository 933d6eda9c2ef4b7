using System.Globalization;
using TiKvActors.Client.Transport;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tests.Transactions;

public class TransactionTests
{
    private readonly FakeCluster _cluster = new();

    private IEnumerable<T> Sent<T>() => _cluster.KvRequests.Select(r => r.Request).OfType<T>();

    /// <summary>
    /// In a cluster of raw keys, regions may start at keys that are not valid encodings of transactional keys.
    /// </summary>
    [Fact]
    public async Task Cluster_of_raw_keys_is_named_as_the_reason_why_a_transaction_fails()
    {
        var cluster = new FakeCluster(APIVersion.V1);
        cluster.Split("m");
        await using var tikv = await cluster.ConnectAsync();
        var snapshot = await tikv.Transactions.SnapshotAsync();
        var refused = await Assert.ThrowsAsync<ServerErrorException>(() => snapshot.GetAsync("a".B()));
        Assert.Contains("does this cluster store raw keys?", refused.Message);
    }

    [Fact]
    public async Task Reads_its_snapshot_and_its_own_writes()
    {
        _cluster.PutTxn("a", "1");
        _cluster.PutTxn("b", "2");
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        await using var transaction = await client.BeginAsync();
        _cluster.PutTxn("a", "later");
        _cluster.PutTxn("e", "later");
        await transaction.PutAsync("c".B(), "3".B());
        await transaction.DeleteAsync("b".B());
        Assert.Equal("1", (await transaction.GetAsync("a".B())).S());
        Assert.Null(await transaction.GetAsync("b".B()));
        Assert.Equal("3", (await transaction.GetAsync("c".B())).S());
        Assert.Equal(
            ["3", "1", null, null],
            (await transaction.BatchGetAsync(["c".B(), "a".B(), "b".B(), "e".B()])).Select(v => v.S())
        );
        Assert.Null(_cluster.TxnValue("c"));
    }

    [Theory]
    [InlineData(false, null, "a=1 b=own c=own d=4 f=own g=7 h=own")]
    [InlineData(true, null, "h=own g=7 f=own d=4 c=own b=own a=1")]
    [InlineData(false, 3, "a=1 b=own c=own")]
    [InlineData(true, 2, "h=own g=7")]
    public async Task Scans_its_snapshot_and_its_own_writes_together(bool reverse, int? limit, string expected)
    {
        foreach (var (key, value) in new[] { ("a", "1"), ("b", "2"), ("d", "4"), ("e", "5"), ("g", "7") })
            _cluster.PutTxn(key, value);
        _cluster.SplitTxn("d");
        await using var tikv = await _cluster.ConnectAsync(o => o with { ScanPagePairs = 2 });
        var client = tikv.Transactions;
        await using var transaction = await client.BeginAsync();
        foreach (var key in new[] { "b", "c", "f", "h" })
            await transaction.PutAsync(key.B(), "own".B());
        await transaction.DeleteAsync("e".B());
        await transaction.DeleteAsync("z".B());
        var pairs = new List<string>();
        await foreach (
            var (key, value) in transaction.ScanAsync(
                default,
                default,
                new ScanOptions { Reverse = reverse, Limit = limit }
            )
        )
            pairs.Add($"{key.S()}={value.S()}");
        Assert.Equal(expected, string.Join(' ', pairs));
    }

    /// <summary>
    /// If all of them were repeated concurrently, they would keep conflicting and leave rollback records.
    /// </summary>
    [Fact]
    public async Task Conflicting_runs_are_repeated_one_at_a_time()
    {
        const int Clients = 50;
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        await Task.WhenAll(
            Enumerable
                .Range(0, Clients)
                .Select(_ =>
                    Task.Run(() =>
                        client.RunAsync(async transaction =>
                        {
                            var count = int.Parse(
                                (await transaction.GetAsync("a".B())).S() ?? "0",
                                CultureInfo.InvariantCulture
                            );
                            await transaction.PutAsync("a".B(), (count + 1).ToString(CultureInfo.InvariantCulture).B());
                        })
                    )
                )
        );
        Assert.Equal(Clients, int.Parse(_cluster.TxnValue("a")!, CultureInfo.InvariantCulture));
        // Repeated runs take turns, so a repeated run can only conflict with the first attempt of another run.
        Assert.InRange(Sent<PrewriteRequest>().Count(), Clients, 3 * Clients);
        Assert.Empty(Sent<BatchRollbackRequest>());
    }

    [Fact]
    public async Task Keys_of_one_region_are_committed_by_one_request()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        await using var transaction = await client.BeginAsync();
        await transaction.PutAsync("a".B(), "1".B());
        await transaction.PutAsync("b".B(), "2".B());
        await transaction.CommitAsync();
        Assert.True(transaction.CommitTimestamp > transaction.StartTimestamp);
        Assert.Equal(("1", "2", 0), (_cluster.TxnValue("a"), _cluster.TxnValue("b"), _cluster.LockCount));
        Assert.True(Assert.IsType<PrewriteRequest>(Assert.Single(_cluster.KvRequests).Request).TryOnePc);
    }

    [Theory]
    [InlineData(4096, false, true)]
    [InlineData(4097, false, false)]
    [InlineData(1000, true, false)]
    public async Task Thousands_of_keys_take_one_phase_unless_their_region_was_split(
        int keys,
        bool splits,
        bool isOnePhase
    )
    {
        await using var tikv = await _cluster.ConnectAsync();
        await using var transaction = await tikv.Transactions.BeginAsync();
        await transaction.GetAsync("0000");
        for (var i = 0; i < keys; i++)
            await transaction.PutAsync($"{i:D4}", "value");
        if (splits)
            _cluster.SplitTxn("0500");
        await transaction.CommitAsync();
        Assert.Equal(isOnePhase, !Sent<CommitRequest>().Any());
        Assert.Equal(keys, await tikv.Transactions.CountAsync(KeyRange.All));
    }

    [Fact]
    public async Task Primary_key_is_known_after_the_first_key_and_does_not_change()
    {
        _cluster.SplitTxn("b");
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        await using var transaction = await client.BeginAsync();
        Assert.Null(transaction.PrimaryKey);
        await transaction.LockAsync(["b".B(), "0".B()]);
        var primary = transaction.PrimaryKey!;
        await transaction.PutAsync("a".B(), "2".B());
        Assert.Equal("b", primary.S());
        Assert.Equal(primary, transaction.PrimaryKey!);
        await transaction.CommitAsync();
        Assert.All(Sent<PrewriteRequest>(), r => Assert.Equal(_cluster.TxnKey(primary.S()!), r.PrimaryLock));
        Assert.Equal(transaction.CommitTimestamp, await client.FindOutcomeAsync(transaction.StartTimestamp, primary));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Primary_key_stays_the_same_when_its_write_is_undone(bool bySavepoint)
    {
        _cluster.SplitTxn("m");
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        await using var transaction = await client.BeginAsync();
        var savepoint = transaction.SetSavepoint();
        await transaction.InsertAsync("b".B(), "1".B());
        if (bySavepoint)
            transaction.RollBackTo(savepoint);
        else
            await transaction.DeleteAsync("b".B());
        await transaction.PutAsync("a".B(), "1".B());
        await transaction.PutAsync("x".B(), "1".B());
        await transaction.CommitAsync();
        Assert.Equal("b", transaction.PrimaryKey.S());
        Assert.Equal(transaction.CommitTimestamp, await client.FindOutcomeAsync(transaction.StartTimestamp, "b".B()));
        Assert.Equal(("1", null, "1"), (_cluster.TxnValue("a"), _cluster.TxnValue("b"), _cluster.TxnValue("x")));
    }

    [Fact]
    public async Task Asking_for_the_outcome_of_an_open_transaction_ends_it()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        await using var transaction = await client.BeginAsync();
        await transaction.PutAsync("a".B(), "1".B());
        Assert.Null(await client.FindOutcomeAsync(transaction.StartTimestamp, transaction.PrimaryKey!));
        await Assert.ThrowsAnyAsync<TxnRetryableException>(() => transaction.CommitAsync());
        Assert.Null(_cluster.TxnValue("a"));
        // Below the GC safe point, the records of a committed transaction may have been removed.
        _cluster.GcSafePoint = transaction.StartTimestamp + 1;
        await Assert.ThrowsAsync<UndeterminedException>(() =>
            client.FindOutcomeAsync(transaction.StartTimestamp, "a".B())
        );
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Keys_of_several_regions_are_visible_when_the_commit_returns(bool twoPhases)
    {
        _cluster.TwoPhasesOnly = twoPhases;
        _cluster.SplitTxn("m");
        var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        var transaction = await client.BeginAsync();
        await transaction.PutAsync("a".B(), "1".B());
        await transaction.PutAsync("x".B(), "2".B());
        await transaction.CommitAsync();
        var snapshot = await client.SnapshotAsync();
        Assert.Equal(["1", "2"], (await snapshot.BatchGetAsync(["a".B(), "x".B()])).Select(v => v.S()));
        await tikv.DisposeAsync();
        Assert.Equal(0, _cluster.LockCount);
    }

    [Fact]
    public async Task An_async_commit_returns_before_any_lock_is_committed()
    {
        _cluster.SplitTxn("m");
        var gate = new TaskCompletionSource<IRegionResponse?>();
        _cluster.OnKv = (_, request, _, _) =>
            request is CommitRequest ? gate.Task : Task.FromResult<IRegionResponse?>(null);
        var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        await client.RunAsync(async transaction =>
        {
            await transaction.PutAsync("a".B(), "1".B());
            await transaction.PutAsync("x".B(), "2".B());
        });
        Assert.Equal(2, _cluster.LockCount);
        var closed = tikv.DisposeAsync();
        Assert.False(closed.IsCompleted);
        gate.SetResult(null);
        await closed;
        await tikv.DisposeAsync();
        Assert.Equal(("1", "2", 0), (_cluster.TxnValue("a"), _cluster.TxnValue("x"), _cluster.LockCount));
    }

    [Fact]
    public async Task Commit_writes_nothing_if_a_key_changed_since_the_snapshot()
    {
        _cluster.SplitTxn("m");
        var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        var transaction = await client.BeginAsync();
        await transaction.PutAsync("a".B(), "mine".B());
        await transaction.PutAsync("x".B(), "mine".B());
        _cluster.PutTxn("x", "theirs");
        var conflict = await Assert.ThrowsAsync<WriteConflictException>(() => transaction.CommitAsync());
        Assert.Equal("x", conflict.Key.S());
        await tikv.DisposeAsync();
        Assert.Equal((null, "theirs", 0), (_cluster.TxnValue("a"), _cluster.TxnValue("x"), _cluster.LockCount));
        await Assert.ThrowsAsync<InvalidOperationException>(() => transaction.PutAsync("a".B(), "1".B()));
    }

    [Theory]
    [InlineData(false, 1)]
    [InlineData(true, 2)]
    public async Task A_run_takes_its_snapshot_when_it_first_reads_or_when_it_commits(bool reads, int expectedRuns)
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        var runs = 0;
        await client.RunAsync(async transaction =>
        {
            if (reads)
                await transaction.GetAsync("b".B());
            Assert.Equal(reads, transaction.StartTimestamp > 0);
            runs++;
            if (runs == 1)
                _cluster.PutTxn("a", "somebody else's");
            await transaction.PutAsync("a".B(), "own".B());
        });
        Assert.Equal((expectedRuns, "own"), (runs, _cluster.TxnValue("a")));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Concurrent_runs_lose_no_update(bool pessimistic)
    {
        _cluster.SplitTxn("m");
        await using var tikv = await _cluster.ConnectAsync(callTimeout: TimeSpan.FromMinutes(5));
        var client = tikv.Transactions;
        var options = new TransactionOptions { Pessimistic = pessimistic };
        async Task Add(ITransaction transaction)
        {
            foreach (var key in new[] { "a", "x" })
            {
                var before = pessimistic ? await transaction.LockAsync(key.B()) : await transaction.GetAsync(key.B());
                await transaction.PutAsync(key.B(), (int.Parse(before.S() ?? "0") + 1).ToString().B());
            }
        }

        await Task.WhenAll(Enumerable.Range(0, 20).Select(_ => Task.Run(() => client.RunAsync(Add, options))));
        var snapshot = await client.SnapshotAsync();
        Assert.Equal(["20", "20"], (await snapshot.BatchGetAsync(["a".B(), "x".B()])).Select(v => v.S()));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task An_insert_needs_an_absent_key(bool pessimistic)
    {
        _cluster.PutTxn("there", "1");
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        var options = new TransactionOptions { Pessimistic = pessimistic };
        Task Insert(string key) => client.RunAsync(transaction => transaction.InsertAsync(key.B(), "new".B()), options);
        Assert.Equal("there", (await Assert.ThrowsAsync<KeyExistsException>(() => Insert("there"))).Key.S());
        await Insert("absent");
        Assert.Equal(("1", "new"), (_cluster.TxnValue("there"), _cluster.TxnValue("absent")));
        await client.RunAsync(
            async transaction =>
            {
                await transaction.DeleteAsync("there".B());
                await transaction.InsertAsync("there".B(), "again".B());
            },
            options
        );
        Assert.Equal("again", _cluster.TxnValue("there"));
    }

    [Fact]
    public async Task Insert_that_is_deleted_again_still_needs_an_absent_key()
    {
        _cluster.PutTxn("there", "1");
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        Task InsertAndDelete(string key) =>
            client.RunAsync(async transaction =>
            {
                await transaction.InsertAsync(key.B(), "new".B());
                await transaction.DeleteAsync(key.B());
            });
        await InsertAndDelete("absent");
        await Assert.ThrowsAsync<KeyExistsException>(() => InsertAndDelete("there"));
        Assert.Equal((null, "1", 0), (_cluster.TxnValue("absent"), _cluster.TxnValue("there"), _cluster.LockCount));
    }

    [Fact]
    public async Task Large_transaction_is_committed_in_bounded_requests()
    {
        const int count = 5000;
        var gate = new Lock();
        var inProgress = 0;
        var most = 0;
        var prewrites = 0;
        var areTwo = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        _cluster.OnKv = async (address, request, delivery, _) =>
        {
            lock (gate)
                most = Math.Max(most, ++inProgress);
            if (most > 1)
                areTwo.TrySetResult();
            // The first prewrite locks the primary key on its own. The next one waits here until another is in
            // progress.
            if (request is PrewriteRequest && Interlocked.Increment(ref prewrites) == 2)
                await areTwo.Task;
            await Task.Yield();
            Assert.True(delivery.TryMarkSent());
            var response = _cluster.Handle(address, request);
            lock (gate)
                inProgress--;
            return response;
        };
        var tikv = await _cluster.ConnectAsync(o => o with { MaxParallelShares = 4 });
        var client = tikv.Transactions;
        await client.RunAsync(async transaction =>
        {
            for (var i = 0; i < count; i++)
                await transaction.PutAsync(i.ToString("D6").B(), "1".B());
        });
        Assert.InRange(most, 2, 4);
        Assert.All(Sent<PrewriteRequest>(), r => Assert.InRange(r.Mutations.Count, 1, 128));
        await tikv.DisposeAsync();
        Assert.Equal(("1", 0), (_cluster.TxnValue((count - 1).ToString("D6")), _cluster.LockCount));
    }

    [Fact]
    public async Task Write_beyond_the_transactions_size_limit_is_refused_immediately()
    {
        await using var tikv = await _cluster.ConnectAsync(o =>
            o with
            {
                MaxTransactionKeys = 2,
                MaxTransactionBytes = 100,
            }
        );
        var client = tikv.Transactions;
        await using var transaction = await client.BeginAsync();
        await transaction.PutAsync("a".B(), "1".B());
        await Assert.ThrowsAsync<TxnTooLargeException>(() => transaction.PutAsync("b".B(), new byte[100]));
        await transaction.PutAsync("b".B(), "2".B());
        await Assert.ThrowsAsync<TxnTooLargeException>(() => transaction.PutAsync("c".B(), "3".B()));
        await transaction.CommitAsync();
        Assert.Equal("2", _cluster.TxnValue("b"));
    }

    [Fact]
    public async Task Run_whose_body_throws_is_rolled_back_and_not_repeated()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        var runs = 0;
        await Assert.ThrowsAsync<FormatException>(() =>
            client.RunAsync(async transaction =>
            {
                runs++;
                await transaction.PutAsync("a".B(), "1".B());
                throw new FormatException();
            })
        );
        Assert.Equal((1, null), (runs, _cluster.TxnValue("a")));
    }

    [Theory]
    [InlineData(APIVersion.V1)]
    [InlineData(APIVersion.V2)]
    public async Task Region_boundaries_are_memcomparable_in_every_API_mode(APIVersion version)
    {
        var cluster = new FakeCluster(version);
        cluster.SplitTxn("longer than eight bytes");
        await using var tikv = await cluster.ConnectAsync();
        var client = tikv.Transactions;
        await client.RunAsync(async transaction =>
        {
            await transaction.PutAsync("longer than eight".B(), "1".B());
            await transaction.PutAsync("longer than eight bytes".B(), "2".B());
        });
        var keys = new List<string?>();
        await foreach (var pair in (await client.SnapshotAsync()).ScanAsync(default, default))
            keys.Add(pair.Key.S());
        Assert.Equal(["longer than eight", "longer than eight bytes"], keys);
    }

    [Fact]
    public async Task Transaction_that_cannot_begin_reports_that_PD_needs_a_majority()
    {
        await using var tikv = await _cluster.ConnectAsync(callTimeout: TimeSpan.FromSeconds(1));
        var client = tikv.Transactions;
        _cluster.OnPd = (address, _, _) => throw new NodeUnreachableException(address, "cannot connect");
        var failure = await Assert.ThrowsAsync<DeadlineExceededException>(() => client.BeginAsync());
        Assert.Contains("PD needs a majority", failure.Message, StringComparison.Ordinal);
    }

    /// <summary>0 is the value of a field that was not set, so it must not represent the present.</summary>
    [Fact]
    public async Task Snapshot_at_timestamp_0_is_refused()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Transactions;
        Assert.Throws<ArgumentOutOfRangeException>(() => client.SnapshotAt(0));
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(() =>
            client.BeginAsync(new TransactionOptions { StartTimestamp = 0 })
        );
    }

    [Fact]
    public async Task Read_committed_returns_the_latest_version()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var reads = tikv.Transactions;
        _cluster.PutTxn("a", "1");
        Assert.Equal("1", (await reads.GetAsync("a".B())).S());
        _cluster.PutTxn("a", "2");
        Assert.Equal("2", (await reads.GetAsync("a".B())).S());
    }
}

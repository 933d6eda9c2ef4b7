using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tests.Transactions;

/// <summary>
/// Tests what a serializable transaction checks, and how checks meet each other. <see cref="HermitageTests"/> has the
/// anomalies. The keys b, d, f and x exist, and a second region begins at m.
/// </summary>
public sealed class SerializableTests
{
    private readonly VirtualTime _time = new();
    private readonly FakeCluster _cluster;

    public SerializableTests()
    {
        _cluster = new FakeCluster { Time = _time };
        _cluster.SplitTxn("m");
        foreach (var key in "bdfx")
            _cluster.PutTxn($"{key}", "old");
    }

    private int Checks => _cluster.KvRequests.Count(sent => sent.Request is CheckReadsRequest);

    [Theory]
    [InlineData(false, null, "a", true)]
    [InlineData(false, null, "y", true)]
    [InlineData(false, null, "z", false)]
    [InlineData(false, 2, "c", true)]
    [InlineData(false, 2, "d", true)]
    [InlineData(false, 2, "d\0", false)]
    [InlineData(true, 2, "y", true)]
    [InlineData(true, 2, "f", true)]
    [InlineData(true, 2, "e", false)]
    public void Scan_is_checked_as_far_as_it_got(bool isReverse, int? limit, string written, bool conflicts) =>
        _time.Run(async () =>
        {
            var transaction = await BeginAsync();
            await transaction.ScanAsync("a", "z", new ScanOptions { Reverse = isReverse, Limit = limit }).CountAsync();
            _cluster.PutTxn(written, "new");
            Assert.Equal(conflicts, await ConflictAsync(transaction) is not null);
        });

    [Theory]
    [InlineData("a", true)]
    [InlineData("c", false)]
    public void Scan_that_is_never_disposed_of_is_checked_as_far_as_it_got(string written, bool conflicts) =>
        _time.Run(async () =>
        {
            var transaction = await BeginAsync();
            await transaction.ScanAsync("a", "z").GetAsyncEnumerator().MoveNextAsync();
            _cluster.PutTxn(written, "new");
            Assert.Equal(conflicts, await ConflictAsync(transaction) is not null);
        });

    [Fact]
    public void Conflict_names_the_key_and_its_range() =>
        _time.Run(async () =>
        {
            var reader = await BeginAsync();
            await reader.GetAsync("absent");
            var scanner = await BeginAsync();
            await scanner.ScanAsync("a", "").CountAsync();
            _cluster.PutTxn("absent", "new");

            var conflict = await ConflictAsync(reader);
            Assert.Equal("absent", conflict!.Key.S());
            Assert.Contains("wrote key \"absent\", which this one has read", conflict.Message);
            conflict = await ConflictAsync(scanner, "other");
            Assert.Contains("key \"absent\", in the range from \"a\" to the last key that", conflict!.Message);
        });

    [Fact]
    public void Conflict_names_the_tuple_whose_range_was_scanned() =>
        _time.Run(async () =>
        {
            var transaction = await BeginAsync();
            await transaction.ScanPrefixAsync(new TupleKey("room", 7)).CountAsync();
            _cluster.PutTxn($"{(TikvBytes)new TupleKey("room", 7, "ada")}", "");
            var conflict = await ConflictAsync(transaction);
            Assert.Contains("""key ("room", 7, "ada"), in the range of ("room", 7) that""", conflict!.Message);
        });

    [Fact]
    public void Read_survives_a_rollback_to_a_savepoint() =>
        _time.Run(async () =>
        {
            var transaction = await BeginAsync();
            await transaction.PutAsync("first", "");
            var savepoint = transaction.SetSavepoint();
            await transaction.GetAsync("b");
            await transaction.PutAsync("b", "mine");
            transaction.RollBackTo(savepoint);
            _cluster.PutTxn("b", "new");
            Assert.NotNull(await ConflictAsync(transaction));
        });

    [Fact]
    public void Transaction_needs_no_check_if_it_only_reads_or_prewrites_all_that_it_has_read() =>
        _time.Run(async () =>
        {
            var reader = await BeginAsync();
            await reader.ScanAsync("a", "z").CountAsync();
            var writer = await BeginAsync();
            await writer.PutAsync("b", (await writer.GetAsync("b"))!);
            await writer.LockAsync("x");
            await writer.CommitAsync();
            await reader.CommitAsync();

            Assert.Equal(0, Checks);
            Assert.All(Prewrites(), prewrite => Assert.True(prewrite.UseAsyncCommit));
        });

    [Fact]
    public void Key_that_was_locked_at_its_latest_version_is_no_conflict_of_a_later_scan() =>
        _time.Run(async () =>
        {
            var transaction = await BeginAsync(isPessimistic: true);
            _cluster.PutTxn("b", "new");
            await transaction.LockAsync("b");
            Assert.Equal("new", (await transaction.ScanAsync("a", "c").SingleAsync()).ValueString);
            Assert.Null(await ConflictAsync(transaction));
        });

    [Theory]
    [InlineData("item/0050/between", true)]
    [InlineData("other", false)]
    public void Read_set_that_outgrows_its_memory_joins_the_closest_keys(string written, bool conflicts) =>
        _time.Run(async () =>
        {
            var transaction = await BeginAsync(change: options => options with { MaxTransactionBytes = 1000 });
            await transaction.GetAsync("x");
            for (var i = 0; i < 1000; i++)
                await transaction.GetAsync($"item/{i:D4}");
            _cluster.PutTxn(written, "new");

            Assert.Equal(conflicts, await ConflictAsync(transaction) is not null);
            var checks = _cluster.KvRequests.Select(sent => sent.Request).OfType<CheckReadsRequest>();
            Assert.InRange(checks.Sum(check => check.Ranges.Count), 1, 5);
        });

    [Fact]
    public void Check_continues_where_a_store_has_stopped() =>
        _time.Run(async () =>
        {
            var transaction = await BeginAsync();
            await transaction.ScanAsync("a", "g").CountAsync();
            _cluster.PutTxn("e", "new");
            var partial = new CheckReadsResponse { ResumeKey = _cluster.TxnKey("d") };
            _cluster.OnKv = (_, request, _, _) =>
                Task.FromResult<IRegionResponse?>(request is CheckReadsRequest && Checks == 1 ? partial : null);

            Assert.NotNull(await ConflictAsync(transaction));
            var rest = _cluster.KvRequests.Select(sent => sent.Request).OfType<CheckReadsRequest>().Last();
            Assert.Equal(partial.ResumeKey, rest.Ranges.Single().StartKey);
        });

    /// <summary>Both have prewritten before either checks, so each finds the lock of the other.</summary>
    [Fact]
    public void Younger_of_two_checks_that_meet_commits() =>
        _time.Run(async () =>
        {
            var older = await BeginAsync();
            var younger = await BeginAsync();
            await older.GetAsync("x");
            await younger.GetAsync("b");
            Delay(request => request is CheckReadsRequest ? 50 : 0);

            var conflicts = await Task.WhenAll(ConflictAsync(older, "b"), ConflictAsync(younger, "x"));
            Assert.Contains("is writing key \"x\"", conflicts[0]!.Message);
            Assert.Null(conflicts[1]);
            var requests = _cluster.KvRequests.Select(sent => sent.Request).OfType<CheckTxnStatusRequest>();
            Assert.All(requests, query => Assert.Equal(0ul, query.CallerStartTs));
        });

    [Theory]
    [InlineData(1, 1)]
    [InlineData(200, 2)]
    public void Readers_push_only_a_large_commit_and_only_past_one_check(int writes, int checks) =>
        _time.Run(async () =>
        {
            var transaction = await BeginAsync();
            await transaction.GetAsync("x");
            for (var i = 0; i < writes; i++)
                await transaction.PutAsync($"a{i}", "new");
            Delay(request => request is CheckReadsRequest ? 50 : 0);

            var commit = transaction.CommitAsync();
            var client = (await _cluster.ConnectAsync()).Transactions;
            while (!commit.IsCompleted)
            {
                using var snapshot = await client.SnapshotAsync();
                var isSeen = await snapshot.GetAsync("a0") is not null;
                Assert.Equal(isSeen, transaction.CommitTimestamp <= snapshot.Timestamp);
                await Task.Delay(TimeSpan.FromMilliseconds(5), _time);
            }

            await commit;
            Assert.Equal(checks, Checks);
            var last = _cluster.KvRequests.Select(sent => sent.Request).OfType<CheckReadsRequest>().Last();
            Assert.Equal(last.CommitVersion, transaction.CommitTimestamp);
        });

    /// <summary>After a read with a wrong clock, a store can commit a version ahead of PD.</summary>
    [Fact]
    public void Check_waits_until_PD_has_passed_the_versions_that_the_transaction_has_locked() =>
        _time.Run(async () =>
        {
            var client = await _cluster.ConnectAsync();
            var ahead = await client.Admin.GetTimestampAsync() + (ulong)TimestampLayout.Compose(500, 0);
            _cluster.NoteRead(ahead);
            await client.Transactions.RunAsync(other => other.PutAsync("b", "new"));
            var transaction = await BeginAsync(isPessimistic: true);
            await transaction.GetAsync("x");
            await transaction.LockAsync("b");
            await transaction.CommitAsync();

            Assert.InRange(transaction.CommitTimestamp!.Value, ahead + 2, await client.Admin.GetTimestampAsync());
        });

    [Theory]
    [InlineData(TransactionIsolation.Snapshot, false, 8)]
    [InlineData(TransactionIsolation.Serializable, false, 1)]
    [InlineData(TransactionIsolation.Serializable, true, 1)]
    public void Competitors_for_one_booking(TransactionIsolation isolation, bool isPessimistic, int admitted) =>
        _time.Run(async () =>
        {
            var random = new Random(1);
            Delay(_ => random.Next(1, 5));
            var options = new TransactionOptions { Isolation = isolation, Pessimistic = isPessimistic };
            var results = await Task.WhenAll(Enumerable.Range(0, 8).Select(BookAsync));
            Assert.Equal(admitted, results.Count(isAdmitted => isAdmitted));

            async Task<bool> BookAsync(int number) =>
                await (await _cluster.ConnectAsync()).Transactions.RunAsync(
                    async transaction =>
                    {
                        if (await transaction.ScanPrefixAsync("booking/").AnyAsync())
                            return false;
                        await Task.Delay(TimeSpan.FromMilliseconds(20), _time);
                        await transaction.InsertAsync($"booking/{number}", "");
                        return true;
                    },
                    options
                );
        });

    [Fact]
    public void Option_of_a_transaction_overrides_the_default_of_the_connection_string() =>
        _time.Run(async () =>
        {
            var isolation = TikvClientOptions.Parse("pd,isolation=snapshot").Isolation;
            var client = await _cluster.ConnectAsync(options => options with { Isolation = isolation });
            var strict = await client.Transactions.BeginAsync(new() { Isolation = TransactionIsolation.Serializable });
            var lax = await client.Transactions.BeginAsync();
            await strict.GetAsync("b");
            await lax.GetAsync("b");
            _cluster.PutTxn("b", "new");

            Assert.NotNull(await ConflictAsync(strict));
            Assert.Null(await ConflictAsync(lax, "other"));
        });

    private IEnumerable<PrewriteRequest> Prewrites() =>
        _cluster.KvRequests.Select(sent => sent.Request).OfType<PrewriteRequest>();

    private async Task<ITransaction> BeginAsync(
        bool isPessimistic = false,
        Func<TikvClientOptions, TikvClientOptions>? change = null
    )
    {
        var client = await _cluster.ConnectAsync(change);
        var options = new TransactionOptions
        {
            Isolation = TransactionIsolation.Serializable,
            Pessimistic = isPessimistic,
        };
        return await client.Transactions.BeginAsync(options);
    }

    /// <summary>Writes a key, and commits.</summary>
    /// <returns>Null if the transaction is committed.</returns>
    private static async Task<WriteConflictException?> ConflictAsync(ITransaction transaction, string key = "~")
    {
        await transaction.PutAsync(key, "mine");
        var failure = await Record.ExceptionAsync(() => transaction.CommitAsync());
        return failure is null ? null : Assert.IsType<WriteConflictException>(failure);
    }

    private void Delay(Func<IRegionRequest, int> milliseconds) =>
        _cluster.OnKv = async (_, request, _, _) =>
        {
            await Task.Delay(TimeSpan.FromMilliseconds(milliseconds(request)), _time);
            return null;
        };
}

using TiKvActors.Client.Locks;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tests.Locks;

public sealed class DistributedLockTests
{
    private static readonly TimeSpan _lease = TimeSpan.FromSeconds(30);

    private readonly VirtualTime _time = new();
    private readonly FakeCluster _cluster;
    private readonly FlakyLink _link;
    private readonly TikvLockProvider _ada;
    private readonly TikvLockProvider _grace;

    public DistributedLockTests()
    {
        _cluster = new FakeCluster { Time = _time };
        _cluster.SplitTxn("m");
        _link = new FlakyLink(_cluster);
        _ada = Provider(_link, "ada");
        _grace = Provider(new FlakyLink(_cluster), "grace");
    }

    public static TheoryData<int> Seeds => [.. Enumerable.Range(1, Tier.Count(20, 300))];

    [Fact]
    public void Lock_is_renewed_until_it_is_released_and_then_leaves_no_key() =>
        _time.Run(async () =>
        {
            var first = await _ada.CreateLock("a").AcquireAsync();
            await Assert.ThrowsAsync<TimeoutException>(() => _grace.CreateLock("a").AcquireAsync(_lease * 3).AsTask());
            Assert.True(first.IsHeld);
            await first.DisposeAsync();
            Assert.Equal((null, false), (_cluster.TxnValue("locks/a"), first.HandleLostToken.IsCancellationRequested));
            Assert.True((await _grace.CreateLock("a").TryAcquireAsync())!.FencingToken > first.FencingToken);
        });

    [Fact]
    public void Holder_that_is_cut_off_learns_of_its_loss_before_another_gets_the_lock() =>
        _time.Run(async () =>
        {
            var first = await _ada.CreateLock("a").AcquireAsync();
            _link.IsCut = true;
            Assert.Null(await _grace.CreateLock("a").TryAcquireAsync(_lease * 0.9));
            Assert.True(first.HandleLostToken.IsCancellationRequested);
            await _grace.CreateLock("a").AcquireAsync(_lease * 0.2);

            _link.IsCut = false;
            await first.DisposeAsync();
            Assert.Null(await _ada.CreateLock("a").TryAcquireAsync());
        });

    [Fact]
    public void Suspended_holder_loses_its_lock_by_the_wall_clock() =>
        _time.Run(async () =>
        {
            var suspended = await _ada.CreateLock("a").AcquireAsync();
            _time.WallOffset = _lease;
            Assert.False(suspended.IsHeld);
            Assert.True(suspended.HandleLostToken.IsCancellationRequested);
            _time.WallOffset = TimeSpan.Zero;
            Assert.False(suspended.IsHeld);
        });

    [Fact]
    public void Paused_holder_cannot_commit_even_before_its_timers_have_fired() =>
        _time.Run(async () =>
        {
            var paused = await _ada.CreateLock("a").AcquireAsync();
            _time.Pass(_lease);
            await Assert.ThrowsAsync<LockLostException>(() => WriteAsync(paused, "data"));
        });

    [Theory]
    [InlineData(false, "data")]
    [InlineData(false, "data", "other region")]
    [InlineData(true, "data")]
    public void Holder_that_pauses_inside_its_commit_writes_nothing_after_the_next_holder_has_read(
        bool twoPhases,
        params string[] keys
    ) =>
        _time.Run(async () =>
        {
            var paused = await _ada.CreateLock("a").AcquireAsync();
            _cluster.TwoPhasesOnly = twoPhases;
            _link.Pause = request => request is PrewriteRequest ? _lease * 2 : TimeSpan.Zero;
            var write = WriteAsync(paused, keys);
            await _grace.CreateLock("a").AcquireAsync();
            await Assert.ThrowsAsync<LockLostException>(() => write);
            Assert.Null(_cluster.TxnValue("data"));
        });

    [Theory]
    [InlineData("stock", false, true, true)]
    [InlineData("stock", true, true, true)]
    [InlineData("stock", false, false, true)]
    [InlineData("order/new", false, true, true)]
    [InlineData("unread", false, true, false)]
    [InlineData("unread", false, false, false)]
    public void Transaction_from_before_the_acquisition_commits_only_on_current_reads(
        string changed,
        bool isPessimistic,
        bool writes,
        bool conflicts
    ) =>
        _time.Run(async () =>
        {
            var early = await _link.Client.Transactions.BeginAsync(new() { Pessimistic = isPessimistic });
            await early.GetAsync("stock");
            await using (var previous = await _grace.CreateLock("a").AcquireAsync())
                await WriteAsync(previous, changed);

            var held = await _ada.CreateLock("a").AcquireAsync();
            Assert.False(await early.ScanPrefixAsync("order/").AnyAsync());
            if (writes)
                await early.PutAsync("data", "");
            var failure = await Record.ExceptionAsync(() => held.CommitAsync(early));

            Assert.Equal(conflicts ? changed : null, ((WriteConflictException?)failure)?.Key.S());
            Assert.Equal(writes && !conflicts, _cluster.TxnValue("data") is not null);
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Run_that_acquires_the_lock_before_it_reads_needs_no_validation(bool isPessimistic) =>
        _time.Run(async () =>
        {
            await _link.Client.Transactions.RunAsync(
                async transaction =>
                {
                    await using var held = await _ada.CreateLock("a").AcquireAsync();
                    await transaction.GetAsync("stock");
                    await transaction.PutAsync("data", "");
                    await held.CommitAsync(transaction);
                },
                new() { Pessimistic = isPessimistic }
            );
            Assert.DoesNotContain(_cluster.KvRequests, sent => sent.Request is CheckReadsRequest);
        });

    [Fact]
    public void Jump_of_the_clock_of_PD_fences_off_a_holder_that_cannot_know_of_it() =>
        _time.Run(async () =>
        {
            var first = await _ada.CreateLock("a").AcquireAsync();
            _cluster.PdClockOffset = TimeSpan.FromHours(1);
            Assert.True((await _grace.CreateLock("a").TryAcquireAsync())!.FencingToken > first.FencingToken);
            Assert.True(first.IsHeld);
            await Assert.ThrowsAsync<LockLostException>(() => WriteAsync(first, "data"));
            Assert.Equal((null, true), (_cluster.TxnValue("data"), first.HandleLostToken.IsCancellationRequested));
        });

    [Theory]
    [InlineData(1)]
    [InlineData(-1)]
    public void Holder_without_a_rival_keeps_its_lock_through_a_jump_of_the_clock_of_PD(int hours) =>
        _time.Run(async () =>
        {
            var held = await _ada.CreateLock("a").AcquireAsync();
            _cluster.PdClockOffset = TimeSpan.FromHours(hours);
            await WriteAsync(held, "data");
            Assert.Null(await _grace.CreateLock("a").TryAcquireAsync(_lease * 2));
            Assert.True(held.IsHeld);
        });

    [Fact]
    public void Acquisition_whose_response_was_lost_recognizes_its_own_record() =>
        _time.Run(async () =>
        {
            _link.LosesAnswer = request => _link.IsCut = request is PrewriteRequest;
            var acquisition = _ada.CreateLock("a").AcquireAsync().AsTask();
            await Task.Delay(_lease * 0.8, _time);
            Assert.Null(await _grace.CreateLock("a").TryAcquireAsync());
            _link.LosesAnswer = _ => false;
            _link.IsCut = false;
            Assert.True((await acquisition.WaitAsync(_lease * 0.15, _time)).IsHeld);
        });

    [Fact]
    public void Lock_stays_taken_after_its_release_while_one_of_its_transactions_could_still_commit() =>
        _time.Run(async () =>
        {
            var held = await _ada.CreateLock("a").AcquireAsync();
            _link.Pause = _ => TimeSpan.FromSeconds(2);
            var write = WriteAsync(held, "data");
            _link.Pause = _ => TimeSpan.Zero;
            await held.DisposeAsync();
            await _grace.CreateLock("a").AcquireAsync();
            Assert.True(write.IsCompletedSuccessfully);
        });

    [Fact]
    public void Release_during_an_outage_returns_soon_and_can_be_repeated() =>
        _time.Run(async () =>
        {
            var held = await _ada.CreateLock("a").AcquireAsync();
            _link.IsCut = true;
            await held.DisposeAsync().AsTask().WaitAsync(TimeSpan.FromSeconds(6), _time);
            await Task.Delay(_lease, _time);
            _link.IsCut = false;
            await held.DisposeAsync();
            Assert.Null(_cluster.TxnValue("locks/a"));
        });

    [Fact]
    public void Semaphore_admits_its_count() =>
        _time.Run(async () =>
        {
            var semaphore = _ada.CreateSemaphore("a", 2);
            var first = await semaphore.AcquireAsync();
            Assert.NotNull(await semaphore.TryAcquireAsync());
            Assert.Null(await semaphore.TryAcquireAsync());
            await first.DisposeAsync();
            Assert.NotNull(await semaphore.TryAcquireAsync());
        });

    [Fact]
    public void Upgrade_waits_for_readers_and_keeps_new_ones_out() =>
        _time.Run(async () =>
        {
            var own = _ada.CreateReaderWriterLock("a");
            var other = _grace.CreateReaderWriterLock("a");
            var upgradeable = await own.AcquireUpgradeableReadLockAsync();
            var reader = await other.AcquireReadLockAsync();
            Assert.Null(await other.TryAcquireUpgradeableReadLockAsync());
            Assert.Null(await other.TryAcquireWriteLockAsync());

            var upgrade = upgradeable.UpgradeToWriteLockAsync().AsTask();
            Assert.Null(await other.TryAcquireReadLockAsync(_lease * 2));
            Assert.False(upgrade.IsCompleted);
            await reader.DisposeAsync();
            await upgrade;
            Assert.True(((TikvLockHandle)upgradeable).FencingToken > ((TikvLockHandle)reader).FencingToken);
            Assert.Null(await other.TryAcquireReadLockAsync(_lease * 2));
            await upgradeable.DisposeAsync();
            Assert.NotNull(await other.TryAcquireReadLockAsync());
        });

    [Fact]
    public void Leader_that_has_lost_its_term_runs_again_and_resigns_when_its_work_is_done() =>
        _time.Run(async () =>
        {
            var terms = 0;
            await _ada.CreateElection("a")
                .RunAsync(
                    async (term, _) =>
                    {
                        Assert.Equal(
                            new TikvLeader("ada", term.FencingToken),
                            await _grace.CreateElection("a").GetLeaderAsync()
                        );
                        terms++;
                        if (terms == 1)
                            _time.Pass(_lease);
                        await WriteAsync(term, "data");
                    }
                );
            Assert.Equal((2, null), (terms, await _grace.CreateElection("a").GetLeaderAsync()));
        });

    /// <summary>
    /// Each holder counts the rows and adds one. The rows have different keys, so only the lock orders the
    /// transactions.
    /// </summary>
    [Theory]
    [MemberData(nameof(Seeds))]
    public void Holders_write_one_after_the_other_through_pauses_lost_responses_and_clock_jumps(int seed) =>
        _time.Run(async () =>
        {
            var random = new Random(seed);
            await Task.WhenAll(
                Enumerable
                    .Range(0, 4)
                    .Select(async _ =>
                    {
                        var link = FlakyLink.WithRandomFaults(_cluster, random);
                        for (var done = 0; done < 6; )
                        {
                            await using var held = await Provider(link, "").CreateLock("a").AcquireAsync();
                            _cluster.PdClockOffset += TimeSpan.FromSeconds(
                                random.Next(5) == 0 ? random.Next(-20, 60) : 0
                            );
                            var failure = await Record.ExceptionAsync(() =>
                                link.Client.Transactions.RunAsync(async transaction =>
                                {
                                    await transaction.PutObjectAsync(
                                        $"row{held.FencingToken:D20}",
                                        await transaction.ScanPrefixAsync("row").CountAsync()
                                    );
                                    await held.CommitAsync(transaction);
                                })
                            );
                            Assert.True(
                                failure
                                    is null
                                        or UndeterminedException
                                        or LockLostException
                                        or TikvException { IsTransient: true },
                                $"{failure}"
                            );
                            done += failure is null ? 1 : 0;
                        }
                    })
            );
            using var snapshot = await _link.Client.Transactions.SnapshotAsync();
            var counts = await snapshot.ScanObjectsAsync<int>("row").Select(row => row.Value).ToListAsync();
            Assert.Equal(Enumerable.Range(0, Math.Max(24, counts.Count)), counts);
        });

    private TikvLockProvider Provider(FlakyLink link, string owner) =>
        new(link.Client, new() { Owner = owner, TimeProvider = _time });

    private Task WriteAsync(TikvLockHandle held, params string[] keys) =>
        _link.Client.Transactions.RunAsync(async transaction =>
        {
            foreach (var key in keys)
                await transaction.PutAsync(key, "written");
            await held.CommitAsync(transaction);
        });
}

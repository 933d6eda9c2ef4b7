using TiKvActors.Placement;
using TiKvActors.Protocol.Errors;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Regions.Tests.Peers;

/// <summary>
/// Tests transactions that wait for each other's locks. The deadlock detector learns of each wait immediately.
/// </summary>
public sealed class LockWaitTests
{
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(5);
    private const int MaxPending = 4;

    private readonly PeerCluster _cluster;
    private readonly PeerCluster.Replica _leader;

    public LockWaitTests()
    {
        _cluster = new PeerCluster(1, c => c with { LockWaitLimit = Limit, MaxPendingRequests = MaxPending });
        _leader = _cluster.Elect();
    }

    [Fact]
    public void Released_lock_goes_to_the_oldest_waiting_transaction()
    {
        AssertLocked(Lock("a", 10));
        var young = Lock("a", 30);
        var old = Lock("a", 20);
        Unlock("a");
        AssertLocked(old);
        Assert.False(young.Outcome.IsSettled);
        Unlock("a");
        AssertLocked(young);
    }

    [Fact]
    public void Waiting_transaction_gets_the_lock_before_one_that_arrives_during_the_release()
    {
        Lock("a", 10);
        var patient = Lock("a", 20);
        var late = new TestLock(_leader.Context(), "a", 30, null, null);
        _cluster.Submit(_leader, new TestUnlock(_leader.Context(), "a"), late);
        AssertLocked(patient);
        Assert.False(late.Outcome.IsSettled);
    }

    /// <summary>For example, a transaction that locks only existing keys.</summary>
    [Fact]
    public void Woken_transaction_that_locks_another_key_leaves_this_one_to_the_next()
    {
        Lock("a", 10);
        Lock("a", 20, taken: "b");
        var next = Lock("a", 30);
        Unlock("a");
        AssertLocked(next);
    }

    [Fact]
    public void Transaction_that_is_told_to_retry_has_some_time_before_the_next_one_is_woken()
    {
        Lock("a", 10);
        var first = new TestLock(_leader.Context(), "a", 20) { ComesAgain = true };
        _cluster.Submit(_leader, first);
        TestLock[] others = [Lock("a", 30), Lock("a", 40)];
        Unlock("a");
        AssertRefused(first);
        Assert.All(others, o => Assert.False(o.Outcome.IsSettled));
        AssertLocked(Lock("a", 20));
        TickFor(TimeSpan.FromSeconds(0.3));
        Assert.All(others, o => Assert.False(o.Outcome.IsSettled));
        Unlock("a");
        AssertLocked(others[0]);
    }

    [Fact]
    public void Transaction_that_does_not_retry_leaves_the_key_to_the_next_one()
    {
        Lock("a", 10);
        _cluster.Submit(_leader, new TestLock(_leader.Context(), "a", 20) { ComesAgain = true });
        var next = Lock("a", 30);
        Unlock("a");
        TickFor(TimeSpan.FromSeconds(0.3));
        AssertLocked(next);
    }

    [Fact]
    public void Lock_wait_ends_with_its_timeout_or_the_limit_of_the_region()
    {
        Lock("a", 10);
        var hasty = Lock("a", 20, TimeSpan.FromSeconds(1));
        TestLock[] patient = [Lock("a", 30), Lock("a", 40, 2 * Limit)];
        TickFor(TimeSpan.FromSeconds(1));
        AssertRefused(hasty);
        TickFor(Limit - TimeSpan.FromSeconds(1.1));
        Assert.All(patient, p => Assert.False(p.Outcome.IsSettled));
        TickFor(TimeSpan.FromSeconds(0.1));
        Assert.All(patient, AssertRefused);
    }

    [Fact]
    public void Short_wait_is_extended_only_if_its_lock_changes_hands()
    {
        var second = TimeSpan.FromSeconds(1);
        Lock("hot", 10);
        Lock("abandoned", 10);
        Lock("hot", 20);
        var moving = new TestLock(_leader.Context(), "hot", 30, second) { Extension = 2 * second };
        var stuck = new TestLock(_leader.Context(), "abandoned", 40, second) { Extension = 2 * second };
        _cluster.Submit(_leader, moving, stuck);

        Unlock("hot");
        TickFor(second);

        AssertRefused(stuck);
        Assert.False(moving.Outcome.IsSettled);
        TickFor(second);
        AssertRefused(moving);
    }

    [Fact]
    public void Wait_for_a_first_lock_is_not_reported_to_the_deadlock_detector()
    {
        Lock("a", 10);
        _cluster.Submit(_leader, new TestLock(_leader.Context(), "a", 20) { IsFirstLock = true });
        Lock("a", 30);
        TickFor(TimeSpan.FromSeconds(2));

        Assert.Equal(1, _cluster.Deadlocks.Waits);
    }

    [Fact]
    public void Lock_waits_count_towards_the_limit_of_pending_requests()
    {
        Lock("a", 10);
        for (var i = 0u; i < MaxPending; i++)
            Assert.False(Lock("a", 20 + i).Outcome.IsSettled);
        Assert.Equal(RegionErrorKind.ServerIsBusy, Lock("b", 30).Outcome.Kind);
    }

    [Fact]
    public void Deadlock_is_detected_when_the_lock_passes_to_another_waiting_transaction()
    {
        Lock("a", 10);
        Lock("b", 30);
        var own = Lock("a", 20);
        var others = Lock("b", 20);
        var closing = Lock("a", 30);
        Assert.False(closing.Outcome.IsSettled);
        // Transaction 20 now has key a, for which transaction 30 waits, and waits for transaction 30 itself.
        Unlock("a");
        AssertLocked(own);
        AssertRefused(closing);
        Assert.Equal(20ul, closing.DeadlockTs);
        Assert.False(others.Outcome.IsSettled);
    }

    [Fact]
    public void Duplicate_request_does_not_wait_for_itself()
    {
        Lock("a", 10);
        TestLock[] same = [Lock("a", 20), Lock("a", 20)];
        Unlock("a");
        Assert.All(same, AssertLocked);
    }

    [Fact]
    public void Restarted_deadlock_detector_learns_of_existing_waits()
    {
        Lock("a", 10);
        Lock("b", 20);
        var first = Lock("b", 10);
        _cluster.Deadlocks = new DeadlockDetector(TimeSpan.FromSeconds(3));
        var second = Lock("a", 20);
        Assert.False(second.Outcome.IsSettled);
        TickFor(TimeSpan.FromSeconds(1));
        Assert.Single([first, second], r => r.DeadlockTs is not null);
    }

    /// <summary>Otherwise the detector could report a cycle that does not exist.</summary>
    [Fact]
    public void Wait_that_ends_while_it_is_reported_again_is_removed_from_the_detector()
    {
        var cluster = new PeerCluster(1, c => c with { LockWaitReportTicks = 1 });
        var leader = cluster.Elect();
        cluster.Submit(leader, new TestLock(leader.Context(), "a", 10));
        var waiting = new TestLock(leader.Context(), "a", 20);
        cluster.Submit(leader, waiting);
        Assert.Equal(1, cluster.Deadlocks.Waits);
        cluster.HoldJournal(leader.StoreId);
        cluster.Submit(leader, new TestUnlock(leader.Context(), "a"));
        cluster.ReleaseJournal(leader.StoreId);
        cluster.Tick();
        AssertLocked(waiting);
        Assert.Equal(0, cluster.Deadlocks.Waits);
    }

    [Fact]
    public void Released_lock_frees_all_the_memory_that_it_used()
    {
        var memory = new MemoryQuota(10_000);
        var cluster = new PeerCluster(
            1,
            c => c with { MaxLockBytes = 10_000 },
            resources: r => r with { LockMemory = memory }
        );
        var leader = cluster.Elect();
        cluster.Submit(leader, new TestPessimisticLock(leader.Context(), "a", "a", isNew: true, times: 2));
        Assert.InRange(memory.Bytes, 1, 1000);
        cluster.Submit(leader, new TestPessimisticLock(leader.Context(), "a", "another primary key", isNew: false));
        cluster.Submit(leader, new TestUnlock(leader.Context(), "a"));
        Assert.Equal(0, memory.Bytes);
    }

    private TestLock Lock(string key, ulong startTs, TimeSpan? timeout = null, string? taken = null)
    {
        var request = new TestLock(_leader.Context(), key, startTs, timeout, taken);
        _cluster.Submit(_leader, request);
        return request;
    }

    private void Unlock(string key) => _cluster.Submit(_leader, new TestUnlock(_leader.Context(), key));

    private void TickFor(TimeSpan time) => _cluster.Tick((int)Math.Round(time / TimeSpan.FromMilliseconds(100)));

    private static void AssertLocked(TestLock request) =>
        Assert.Equal((null, true), (request.Outcome.Error, request.Outcome.Result));

    private static void AssertRefused(TestLock request) =>
        Assert.Equal((null, false), (request.Outcome.Error, request.Outcome.Result));
}

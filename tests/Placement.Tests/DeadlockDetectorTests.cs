using Google.Protobuf;
using TiKvActors.Protocol.Deadlockpb;

namespace TiKvActors.Placement.Tests;

public sealed class DeadlockDetectorTests
{
    private static readonly TimeSpan Lifetime = TimeSpan.FromSeconds(3);

    private readonly DeadlockDetector _detector = new(Lifetime);

    [Fact]
    public void Wait_that_closes_a_cycle_is_reported_with_the_whole_chain()
    {
        Assert.Empty(Report(Wait(1, 2), Wait(2, 3), Wait(2, 4), Wait(5, 1)));
        var cycle = Assert.Single(_detector.Report([], [Wait(3, 1)], TimeSpan.Zero));
        Assert.Equal([Wait(3, 1), Wait(1, 2), Wait(2, 3)], [cycle.Wait, .. cycle.WaitChain]);
        // Transaction 3 is aborted, so it no longer waits, and there is no cycle.
        Assert.Empty(Report(Wait(1, 2)));
    }

    [Theory]
    [InlineData(true, 0)]
    [InlineData(false, 1)]
    public void Cycle_does_not_cross_keyspaces(bool hasKeyspaces, int cycles) =>
        Assert.Equal(
            cycles,
            _detector
                .Report([], [Wait(1, 2, "x\0\0A-victim"), Wait(2, 1, "x\0\0B-attacker")], TimeSpan.Zero, hasKeyspaces)
                .Count()
        );

    [Fact]
    public void Cycle_is_found_among_keys_outside_of_keyspaces() =>
        Assert.Single(
            _detector.Report([], [Wait(1, 2, "result"), Wait(2, 1, "x1")], TimeSpan.Zero, hasKeyspaces: true)
        );

    [Fact]
    public void Long_chain_of_waits_costs_linear_time() =>
        Assert.Null(
            Cost.CheckLinear(
                size =>
                {
                    var chain = Enumerable.Range(1, size).Select(txn => Wait((ulong)txn + 1, (ulong)txn)).ToList();
                    return () => new DeadlockDetector(Lifetime).Report([], chain, TimeSpan.Zero);
                },
                smallSize: 500,
                largeSize: 8_000
            )
        );

    [Fact]
    public void Wait_that_has_ended_closes_no_cycle()
    {
        Report(Wait(1, 2));
        Assert.Empty(_detector.Report([Wait(1, 2)], [Wait(2, 1)], TimeSpan.Zero));
    }

    [Fact]
    public void Transaction_has_one_wait_per_key_even_when_the_lock_holder_changes()
    {
        Report(Wait(1, 2, "k"));
        Report(Wait(1, 3, "k"));
        Assert.Equal(1, _detector.Waits);
        Assert.Empty(Report(Wait(2, 1)));
        Assert.Single(Report(Wait(3, 1)));
    }

    [Fact]
    public void New_lock_holder_applies_to_all_transactions_that_wait_for_the_key()
    {
        Report(Wait(1, 2, "k"), Wait(4, 2, "k"), Wait(5, 2, "k"));
        Assert.Empty(Report(Wait(3, 4), Wait(3, 5)));
        // Transaction 3 now has the key, and waits for two transactions that want it.
        var cycles = Report(Wait(1, 3, "k"))
            .Select(c => (c.Wait.Txn, c.Wait.WaitForTxn, c.WaitChain.Single().WaitForTxn));
        Assert.Equal([(4ul, 3ul, 4ul), (5ul, 3ul, 5ul)], cycles.Order());
    }

    [Fact]
    public void Wait_that_is_not_reported_again_expires()
    {
        Report(Wait(1, 2), Wait(3, 4));
        _detector.Report([], [Wait(3, 4)], Lifetime);
        _detector.Report([], [], 2 * Lifetime);
        Assert.Equal(1, _detector.Waits);
        Assert.Empty(_detector.Report([], [Wait(2, 1)], 2 * Lifetime));
    }

    private IEnumerable<Protocol.ClosedCycle> Report(params WaitForEntry[] waits) =>
        _detector.Report([], waits, TimeSpan.Zero);

    private static WaitForEntry Wait(ulong txn, ulong waitsFor, string? key = null) =>
        new()
        {
            Txn = txn,
            WaitForTxn = waitsFor,
            Key = ByteString.CopyFromUtf8(key ?? $"of {waitsFor}"),
        };
}

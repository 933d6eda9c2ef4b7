using Google.Protobuf;
using TiKvActors.Raft;
using TiKvActors.Regions.Scheduler;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Tests.Peers;

public class LeaderLockCacheTests
{
    private static readonly ByteString _a = ByteString.CopyFromUtf8("a");
    private static readonly ByteString _b = ByteString.CopyFromUtf8("b");

    private readonly LeaderLockCache _locks = new();

    [Fact]
    public void Lock_is_known_from_its_application_until_its_release()
    {
        var taken = Lock(7);
        Assert.Null(_locks.Of([_a]));

        _locks.Record(Write(locked: [(_a, taken)]));
        Assert.Same(taken, Known(_a));

        _locks.Record(Write(unlocked: [_a]));
        Assert.Null(_locks.Of([_a]));
    }

    [Fact]
    public void A_key_is_known_to_have_no_lock_once_all_locks_are_known()
    {
        _locks.Record(Write(locked: [(_a, Lock(7))]));
        _locks.Compare(inRows: null);
        _locks.Compare(inRows: 2);
        Assert.Null(_locks.Of([_b]));

        _locks.Compare(inRows: 1);
        Assert.Null(Known(_b));

        _locks.Clear();
        Assert.Null(_locks.Of([_b]));
    }

    [Fact]
    public void Unknown_lock_in_the_rows_violates_an_invariant()
    {
        _locks.Compare(inRows: 0);
        Assert.Throws<InvariantViolationException>(() => _locks.Compare(inRows: 1));
    }

    [Fact]
    public void A_large_transaction_takes_no_more_memory_than_many_small_ones()
    {
        _locks.Compare(inRows: 0);
        _locks.Record(
            Write(locked: [.. Enumerable.Range(0, 20_000).Select(i => (ByteString.CopyFromUtf8($"{i}"), Lock(7)))])
        );
        Assert.False(_locks.IsInUse);
    }

    private LockRecord? Known(ByteString key)
    {
        using var reader = new MvccReader(null!) { KnownLocks = _locks.Of([key]) };
        return reader.ReadLock(key.Span);
    }

    private static LockRecord Lock(ulong startTs) =>
        new()
        {
            Kind = LockKind.Put,
            Primary = _a,
            StartTs = startTs,
        };

    private static LatchedDecision.Write Write(
        IEnumerable<(ByteString, LockRecord)>? locked = null,
        IReadOnlyList<ByteString>? unlocked = null
    ) =>
        new([], 0)
        {
            Locked = [.. (locked ?? []).Select(l => new TakenLock(l.Item1, l.Item2, IsNew: true))],
            Unlocked = unlocked ?? [],
        };
}

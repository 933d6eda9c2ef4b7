using Google.Protobuf;
using TiKvActors.Protocol;

namespace TiKvActors.Regions.Scheduler;

/// <summary>
/// The requests of one region that wait for locks of other transactions, by key. The oldest transaction is woken first,
/// so that none starves: a transaction that starts over instead of waiting gets a later start timestamp. Compare TiKV's
/// src/storage/lock_manager/lock_waiting_queue.rs.
/// </summary>
internal sealed class LockWaitQueues
{
    private readonly Dictionary<ByteString, SortedSet<LockWaiter>> _byKey = new(SeededHashComparer.Instance);
    private readonly Dictionary<LatchedRequest, LockWaiter> _waits = new(ReferenceEqualityComparer.Instance);
    private long _lastNumber;

    public int Count => _waits.Count;

    /// <summary>The number of waits that have started.</summary>
    public long Begun => _lastNumber;

    public IReadOnlyCollection<LockWaiter> All => _waits.Values;

    public LockWaiter Add(LatchedRequest request, LatchedDecision.Wait wait, TimeSpan since, TimeSpan until)
    {
        var waiting = new LockWaiter(request, wait.Key, wait.StartTs, since, until, ++_lastNumber)
        {
            LockTs = wait.LockTs,
        };
        _waits.Add(request, waiting);
        if (!_byKey.TryGetValue(wait.Key, out var queue))
            _byKey.Add(wait.Key, queue = new SortedSet<LockWaiter>(LockWaiter.OldestFirst));
        queue.Add(waiting);
        return waiting;
    }

    /// <summary>Returns the request of the oldest transaction that waits for the key.</summary>
    public LatchedRequest? PeekOldest(ByteString key) => _byKey.GetValueOrDefault(key)?.Min!.Request;

    public LockWaiter? Find(LatchedRequest request) => _waits.GetValueOrDefault(request);

    /// <summary>Removes and returns the wait of the oldest transaction that waits for the key.</summary>
    public LockWaiter? TakeOldest(ByteString key) => _byKey.TryGetValue(key, out var queue) ? Remove(queue.Min!) : null;

    /// <summary>
    /// Records that the transaction with the start timestamp <paramref name="lockTs"/> now holds the lock on the key.
    /// </summary>
    /// <returns>
    /// All waits for the key, the oldest transaction first; empty if they were known to wait for this transaction.
    /// </returns>
    public IReadOnlyList<LockWaiter> ChangeOwner(ByteString key, ulong lockTs)
    {
        if (!_byKey.TryGetValue(key, out var queue) || queue.All(w => w.LockTs == lockTs))
            return [];
        foreach (var wait in queue)
            wait.LockTs = lockTs;
        return [.. queue];
    }

    public LockWaiter? Remove(LatchedRequest request) =>
        _waits.TryGetValue(request, out var wait) ? Remove(wait) : null;

    public void Clear()
    {
        _byKey.Clear();
        _waits.Clear();
    }

    private LockWaiter Remove(LockWaiter wait)
    {
        _waits.Remove(wait.Request);
        var queue = _byKey[wait.Key];
        queue.Remove(wait);
        if (queue.Count == 0)
            _byKey.Remove(wait.Key);
        return wait;
    }
}

/// <param name="StartTs">The start timestamp of the transaction that waits.</param>
/// <param name="Since">When the wait began, in monotonic time, like <paramref name="Until"/>.</param>
internal sealed record LockWaiter(
    LatchedRequest Request,
    ByteString Key,
    ulong StartTs,
    TimeSpan Since,
    TimeSpan Until,
    long Number
)
{
    /// <summary>The start timestamp of the transaction that holds the lock.</summary>
    public required ulong LockTs { get; set; }

    public TimeSpan Until { get; set; } = Until;

    public static IComparer<LockWaiter> OldestFirst { get; } =
        Comparer<LockWaiter>.Create(
            (a, b) => a.StartTs != b.StartTs ? a.StartTs.CompareTo(b.StartTs) : a.Number.CompareTo(b.Number)
        );
}

using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Deadlockpb;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Placement;

/// <summary>
/// Finds cycles in the wait-for graph of all regions' transactions. Regions periodically resend their lock waits, so a
/// new detector soon knows all of them, and a wait that is no longer resent is forgotten. A key is locked by one
/// transaction at a time, so the last reported owner of a key applies to all waits for that key. An ended wait can stay
/// known briefly. It may then close a cycle that no longer exists, which costs one transaction a needless restart. Does
/// no I/O; not thread-safe. Compare TiKV's src/server/lock_manager/deadlock.rs.
/// </summary>
internal sealed class DeadlockDetector(TimeSpan lifetime)
{
    /// <summary>
    /// The number of waits that one search follows, as in InnoDB. Otherwise a long chain of waits would cost PD
    /// quadratic time. A cycle that is missed ends with a lock wait timeout.
    /// </summary>
    private const int MaxSearchSteps = 200;

    private readonly Dictionary<ulong, List<Wait>> _byTxn = new(SeededHashComparer.Instance);
    private readonly Dictionary<ByteString, Owner> _owners = new(SeededHashComparer.Instance);
    private TimeSpan _swept;

    private readonly record struct Wait(WaitForEntry Entry, TimeSpan SeenAt);

    /// <summary>The transaction that holds the lock on a key for which others wait.</summary>
    private readonly record struct Owner(ulong Txn, TimeSpan SeenAt);

    public int Waits => _byTxn.Values.Sum(w => w.Count);

    /// <param name="hasKeyspaces">
    /// If true, keeps each cycle within one keyspace. Otherwise a client that borrows the timestamps of another
    /// keyspace's transactions could abort them, and would learn their keys from the cycle.
    /// </param>
    public IEnumerable<ClosedCycle> Report(
        IEnumerable<WaitForEntry> ended,
        IEnumerable<WaitForEntry> waits,
        TimeSpan now,
        bool hasKeyspaces = false
    )
    {
        Sweep(now);
        foreach (var entry in ended)
            Remove(entry);
        var cycles = new List<ClosedCycle>();
        foreach (var entry in waits)
        {
            Remove(entry);
            Add(new Wait(entry, now));
            _owners[entry.Key] = new Owner(entry.WaitForTxn, now);
            while (FindCycle(entry.Key, hasKeyspaces) is { } cycle)
            {
                cycles.Add(cycle);
                // The transaction whose wait closes the cycle is aborted, so it no longer waits.
                Remove(cycle.Wait);
            }
        }

        return cycles;
    }

    /// <returns>A cycle that contains a wait for this key; null if none.</returns>
    private ClosedCycle? FindCycle(ByteString key, bool hasKeyspaces)
    {
        var owner = _owners[key].Txn;
        var cameBy = new Dictionary<ulong, WaitForEntry?>(SeededHashComparer.Instance) { [owner] = null };
        var next = new Queue<ulong>([owner]);
        var steps = 0;
        while (steps < MaxSearchSteps && next.TryDequeue(out var txn))
        {
            foreach (var (entry, _) in _byTxn.GetValueOrDefault(txn) ?? [])
            {
                if (hasKeyspaces && KeyspaceKeys.IdOf(entry.Key.Span) != KeyspaceKeys.IdOf(key.Span))
                    continue;
                steps++;
                var wait = new WaitForEntry(entry) { WaitForTxn = _owners[entry.Key].Txn };
                if (entry.Key.Equals(key))
                    return new ClosedCycle { Wait = wait, WaitChain = { Chain(txn, cameBy) } };
                if (cameBy.TryAdd(wait.WaitForTxn, wait))
                    next.Enqueue(wait.WaitForTxn);
            }
        }

        return null;
    }

    private static List<WaitForEntry> Chain(ulong end, Dictionary<ulong, WaitForEntry?> cameBy)
    {
        var chain = new List<WaitForEntry>();
        for (var entry = cameBy[end]; entry is not null; entry = cameBy[entry.Txn])
            chain.Add(entry);
        chain.Reverse();
        return chain;
    }

    private void Add(Wait wait)
    {
        if (!_byTxn.TryGetValue(wait.Entry.Txn, out var waits))
            _byTxn.Add(wait.Entry.Txn, waits = []);
        if (waits.Count < MaxSearchSteps)
            waits.Add(wait);
    }

    private void Remove(WaitForEntry entry)
    {
        if (!_byTxn.TryGetValue(entry.Txn, out var waits))
            return;
        waits.RemoveAll(w => w.Entry.Key.Equals(entry.Key));
        if (waits.Count == 0)
            _byTxn.Remove(entry.Txn);
    }

    private void Sweep(TimeSpan now)
    {
        if (now - _swept < lifetime)
            return;
        _swept = now;
        foreach (var (txn, waits) in _byTxn)
        {
            waits.RemoveAll(w => now - w.SeenAt > lifetime);
            if (waits.Count == 0)
                _byTxn.Remove(txn);
        }

        foreach (var (key, owner) in _owners)
        {
            // Each report of a wait for a key renews its owner, so all waits for this key have expired, too.
            if (now - owner.SeenAt > lifetime)
                _owners.Remove(key);
        }
    }
}

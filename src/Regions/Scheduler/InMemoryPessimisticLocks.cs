using System.Collections.Immutable;
using Google.Protobuf;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Protocol.Routing;
using TiKvActors.Storage;
using TiKvActors.Storage.Mvcc;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Regions.Scheduler;

/// <summary>
/// The pessimistic locks that a leader keeps in memory, so that taking a lock costs no log entry. They are valid in one
/// term only: another leader may have given the keys to other transactions. So each method gets the current term, and
/// drops the locks of an earlier one. Compare TiKV's components/raftstore/src/store/txn_ext.rs.
/// </summary>
internal sealed class InMemoryPessimisticLocks(PeerConfig config, MemoryQuota quota)
{
    private static readonly string _lockFamily = ColumnFamilies.NameOf(ColumnFamily.Lock);
    private static readonly ImmutableSortedDictionary<ByteString, LockRecord> _noLocks =
        ImmutableSortedDictionary.Create<ByteString, LockRecord>(ByteStringComparer.Instance);

    /// <summary>
    /// The dictionary is replaced, never modified: readers on other threads continue with the one that they were given.
    /// </summary>
    private ImmutableSortedDictionary<ByteString, LockRecord> _locks = _noLocks;
    private ulong _term;
    private long _bytes;

    /// <summary>The locks that were in memory at the last check for long-lasting locks.</summary>
    private ImmutableSortedDictionary<ByteString, LockRecord> _atLastCheck = _noLocks;
    private int _ticksSinceCheck;

    public bool IsEmpty => _locks.IsEmpty;

    public ImmutableSortedDictionary<ByteString, LockRecord> In(ulong term)
    {
        if (_term != term)
            Clear(term);
        return _locks;
    }

    /// <returns>
    /// False if the locks have to be replicated: a key has a lock in the rows, or there is not enough memory.
    /// </returns>
    public bool TryTake(IReadOnlyList<TakenLock> taken, ulong term)
    {
        var locks = In(term).ToBuilder();
        var bytes = 0L;
        foreach (var (key, held, isNew) in taken)
        {
            // The same request may name a key twice.
            var replaced = locks.GetValueOrDefault(key);
            // The key's current lock is in the rows and has to be changed there.
            if (replaced is null && !isNew)
                return false;
            bytes += BytesOf(key, held) - (replaced is null ? 0 : BytesOf(key, replaced));
            if (_bytes + bytes > config.MaxLockBytes)
                return false;
            locks[key] = held;
        }

        if (!quota.TryTake(bytes))
            return false;
        _bytes += bytes;
        _locks = locks.ToImmutable();
        return true;
    }

    private static long BytesOf(ByteString key, LockRecord held) => key.Length + held.MemoryBytes;

    /// <summary>Returns the keys whose locks the mutations replace or delete once they are applied.</summary>
    public IReadOnlyList<ByteString> ReplacedBy(IReadOnlyList<Request> mutations, ulong term)
    {
        var locks = In(term);
        return locks.IsEmpty ? [] : [.. mutations.Select(LockKey).OfType<ByteString>().Where(locks.ContainsKey)];

        static ByteString? LockKey(Request mutation) =>
            mutation switch
            {
                { Put: { } put } when put.Cf == _lockFamily => put.Key,
                { Delete: { } delete } when delete.Cf == _lockFamily => delete.Key,
                _ => null,
            };
    }

    public void Remove(IEnumerable<ByteString> keys, ulong term)
    {
        foreach (var key in keys)
        {
            if (!In(term).TryGetValue(key, out var held))
                continue;
            var bytes = BytesOf(key, held);
            _bytes -= bytes;
            quota.Release(bytes);
            _locks = _locks.Remove(key);
        }
    }

    /// <summary>Removes those of the locks that have not changed since they were taken from here.</summary>
    public void RemoveUnchanged(IEnumerable<KeyValuePair<ByteString, LockRecord>> locks, ulong term) =>
        Remove(Unchanged(locks, term).Select(l => l.Key), term);

    public void Clear(ulong term)
    {
        quota.Release(_bytes);
        _locks = _noLocks;
        _atLastCheck = _noLocks;
        _bytes = 0;
        _term = term;
    }

    /// <summary>Counts a tick.</summary>
    /// <returns>True if <see cref="TakeLongLived"/> is to be called.</returns>
    public bool Tick()
    {
        if (_locks.IsEmpty)
            return false;
        _ticksSinceCheck++;
        if (_ticksSinceCheck < config.LastingLockTicks)
            return false;
        _ticksSinceCheck = 0;
        return true;
    }

    /// <summary>Returns the locks that have not changed since the last call.</summary>
    public IReadOnlyList<KeyValuePair<ByteString, LockRecord>> TakeLongLived(ulong term)
    {
        var lasting = Unchanged(_atLastCheck, term).ToList();
        _atLastCheck = In(term);
        return lasting;
    }

    private IEnumerable<KeyValuePair<ByteString, LockRecord>> Unchanged(
        IEnumerable<KeyValuePair<ByteString, LockRecord>> locks,
        ulong term
    ) => locks.Where(l => In(term).TryGetValue(l.Key, out var now) && ReferenceEquals(now, l.Value));
}

/// <summary>Writes in-memory locks to the log. No client waits for it.</summary>
internal sealed class PersistLocksRequest(IReadOnlyList<KeyValuePair<ByteString, LockRecord>> locks)
    : RegionRequest(new Context(), TimeSpan.MaxValue)
{
    public IReadOnlyList<KeyValuePair<ByteString, LockRecord>> Locks => locks;

    public override void Fail(Error error) { }
}

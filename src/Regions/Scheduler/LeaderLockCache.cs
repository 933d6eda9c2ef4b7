using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Raft;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Scheduler;

/// <summary>
/// The locks in the region's rows that the leader has written in its current term. Most commits find their locks here,
/// without a read. Once the leader knows that the region has no other locks, all other keys are known to be unlocked.
/// </summary>
internal sealed class LeaderLockCache
{
    private const int MaxBytes = 2 << 20;

    private readonly Dictionary<ByteString, LockRecord> _locks = new(SeededHashComparer.Instance);
    private long _bytes;
    private bool _isComplete;

    /// <summary>False if there is nothing to <see cref="Clear"/>.</summary>
    public bool IsInUse => _isComplete || _locks.Count > 0;

    /// <summary>Discards all locks. From now on the region may have locks that are not known here.</summary>
    public void Clear()
    {
        _locks.Clear();
        _bytes = 0;
        _isComplete = false;
    }

    /// <summary>
    /// Records the locks that a step writes or deletes. The step is certain to be applied, and its keys are still
    /// latched.
    /// </summary>
    public void Record(LatchedDecision.Write written)
    {
        foreach (var key in written.Unlocked)
            Remove(key);
        foreach (var (key, held, _) in written.Locked)
        {
            Remove(key);
            _locks.Add(key, held);
            _bytes += key.Length + held.MemoryBytes;
            if (_bytes > MaxBytes)
            {
                Clear();
                return;
            }
        }
    }

    private void Remove(ByteString key)
    {
        if (_locks.Remove(key, out var held))
            _bytes -= key.Length + held.MemoryBytes;
    }

    /// <param name="inRows">
    /// The number of locks in the region's rows, including everything that was passed to <see cref="Record"/>; null if
    /// unknown.
    /// </param>
    public void Compare(int? inRows)
    {
        Invariant.Check(
            !_isComplete || inRows is null || inRows == _locks.Count,
            $"the region has {inRows} locks, but the leader knows {_locks.Count}"
        );
        _isComplete |= inRows == _locks.Count;
    }

    /// <param name="keys">Keys that the caller has latched, so that their locks don't change.</param>
    /// <returns>The locks on the keys; null if one of them is not known.</returns>
    public KnownLocks? Of(IReadOnlyList<ByteString> keys)
    {
        var locks = new LockRecord?[keys.Count];
        for (var i = 0; i < locks.Length; i++)
        {
            if (!_locks.TryGetValue(keys[i], out locks[i]) && !_isComplete)
                return null;
        }

        return new KnownLocks(keys, locks);
    }
}

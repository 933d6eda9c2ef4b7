using TiKvActors.Protocol.Keys;
using TiKvActors.Storage.Data;

namespace TiKvActors.Storage.Mvcc;

/// <summary>
/// Records the timestamps of the newest write records, of any kind, that the peers of a store have proposed. Keys are
/// hashed to a fixed number of slots, so the timestamp returned for a key may be too high, but never too low.
/// Thread-safe.
/// </summary>
internal sealed class WriteTimestampCache(int slots)
{
    private readonly ulong[] _newest = new ulong[slots];

    /// <param name="versioned">A key of the write CF.</param>
    public void Add(ReadOnlySpan<byte> versioned)
    {
        // In API mode V1 this column family may also contain raw keys.
        if (versioned.Length <= MvccKeys.TimestampBytes)
            return;
        ref var newest = ref SlotOf(MvccKeys.RegionKeyOf(versioned));
        var timestamp = MvccKeys.TimestampOf(versioned);
        for (var seen = Volatile.Read(ref newest); seen < timestamp; )
        {
            var before = seen;
            seen = Interlocked.CompareExchange(ref newest, timestamp, before);
            if (seen == before)
                return;
        }
    }

    internal ulong NewestOf(ReadOnlySpan<byte> key) => Volatile.Read(ref SlotOf(key));

    private ref ulong SlotOf(ReadOnlySpan<byte> key) => ref _newest[KeyFingerprint.Of(key) % (ulong)_newest.Length];
}

/// <summary>
/// Tells a region's leader whether a key has new write records, without a read from disk. The records that this leader
/// has proposed are in <paramref name="proposed"/>, where they are added before they can be applied. All others were
/// proposed before it was elected.
/// </summary>
/// <param name="highestTs">
/// An upper limit for the timestamps of the records from before the election. PD had issued them by then, except for
/// commit timestamps that had to be above a read whose timestamp was ahead of PD's.
/// </param>
internal sealed class RecentWriteFilter(WriteTimestampCache proposed, ulong highestTs)
{
    private ulong _highestStoredTs;
    private volatile bool _knowsStored;

    /// <summary>
    /// Raises the limit to the region's newest record, at the first call. A faulty client may have committed far ahead
    /// of PD. If it could commit the same transaction again, GC would delete the value that both records share.
    /// </summary>
    public void IncludeStored(IDataSnapshot snapshot, ulong regionId)
    {
        if (_knowsStored)
            return;
        _highestStoredTs = snapshot.ReadApplyState(regionId)?.MvccStats?.NewestTs ?? 0;
        _knowsStored = true;
    }

    /// <summary>Returns true if the key certainly has no write record at or above the timestamp.</summary>
    public bool HasNoneSince(ReadOnlySpan<byte> key, ulong timestamp) =>
        highestTs < timestamp && _highestStoredTs < timestamp && proposed.NewestOf(key) < timestamp;
}

using TiKvActors.Protocol.Keys;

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
    /// <summary>Returns true if the key certainly has no write record at or above the timestamp.</summary>
    public bool HasNoneSince(ReadOnlySpan<byte> key, ulong timestamp) =>
        highestTs < timestamp && proposed.NewestOf(key) < timestamp;
}

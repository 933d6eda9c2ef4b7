using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Storage.Data;

namespace TiKvActors.Storage.Mvcc;

/// <summary>
/// Searches for changes that invalidate a transaction's reads: a put or delete after startTs, or a lock that may become
/// one by commitTs. A change above commitTs counts, too: its one-phase commit may have come first, at a timestamp ahead
/// of PD's. All keys are region keys. Not thread-safe. Dispose it before its snapshot.
/// </summary>
/// <param name="cleared">The region's ranges without values; null if unknown.</param>
/// <param name="maxKeys">The number of keys in ranges after which the search stops.</param>
internal sealed class ReadConflictScanner(
    IDataSnapshot snapshot,
    ulong startTs,
    ulong commitTs,
    EmptyRangeCache? cleared,
    int maxKeys
) : IDisposable
{
    private readonly MvccReader _locks = new(snapshot);

    /// <summary>The cursor for single keys, which has no bounds.</summary>
    private IForwardCursor? _writes;
    private int _keysPassed;

    /// <summary>The first key that was not searched, because of <c>maxKeys</c>; null if none.</summary>
    public ByteString? StoppedAt { get; private set; }

    /// <returns>A conflict or a lock; null if the key is unchanged.</returns>
    public KeyError? InKey(ByteString key)
    {
        if (_locks.ReadLock(key.Span) is { } found && MayBecomeChange(found))
            return Locked(key, found);
        _writes ??= snapshot.OpenVersionCursor([], []);
        _writes.Seek(MvccKeys.Versioned(key.Span, ulong.MaxValue));
        return FindChange(_writes, key.Span);
    }

    /// <param name="end">The exclusive end; empty means no upper bound.</param>
    /// <returns>A conflict or a lock; null if the range is unchanged, up to <see cref="StoppedAt"/>.</returns>
    public KeyError? InRange(ByteString start, ByteString end)
    {
        if (FindChange(start, end) is { } conflict)
            return conflict;
        foreach (var (key, found) in _locks.ReadLocks(start, StoppedAt ?? end))
        {
            if (MayBecomeChange(found))
                return Locked(key, found);
        }

        return null;
    }

    public void Dispose()
    {
        _locks.Dispose();
        _writes?.Dispose();
    }

    private KeyError? FindChange(ByteString start, ByteString end)
    {
        using var writes = snapshot.OpenCursor(ColumnFamily.Write, start.Span, end.Span);
        writes.SeekToFirst();
        while (writes.Valid)
        {
            var key = MvccKeys.RegionKeyOf(writes.Key).ToArray();
            if (_keysPassed == maxKeys)
            {
                StoppedAt = UnsafeByteOperations.UnsafeWrap(key);
                return null;
            }

            _keysPassed++;
            var mayBeCleared = new WriteRef(writes.Key, writes.Value).Kind != WriteKind.Put;
            if (mayBeCleared && cleared?.FindEnd(key, startTs) is { } clearedEnd)
            {
                writes.Seek(clearedEnd);
                continue;
            }

            if (FindChange(writes, key) is { } conflict)
                return conflict;
            VersionSeeker.MoveToNextKey(writes, key);
        }

        return null;
    }

    /// <param name="writes">At the key's newest record, or after the key.</param>
    private KeyError? FindChange(IForwardCursor writes, ReadOnlySpan<byte> key)
    {
        for (; VersionSeeker.IsAt(writes, key) && MvccKeys.TimestampOf(writes.Key) > startTs; writes.Next())
        {
            var write = new WriteRef(writes.Key, writes.Value);
            if (write.Kind is not (WriteKind.Put or WriteKind.Delete))
                continue;
            if (IsPrewrittenByChecker(key))
                return null;
            var conflict = new WriteConflict
            {
                Key = UnsafeByteOperations.UnsafeWrap(Memcomparable.Decode(key)),
                StartTs = startTs,
                ConflictTs = write.StartTs,
                ConflictCommitTs = MvccKeys.TimestampOf(writes.Key),
            };
            return new KeyError { Conflict = conflict };
        }

        return null;
    }

    /// <summary>
    /// A prewritten key can have a newer version only if a pessimistic transaction has read that version, when it
    /// locked the key. A pessimistic lock alone proves nothing: it may be left from a call that has failed.
    /// </summary>
    private bool IsPrewrittenByChecker(ReadOnlySpan<byte> key) =>
        _locks.ReadLock(key) is { Kind: not LockKind.Pessimistic } found && found.StartTs == startTs;

    /// <summary>
    /// Pessimistic locks don't count. Their transactions choose a commit timestamp at or after their prewrite, and so
    /// above that of this search.
    /// </summary>
    private bool MayBecomeChange(LockRecord found) =>
        found.Kind is LockKind.Put or LockKind.Delete
        && found.StartTs != startTs
        && found.StartTs < commitTs
        && found.MinCommitTs <= commitTs;

    private static KeyError Locked(ByteString key, LockRecord found) => new() { Locked = found.ToLockInfo(key.Span) };
}

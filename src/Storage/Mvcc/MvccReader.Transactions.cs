using Google.Protobuf;
using TiKvActors.Storage.Data;

namespace TiKvActors.Storage.Mvcc;

/// <summary>The outcome of a transaction, as far as the records of one key show it.</summary>
internal enum TxnRecordStatus
{
    /// <summary>
    /// There is no record of the transaction. It may be undecided, it may not have written this key, or its rollback
    /// record was collapsed into a newer one.
    /// </summary>
    Unknown,
    Committed,
    RolledBack,
}

/// <param name="CommitTs">The commit timestamp, if the transaction is committed.</param>
/// <param name="Overlapped">
/// If the outcome is unknown: another transaction's record in the place where the rollback record would have to be
/// written.
/// </param>
/// <param name="NewerChangeTs">
/// The commit timestamp of the next put or delete after <paramref name="Overlapped"/>; 0 if none.
/// </param>
internal readonly record struct TxnCommitRecord(
    TxnRecordStatus Status,
    ulong CommitTs = 0,
    WriteRecord? Overlapped = null,
    ulong NewerChangeTs = 0
);

/// <summary>The reads that commands need in addition to snapshot reads.</summary>
internal sealed partial class MvccReader
{
    /// <summary>
    /// Finds the transaction's own record of the key. Goes from the newest record back to <paramref name="startTs"/>,
    /// because there are few.
    /// </summary>
    public TxnCommitRecord FindTransaction(ReadOnlySpan<byte> key, ulong startTs)
    {
        var newerChangeTs = 0ul;
        for (
            var found = SeekWrite(key, ulong.MaxValue);
            found is { CommitTs: var commitTs, Write: var write } && commitTs >= startTs;
            found = NextWrite(key)
        )
        {
            if (write.StartTs == startTs)
                return write.Kind == WriteKind.Rollback
                    ? new TxnCommitRecord(TxnRecordStatus.RolledBack)
                    : new TxnCommitRecord(TxnRecordStatus.Committed, commitTs);
            if (commitTs == startTs)
                return write.HasOverlappedRollback
                    ? new TxnCommitRecord(TxnRecordStatus.RolledBack)
                    : new TxnCommitRecord(TxnRecordStatus.Unknown, Overlapped: write, NewerChangeTs: newerChangeTs);
            if (write.ChangesData)
                newerChangeTs = commitTs;
        }
        return default;
    }

    /// <summary>
    /// Returns the put that is the key's value at <paramref name="maxCommitTs"/>; null if the key has no value at that
    /// timestamp.
    /// </summary>
    /// <param name="readTs">
    /// The timestamp of the read. The key must have no put or delete between <paramref name="maxCommitTs"/> and this
    /// timestamp.
    /// </param>
    public CommittedWrite? FindPut(ReadOnlySpan<byte> key, ulong maxCommitTs, ulong readTs)
    {
        var writes = Seek(key, maxCommitTs);
        return VersionSeeker.IsAt(writes, key) && VersionSeeker.MoveToPut(writes, key, readTs, out var put)
            ? new CommittedWrite(MvccKeys.TimestampOf(writes.Key), put.ToRecord())
            : null;
    }

    /// <summary>
    /// Returns the hint for a new record that is written after <paramref name="newest"/>, the key's newest record.
    /// </summary>
    public LastChange LastChangeAfter(ReadOnlySpan<byte> key, CommittedWrite newest)
    {
        CommittedWrite? found = newest;
        for (var versions = 1ul; found is not null; versions++)
        {
            var (commitTs, write) = found.Value;
            if (write.ChangesData)
                return new LastChange(commitTs, versions);
            if (write.LastChange is { IsKnown: true } last)
                return last.Exists ? new LastChange(last.CommitTs, last.Versions + versions) : LastChange.None;
            found = versions == 1 ? SeekWrite(key, commitTs - 1) : NextWrite(key);
        }
        return LastChange.None;
    }

    /// <summary>
    /// Returns whether any key from <paramref name="first"/> to <paramref name="last"/> has a record of any kind.
    /// </summary>
    public bool AnyWrites(ReadOnlySpan<byte> first, ReadOnlySpan<byte> last)
    {
        using var writes = snapshot.OpenCursor(ColumnFamily.Write, first, AfterVersionsOf(last));
        writes.SeekToFirst();
        return writes.Valid;
    }

    /// <summary>
    /// Lets the record cache keep the value of the key's next commit. That costs a seek, but only if the cache lacks
    /// the key and has room for it.
    /// </summary>
    public void CacheNextCommit(ReadOnlySpan<byte> key, int valueBytes)
    {
        if (!snapshot.HasRoomInCache(key, valueBytes))
            return;
        var writes = Seek(key, ulong.MaxValue);
        snapshot.CacheNextCommit(key, writes.Valid ? MvccKeys.TimestampOf(writes.Key) : 0);
    }

    /// <summary>
    /// Finds keys in [start, end) with garbage: records that no reader at or above the safe point sees.
    /// </summary>
    /// <param name="limit">
    /// Stops when the found keys have this many records in total. The last key may have more.
    /// </param>
    /// <param name="remaining">
    /// The records of these and other keys that become garbage when the safe point rises.
    /// </param>
    /// <inheritdoc cref="FindKeys"/>
    public (List<ByteString> Keys, ByteString? Last) FindGarbage(
        ByteString start,
        ByteString end,
        ulong safePoint,
        int limit,
        int maxSteps,
        out ulong remaining
    )
    {
        var later = 0ul;
        var found = FindKeys(start, end, CountGarbage, limit, maxSteps);
        remaining = later;
        return found;

        int CountGarbage(IRangeCursor cursor, byte[] key)
        {
            var records = 0;
            if (!HasGarbage(cursor, key, safePoint, ref later))
                return records;
            for (; records < limit && VersionSeeker.IsAt(cursor, key); records++)
                cursor.Next();
            return records;
        }
    }

    /// <summary>
    /// Finds keys in [start, end) whose newest record has a timestamp between the two given ones, both exclusive.
    /// </summary>
    /// <inheritdoc cref="FindKeys"/>
    public (List<ByteString> Keys, ByteString? Last) FindChanged(
        ByteString start,
        ByteString end,
        ulong sinceTs,
        ulong untilTs,
        int limit,
        int maxSteps
    )
    {
        return FindKeys(start, end, CountBetween, limit, maxSteps);

        int CountBetween(IRangeCursor cursor, byte[] key)
        {
            var newest = MvccKeys.TimestampOf(cursor.Key);
            return newest > sinceTs && newest < untilTs ? 1 : 0;
        }
    }

    /// <summary>Finds the first key in [start, end) that has a record below a timestamp.</summary>
    /// <inheritdoc cref="FindKeys"/>
    public (List<ByteString> Keys, ByteString? Last) FindWrittenBefore(
        ByteString start,
        ByteString end,
        ulong timestamp,
        int maxSteps
    )
    {
        return FindKeys(start, end, CountOlder, limit: 1, maxSteps);

        int CountOlder(IRangeCursor cursor, byte[] key)
        {
            for (; VersionSeeker.IsAt(cursor, key); cursor.Next())
            {
                if (MvccKeys.TimestampOf(cursor.Key) < timestamp)
                    return 1;
            }

            return 0;
        }
    }

    /// <param name="count">
    /// Returns how much a key adds to the total that is limited; 0 if the key is not wanted. May move the cursor, at
    /// most to the next key.
    /// </param>
    /// <param name="maxSteps">The maximum number of keys to look at.</param>
    /// <returns>
    /// The keys found, and the last key that was looked at; null instead of the latter if the end of the range was
    /// reached.
    /// </returns>
    private (List<ByteString> Keys, ByteString? Last) FindKeys(
        ByteString start,
        ByteString end,
        Func<IRangeCursor, byte[], int> count,
        int limit,
        int maxSteps
    )
    {
        var keys = new List<ByteString>();
        using var cursor = snapshot.OpenCursor(ColumnFamily.Write, start.Span, end.Span, fillCache: false);
        cursor.SeekToFirst();
        var total = 0;
        for (var looks = 1; cursor.Valid; looks++)
        {
            var key = MvccKeys.RegionKeyOf(cursor.Key).ToArray();
            var added = count(cursor, key);
            if (added > 0)
                keys.Add(UnsafeByteOperations.UnsafeWrap(key));
            total += added;
            if (total >= limit || looks == maxSteps)
                return (keys, UnsafeByteOperations.UnsafeWrap(key));
            VersionSeeker.MoveToNextKey(cursor, key);
        }
        return (keys, null);
    }

    /// <summary>
    /// Returns whether the key has garbage. Leaves the cursor on one of the key's records, or after them.
    /// </summary>
    private static bool HasGarbage(IRangeCursor cursor, byte[] key, ulong safePoint, ref ulong remaining)
    {
        if (MvccKeys.TimestampOf(cursor.Key) > safePoint)
        {
            // A single put is the key's value. Any other record either hides older ones or changes no data, so it
            // becomes garbage later.
            if (Current(cursor, key) is not { Write.Kind: WriteKind.Put })
                remaining++;
            do
            {
                cursor.Next();
                if (!VersionSeeker.IsAt(cursor, key))
                    return false;
                remaining++;
            } while (MvccKeys.TimestampOf(cursor.Key) > safePoint);
        }
        if (Current(cursor, key) is not (var commitTs, var write))
            return false;
        // The record exactly at the safe point is kept for now: it may be the rollback of a transaction that could
        // otherwise still write.
        if (commitTs == safePoint && write.Kind != WriteKind.Put)
            remaining++;
        if (write.Kind != WriteKind.Put || !write.IsNewestFor(safePoint))
            return true;
        cursor.Next();
        return VersionSeeker.IsAt(cursor, key);
    }

    /// <summary>
    /// Returns the next older record of the key, after the one that this method or <see cref="SeekWrite"/> returned
    /// last.
    /// </summary>
    public CommittedWrite? NextWrite(ReadOnlySpan<byte> key)
    {
        _writes!.Next();
        return Current(_writes, key);
    }

    private static CommittedWrite? Current(IForwardCursor writes, ReadOnlySpan<byte> key) =>
        VersionSeeker.IsAt(writes, key)
            ? new CommittedWrite(MvccKeys.TimestampOf(writes.Key), WriteRecord.Decode(writes.Key, writes.Value))
            : null;
}

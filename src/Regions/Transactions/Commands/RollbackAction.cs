using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Commands;

/// <summary>
/// Rolls back one key. This leaves a rollback record at the start timestamp, which makes a late prewrite of the
/// transaction fail. An optimistic prewrite also fails on any newer record, so a newer rollback record replaces
/// ("collapses") an older one. Protected rollback records are never replaced: those of primary keys, and of keys that
/// decide an async commit.
/// </summary>
internal static class RollbackAction
{
    /// <summary>Rolls back a key, whether the transaction has a lock on it or not.</summary>
    /// <param name="isProtected">Whether to protect the rollback record of a key without a lock.</param>
    public static TxnCommitRecord RollBackAny(
        MvccReader reader,
        TxnWriteBatch writes,
        ByteString key,
        ulong startTs,
        bool isProtected
    )
    {
        var found = reader.ReadLock(key.Span);
        return found?.StartTs == startTs
            ? RollBack(reader, writes, key, found)
            : RollBackUnlocked(reader, writes, key, startTs, found, isProtected);
    }

    /// <param name="found">The transaction's lock on the key.</param>
    /// <returns>
    /// What was known of the transaction before. If it was already decided, only the lock is removed.
    /// </returns>
    public static TxnCommitRecord RollBack(MvccReader reader, TxnWriteBatch writes, ByteString key, LockRecord found)
    {
        var record = reader.FindTransaction(key.Span, found.StartTs);
        writes.DeleteLock(key);
        if (record.Status != TxnRecordStatus.Unknown)
            return record;
        if (found is { Kind: LockKind.Put, ShortValue: null })
            writes.DeleteValue(key, found.StartTs);
        PutRecord(reader, writes, key, found.StartTs, record, isProtected: IsPrimary(key, found));
        return record;
    }

    /// <summary>
    /// Rolls back a key on which the transaction has no lock, or only a pessimistic one that the caller removes.
    /// </summary>
    /// <param name="other">Another transaction's lock on the key.</param>
    public static TxnCommitRecord RollBackUnlocked(
        MvccReader reader,
        TxnWriteBatch writes,
        ByteString key,
        ulong startTs,
        LockRecord? other,
        bool isProtected
    )
    {
        var record = reader.FindTransaction(key.Span, startTs);
        if (record.Status != TxnRecordStatus.Unknown)
            return record;
        // An async commit may get this start timestamp as its commit timestamp. Its write record would then replace the
        // rollback record, so its lock has to remember the rollback.
        if (
            isProtected
            && record.Overlapped is null
            && other is { UseAsyncCommit: true }
            && startTs >= other.MinCommitTs
        )
            writes.PutLock(key, other with { RollbackTs = [.. other.RollbackTs, startTs] });
        // The prewrite may still arrive, and doesn't conflict with a commit at its own start timestamp.
        PutRecord(reader, writes, key, startTs, record, isProtected || record.Overlapped is not null);
        return record;
    }

    public static bool IsPrimary(ByteString key, LockRecord found) =>
        key.Length == Memcomparable.EncodedLength(found.Primary.Length)
        && key.Equals(RegionKeys.FromTxnKey(found.Primary));

    private static void PutRecord(
        MvccReader reader,
        TxnWriteBatch writes,
        ByteString key,
        ulong startTs,
        TxnCommitRecord record,
        bool isProtected
    )
    {
        if (record.Overlapped is null)
            writes.PutWrite(key, startTs, WriteRecord.Rollback(startTs, isProtected));
        else if (isProtected)
            writes.PutWrite(
                key,
                startTs,
                record.Overlapped with
                {
                    HasOverlappedRollback = true,
                    GcFence = record.NewerChangeTs,
                }
            );
        if (reader.SeekWrite(key.Span, startTs) is (var commitTs, { Kind: WriteKind.Rollback, IsProtected: false }))
            writes.DeleteWrite(key, commitTs);
    }
}

using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Commands;

/// <summary>Commits one key: its lock becomes a write record.</summary>
internal static class CommitAction
{
    /// <param name="isDecided">The transaction is known to be committed at this timestamp. The lock's minimal commit
    /// timestamp is ignored then: otherwise the lock would stay forever.</param>
    /// <returns>Null if the key is committed, by this call or an earlier one.</returns>
    public static KeyError? Commit(
        MvccReader reader,
        TxnWriteBatch writes,
        ByteString key,
        ulong startTs,
        ulong commitTs,
        bool isDecided = false
    )
    {
        var found = reader.ReadLock(key.Span);
        if (found is null || found.StartTs != startTs)
        {
            return reader.FindTransaction(key.Span, startTs).Status == TxnRecordStatus.Committed
                ? null
                : KeyErrors.TxnLockNotFound(key, startTs, commitTs);
        }

        if (commitTs < found.MinCommitTs && !isDecided)
            return KeyErrors.CommitTsExpired(key, found, commitTs);
        // A pessimistic lock that was never prewritten is left from a statement that was retried: the transaction
        // changed nothing here.
        if (found.Kind != LockKind.Pessimistic)
            writes.PutWrite(key, commitTs, RecordOf(found, commitTs));
        writes.DeleteLock(key);
        return null;
    }

    public static WriteRecord RecordOf(LockRecord prewritten, ulong commitTs) =>
        new()
        {
            Kind = prewritten.Kind switch
            {
                LockKind.Put => WriteKind.Put,
                LockKind.Delete => WriteKind.Delete,
                LockKind.Lock => WriteKind.Lock,
                _ => throw new ArgumentException(
                    $"a lock of kind {prewritten.Kind} cannot be committed",
                    nameof(prewritten)
                ),
            },
            StartTs = prewritten.StartTs,
            ShortValue = prewritten.ShortValue,
            HasOverlappedRollback = prewritten.RollbackTs.Count > 0 && prewritten.RollbackTs.Contains(commitTs),
            LastChange = prewritten.LastChange,
            TxnSource = prewritten.TxnSource,
        };
}

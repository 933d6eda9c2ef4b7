using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Mvcc;
using Action = TiKvActors.Protocol.Kvrpcpb.Action;

namespace TiKvActors.Regions.Transactions.Commands;

/// <summary>
/// Returns the status of a transaction, for a client that has encountered one of its locks. The transaction's primary
/// key decides: it is committed, rolled back, or alive. A transaction that is alive has to commit above the reader's
/// timestamp from then on; one whose lock has expired is rolled back here. Compare TiKV's
/// src/storage/txn/commands/check_txn_status.rs.
/// </summary>
internal sealed class CheckTxnStatus(CheckTxnStatusRequest request) : TxnCommand
{
    public override IReadOnlyList<ByteString> Keys { get; } = [RegionKeys.FromTxnKey(request.PrimaryKey)];

    /// <summary>
    /// Covers the rollback that may be left at the transaction's start, and the caller, which goes on to read at its
    /// own timestamp (2^64-1 represents the latest version). CurrentTs doesn't count: it may be an estimate, good
    /// enough only for the age of a lock. If commits had to be above it, they could be above everything that PD has
    /// issued, and the next snapshots would miss them.
    /// </summary>
    public override ulong ReadTs =>
        Math.Max(request.LockTs, request.CallerStartTs == ulong.MaxValue ? 0 : request.CallerStartTs);

    private ByteString Key => Keys[0];

    public override TxnDecision Decide(MvccReader reader, Region region)
    {
        var writes = new TxnWriteBatch();
        var found = reader.ReadLock(Key.Span);
        var response =
            found?.StartTs == request.LockTs
                ? DecideLocked(reader, writes, found)
                : DecideMissing(reader, writes, found);
        return new TxnDecision.Respond(response, writes);
    }

    private CheckTxnStatusResponse DecideLocked(MvccReader reader, TxnWriteBatch writes, LockRecord found)
    {
        if (request.VerifyIsPrimary && !RollbackAction.IsPrimary(Key, found))
            return DecideMismatch(reader, writes, found);
        // An async commit is decided by all its locks, not by the age of the primary's.
        if (found.UseAsyncCommit && !request.ForceSyncCommit)
            return StillLocked(found, isPushed: false);
        if (
            found.IsLockedWithConflict
            && reader.FindTransaction(Key.Span, found.StartTs) is { Status: not TxnRecordStatus.Unknown } record
        )
        {
            // The lock was set by a request that arrived after the end of the transaction.
            writes.DeleteLock(Key);
            return Decided(record);
        }

        if (LockExpiry.IsExpired(found, request.CurrentTs))
            return Expire(reader, writes, found);
        return PushMinCommitTs(writes, found);
    }

    /// <summary>A pessimistic transaction can change its primary as long as it prewrites nothing.</summary>
    private CheckTxnStatusResponse DecideMismatch(MvccReader reader, TxnWriteBatch writes, LockRecord found)
    {
        if (request.ResolvingPessimisticLock || found.Kind != LockKind.Pessimistic)
            return new CheckTxnStatusResponse { Error = KeyErrors.PrimaryMismatch(Key, found) };
        // The caller has encountered a prewritten lock, so this key is the final primary. The pessimistic lock on it
        // names an earlier one: it is a leftover.
        var response = DecideMissing(reader, writes, other: null);
        if (response.Error is null)
            writes.DeleteLock(Key);
        return response;
    }

    private CheckTxnStatusResponse Expire(MvccReader reader, TxnWriteBatch writes, LockRecord found)
    {
        if (found.Kind == LockKind.Pessimistic && request.ResolvingPessimisticLock)
        {
            // Leave no rollback record: the transaction may continue with another primary.
            writes.DeleteLock(Key);
            return new CheckTxnStatusResponse { Action = Action.TtlexpirePessimisticRollback };
        }

        var record = RollbackAction.RollBack(reader, writes, Key, found);
        return record.Status == TxnRecordStatus.Committed
            ? Decided(record)
            : new CheckTxnStatusResponse { Action = Action.TtlexpireRollback };
    }

    private CheckTxnStatusResponse PushMinCommitTs(TxnWriteBatch writes, LockRecord found)
    {
        var caller = request.CallerStartTs;
        // A read of the latest version bypasses a primary lock anyway.
        if (caller == ulong.MaxValue)
            return StillLocked(found, isPushed: true);
        // 0 marks a transaction whose min_commit_ts must not be pushed, or whose old client doesn't know the error that
        // a push causes.
        if (found.MinCommitTs != 0 && !found.RefusesPushes && caller >= found.MinCommitTs)
        {
            found = found with { MinCommitTs = caller + 1 };
            writes.PutLock(Key, found);
        }

        return StillLocked(found, isPushed: caller != 0 && found.MinCommitTs > caller);
    }

    private CheckTxnStatusResponse DecideMissing(MvccReader reader, TxnWriteBatch writes, LockRecord? other)
    {
        if (!request.RollbackIfNotExist || request.ResolvingPessimisticLock)
        {
            var known = reader.FindTransaction(Key.Span, request.LockTs);
            if (known.Status != TxnRecordStatus.Unknown)
                return Decided(known);
            return request.RollbackIfNotExist
                ? new CheckTxnStatusResponse { Action = Action.LockNotExistDoNothing }
                : new CheckTxnStatusResponse { Error = KeyErrors.TxnNotFound(Key, request.LockTs) };
        }

        var record = RollbackAction.RollBackUnlocked(reader, writes, Key, request.LockTs, other, isProtected: true);
        return record.Status == TxnRecordStatus.Unknown
            ? new CheckTxnStatusResponse { Action = Action.LockNotExistRollback }
            : Decided(record);
    }

    /// <summary>Reports a decided transaction: a commit timestamp of 0 means that it was rolled back.</summary>
    private static CheckTxnStatusResponse Decided(TxnCommitRecord record) => new() { CommitVersion = record.CommitTs };

    private static CheckTxnStatusResponse StillLocked(LockRecord found, bool isPushed) =>
        new()
        {
            // A TTL of 0 would mean that the transaction is over.
            LockTtl = Math.Max(1, found.TtlMs),
            Action = isPushed ? Action.MinCommitTspushed : Action.NoAction,
            LockInfo = new(found.ToLockInfo(found.Primary)) { Secondaries = { found.Secondaries } },
        };
}

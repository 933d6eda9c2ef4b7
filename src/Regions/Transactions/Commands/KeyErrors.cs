using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Storage.Mvcc;
using Reason = TiKvActors.Protocol.Kvrpcpb.WriteConflict.Types.Reason;

namespace TiKvActors.Regions.Transactions.Commands;

/// <summary>
/// Creates the errors that a command reports for a key. The methods take region keys; the errors name user keys.
/// </summary>
internal static class KeyErrors
{
    /// <summary>
    /// A refusal names no more locks once they have this size. The client finds the others when it retries.
    /// </summary>
    public const int MaxLockedBytes = 64 << 10;

    public static KeyError Locked(ByteString key, LockRecord found) => new() { Locked = found.ToLockInfo(key.Span) };

    /// <param name="found">The record that is too new.</param>
    /// <param name="primary">The primary key of the transaction that is refused.</param>
    public static KeyError Conflict(
        ByteString key,
        ulong startTs,
        CommittedWrite found,
        ByteString primary,
        Reason reason
    )
    {
        var userKey = RegionKeys.ToTxnKey(key);
        return new KeyError
        {
            Conflict = new WriteConflict
            {
                StartTs = startTs,
                ConflictTs = found.Write.StartTs,
                ConflictCommitTs = found.CommitTs,
                Key = userKey,
                Primary = primary,
                Reason = reason,
            },
            Retryable =
                $"write conflict ({reason}) on key {KeyText.Brief(userKey.Span)}: transaction {startTs} found a record "
                + $"of transaction {found.Write.StartTs} at timestamp {found.CommitTs}",
        };
    }

    /// <summary>Tells a request that has waited for a lock that the lock is gone.</summary>
    /// <param name="commitTs">
    /// The commit timestamp of the transaction that held the lock; 0 if it wrote nothing.
    /// </param>
    public static KeyError Released(ByteString key, ulong startTs, ulong holderTs, ulong commitTs, ByteString primary)
    {
        var userKey = RegionKeys.ToTxnKey(key);
        return new KeyError
        {
            Conflict = new WriteConflict
            {
                StartTs = startTs,
                ConflictTs = holderTs,
                ConflictCommitTs = commitTs,
                Key = userKey,
                Primary = primary,
                Reason = Reason.PessimisticRetry,
            },
            Retryable =
                $"write conflict ({Reason.PessimisticRetry}) on key {KeyText.Brief(userKey.Span)}: transaction "
                + $"{holderTs} has released the lock, so transaction {startTs} must try again to lock the key",
        };
    }

    public static KeyError AlreadyExists(ByteString key) =>
        new() { AlreadyExist = new AlreadyExist { Key = RegionKeys.ToTxnKey(key) } };

    public static KeyError TxnLockNotFound(ByteString key, ulong startTs, ulong commitTs)
    {
        var userKey = RegionKeys.ToTxnKey(key);
        return new KeyError
        {
            TxnLockNotFound = new TxnLockNotFound { Key = userKey },
            Retryable =
                $"transaction {startTs} has no lock on key {KeyText.Brief(userKey.Span)} that could be committed at "
                + $"{commitTs}: it was rolled back",
        };
    }

    public static KeyError TxnNotFound(ByteString key, ulong startTs) =>
        new()
        {
            TxnNotFound = new TxnNotFound { StartTs = startTs, PrimaryKey = RegionKeys.ToTxnKey(key) },
        };

    public static KeyError CommitTsExpired(ByteString key, LockRecord found, ulong commitTs) =>
        new()
        {
            CommitTsExpired = new CommitTsExpired
            {
                StartTs = found.StartTs,
                AttemptedCommitTs = commitTs,
                Key = RegionKeys.ToTxnKey(key),
                MinCommitTs = found.MinCommitTs,
            },
        };

    /// <param name="existing">The key's last put or delete; null if none.</param>
    public static KeyError AssertionFailed(
        ByteString key,
        ulong startTs,
        Assertion assertion,
        CommittedWrite? existing
    ) =>
        new()
        {
            AssertionFailed = new AssertionFailed
            {
                StartTs = startTs,
                Key = RegionKeys.ToTxnKey(key),
                Assertion = assertion,
                ExistingStartTs = existing?.Write.StartTs ?? 0,
                ExistingCommitTs = existing?.CommitTs ?? 0,
            },
        };

    public static KeyError PrimaryMismatch(ByteString key, LockRecord found) =>
        new() { PrimaryMismatch = new PrimaryMismatch { LockInfo = found.ToLockInfo(key.Span) } };

    public static KeyError AlreadyCommitted(ByteString key, ulong startTs, TxnCommitRecord record) =>
        Abort(key, startTs, $"already committed at {record.CommitTs}");

    public static KeyError BelowSafePoint(ulong startTs, ulong safePoint) =>
        new() { Abort = Protocol.Errors.BelowSafePointError.Describe(startTs, safePoint) };

    /// <summary>An error that a client can only report, not handle.</summary>
    /// <param name="reason">Follows the key in the message.</param>
    public static KeyError Abort(ByteString key, ulong startTs, string reason) =>
        new() { Abort = $"transaction {startTs}, key {KeyText.Brief(RegionKeys.ToTxnKey(key).Span)}: {reason}" };
}

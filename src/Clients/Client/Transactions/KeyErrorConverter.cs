using Google.Protobuf;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transactions;

internal static class KeyErrorConverter
{
    private const string RolledBack =
        "the transaction was rolled back, because its locks had expired or a client has asked for its outcome: "
        + "run it again";

    /// <returns>The locks among the errors; empty if none.</returns>
    /// <exception cref="TikvException">One of the errors is not a lock.</exception>
    public static List<LockInfo> LocksIn(IEnumerable<KeyError?> errors, Call call, KeySpace keys)
    {
        var locks = new List<LockInfo>();
        foreach (var error in errors)
        {
            if (error?.Locked is { } locked)
                locks.Add(locked);
            else if (error is not null)
                throw ToException(error, call, keys);
        }
        return locks;
    }

    public static Exception ToException(KeyError error, Call call, KeySpace keys) =>
        error switch
        {
            { Conflict: { } conflict } => new WriteConflictException(
                conflict.Reason == WriteConflict.Types.Reason.SelfRolledBack
                    ? RolledBack
                    : $"another transaction wrote key {Text(conflict.Key, keys)} after this one began at "
                        + $"{conflict.StartTs}: run this one again",
                UserKey(conflict.Key, keys),
                conflict.ConflictCommitTs
            ),
            { AlreadyExist.Key: var key } => Exists(key, keys),
            // The only assertion that this client makes is that a key is absent.
            { AssertionFailed.Key: var key } => Exists(key, keys),
            { HasFailedCondition: true } => new ConditionFailedException(error.FailedCondition),
            { Deadlock: { } deadlock } => new TxnRetryableException(Describe(deadlock, keys)),
            { TxnLockNotFound: not null } or { TxnNotFound: not null } => new TxnRetryableException(RolledBack),
            _ when IsLostLock(error.Abort) => new TxnRetryableException(
                "a lock of the transaction has expired, and another client removed it: run the transaction again"
            ),
            _ when BelowSafePointError.Is(error.Abort) => new SnapshotTooOldException(
                $"the snapshot is too old ({error.Abort}): start again with a new one"
            ),
            { Retryable.Length: > 0 } => new TxnRetryableException(
                $"the store could not execute the request ({error.Retryable}): run the transaction again"
            ),
            _ => call.Refused(error.Abort.Length > 0 ? error.Abort : error.ToString()),
        };

    /// <summary>Returns the conflict of a commit that must not wait for a lock.</summary>
    public static WriteConflictException ConflictWithLock(LockInfo held, KeySpace keys)
    {
        var reason =
            held.LockType == Op.PessimisticLock
                ? "is pessimistic: run this one again, or make it pessimistic so that it queues for the key"
                : "began after this one: run this one again";
        return new($"{Describe(held, keys)}, which {reason}", UserKey(held.Key, keys), conflictTimestamp: 0);
    }

    public static KeyExistsException Exists(ByteString key, KeySpace keys) =>
        new(
            $"key {Text(key, keys)} already exists: use put to overwrite it, or insert another key",
            UserKey(key, keys)
        );

    public static string Describe(LockInfo held, KeySpace keys) =>
        $"key {Text(held.Key, keys)} is locked by transaction {held.LockVersion}";

    private static string Describe(Deadlock deadlock, KeySpace keys)
    {
        var cycle = deadlock.WaitChain.Select(wait =>
            $"; {wait.Txn} waits for {wait.WaitForTxn} on key {Text(wait.Key, keys)}"
        );
        return $"deadlock: key {Text(deadlock.LockKey, keys)} is locked by transaction {deadlock.LockTs}, "
            + "which waits for this one: run this one again, and lock keys in the same order everywhere"
            + string.Concat(cycle);
    }

    private static bool IsLostLock(string abort) =>
        abort.Contains(ErrorTexts.PessimisticLockNotFound, StringComparison.Ordinal)
        || abort.Contains(ErrorTexts.PessimisticLockRolledBack, StringComparison.Ordinal);

    private static string Text(ByteString requestKey, KeySpace keys) => KeyText.Brief(UserKey(requestKey, keys));

    private static byte[] UserKey(ByteString requestKey, KeySpace keys) =>
        keys.Contains(requestKey) ? keys.ToUserKey(requestKey).ToArray() : requestKey.ToByteArray();
}

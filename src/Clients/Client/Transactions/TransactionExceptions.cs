namespace TiKvActors.Client;

/// <summary>
/// The transaction had no effect and never will. Run it again from the beginning, including its reads;
/// <see cref="ITransactionClient.RunAsync"/> does that.
/// </summary>
public abstract class TxnRetryableException(string message) : TikvException(message);

/// <summary>Another transaction wrote a key after this transaction's snapshot.</summary>
/// <param name="key">The key.</param>
/// <param name="conflictTimestamp">The commit timestamp of the other write; 0 if the store did not report it.</param>
public sealed class WriteConflictException(string message, byte[] key, ulong conflictTimestamp)
    : TxnRetryableException(message)
{
    /// <summary>The key over which the transactions conflict.</summary>
    public byte[] Key { get; } = key;

    /// <summary>The commit timestamp of the other write; 0 if the store did not report it.</summary>
    public ulong ConflictTimestamp { get; } = conflictTimestamp;
}

/// <summary>
/// Several transactions waited for each other, and this one was ended to resolve the deadlock. To avoid deadlocks, lock
/// keys in the same order everywhere.
/// </summary>
/// <param name="cycle">
/// Which transaction waited for which one, beginning with this transaction; empty if the store did not report it.
/// </param>
public sealed class DeadlockException(string message, IReadOnlyList<LockWait> cycle) : TxnRetryableException(message)
{
    /// <summary>
    /// The transactions that waited for each other, beginning with this one; empty if the store did not report them.
    /// </summary>
    public IReadOnlyList<LockWait> Cycle { get; } = cycle;
}

/// <summary>A transaction that waits for a lock of another one.</summary>
/// <param name="Transaction">The start timestamp of the waiting transaction.</param>
/// <param name="WaitsFor">The start timestamp of the transaction that holds the lock.</param>
/// <param name="Key">The locked key.</param>
public sealed record LockWait(ulong Transaction, ulong WaitsFor, byte[] Key);

/// <summary>Another client rolled the transaction back, because its locks had expired.</summary>
public sealed class TxnAbortedException(string message) : TxnRetryableException(message);

/// <summary>The transaction has missed the deadline of <see cref="ITransaction.CommitBeforeAsync"/>.</summary>
public sealed class CommitTooLateException(string message) : TxnRetryableException(message);

/// <summary>
/// The transaction may have committed: all of its writes have happened, or none. Don't run it again before
/// <see cref="TikvExtensions.FindOutcomeAsync"/> has told which.
/// </summary>
public sealed class CommitUndeterminedException(
    string message,
    ulong startTimestamp,
    byte[] primaryKey,
    Exception? inner = null
) : UndeterminedException(message, inner)
{
    /// <summary>The start timestamp, which identifies the transaction.</summary>
    public ulong StartTimestamp { get; } = startTimestamp;

    /// <summary>The key whose record decides whether the transaction is committed.</summary>
    public byte[] PrimaryKey { get; } = primaryKey;
}

/// <summary>
/// The snapshot is older than the cluster's safe point, so versions that it needs may have been removed. Nothing was
/// written. Begin again with a new snapshot. To keep old versions for longer, increase <c>tikv.gc.life-time</c> or set
/// a barrier (<see cref="Admin.GcApi.SetBarrierAsync"/>).
/// </summary>
public sealed class SnapshotTooOldException(string message) : TikvException(message);

/// <summary>
/// An inserted key already exists. If the commit throws this, nothing of the transaction was written.
/// </summary>
public sealed class KeyExistsException(string message, byte[] key) : TikvException(message)
{
    /// <summary>The key that exists.</summary>
    public byte[] Key { get; } = key;
}

/// <summary>
/// The transaction has more keys or bytes than one transaction may write. Nothing was written. Split it into several
/// transactions.
/// </summary>
public sealed class TxnTooLargeException(string message) : TikvException(message);

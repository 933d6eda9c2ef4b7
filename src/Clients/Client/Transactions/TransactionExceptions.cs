namespace TiKvActors.Client;

/// <summary>
/// The transaction had no effect and never will: it met a conflict or a deadlock, or its locks expired. Run it again
/// from the beginning, including its reads; <see cref="ITransactionClient.RunAsync"/> does that.
/// </summary>
public class TxnRetryableException(string message) : TikvException(message);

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

/// <summary>The transaction has missed the deadline of <see cref="ITransaction.CommitBeforeAsync"/>.</summary>
public sealed class CommitTooLateException(string message) : TxnRetryableException(message);

/// <summary>
/// The transaction may have committed: all its writes have happened, or none. Don't run it again before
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
/// written. Start over with a new snapshot. To keep old versions for longer, increase <c>tikv.gc.life-time</c> or set a
/// barrier (<see cref="Admin.GcApi.SetBarrierAsync"/>).
/// </summary>
public sealed class SnapshotTooOldException(string message) : TikvException(message);

/// <summary>
/// An inserted key already exists. If the commit throws this, nothing of the transaction was written.
/// </summary>
public class KeyExistsException(string message, byte[] key) : TikvException(message)
{
    /// <summary>The key that exists.</summary>
    public byte[] Key { get; } = key;
}

/// <summary>
/// The transaction has more keys or bytes than one transaction may write. Nothing was written. Split it into several
/// transactions.
/// </summary>
public sealed class TxnTooLargeException(string message) : TikvException(message);

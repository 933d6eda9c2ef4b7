namespace TiKvActors.Client;

/// <summary>
/// A transaction with snapshot isolation. It reads its own writes and a snapshot, and writes everything or nothing. It fails with a
/// conflict if another transaction has, since the snapshot, written a key that this one writes or locks. Not thread-safe: make one call at
/// a time. Disposing of the transaction without a commit rolls it back.
/// <para>
/// Its reads return a key as the transaction has written or locked it, and any other key from its snapshot. They fail like those of an
/// <see cref="ISnapshot"/>. A scan may miss the writes that the transaction makes while the scan runs.
/// </para>
/// </summary>
public interface ITransaction : IKeyReader, IAsyncDisposable, IDisposable
{
    /// <summary>
    /// The timestamp of the snapshot. It also identifies the transaction, for example in errors of other transactions. In
    /// <see cref="ITransactionClient.RunAsync{T}"/>, it is 0 until the transaction's first read.
    /// </summary>
    ulong StartTimestamp { get; }

    /// <summary>The commit timestamp. Null until the transaction is committed, and if it wrote nothing.</summary>
    ulong? CommitTimestamp { get; }

    /// <summary>
    /// The first key that the transaction has written or locked; null if there is none. The record of this key decides whether the
    /// transaction is committed (<see cref="ITransactionClient.FindOutcomeAsync"/>).
    /// </summary>
    byte[]? PrimaryKey { get; }

    /// <summary>True until the transaction is committed or rolled back.</summary>
    bool IsOpen { get; }

    /// <summary>Writes a key, whether it exists or not.</summary>
    /// <exception cref="InvalidRequestException">The key or the entry exceeds its limit.</exception>
    /// <exception cref="TxnTooLargeException">The transaction would exceed the limits in <see cref="TikvClientOptions"/>.</exception>
    /// <exception cref="TxnRetryableException">
    /// Only in pessimistic transactions: the key cannot be locked, and the transaction is rolled back.
    /// </exception>
    Task PutAsync(TikvBytes key, TikvBytes value, CancellationToken cancellationToken = default);

    /// <summary>Deletes a key. An absent key is not an error.</summary>
    /// <inheritdoc cref="PutAsync"/>
    Task DeleteAsync(TikvBytes key, CancellationToken cancellationToken = default);

    /// <summary>Writes a key that must be absent. An optimistic transaction checks that when it commits.</summary>
    /// <exception cref="KeyExistsException">The key exists. Either this call or the commit throws this.</exception>
    /// <inheritdoc cref="PutAsync"/>
    Task InsertAsync(TikvBytes key, TikvBytes value, CancellationToken cancellationToken = default);

    /// <summary>
    /// Reads keys and makes sure that no other transaction changes them before this one commits, like SELECT ... FOR UPDATE in SQL. A
    /// pessimistic transaction locks the keys now and reads their latest values, which may be newer than its snapshot; its later reads
    /// return these values, too. An optimistic transaction reads its snapshot, and its commit fails if one of the keys has changed since.
    /// </summary>
    /// <param name="wait">
    /// How long to wait for the locks of other transactions. 0: not at all. Null: up to <see cref="TikvClientOptions.CallTimeout"/>.
    /// </param>
    /// <returns>The value of each key, in the order of the keys; null for absent keys.</returns>
    /// <exception cref="InvalidRequestException">A key is empty or too long.</exception>
    /// <exception cref="LockTimeoutException">
    /// Another transaction held one of the keys for too long. This call has locked none of them.
    /// </exception>
    /// <exception cref="TxnRetryableException">
    /// The keys could not be locked, for example because of a deadlock. The transaction is rolled back.
    /// </exception>
    Task<IReadOnlyList<byte[]?>> LockAsync(
        IReadOnlyList<TikvBytes> keys, TimeSpan? wait = null, CancellationToken cancellationToken = default);

    /// <summary>Reads and locks a single key.</summary>
    /// <returns>The value of the key; null if the key is absent.</returns>
    /// <inheritdoc cref="LockAsync(IReadOnlyList{TikvBytes}, TimeSpan?, CancellationToken)"/>
    Task<byte[]?> LockAsync(TikvBytes key, TimeSpan? wait = null, CancellationToken cancellationToken = default);

    /// <summary>
    /// Commits the transaction: all of its writes happen, or none. The transaction has ended afterwards, even if the commit fails.
    /// </summary>
    /// <exception cref="TxnRetryableException">Nothing was written; run the transaction again.</exception>
    /// <exception cref="KeyExistsException">Nothing was written.</exception>
    /// <exception cref="DeadlineExceededException">Nothing was written.</exception>
    /// <exception cref="UndeterminedException">
    /// It is unknown whether everything was written or nothing. An answer was lost, and the client could not find out the outcome: the
    /// store that knows it is unavailable, or the transaction is so old that garbage collection may have removed its records.
    /// </exception>
    Task CommitAsync(CancellationToken cancellationToken = default);

    /// <summary>
    /// Commits the transaction only if its commit timestamp is below a deadline. So a snapshot at the deadline has the transaction's
    /// writes, or no snapshot ever will. That holds however long this process pauses, or its requests are delayed.
    /// </summary>
    /// <param name="deadline">A timestamp in PD's format: Unix time in milliseconds, shifted left by 18 bits.</param>
    /// <exception cref="CommitTooLateException">The deadline has passed; nothing was written.</exception>
    /// <inheritdoc cref="CommitAsync"/>
    Task CommitBeforeAsync(ulong deadline, CancellationToken cancellationToken = default);

    /// <summary>Rolls the transaction back, unless it has ended. Its locks are released in the background.</summary>
    void RollBack();

    /// <summary>Marks the present state of the transaction's writes, so that <see cref="RollBackTo"/> can undo later ones.</summary>
    Savepoint SetSavepoint();

    /// <summary>
    /// Undoes all writes since the savepoint. The savepoint can be used again. A pessimistic transaction keeps its locks. An optimistic
    /// transaction keeps only the lock of its <see cref="PrimaryKey"/>. The snapshot does not change.
    /// </summary>
    /// <exception cref="ArgumentException">
    /// The savepoint belongs to another transaction, or the transaction has since returned to an earlier savepoint.
    /// </exception>
    void RollBackTo(Savepoint savepoint);
}

namespace TiKvActors.Client;

/// <summary>
/// A transaction. It reads its own writes and a snapshot, and writes everything or nothing. It fails with a conflict if
/// another transaction has, since the snapshot, written a key that this one writes or locks; if it is
/// <see cref="TransactionIsolation.Serializable"/>, as by default, also one that it has only read. Disposing of the
/// transaction without a commit rolls it back.
/// <para>
/// Its reads return a key as the transaction has written or locked it, and any other key from its snapshot. They fail
/// like those of an <see cref="ISnapshot"/>. A scan does not show the writes that the transaction makes after the
/// enumeration has started.
/// </para>
/// <para>
/// Thread-safe. Calls may run concurrently, and take effect in the order in which they were made. In a pessimistic
/// transaction, a call first waits for the locks of earlier calls, for up to
/// <see cref="TikvClientOptions.CallTimeout"/>. Await all calls before a commit or a savepoint. Calls that are still
/// running at a rollback or at the disposal fail with an <see cref="InvalidOperationException"/>.
/// </para>
/// </summary>
public interface ITransaction : ITransactionalReader, IAsyncDisposable, IDisposable
{
    /// <summary>
    /// The timestamp that identifies the transaction, for example in errors of other transactions. In
    /// <see cref="ITransactionClient.RunAsync{T}"/>, it is 0 until the transaction's first read or lock.
    /// </summary>
    ulong StartTimestamp { get; }

    /// <summary>
    /// The snapshot's timestamp, which is final after the first read of the snapshot, and may be 0 before. It is above
    /// <see cref="StartTimestamp"/> if the transaction has had to queue for a key.
    /// </summary>
    ulong ReadTimestamp { get; }

    /// <summary>
    /// The commit timestamp. Null until the transaction is committed, and if it has written and locked nothing.
    /// </summary>
    ulong? CommitTimestamp { get; }

    /// <summary>
    /// The first key that the transaction has written or locked, or that a retry has locked for it; null if none. The
    /// record of this key decides whether the transaction is committed
    /// (<see cref="ITransactionClient.FindOutcomeAsync"/>).
    /// </summary>
    byte[]? PrimaryKey { get; }

    /// <summary>True until the transaction is committed or rolled back.</summary>
    bool IsOpen { get; }

    /// <summary>
    /// Returns a view of the transaction whose reads have snapshot isolation. They see the same values, including the
    /// transaction's writes, but the commit succeeds even if others have changed what they returned. Use it for a read
    /// on which no write depends, such as a count that is only displayed. Tables and indexes accept it too.
    /// </summary>
    ITransactionalReader WithoutValidation() => this;

    /// <summary>Writes a key, whether it exists or not.</summary>
    /// <exception cref="InvalidRequestException">The key or the entry exceeds its limit.</exception>
    /// <exception cref="TxnTooLargeException">
    /// The transaction would exceed the limits in <see cref="TikvClientOptions"/>.
    /// </exception>
    /// <exception cref="TxnRetryableException">
    /// Only in pessimistic transactions: the key cannot be locked, and the transaction is rolled back.
    /// </exception>
    Task PutAsync(TikvBytes key, TikvBytes value, CancellationToken cancellationToken = default);

    /// <summary>Deletes a key. An absent key is not an error.</summary>
    /// <inheritdoc cref="PutAsync"/>
    Task DeleteAsync(TikvBytes key, CancellationToken cancellationToken = default);

    /// <summary>
    /// Deletes the keys in [start, end) that the transaction sees, like DELETE ... WHERE in SQL. An empty bound means
    /// no limit. A key that another transaction inserts meanwhile remains, or is a conflict if this one is
    /// <see cref="TransactionIsolation.Serializable"/>. A call that fails deletes nothing.
    /// </summary>
    /// <returns>
    /// The number of deleted keys. Each counts towards the transaction's limits. In a pessimistic transaction, the
    /// values of the range must fit the size limit too.
    /// </returns>
    /// <exception cref="InvalidRequestException">The range is inverted, or a bound is too long.</exception>
    /// <inheritdoc cref="PutAsync"/>
    Task<int> DeleteRangeAsync(TikvBytes start, TikvBytes end, CancellationToken cancellationToken = default);

    /// <summary>Writes a key that must be absent. An optimistic transaction checks that when it commits.</summary>
    /// <exception cref="KeyExistsException">The key exists. Either this call or the commit throws this.</exception>
    /// <inheritdoc cref="PutAsync"/>
    Task InsertAsync(TikvBytes key, TikvBytes value, CancellationToken cancellationToken = default);

    /// <summary>
    /// Adds to a counter that many transactions change concurrently (<see cref="TikvExtensions.GetCounterAsync"/>). A
    /// counter is the sum of up to 1,024 keys, which begin with its own key. A quiet counter has one. When additions
    /// collide, the client spreads them over more keys, so that they seldom conflict.
    /// </summary>
    /// <param name="amount">May be negative.</param>
    /// <exception cref="OverflowException">That key's part of the sum would not fit a <see cref="long"/>.</exception>
    /// <inheritdoc cref="PutAsync"/>
    Task AddToCounterAsync(TikvBytes counter, long amount = 1, CancellationToken cancellationToken = default);

    /// <summary>
    /// Reads keys and ensures that no other transaction changes them before this one commits, like SELECT ... FOR
    /// UPDATE in SQL. A pessimistic transaction locks the keys now and reads their latest values, which may be newer
    /// than its snapshot; its later reads return these values, too. But if it has already read or scanned a key that
    /// has changed since, there is a conflict. An optimistic transaction reads its snapshot, and its commit fails if
    /// one of the keys has changed since.
    /// <para>
    /// If a pessimistic lock encounters a newer commit before the transaction's first read, later reads use a snapshot
    /// from after the lock. So a lock can guard other keys. If the transaction has already read something, its next
    /// scan or read of an unlocked key throws a <see cref="WriteConflictException"/>, and rolls it back.
    /// </para>
    /// </summary>
    /// <param name="wait">
    /// How long to wait for the locks of other transactions. 0: not at all. Null: up to
    /// <see cref="TikvClientOptions.CallTimeout"/>.
    /// </param>
    /// <returns>The value of each key, in the order of the keys; null for absent keys.</returns>
    /// <exception cref="InvalidRequestException">A key is empty or too long.</exception>
    /// <exception cref="LockTimeoutException">
    /// Another transaction held one of the keys for too long. This call has locked none of them.
    /// </exception>
    /// <exception cref="TxnRetryableException">
    /// The keys could not be locked, because of a deadlock or a conflict. The transaction is rolled back.
    /// </exception>
    Task<IReadOnlyList<byte[]?>> LockAsync(
        IReadOnlyList<TikvBytes> keys,
        TimeSpan? wait = null,
        CancellationToken cancellationToken = default
    );

    /// <summary>Reads and locks a single key.</summary>
    /// <returns>The key's value; null if the key is absent.</returns>
    /// <inheritdoc cref="LockAsync(IReadOnlyList{TikvBytes}, TimeSpan?, CancellationToken)"/>
    Task<byte[]?> LockAsync(TikvBytes key, TimeSpan? wait = null, CancellationToken cancellationToken = default);

    /// <summary>
    /// Locks and reads the first keys of a range that are available, like SELECT ... FOR UPDATE SKIP LOCKED in SQL. It
    /// skips the keys that any transaction has locked, including this one, and those that have changed since the
    /// snapshot. So each worker of a queue gets other jobs. Even a serializable transaction does not check the rest of
    /// the range. If the call fails, the transaction keeps the locks that it has taken.
    /// </summary>
    /// <remarks>
    /// An updated key can stay locked for a moment after its commit, and is skipped meanwhile. A new key is not missed:
    /// like a read, the call waits for a running commit that may have inserted it before the snapshot.
    /// </remarks>
    /// <param name="limit">The maximum number of keys to lock.</param>
    /// <returns>The locked keys with their values, in key order; empty if no key is available.</returns>
    /// <exception cref="InvalidRequestException">
    /// The transaction is not pessimistic, the range is inverted, the limit is not positive, or the cluster is TiKV.
    /// </exception>
    /// <exception cref="TxnRetryableException">A response was lost before the transaction had any lock.</exception>
    Task<IReadOnlyList<Pair>> LockAvailableAsync(
        KeyRange range,
        int limit = 1,
        CancellationToken cancellationToken = default
    );

    /// <summary>
    /// Commits the transaction: all its writes happen, or none. The transaction has ended afterwards, even if the
    /// commit fails. A commit that is cancelled after it was sent finds out its outcome, for up to
    /// <see cref="TikvClientOptions.AttemptTimeout"/>. It succeeds if the cancellation came too late.
    /// </summary>
    /// <exception cref="OperationCanceledException">Nothing was written.</exception>
    /// <exception cref="InvalidOperationException">
    /// The transaction had ended, or its calls are running and it is rolled back.
    /// </exception>
    /// <exception cref="TxnRetryableException">Nothing was written; run the transaction again.</exception>
    /// <exception cref="KeyExistsException">Nothing was written.</exception>
    /// <exception cref="InvalidRequestException">
    /// Nothing was written. The transaction is inside a <c>TransactionScope</c>, or TiKV would have to validate it.
    /// </exception>
    /// <exception cref="DeadlineExceededException">Nothing was written.</exception>
    /// <exception cref="CommitUndeterminedException">
    /// It is unknown whether everything was written or nothing. A response was lost, and the client could not find out
    /// the outcome: the store that knows it is unavailable, or the transaction is so old that GC may have removed its
    /// records.
    /// </exception>
    Task CommitAsync(CancellationToken cancellationToken = default);

    /// <summary>
    /// Commits the transaction only if its commit timestamp is below a deadline. So a snapshot at the deadline has the
    /// transaction's writes, or no snapshot ever will. That holds however long this process pauses, or its requests are
    /// delayed.
    /// </summary>
    /// <param name="deadline">A timestamp in PD's format: Unix time in milliseconds, shifted left by 18 bits.</param>
    /// <exception cref="CommitTooLateException">The deadline has passed; nothing was written.</exception>
    /// <inheritdoc cref="CommitAsync"/>
    Task CommitBeforeAsync(ulong deadline, CancellationToken cancellationToken = default);

    /// <summary>Rolls the transaction back, unless it has ended. Its locks are released in the background.</summary>
    /// <exception cref="InvalidOperationException">The commit is running, and continues.</exception>
    void RollBack();

    /// <summary>
    /// Marks the current state of the transaction's writes, so that <see cref="RollBackTo"/> can undo later ones.
    /// </summary>
    /// <exception cref="InvalidOperationException">Calls of the transaction are running.</exception>
    Savepoint SetSavepoint();

    /// <summary>
    /// Undoes all writes since the savepoint. The savepoint can be used again. The transaction keeps its locks, and its
    /// <see cref="PrimaryKey"/> stays locked. The snapshot does not change, and a serializable
    /// transaction still checks what it has read since the savepoint.
    /// </summary>
    /// <exception cref="ArgumentException">
    /// The savepoint belongs to another transaction, or the transaction has since returned to an earlier savepoint.
    /// </exception>
    /// <exception cref="InvalidOperationException">Calls of the transaction are running.</exception>
    void RollBackTo(Savepoint savepoint);
}

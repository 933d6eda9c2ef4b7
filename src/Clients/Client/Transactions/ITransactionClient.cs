namespace TiKvActors.Client;

/// <summary>
/// Runs transactions over any keys of a cluster. Transactional keys are separate from the keys of
/// <see cref="IRawClient"/>. <see cref="TikvClient"/> describes timeouts and errors. Any number of transactions may be
/// open concurrently. Thread-safe.
/// <para>
/// Its own reads belong to no transaction. Each returns the latest committed values, so two reads may see different
/// states (read committed).
/// <see cref="IKeyReader.GetAsync"/> is linearizable, and takes one round trip unless a transaction is
/// committing the key. A batch or a scan takes a new <see cref="ISnapshot"/>. All can fail as a snapshot's reads do.
/// </para>
/// </summary>
public interface ITransactionClient : ITransactionalReader
{
    /// <summary>
    /// Runs a transaction and commits it. Its snapshot is taken at its first read. If the transaction conflicts with
    /// others, it runs again with a new snapshot, until the call timeout is over. Retries queue for the key or the
    /// range over which they have conflicted, and lock keys that keep conflicting before they take their snapshots.
    /// <para>
    /// <paramref name="body"/> may run more than once, so its only effects should be those of the transaction. It may
    /// commit or roll back on its own. After a commit, or if the outcome of a commit is unknown, it does not run again.
    /// An error that has ended the transaction counts even if the body has caught it. Cancelling the token rolls the
    /// transaction back, so its calls fail.
    /// </para>
    /// </summary>
    /// <returns>The result of the run that was committed.</returns>
    /// <exception cref="TxnRetryableException">The call timeout is over. This is the error of the last run.</exception>
    /// <exception cref="OperationCanceledException">
    /// Nothing was written, unless the body itself has committed before.
    /// </exception>
    /// <exception cref="CommitUndeterminedException">
    /// Everything was written, or nothing. The transaction does not run again, because it might then be written twice.
    /// </exception>
    Task<T> RunAsync<T>(
        Func<ITransaction, Task<T>> body,
        TransactionOptions? options = null,
        CancellationToken cancellationToken = default
    );

    /// <inheritdoc cref="RunAsync{T}"/>
    Task RunAsync(
        Func<ITransaction, Task> body,
        TransactionOptions? options = null,
        CancellationToken cancellationToken = default
    );

    /// <summary>
    /// Starts a transaction. Its snapshot shows the current state, unless <paramref name="options"/> set another
    /// timestamp.
    /// </summary>
    Task<ITransaction> BeginAsync(TransactionOptions? options = null, CancellationToken cancellationToken = default);

    /// <summary>Returns a snapshot of everything that is committed now. It does not show later commits.</summary>
    Task<ISnapshot> SnapshotAsync(CancellationToken cancellationToken = default);

    /// <inheritdoc cref="SnapshotAsync(CancellationToken)"/>
    Task<ISnapshot> SnapshotAsync(SnapshotOptions options, CancellationToken cancellationToken = default);

    /// <summary>
    /// Returns a snapshot of an earlier state, which any replica may serve (<see cref="SnapshotOptions.StaleRead"/>).
    /// These are the cheapest reads. They also work while the leader of a region is far away or missing. The call waits
    /// for PD only if the client has had no timestamp within <paramref name="age"/>.
    /// </summary>
    /// <param name="age">
    /// How old the state is; not negative. Replicas are a few seconds behind, so reads of a more recent state go to the
    /// leaders.
    /// </param>
    Task<ISnapshot> StaleSnapshotAsync(TimeSpan age, CancellationToken cancellationToken = default);

    /// <summary>Returns a snapshot of the state at a timestamp.</summary>
    /// <param name="timestamp">A timestamp that PD has already issued. Reads refuse a later one.</param>
    ISnapshot SnapshotAt(ulong timestamp, SnapshotOptions? options = null);

    /// <summary>
    /// Returns the outcome of a transaction whose commit was not answered. The transaction may belong to another
    /// client. If it is not decided yet, this call rolls it back, so the result is final.
    /// </summary>
    /// <param name="startTimestamp">The start timestamp of the transaction.</param>
    /// <param name="primaryKey">
    /// The transaction's <see cref="ITransaction.PrimaryKey"/>. With any other key, the result may be wrong.
    /// </param>
    /// <returns>The commit timestamp. Null: the transaction had no effect and never will.</returns>
    /// <exception cref="InvalidRequestException">The key is empty or too long.</exception>
    /// <exception cref="UndeterminedException">
    /// The transaction began so long ago that its records may have been removed by GC.
    /// </exception>
    Task<ulong?> FindOutcomeAsync(
        ulong startTimestamp,
        TikvBytes primaryKey,
        CancellationToken cancellationToken = default
    );

    /// <summary>
    /// Returns the first key of the region that holds a key, as far as the client knows. Empty if the region begins
    /// before all keys.
    /// </summary>
    /// <exception cref="InvalidRequestException">The key is empty or too long.</exception>
    Task<TikvBytes> FindRegionStartAsync(TikvBytes key, CancellationToken cancellationToken = default);
}

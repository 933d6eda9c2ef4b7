using TiKvActors.Client.Transactions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Routing;

namespace TiKvActors.Client;

/// <summary>
/// Runs transactions over any keys of a cluster, with snapshot isolation. Transactional keys are separate from the keys of
/// <see cref="RawApi"/>. <see cref="TikvClient"/> describes timeouts and errors. Any number of transactions may be open at the same time.
/// Thread-safe.
/// </summary>
public sealed class TransactionApi
{
    private readonly TxnCluster _cluster;

    internal TransactionApi(TxnCluster cluster) => _cluster = cluster;

    /// <summary>
    /// Begins a transaction. Its snapshot shows the present state, unless <paramref name="options"/> set another timestamp.
    /// </summary>
    public async Task<Transaction> BeginAsync(TransactionOptions? options = null, CancellationToken cancellation = default)
    {
        options ??= new TransactionOptions();
        ArgumentOutOfRangeException.ThrowIfZero(options.StartTimestamp ?? 1, nameof(options.StartTimestamp));
        var call = _cluster.Start(new Operation("starting a transaction"), CallKind.Read, cancellation);
        // The TTL of locks is computed from PD's time, so the client must know that time before the transaction locks a key.
        var now = options.StartTimestamp is null
            ? await _cluster.TimestampAsync(call).ConfigureAwait(false)
            : await _cluster.ApproximateNowAsync(call).ConfigureAwait(false);
        return new Transaction(_cluster, options.StartTimestamp ?? now, options.Pessimistic);
    }

    /// <summary>Returns a snapshot of everything that is committed now. It does not show later commits.</summary>
    public Task<Snapshot> SnapshotAsync(CancellationToken cancellation = default) => SnapshotAsync(new SnapshotOptions(), cancellation);

    /// <inheritdoc cref="SnapshotAsync(CancellationToken)"/>
    public async Task<Snapshot> SnapshotAsync(SnapshotOptions options, CancellationToken cancellation = default)
    {
        var call = _cluster.Start(new Operation("creating a snapshot"), CallKind.Read, cancellation);
        return SnapshotAt(await _cluster.TimestampAsync(call).ConfigureAwait(false), options);
    }

    /// <summary>
    /// Returns a snapshot of an earlier state, which any replica may serve (<see cref="SnapshotOptions.StaleRead"/>). These are the
    /// cheapest reads. They also work while the leader of a region is far away or missing.
    /// </summary>
    /// <param name="age">
    /// How old the state is; not negative. Replicas are a few seconds behind, so reads of a more recent state go to the leaders.
    /// </param>
    public async Task<Snapshot> StaleSnapshotAsync(TimeSpan age, CancellationToken cancellation = default)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(age, TimeSpan.Zero);
        var call = _cluster.Start(new Operation("creating a snapshot"), CallKind.Read, cancellation);
        var now = await _cluster.TimestampAsync(call).ConfigureAwait(false);
        return SnapshotAt(now - (ulong)TimestampLayout.Compose((long)age.TotalMilliseconds, 0), new SnapshotOptions { StaleRead = true });
    }

    /// <summary>Returns a snapshot of the state at a timestamp.</summary>
    /// <param name="timestamp">A timestamp that PD has already issued.</param>
    public Snapshot SnapshotAt(ulong timestamp, SnapshotOptions? options = null)
    {
        ArgumentOutOfRangeException.ThrowIfZero(timestamp);
        return new Snapshot(_cluster, timestamp, options);
    }

    /// <summary>
    /// Returns a view whose reads never wait for locks. Each read returns the latest committed values, so two reads may see different
    /// states (isolation level read committed).
    /// </summary>
    public Snapshot ReadCommitted() => new(_cluster, ulong.MaxValue, isolation: IsolationLevel.Rc);

    /// <summary>
    /// Returns the outcome of a transaction whose commit was not answered. The transaction may belong to another client. If it is not
    /// decided yet, this call rolls it back, so the answer is final.
    /// </summary>
    /// <param name="startTimestamp">The start timestamp of the transaction.</param>
    /// <param name="primaryKey">
    /// The transaction's <see cref="Transaction.PrimaryKey"/>. With any other key, the answer may be wrong.
    /// </param>
    /// <returns>The commit timestamp. Null: the transaction had no effect and never will.</returns>
    /// <exception cref="InvalidRequestException">The key is empty or too long.</exception>
    /// <exception cref="UndeterminedException">
    /// The transaction began so long ago that its records may have been removed by garbage collection.
    /// </exception>
    public async Task<ulong?> FindOutcomeAsync(
        ulong startTimestamp, ReadOnlyMemory<byte> primaryKey, CancellationToken cancellation = default)
    {
        var primary = _cluster.RequestKey(primaryKey);
        var call = _cluster.Start(new Operation("looking up the outcome of a commit"), CallKind.Read, cancellation);
        var status = await _cluster.Locks.DecideAsync(call, primary, startTimestamp).ConfigureAwait(false);
        return status.State == TxnState.Committed ? status.CommitTs : null;
    }

    /// <summary>
    /// Returns the first key of the region that holds a key, as far as the client knows. Empty if the region begins before all keys.
    /// </summary>
    /// <exception cref="InvalidRequestException">The key is empty or too long.</exception>
    public async Task<ReadOnlyMemory<byte>> FindRegionStartAsync(ReadOnlyMemory<byte> key, CancellationToken cancellation = default)
    {
        var call = _cluster.Start(new Operation("finding the region of key", key), CallKind.Read, cancellation);
        var region = await _cluster.Router.LocateAsync(call, _cluster.RequestKey(key)).ConfigureAwait(false);
        return _cluster.Keys.Contains(region.Start) ? _cluster.Keys.ToUserKey(region.Start) : default;
    }

    /// <summary>
    /// Runs a transaction and commits it. Its snapshot is taken at its first read. If the transaction conflicts with others, it runs again
    /// with a new snapshot, until the call timeout is over. It does not run again if <paramref name="options"/> set its start timestamp.
    /// Transactions of this client that have conflicted over the same key run one after the other.
    /// <para>
    /// <paramref name="body"/> may run more than once, so its only effects should be those of the transaction. It may commit or roll back
    /// by itself. After a commit, or if the outcome of a commit is unknown, it does not run again.
    /// </para>
    /// </summary>
    /// <returns>The result of the run that was committed.</returns>
    /// <exception cref="TxnRetryableException">The call timeout is over. This is the error of the last run.</exception>
    /// <exception cref="UndeterminedException">
    /// Everything was written, or nothing. The transaction does not run again, because it might then be written twice.
    /// </exception>
    public async Task<T> RunAsync<T>(
        Func<Transaction, Task<T>> body, TransactionOptions? options = null, CancellationToken cancellation = default)
    {
        var call = _cluster.Start(new Operation("transaction"), CallKind.Read, cancellation);
        ConflictQueues.Turn? turn = null;
        try
        {
            while (true)
            {
                Transaction? run = null;
                TxnRetryableException failure;
                try
                {
                    // Without a start timestamp, most transactions that only write need a single timestamp from PD.
                    await using var transaction = options is null or { Pessimistic: false, StartTimestamp: null }
                        ? new Transaction(_cluster, 0, pessimistic: false)
                        : await BeginAsync(options, cancellation).ConfigureAwait(false);
                    run = transaction;
                    var result = await body(transaction).ConfigureAwait(false);
                    transaction.ThrowIfFailed();
                    if (transaction.IsOpen && turn is null && options?.StartTimestamp is null)
                        transaction.YieldToWaitingTransactions();
                    if (transaction.IsOpen)
                        await transaction.CommitAsync(cancellation).ConfigureAwait(false);
                    return result;
                }
                catch (TxnRetryableException e) when (
                    run is not { MayBeCommitted: true } && options?.StartTimestamp is null && call.Remaining > TimeSpan.Zero)
                {
                    failure = e;
                }

                // After a write conflict, no pause is needed: the other transaction has committed or is committing, so there is progress.
                if (failure is not WriteConflictException conflict)
                {
                    await call.PauseAsync(BackoffKind.Contention).ConfigureAwait(false);
                }
                else if (_cluster.RequestKey(conflict.Key) is var key && turn?.Key != key)
                {
                    turn?.Dispose();
                    turn = null;
                    turn = await _cluster.Conflicts.EnterAsync(key, call.Remaining, cancellation).ConfigureAwait(false) ?? throw conflict;
                }
            }
        }
        finally
        {
            turn?.Dispose();
        }
    }

    /// <inheritdoc cref="RunAsync{T}"/>
    public Task RunAsync(Func<Transaction, Task> body, TransactionOptions? options = null, CancellationToken cancellation = default) =>
        RunAsync(
            async transaction =>
            {
                await body(transaction).ConfigureAwait(false);
                return true;
            },
            options,
            cancellation);
}

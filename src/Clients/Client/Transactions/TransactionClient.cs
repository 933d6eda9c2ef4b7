using Google.Protobuf;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transactions;

/// <inheritdoc cref="ITransactionClient"/>
internal sealed class TransactionClient : ITransactionClient
{
    private readonly TxnContext _cluster;

    internal TransactionClient(TxnContext cluster) => _cluster = cluster;

    public Task<ITransaction> BeginAsync(
        TransactionOptions? options = null,
        CancellationToken cancellationToken = default
    ) =>
        _cluster.Telemetry.ObserveAsync<ITransaction>("txn.begin", async () =>
            await OpenAsync(options, cancellationToken).ConfigureAwait(false)
        );

    private async Task<Transaction> OpenAsync(TransactionOptions? options, CancellationToken cancellationToken)
    {
        options ??= new TransactionOptions();
        ArgumentOutOfRangeException.ThrowIfZero(options.StartTimestamp ?? 1, nameof(options.StartTimestamp));
        var call = await _cluster
            .StartReadAsync(new CallDescription("starting a transaction"), cancellationToken)
            .ConfigureAwait(false);
        var startTs = options.StartTimestamp ?? await _cluster.TimestampAsync(call).ConfigureAwait(false);
        await _cluster.CheckIssuedAsync(startTs, call).ConfigureAwait(false);
        return new Transaction(_cluster, startTs, options);
    }

    public Task<ISnapshot> SnapshotAsync(CancellationToken cancellationToken = default) =>
        SnapshotAsync(new SnapshotOptions(), cancellationToken);

    public Task<ISnapshot> SnapshotAsync(SnapshotOptions options, CancellationToken cancellationToken = default) =>
        _cluster.Telemetry.ObserveAsync<ISnapshot>("txn.snapshot", async () =>
        {
            var call = await _cluster
                .StartReadAsync(new CallDescription("creating a snapshot"), cancellationToken)
                .ConfigureAwait(false);
            return new Snapshot(_cluster, await _cluster.TimestampAsync(call).ConfigureAwait(false), options);
        });

    public Task<ISnapshot> StaleSnapshotAsync(TimeSpan age, CancellationToken cancellationToken = default) =>
        _cluster.Telemetry.ObserveAsync<ISnapshot>("txn.snapshot", async () =>
        {
            ArgumentOutOfRangeException.ThrowIfLessThan(age, TimeSpan.Zero);
            var call = await _cluster
                .StartReadAsync(new CallDescription("creating a snapshot"), cancellationToken)
                .ConfigureAwait(false);
            var past = await _cluster.PastTimestampAsync(age, call).ConfigureAwait(false);
            return new Snapshot(_cluster, past, new SnapshotOptions { StaleRead = true });
        });

    public ISnapshot SnapshotAt(ulong timestamp, SnapshotOptions? options = null)
    {
        ArgumentOutOfRangeException.ThrowIfZero(timestamp);
        return new Snapshot(_cluster, timestamp, options) { ChecksTimestamp = true };
    }

    public ISnapshot ReadCommitted() => new LatestSnapshot(this, _cluster.Options.Serializer);

    public Task<ulong?> FindOutcomeAsync(
        ulong startTimestamp,
        TikvBytes primaryKey,
        CancellationToken cancellationToken = default
    ) => _cluster.Telemetry.ObserveAsync<ulong?>("txn.find_outcome", async () =>
        {
            ArgumentOutOfRangeException.ThrowIfZero(startTimestamp);
            var call = await _cluster
                .StartReadAsync(new CallDescription("looking up the outcome of a commit"), cancellationToken)
                .ConfigureAwait(false);
            var status = await _cluster
                .Locks.DecideAsync(call, _cluster.RequestKey(primaryKey), startTimestamp)
                .ConfigureAwait(false);
            return status.State == TxnState.Committed ? status.CommitTs : null;
        });

    public async Task<TikvBytes> FindRegionStartAsync(TikvBytes key, CancellationToken cancellationToken = default)
    {
        var call = await _cluster
            .StartReadAsync(new CallDescription("finding the region of key", key.Memory), cancellationToken)
            .ConfigureAwait(false);
        var region = await _cluster.Router.LocateAsync(call, _cluster.RequestKey(key)).ConfigureAwait(false);
        return _cluster.Keys.Contains(region.Start) ? _cluster.Keys.ToUserKey(region.Start) : default;
    }

    public Task<T> RunAsync<T>(
        Func<ITransaction, Task<T>> body,
        TransactionOptions? options = null,
        CancellationToken cancellationToken = default
    ) => _cluster.Telemetry.ObserveAsync("txn.run", () => RunUntilCommittedAsync(body, options, cancellationToken));

    private async Task<T> RunUntilCommittedAsync<T>(
        Func<ITransaction, Task<T>> body,
        TransactionOptions? options,
        CancellationToken cancellationToken
    )
    {
        ArgumentNullException.ThrowIfNull(body);
        var call = await _cluster
            .StartReadAsync(new CallDescription("transaction"), cancellationToken)
            .ConfigureAwait(false);
        KeyedMutex<ByteString>.Turn? turn = null;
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
                        ? new Transaction(_cluster, 0, options)
                        : await OpenAsync(options, cancellationToken).ConfigureAwait(false);
                    run = transaction;
                    using var abort = transaction.AbortOn(cancellationToken);
                    var result = await body(transaction).ConfigureAwait(false);
                    if (turn is null)
                        transaction.YieldToWaitingTransactions();
                    await transaction.CompleteAsync(cancellationToken).ConfigureAwait(false);
                    return result;
                }
                catch (TxnRetryableException e)
                    when (run is not { MayBeCommitted: true } && call.Remaining > TimeSpan.Zero)
                {
                    failure = e;
                    _cluster.Telemetry.NoteRetry(new CallDescription("transaction"), "Conflict", e.Message);
                }

                // After a write conflict, no backoff is needed: the other transaction has committed or is committing,
                // so there is progress.
                if (failure is not WriteConflictException conflict)
                {
                    await call.PauseAsync(BackoffKind.Contention).ConfigureAwait(false);
                }
                else if (turn?.Key != _cluster.RequestKey(conflict.Key))
                {
                    turn?.Dispose();
                    turn = null;
                    var key = _cluster.RequestKey(conflict.Key);
                    turn = await _cluster
                        .Conflicts.EnterAsync(key, call.Remaining, cancellationToken)
                        .ConfigureAwait(false)
                        ?? throw conflict;
                }
            }
        }
        finally
        {
            turn?.Dispose();
        }
    }

    public Task RunAsync(
        Func<ITransaction, Task> body,
        TransactionOptions? options = null,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentNullException.ThrowIfNull(body);
        return RunAsync(
            async transaction =>
            {
                await body(transaction).ConfigureAwait(false);
                return true;
            },
            options,
            cancellationToken
        );
    }
}

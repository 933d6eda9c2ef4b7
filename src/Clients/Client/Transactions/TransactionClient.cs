using System.Runtime.CompilerServices;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transactions;

internal sealed class TransactionClient(TxnContext context) : ITransactionClient, IClientReader
{
    public TxnContext Context => context;

    public ITikvSerializer Serializer => context.Options.Serializer;

    public async Task<byte[]?> GetAsync(TikvBytes key, CancellationToken cancellationToken = default) =>
        (await GetMappedAsync(key, mapping: null, cancellationToken).ConfigureAwait(false)).Value?.ToByteArray();

    public Task<MappedValue> GetMappedAsync(TikvBytes key, KeyMapping? mapping, CancellationToken cancellation) =>
        LatestGet.RunAsync(context, key, mapping, cancellation);

    public async Task<IReadOnlyList<byte[]?>> BatchGetAsync(
        IReadOnlyList<TikvBytes> keys,
        CancellationToken cancellationToken = default
    )
    {
        using var now = await SnapshotAsync(cancellationToken).ConfigureAwait(false);
        return await now.BatchGetAsync(keys, cancellationToken).ConfigureAwait(false);
    }

    async Task<IReadOnlyList<byte[]?>> IBoundedReader.BatchGetFirstAsync(
        IReadOnlyList<TikvBytes> keys,
        CancellationToken cancellationToken
    )
    {
        using var now = await SnapshotAsync(cancellationToken).ConfigureAwait(false);
        return await now.BatchGetFirstAsync(keys, cancellationToken).ConfigureAwait(false);
    }

    public async IAsyncEnumerable<Pair> ScanAsync(
        TikvBytes start,
        TikvBytes end,
        ScanOptions? options = null,
        [EnumeratorCancellation] CancellationToken cancellationToken = default
    )
    {
        using var now = await SnapshotAsync(cancellationToken).ConfigureAwait(false);
        await foreach (var pair in now.ScanAsync(start, end, options, cancellationToken).ConfigureAwait(false))
            yield return pair;
    }

    public async Task<long> CountAsync(KeyRange range, int? limit = null, CancellationToken cancellationToken = default)
    {
        using var now = await SnapshotAsync(cancellationToken).ConfigureAwait(false);
        return await now.CountAsync(range, limit, cancellationToken).ConfigureAwait(false);
    }

    public Task<ITransaction> BeginAsync(
        TransactionOptions? options = null,
        CancellationToken cancellationToken = default
    ) =>
        context.Telemetry.ObserveAsync<ITransaction>("txn.begin", async () =>
            await OpenAsync(options, AmbientTransaction.Exists, cancellationToken).ConfigureAwait(false)
        );

    private async Task<Transaction> OpenAsync(
        TransactionOptions? options,
        bool isInScope,
        CancellationToken cancellationToken
    )
    {
        options ??= new TransactionOptions();
        ArgumentOutOfRangeException.ThrowIfZero(options.StartTimestamp ?? 1, nameof(options.StartTimestamp));
        var call = await context.StartReadAsync("starting a transaction", cancellationToken).ConfigureAwait(false);
        var startTs = options.StartTimestamp ?? await context.TimestampAsync(call).ConfigureAwait(false);
        await context.CheckIssuedAsync(startTs, call).ConfigureAwait(false);
        return new Transaction(context, startTs, options) { BeganInScope = isInScope };
    }

    public Task<ISnapshot> SnapshotAsync(CancellationToken cancellationToken = default) =>
        SnapshotAsync(new SnapshotOptions(), cancellationToken);

    public Task<ISnapshot> SnapshotAsync(SnapshotOptions options, CancellationToken cancellationToken = default) =>
        context.Telemetry.ObserveAsync<ISnapshot>("txn.snapshot", async () =>
        {
            var call = await context.StartReadAsync("creating a snapshot", cancellationToken).ConfigureAwait(false);
            return new Snapshot(context, await context.TimestampAsync(call).ConfigureAwait(false), options);
        });

    public Task<ISnapshot> StaleSnapshotAsync(TimeSpan age, CancellationToken cancellationToken = default) =>
        context.Telemetry.ObserveAsync<ISnapshot>("txn.snapshot", async () =>
        {
            ArgumentOutOfRangeException.ThrowIfLessThan(age, TimeSpan.Zero);
            var call = await context.StartReadAsync("creating a snapshot", cancellationToken).ConfigureAwait(false);
            var past = await context.PastTimestampAsync(age, call).ConfigureAwait(false);
            return new Snapshot(context, past, new SnapshotOptions { StaleRead = true });
        });

    public ISnapshot SnapshotAt(ulong timestamp, SnapshotOptions? options = null)
    {
        ArgumentOutOfRangeException.ThrowIfZero(timestamp);
        return new Snapshot(context, timestamp, options) { ChecksTimestamp = true };
    }

    public Task<ulong?> FindOutcomeAsync(
        ulong startTimestamp,
        TikvBytes primaryKey,
        CancellationToken cancellationToken = default
    ) => context.Telemetry.ObserveAsync<ulong?>("txn.find_outcome", async () =>
        {
            ArgumentOutOfRangeException.ThrowIfZero(startTimestamp);
            var call = await context
                .StartReadAsync("looking up the outcome of a commit", cancellationToken)
                .ConfigureAwait(false);
            var status = await context
                .Locks.DecideAsync(call, context.RequestKey(primaryKey), startTimestamp)
                .ConfigureAwait(false);
            return status.State == TxnState.Committed ? status.CommitTs : null;
        });

    public async Task<TikvBytes> FindRegionStartAsync(TikvBytes key, CancellationToken cancellationToken = default)
    {
        var call = await context
            .StartReadAsync(new CallDescription("finding the region of key", key.Memory), cancellationToken)
            .ConfigureAwait(false);
        var region = await context.Router.LocateAsync(call, context.RequestKey(key)).ConfigureAwait(false);
        return context.Keys.Contains(region.Start) ? context.Keys.ToUserKey(region.Start) : default;
    }

    public Task<T> RunAsync<T>(
        Func<ITransaction, Task<T>> body,
        TransactionOptions? options = null,
        CancellationToken cancellationToken = default
    ) => context.Telemetry.ObserveAsync("txn.run", () => RunUntilCommittedAsync(body, options, cancellationToken));

    private async Task<T> RunUntilCommittedAsync<T>(
        Func<ITransaction, Task<T>> body,
        TransactionOptions? options,
        CancellationToken cancellationToken
    )
    {
        ArgumentNullException.ThrowIfNull(body);
        var isInScope = AmbientTransaction.Exists;
        var call = await context.StartReadAsync("transaction", cancellationToken).ConfigureAwait(false);
        RetryPolicy? retries = null;
        try
        {
            while (true)
            {
                // Without a start timestamp, most transactions that only write need a single timestamp from PD.
                using var attempt = options?.StartTimestamp is null
                    ? new Transaction(context, 0, options) { BeganInScope = isInScope }
                    : await OpenAsync(options, isInScope, cancellationToken).ConfigureAwait(false);
                var began = context.Time.GetTimestamp();
                try
                {
                    using var abort = attempt.AbortOn(cancellationToken);
                    if (retries is not null)
                        await retries.PrepareAsync(attempt).ConfigureAwait(false);
                    var result = await body(attempt).ConfigureAwait(false);
                    using var ticket = retries is null ? attempt.Retry.TryEnterQueueOfScan() : null;
                    if (retries is null && attempt.Retry.FindWaitingRetry() is { } conflict)
                        throw attempt.Fail(conflict);
                    await attempt.CompleteAsync(cancellationToken).ConfigureAwait(false);
                    return result;
                }
                catch (TxnRetryableException e) when (!attempt.MayBeCommitted && call.Remaining > TimeSpan.Zero)
                {
                    attempt.RollBack();
                    context.Telemetry.NoteRetry("transaction", "Conflict", e.Message);
                    retries ??= new RetryPolicy(context, call, options is { Pessimistic: true });
                    await retries.WaitAsync(attempt, e, context.Time.GetElapsedTime(began)).ConfigureAwait(false);
                }
            }
        }
        finally
        {
            retries?.Dispose();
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

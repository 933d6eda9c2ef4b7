using Google.Protobuf;
using TiKvActors.Client.Cluster;
using TiKvActors.Client.Diagnostics;
using TiKvActors.Client.Regions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transactions;

/// <summary>The state that all transactions and snapshots of one client share. Thread-safe.</summary>
internal sealed class TxnContext
{
    private readonly ClusterConnection _connection;
    private readonly CancellationTokenSource _closing = new();
    private object? _layer;

    public TxnContext(ClusterConnection connection)
    {
        _connection = connection;
        Conflicts = new KeyedMutex<ByteString>(connection.Callers, connection.Environment.Time);
        StalledQueues = new StalledQueues(connection.Environment.Time);
        ReservedRanges = new ReservedRanges(connection.Callers, connection.Environment.Time);
        Calls = new KeyedMutex<object>(connection.Callers, connection.Environment.Time);
        CounterShards = new CounterShards(Options.MinCounterShards, NextRandom);
        Locks = new LockResolver(this);
        SafePoints = new ServiceSafePointUpdater(connection.Pd, connection.Timestamps, connection.Environment, Closing);
    }

    public KeySpace Keys => _connection.TxnKeys;

    public bool IsOutsideOfKeyspaces => _connection.IsOutsideOfKeyspaces;

    public RegionRouter Router => _connection.TxnRouter;

    public RegionBatcher Batches => field ??= new RegionBatcher(Router, _connection.Environment);

    public LatestScan LatestScan => field ??= new LatestScan(this);

    public LockResolver Locks { get; }

    public ServiceSafePointUpdater SafePoints { get; }

    /// <summary>Queues the retries of transactions by their <see cref="LostConflict.QueueKey"/>.</summary>
    public KeyedMutex<ByteString> Conflicts { get; }

    public CounterShards CounterShards { get; }

    public StalledQueues StalledQueues { get; }

    public ReservedRanges ReservedRanges { get; }

    /// <summary>Queues the concurrent calls of a transaction, or of its layer, that must run one at a time.</summary>
    public KeyedMutex<object> Calls { get; }

    public BackgroundWork Background { get; } = new();

    public TikvClientOptions Options => _connection.Environment.Options;

    public ClientTelemetry Telemetry => _connection.Environment.Telemetry;

    public TimeProvider Time => _connection.Environment.Time;

    public Func<double> NextRandom => _connection.Environment.NextRandom;

    /// <inheritdoc cref="PdClient.IsTikv"/>
    public bool IsTikv => _connection.Pd.IsTikv;

    /// <summary>True once the client knows that no store ignores a <see cref="KeyCondition"/>.</summary>
    public bool StoresCheckConditions => _connection.Timestamps.ClusterVersion >= ClusterVersions.Fourth;

    /// <summary>The highest timestamp that this client has received from PD; 0 if none.</summary>
    public ulong HighestTimestamp => _connection.Timestamps.Highest;

    /// <inheritdoc cref="TimestampClient.Estimate"/>
    public ulong EstimatedTimestamp => _connection.Timestamps.Estimate;

    /// <summary>Cancelled when the client is disposed of.</summary>
    public CancellationToken Closing => _closing.Token;

    /// <exception cref="InvalidRequestException">The level is unknown.</exception>
    public bool IsSerializable(TransactionOptions? options) =>
        (options?.Isolation ?? Options.Isolation) switch
        {
            TransactionIsolation.Snapshot => false,
            TransactionIsolation.Serializable => true,
            var other => throw new InvalidRequestException($"isolation level {other} is unknown"),
        };

    /// <summary>Returns the state that the layer above transactions keeps for the client.</summary>
    public T GetLayer<T>(Func<TxnContext, T> create)
        where T : class
    {
        if (_layer is null)
            Interlocked.CompareExchange(ref _layer, create(this), null);
        return (T)_layer;
    }

    /// <summary>Returns the context of a read without a timestamp.</summary>
    public Context NewLatestContext()
    {
        var context = Router.NewContext();
        // Only this level reports the locks of all writes: SI ignores primary locks here, and RC ignores all.
        context.IsolationLevel = IsolationLevel.RccheckTs;
        return context;
    }

    public ScanPageSizer NewPageSize() => _connection.NewPageSize();

    public Call Start(
        CallDescription operation,
        RetrySafety kind,
        CancellationToken cancellation,
        TimeSpan? timeout = null
    ) => new(operation, kind, timeout ?? Options.CallTimeout, _connection.Environment, cancellation);

    /// <inheritdoc cref="ClusterConnection.StartAsync"/>
    public ValueTask<Call> StartReadAsync(CallDescription operation, CancellationToken cancellation) =>
        _connection.StartAsync(operation, RetrySafety.Read, cancellation);

    /// <summary>Returns whether another client has the same cluster and keyspace. Both clients connect.</summary>
    public async ValueTask<bool> HasSameKeysAsync(TxnContext other, CancellationToken cancellation)
    {
        if (other == this)
            return true;
        await StartReadAsync("identifying the cluster", cancellation).ConfigureAwait(false);
        await other.StartReadAsync("identifying the cluster", cancellation).ConfigureAwait(false);
        return _connection.Pd.ClusterId == other._connection.Pd.ClusterId && Keys.Keyspace == other.Keys.Keyspace;
    }

    public Task<ulong> TimestampAsync(Call call) => _connection.Timestamps.GetAsync(1, call);

    /// <summary>
    /// Checks a timestamp that the application has named. Asks PD unless the client has had a later one.
    /// </summary>
    /// <exception cref="InvalidRequestException">
    /// PD has not reached the timestamp, so its snapshot could still change.
    /// </exception>
    public async ValueTask CheckIssuedAsync(ulong timestamp, Call call)
    {
        if (timestamp <= HighestTimestamp)
            return;
        var now = await TimestampAsync(call).ConfigureAwait(false);
        if (timestamp > now)
            throw new InvalidRequestException(
                $"timestamp {timestamp} is in the future, because PD is at {now}: use a timestamp from PD"
            );
    }

    /// <inheritdoc cref="TikvClient.GetClockAsync"/>
    public Task<ClusterClock> GetClockAsync(Call call) => _connection.Timeline.GetClockAsync(call);

    public async Task<ulong> GcSafePointAsync(Call call) =>
        (await _connection.Pd.AskAsync<GetGCStateResponse>(call, () => new GetGCStateRequest()).ConfigureAwait(false))
            .GcState
            .GcSafePoint;

    /// <summary>
    /// Returns PD's approximate time, which is only good for computing ages. Asks PD only if the client has no
    /// timestamp yet.
    /// </summary>
    public ValueTask<ulong> ApproximateNowAsync(Call call)
    {
        var now = _connection.Timestamps.Estimate;
        return now != 0 ? new(now) : new(TimestampAsync(call));
    }

    /// <summary>
    /// Returns the TTL for a lock that should last for <paramref name="ttl"/> from now on. If the transaction is very
    /// old, the TTL is limited.
    /// </summary>
    /// <returns>The TTL in milliseconds, counted from <paramref name="startTimestamp"/>.</returns>
    public ulong LockTtl(ulong startTimestamp, TimeSpan ttl)
    {
        var age =
            TimestampLayout.Physical((long)_connection.Timestamps.Estimate)
            - TimestampLayout.Physical((long)startTimestamp);
        return (ulong)
            Math.Min(
                Math.Max(0, age) + Math.Ceiling(ttl.TotalMilliseconds),
                RequestLimits.MaxLockTtl.TotalMilliseconds
            );
    }

    /// <inheritdoc cref="TimestampClient.GetPastAsync"/>
    public ValueTask<ulong> PastTimestampAsync(TimeSpan age, Call call) =>
        _connection.Timestamps.GetPastAsync(age, call);

    /// <exception cref="InvalidRequestException">The key is empty or too long.</exception>
    public ByteString RequestKey(TikvBytes key) =>
        RequestLimits.CheckKey(key.Span) is { } problem
            ? throw new InvalidRequestException(problem)
            : Keys.ToRequestKey(key.Span);

    /// <inheritdoc cref="ILockResolverClient.SendAllAsync"/>
    public Task SendAllAsync(
        Call call,
        IReadOnlyList<BatchKey> items,
        Func<IEnumerable<ByteString>, IRegionRequest> build,
        Action<IRegionResponse, int>? take = null
    ) => Batches.RunAsync(call, items, async (part, region, batch) =>
        {
            var response = await Router
                .TryAsync<IRegionResponse>(part, region, () => build(batch.Select(i => i.RequestKey)))
                .ConfigureAwait(false);
            switch (response)
            {
                case null:
                    return batch;
                case IKeyErrorResponse { Error: { } error }:
                    throw KeyErrorConverter.ToException(error, part, Keys);
                case IKeyErrorsResponse { Errors: [var error, ..] }:
                    throw KeyErrorConverter.ToException(error, part, Keys);
                default:
                    take?.Invoke(response, batch.Count);
                    return [];
            }
        });

    /// <summary>
    /// Waits for the background work to end and removes the client's GC barrier, while the connection is still open.
    /// </summary>
    public async Task CloseAsync()
    {
        _closing.Cancel();
        await Background.IdleAsync().ConfigureAwait(false);
        await SafePoints.EndAsync().ConfigureAwait(false);
    }
}

using System.Runtime.CompilerServices;
using Google.Protobuf;
using Google.Protobuf.Collections;
using TiKvActors.Client.Regions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transactions;

/// <param name="timestamp">
/// The timestamp to read at. 0: the first read determines it and holds it in <see cref="ServiceSafePointUpdater"/>;
/// the transaction that owns the snapshot releases it.
/// </param>
internal sealed class Snapshot(TxnContext context, ulong timestamp, SnapshotOptions? options = null)
    : ISnapshot,
        IClientReader
{
    private const uint MaxPairBytes = RequestLimits.MaxEntryBytes + RequestLimits.MaxEntryOverheadBytes;

    /// <summary>The pairs in the first page of a long scan with a mapping. Its caller may need only the first.</summary>
    private const int FirstMappedPairs = 32;
    private const int MaxMappedPairs = 256;

    private readonly SnapshotOptions _options = options ?? new SnapshotOptions();
    private readonly BypassedLocks _passed = new();
    private ulong _timestamp = timestamp;

    /// <summary>True if the timestamp is from the application, so that PD may not have reached it.</summary>
    internal bool ChecksTimestamp { get; init; }

    /// <summary>Answers repeated gets; null if each of them goes to a store.</summary>
    internal ReadCache? Cache { get; set; }

    /// <summary>The mean size of the values in the last batch get that had a limit; 0 before the first.</summary>
    internal int MeanValueBytes { get; set; }

    public TxnContext Context => context;

    public ISnapshot AsSnapshot => this;

    public ulong Timestamp => Volatile.Read(ref _timestamp);

    public ITikvSerializer Serializer => context.Options.Serializer;

    public void Dispose() => context.SafePoints.End(Timestamp);

    public async Task<byte[]?> GetAsync(TikvBytes key, CancellationToken cancellationToken = default) =>
        (await GetMappedAsync(key, mapping: null, cancellationToken).ConfigureAwait(false)).Value?.ToByteArray();

    public Task<MappedValue> GetMappedAsync(TikvBytes key, KeyMapping? mapping, CancellationToken cancellation) =>
        context.Telemetry.ObserveAsync("txn.get", async () =>
        {
            var call = await context
                .StartReadAsync(new CallDescription("get of key", key.Memory), cancellation)
                .ConfigureAwait(false);
            var requestKey = context.RequestKey(key);
            if (Cache is { } cache && cache.TryGet(requestKey, out var kept))
                return new MappedValue(kept);
            await EnsureTimestampAsync(call).ConfigureAwait(false);
            return await GetAsync(call, requestKey, mapping).ConfigureAwait(false);
        });

    /// <summary>Reads a key as a part of a call. The snapshot must have its timestamp.</summary>
    internal async Task<MappedValue> GetAsync(Call call, ByteString requestKey, KeyMapping? mapping)
    {
        var replicas = ChooseReplicas();
        while (true)
        {
            var response = await context
                .Router.SendAsync<GetResponse>(
                    call,
                    requestKey,
                    () =>
                        new GetRequest
                        {
                            Context = NewContext(),
                            Key = requestKey,
                            Version = Timestamp,
                            Mapping = mapping,
                        },
                    replicas
                )
                .ConfigureAwait(false);
            if (response.Error is { } error && await TryResolveLocksAsync(call, [error]).ConfigureAwait(false))
                continue;
            var found = MappedValue.Of(response);
            Keep(requestKey, found, mapping);
            return found;
        }
    }

    public Task<IReadOnlyList<byte[]?>> BatchGetAsync(
        IReadOnlyList<TikvBytes> keys,
        CancellationToken cancellationToken = default
    ) => BatchGetAsync(keys, maxBytes: null, cancellationToken);

    Task<IReadOnlyList<byte[]?>> IBoundedReader.BatchGetFirstAsync(
        IReadOnlyList<TikvBytes> keys,
        CancellationToken cancellationToken
    ) => BatchGetAsync(keys, BatchGet.FirstBytes, cancellationToken);

    /// <inheritdoc cref="BatchGet" path="/param"/>
    internal Task<IReadOnlyList<byte[]?>> BatchGetAsync(
        IReadOnlyList<TikvBytes> keys,
        int? maxBytes,
        CancellationToken cancellationToken
    ) =>
        context.Telemetry.ObserveAsync<IReadOnlyList<byte[]?>>(
            "txn.batch_get",
            async () =>
            {
                var call = await context
                    .StartReadAsync(new CallDescription("batch get of", Count: keys.Count), cancellationToken)
                    .ConfigureAwait(false);
                return await new BatchGet(this, keys, maxBytes).RunAsync(call).ConfigureAwait(false);
            },
            keys?.Count ?? throw new ArgumentNullException(nameof(keys))
        );

    public IAsyncEnumerable<Pair> ScanAsync(
        TikvBytes start,
        TikvBytes end,
        ScanOptions? options = null,
        CancellationToken cancellationToken = default
    ) => ScanAsync(new KeyRange(start, end), options, mapping: null, CopyPair, cancellationToken);

    public IAsyncEnumerable<MappedPair> ScanMappedAsync(
        KeyRange range,
        ScanOptions? options,
        KeyMapping? mapping,
        CancellationToken cancellation
    ) => ScanAsync(range, options, mapping, MappedPair.Of, cancellation);

    internal static Pair CopyPair(KeySpace keys, KvPair stored) =>
        new(keys.ToUserKey(stored.Key).ToArray(), stored.Value.ToByteArray());

    public async Task<long> CountAsync(KeyRange range, int? limit = null, CancellationToken cancellationToken = default)
    {
        new ScanOptions { Limit = limit }.Check(range.Start.Span, range.End.Span);
        var counted = await new RangeCount(context, this, cancellationToken)
            .RunAsync(range, limit, own: [])
            .ConfigureAwait(false);
        return counted.Rows;
    }

    /// <summary>Sets the snapshot's timestamp to the present time, unless it has one already.</summary>
    internal async ValueTask<ulong> EnsureTimestampAsync(Call call)
    {
        if (ChecksTimestamp)
            await context.CheckIssuedAsync(Timestamp, call).ConfigureAwait(false);
        if (Timestamp != 0)
            return Timestamp;
        var now = await context.TimestampAsync(call).ConfigureAwait(false);
        if (Interlocked.CompareExchange(ref _timestamp, now, 0) == 0)
            context.SafePoints.Hold(now);
        return Timestamp;
    }

    /// <param name="expected">
    /// The number of pairs that the caller will probably read; it determines the page size.
    /// </param>
    internal async IAsyncEnumerable<T> PagesAsync<T>(
        KeyRange range,
        ScanOptions options,
        KeyMapping? mapping,
        int expected,
        Func<KeySpace, KvPair, T> convert,
        [EnumeratorCancellation] CancellationToken cancellationToken
    )
    {
        var (start, end) = range;
        var first = await context.StartReadAsync("starting a scan", cancellationToken).ConfigureAwait(false);
        await EnsureTimestampAsync(first).ConfigureAwait(false);
        // Keep the versions until the enumeration ends, however long the caller takes.
        context.SafePoints.Hold(Timestamp);
        try
        {
            var cursor = new ScanCursor(
                context.Keys.ToRequestStart(start.Span),
                context.Keys.ToRequestEnd(end.Span),
                options.Reverse
            );
            var left = options.Limit ?? long.MaxValue;
            var size = context.NewPageSize();
            var pageLimit = mapping is not null && expected > MaxMappedPairs ? FirstMappedPairs : expected;
            while (left > 0 && !cursor.IsDone)
            {
                var call = context.Start(
                    new CallDescription("scan from", (options.Reverse ? end : start).Memory),
                    RetrySafety.Read,
                    cancellationToken
                );
                var page = context.Telemetry.ObserveAsync("txn.scan", () =>
                    NextPageAsync(call, cursor, size, Math.Min(left, pageLimit), options, mapping)
                );
                var pairs = await page.ConfigureAwait(false);
                foreach (var pair in pairs)
                {
                    if (!options.KeysOnly)
                        Keep(pair.Key, new(pair.Value, pair.HasMappedValue ? pair.MappedValue : null), mapping);
                    yield return convert(context.Keys, pair);
                    left--;
                }

                // The named keys are probably in another region, so larger pages are better.
                if (mapping is not null && pairs.Count > 0 && !pairs.Any(pair => pair.HasMappedValue))
                    mapping = null;
                pageLimit = mapping is null ? expected : Math.Min(expected, MaxMappedPairs);
            }
        }
        finally
        {
            context.SafePoints.Release(Timestamp);
        }
    }

    private IAsyncEnumerable<T> ScanAsync<T>(
        KeyRange range,
        ScanOptions? options,
        KeyMapping? mapping,
        Func<KeySpace, KvPair, T> convert,
        CancellationToken cancellation
    )
    {
        options ??= new ScanOptions();
        options.Check(range.Start.Span, range.End.Span);
        return PagesAsync(range, options, mapping, options.Limit ?? int.MaxValue, convert, cancellation);
    }

    private async Task<RepeatedField<KvPair>> NextPageAsync(
        Call call,
        ScanCursor cursor,
        ScanPageSizer size,
        long left,
        ScanOptions options,
        KeyMapping? mapping
    )
    {
        var replicas = ChooseReplicas();
        // The pairs may be far larger than the earlier ones. The store then refuses the page, but one pair always fits.
        var maxBytes = (uint)context.Options.ScanPageBytes + MaxPairBytes;
        while (true)
        {
            var region = await cursor.LocateAsync(context.Router, call).ConfigureAwait(false);
            var limit = size.Next(left);
            var page = await context
                .Router.TryAsync<ScanResponse>(
                    call,
                    region,
                    () =>
                        cursor.NextPage(
                            region,
                            new ScanRequest
                            {
                                Context = NewContext(maxBytes),
                                Limit = limit,
                                KeyOnly = options.KeysOnly,
                                Version = Timestamp,
                                Mapping = mapping,
                            }
                        ),
                    replicas,
                    isDivisible: limit > 1
                )
                .ConfigureAwait(false);
            if (page is null && call.FailedOnBusyStore)
                size.RecordRefusal();
            if (
                page is null
                || await TryResolveLocksAsync(call, [page.Error, .. page.Pairs.Select(p => p.Error)])
                    .ConfigureAwait(false)
            )
                continue;
            size.RecordPage(page.Pairs);
            cursor.Advance(region, page, limit);
            return page.Pairs;
        }
    }

    private void Keep(ByteString requestKey, MappedValue found, KeyMapping? mapping)
    {
        if (Cache is not { } cache)
            return;
        cache.Add(requestKey, found.Value);
        if (found.Mapped is not null && MappedKeys.Of(mapping!, requestKey.Span, found.Value!.Span) is { } named)
            cache.Add(UnsafeByteOperations.UnsafeWrap(named), found.Mapped);
    }

    /// <returns>True if there were locks: the request must be sent again, with a new context.</returns>
    internal async Task<bool> TryResolveLocksAsync(Call call, IEnumerable<KeyError?> errors)
    {
        var locks = KeyErrorConverter.LocksIn(errors, call, context.Keys);
        if (locks.Count == 0)
            return false;
        await context.Locks.ResolveForReadAsync(call, locks, Timestamp, _passed).ConfigureAwait(false);
        return true;
    }

    internal ReplicaSelector? ChooseReplicas() =>
        _options is { ReplicaRead: ReplicaRead.Leader, StaleRead: false }
            ? null
            : new(_options, context.Options.Site, context.NextRandom);

    /// <param name="maxResponseBytes">0: the store's own limit. TiKV ignores it.</param>
    internal Context NewContext(uint maxResponseBytes = 0)
    {
        context.SafePoints.Read(Timestamp);
        var requestContext = context.Router.NewContext();
        requestContext.MaxResponseBytes = maxResponseBytes;
        _passed.AddTo(requestContext);
        return requestContext;
    }
}

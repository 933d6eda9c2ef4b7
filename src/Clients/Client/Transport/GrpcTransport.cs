using System.Collections.Concurrent;
using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Routing;
using TiKvActors.Protocol.Tikvpb;

namespace TiKvActors.Client.Transport;

/// <summary>
/// Sends requests as gRPC calls, over HTTP/2 or as actor messages. Each store has a separate connection for each kind
/// of request, so that gets wait neither for writes nor for scans. A PD endpoint has a single connection.
/// </summary>
internal sealed class GrpcTransport(TikvClientOptions options) : ITransport
{
    private readonly GrpcConnector _connector = new(options);
    private readonly ConcurrentDictionary<string, Store> _stores = new();
    private readonly ConcurrentDictionary<string, Lazy<Pd>> _pds = new();
    private volatile bool _isClosed;

    public IContinuationQueue Callers { get; } = new ContinuationQueue();

    public bool DiscoversPd => true;

    public string ConnectionAdvice => options.Carrier?.ConnectionAdvice ?? ITransport.PdAdvice;

    public FeedConnections Feeds =>
        field ?? LazyInitializer.EnsureInitialized(ref field, () => new(_connector, options.SilenceTimeout));

    public Task<IRegionResponse> SendAsync(
        string address,
        IRegionRequest request,
        RequestSendState delivery,
        AttemptCancellation attempt
    )
    {
        if (_isClosed)
            return Task.FromException<IRegionResponse>(Closed(address));
        var store = _stores.GetOrAdd(address, static (address, self) => self.NewStore(address), this);
        if (!store.Pending.TryEnter())
        {
            var reason = $"{options.MaxPendingRequests} requests are already waiting for this store";
            return Task.FromException<IRegionResponse>(new NodeUnreachableException(address, reason, isBusy: true));
        }

        var bytes = request.CalculateSize();
        var connection = store.ConnectionFor(request, bytes);
        if (!BatchCommandsCases.HasCase(request))
            return CallAsync(store, connection, request, delivery, attempt);
        var streamed = new StreamedRequest(request, bytes, delivery, attempt, store.Pending, connection, Callers);
        // This registration is not undone, because the token ends with the attempt.
        attempt.Token.UnsafeRegister(static (streamed, token) => ((StreamedRequest)streamed!).GiveUp(token), streamed);
        connection.Send(streamed);
        return streamed.Task;
    }

    public async Task<IMessage> AskAsync(
        string address,
        IMessage request,
        RequestSendState delivery,
        AttemptCancellation attempt
    ) =>
        request is TsoRequest timestamps
            ? await PdAt(address).Timestamps.AskAsync(timestamps, attempt).ConfigureAwait(false)
            : await PdAt(address).Connection.CallAsync(request, delivery, attempt).ConfigureAwait(false);

    public async ValueTask DisposeAsync()
    {
        _isClosed = true;
        Feeds.Dispose();
        foreach (var pd in _pds.Values)
            pd.Value.Connection.Dispose();
        await Task.WhenAll(_stores.Values.Select(store => store.DisposeAsync().AsTask())).ConfigureAwait(false);
        _connector.Dispose();
    }

    private static async Task<IRegionResponse> CallAsync(
        Store store,
        StoreConnection connection,
        IRegionRequest request,
        RequestSendState delivery,
        AttemptCancellation attempt
    )
    {
        try
        {
            return (IRegionResponse)await connection.CallAsync(request, delivery, attempt).ConfigureAwait(false);
        }
        finally
        {
            store.Pending.Leave();
        }
    }

    private Pd PdAt(string address) =>
        _isClosed
            ? throw Closed(address)
            : _pds.GetOrAdd(
                address,
                static (address, connector) => new Lazy<Pd>(() => new Pd(new GrpcConnection(connector, address))),
                _connector
            ).Value;

    private static NodeUnreachableException Closed(string address) => new(address, "the client was closed");

    private Store NewStore(string address) => new(address, _connector, options, Callers);

    private sealed class Pd(GrpcConnection connection)
    {
        public GrpcConnection Connection => connection;

        public TimestampStream Timestamps { get; } = new(connection);
    }

    private sealed class Store : IAsyncDisposable
    {
        private const int LargeWriteBytes = 64 << 10;

        private readonly Lazy<StoreConnection> _reads;
        private readonly Lazy<StoreConnection> _writes;
        private readonly Lazy<StoreConnection> _largeWrites;
        private readonly Lazy<StoreConnection> _scans;
        private readonly Lazy<StoreConnection> _locks;

        public Store(string address, GrpcConnector connector, TikvClientOptions options, IContinuationQueue callers)
        {
            Pending = new PendingRequestLimiter(options.MaxPendingRequests);
            _reads = NewConnection(isPipelined: true);
            _writes = NewConnection();
            _largeWrites = NewConnection();
            _scans = NewConnection();
            _locks = NewConnection();

            Lazy<StoreConnection> NewConnection(bool isPipelined = false) =>
                new(() => new StoreConnection(connector, address, options, callers, isPipelined));
        }

        public PendingRequestLimiter Pending { get; }

        public StoreConnection ConnectionFor(IMessage request, int bytes) =>
            (
                request switch
                {
                    RawGetRequest
                    or RawBatchGetRequest
                    or GetRequest
                    or BatchGetRequest
                    or RawGetKeyTTLRequest
                    or CheckReadsRequest => _reads,
                    RawScanRequest
                    or RawBatchScanRequest
                    or RawDeleteRangeRequest
                    or RawChecksumRequest
                    or ScanRequest
                    or ScanLockRequest
                    or LockAvailableRequest
                    or MvccGetByStartTsRequest
                    or Protocol.IBulkRequest => _scans,
                    // A lock request stays unanswered until the lock is free. The commit that frees the lock must not
                    // wait behind it.
                    PessimisticLockRequest => _locks,
                    // A busy store lets these wait. Commits and small writes must not wait behind them.
                    RawPutRequest or RawBatchPutRequest or PrewriteRequest when bytes > LargeWriteBytes => _largeWrites,
                    _ => _writes,
                }
            ).Value;

        public async ValueTask DisposeAsync()
        {
            foreach (
                var connection in new[] { _reads, _writes, _largeWrites, _scans, _locks }.Where(c => c.IsValueCreated)
            )
                await connection.Value.DisposeAsync().ConfigureAwait(false);
        }
    }
}

using System.Collections.Concurrent;
using Google.Protobuf;
using TiKvActors.Client.Transport;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Routing;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Client.Tests;

/// <summary>
/// A transport that simulates three stores and PD in memory. It checks the context of each request as a store does.
/// With <see cref="OnKv"/> and <see cref="OnPd"/>, a test can answer, delay or lose requests.
/// </summary>
internal sealed partial class FakeCluster : ITransport
{
    public const ulong Id = 4711;

    private readonly Lock _lock = new();
    private readonly SortedDictionary<ByteString, ByteString> _data = new(ByteStringComparer.Instance);
    private readonly List<Region> _regions = [];
    private readonly Dictionary<ulong, ulong> _leaderStores = [];
    private ulong _lastId = 100;

    // The third timestamp from here is the first one of the next millisecond.
    private long _lastTimestamp = (1L << 20) - 3;

    private readonly RawKeySpace _rawKeys;
    private readonly TxnKeySpace _txnKeys;

    public FakeCluster(APIVersion apiVersion = APIVersion.V2)
    {
        ApiVersion = apiVersion;
        _rawKeys = new RawKeySpace(apiVersion, KeyspaceId.Default);
        _txnKeys = new TxnKeySpace(apiVersion, KeyspaceId.Default);
        var region = new Region
        {
            Id = 1,
            RegionEpoch = new RegionEpoch { ConfVer = 1, Version = 1 },
        };
        for (ulong store = 1; store <= 3; store++)
            region.Peers.Add(new Peer { Id = 10 + store, StoreId = store });
        _regions.Add(region);
        _leaderStores[1] = 1;
    }

    public IContinuationQueue Callers { get; set; } = new InlineCallerQueue();

    public FeedConnections Feeds => throw new ServerErrorException("this transport has no streams");

    public delegate Task<IRegionResponse?> KvHandler(
        string address,
        IRegionRequest request,
        RequestSendState delivery,
        CancellationToken attempt
    );

    public delegate Task<IPdResponse?> PdHandler(string address, IPdRequest request, CancellationToken attempt);

    public APIVersion ApiVersion { get; }

    /// <summary>host:port of each of the three stores.</summary>
    public IReadOnlyList<string> Addresses { get; set; } = ["n1:1", "n2:2", "n3:3"];

    /// <summary>The URL of the node that runs PD; empty if the cluster doesn't tell it.</summary>
    public string LeaderUrl { get; set; } = "";

    /// <summary>
    /// Called first for each request to a store. The cluster answers if this is null or returns null.
    /// </summary>
    public KvHandler? OnKv { get; set; }

    /// <summary>Called first for each request to PD. The cluster answers if this is null or returns null.</summary>
    public PdHandler? OnPd { get; set; }

    public Func<string, Task<MetaMembersResponse>>? OnMembers { get; set; }

    /// <summary>Whether requests about members fail before they are sent.</summary>
    public bool RefusesMemberRequests { get; set; }

    public ConcurrentQueue<(string Address, IRegionRequest Request)> KvRequests { get; } = new();

    public ConcurrentQueue<(string Address, IPdRequest Request)> PdRequests { get; } = new();

    /// <summary>
    /// The maximum number of pairs in a response. Stores refuse larger responses. Null: no limit.
    /// </summary>
    public int? MaxPairs { get; set; }

    /// <summary>
    /// The clock for timestamps and clients. Null: clients use the system clock, and timestamps count up from a fixed
    /// time.
    /// </summary>
    public TimeProvider? Time { get; set; }

    /// <summary>How far PD's clock is ahead of <see cref="Time"/>.</summary>
    public TimeSpan PdClockOffset { get; set; }

    /// <summary>The highest timestamp at which replicas answer stale gets.</summary>
    public ulong SafeTs { get; set; }

    public ulong GcSafePoint { get; set; }

    public bool DiscoversPd { get; init; }

    /// <summary>How many of the three nodes are members of PD.</summary>
    public int PdMembers { get; set; } = 3;

    public bool IsDisposed { get; private set; }

    public IReadOnlyList<Region> Regions
    {
        get
        {
            lock (_lock)
                return [.. _regions];
        }
    }

    /// <param name="change">Changes the client's options.</param>
    public async Task<TikvClient> ConnectAsync(
        Func<TikvClientOptions, TikvClientOptions>? change = null,
        string endpoints = "n1:1",
        TimeSpan? callTimeout = null
    )
    {
        var options = new TikvClientOptions
        {
            CallTimeout = callTimeout ?? TimeSpan.FromSeconds(10),
            Random = new Random(5),
            TimeProvider = Time ?? TimeProvider.System,
        };
        return await ConnectAsync((change?.Invoke(options) ?? options) with { Endpoints = endpoints });
    }

    /// <summary>
    /// Returns a connected client with exactly these options. Its endpoint is n1:1 unless they name others.
    /// </summary>
    public Task<TikvClient> ConnectAsync(TikvClientOptions options) =>
        TikvClient.OpenAsync(() => NewClient(options), default);

    /// <summary>Returns a client that has not connected yet.</summary>
    public TikvClient NewClient(TikvClientOptions options) =>
        new(options.Endpoints.Length > 0 ? options : options with { Endpoints = "n1:1" }, _ => this);

    public void Split(string userKey) => Split(RegionKeyOf(userKey));

    /// <summary>
    /// Splits the region that contains the key. The right part gets a new id, and both parts get a higher version.
    /// </summary>
    public void Split(ByteString key)
    {
        lock (_lock)
        {
            var index = _regions.FindIndex(r => RegionKeys.Contains(r.StartKey.Span, r.EndKey.Span, key.Span));
            var left = _regions[index].Clone();
            var right = _regions[index].Clone();
            left.EndKey = key;
            right.StartKey = key;
            right.Id = ++_lastId;
            left.RegionEpoch.Version++;
            right.RegionEpoch.Version++;
            foreach (var peer in right.Peers)
                peer.Id = ++_lastId;
            _regions[index] = left;
            _regions.Insert(index + 1, right);
            _leaderStores[right.Id] = _leaderStores[left.Id];
        }
    }

    public void SetRegions(params Region[] regions)
    {
        lock (_lock)
        {
            _regions.Clear();
            _regions.AddRange(regions);
        }
    }

    public void Lead(int regionIndex, ulong storeId)
    {
        lock (_lock)
            _leaderStores[_regions[regionIndex].Id] = storeId;
    }

    public Task<IRegionResponse> SendAsync(
        string address,
        IRegionRequest request,
        RequestSendState delivery,
        AttemptCancellation attempt
    ) => SendAsync(address, request, delivery, attempt.Token);

    public async Task<IRegionResponse> SendAsync(
        string address,
        IRegionRequest request,
        RequestSendState delivery,
        CancellationToken attempt
    )
    {
        KvRequests.Enqueue((address, request));
        if (OnKv is { } handler && await handler(address, request, delivery, attempt) is { } response)
            return response;
        Assert.True(delivery.TryMarkSent());
        return Handle(address, request);
    }

    /// <summary>Answers a request that has reached a store.</summary>
    public IRegionResponse Handle(string address, IRegionRequest request)
    {
        lock (_lock)
            return Serve((ulong)Addresses.ToList().IndexOf(address) + 1, request);
    }

    public void Put(string userKey, string value)
    {
        lock (_lock)
            _data[RequestKeyOf(userKey)] = ByteString.CopyFromUtf8(value);
    }

    public string? Value(string userKey)
    {
        lock (_lock)
            return _data.GetValueOrDefault(RequestKeyOf(userKey))?.ToStringUtf8();
    }

    public async Task<IPdResponse> AskPdAsync(string address, IPdRequest request, CancellationToken attempt)
    {
        PdRequests.Enqueue((address, request));
        if (OnPd is { } handler && await handler(address, request, attempt) is { } response)
            return response;
        lock (_lock)
            return Serve(request);
    }

    public async Task<IMessage> AskAsync(
        string address,
        IMessage request,
        RequestSendState delivery,
        AttemptCancellation attempt
    )
    {
        if (request is IPdRequest toPd)
            return await AskPdAsync(address, toPd, attempt.Token);
        if (RefusesMemberRequests)
            throw new NodeUnreachableException(address, "refused");
        delivery.TryMarkSent();
        return await OnMembers!(address);
    }

    public ValueTask DisposeAsync()
    {
        IsDisposed = true;
        return default;
    }

    public ByteString RegionKeyOf(string userKey) => _rawKeys.ToRegionKey(RequestKeyOf(userKey));

    private ByteString RequestKeyOf(string userKey) => _rawKeys.ToRequestKey(userKey.B());

    private KeySpace KeysLike(IRegionRequest request) =>
        request is SplitRegionRequest || request.GetType().Name.StartsWith("Raw", StringComparison.Ordinal)
            ? _rawKeys
            : _txnKeys;

    private IPdResponse Serve(IPdRequest request)
    {
        var header = new ResponseHeader { ClusterId = Id };
        if (request is not GetClusterIdentityRequest && request.Header?.ClusterId != Id)
            header.Error = new Protocol.Pdpb.Error
            {
                Type = ErrorType.Unknown,
                Message = $"mismatch cluster id, need {Id} but got {request.Header?.ClusterId}",
            };
        Region? holding(ByteString key) =>
            _regions.FirstOrDefault(r => RegionKeys.Contains(r.StartKey.Span, r.EndKey.Span, key.Span));
        Peer leader(Region region) => region.Peers.Single(p => p.StoreId == _leaderStores[region.Id]);
        GetRegionResponse found(Region? region) =>
            new()
            {
                Header = header,
                Region = region,
                Leader = region is null ? null : leader(region),
            };
        switch (request)
        {
            case GetClusterIdentityRequest:
                return new GetClusterIdentityResponse
                {
                    Header = header,
                    ApiVersion = ApiVersion,
                    Bootstrapped = true,
                    LeaderUrl = LeaderUrl,
                };
            case GetMembersRequest:
                var members = Addresses
                    .Take(PdMembers)
                    .Select(address => new Member { ClientUrls = { $"http://{address}" } });
                return new GetMembersResponse
                {
                    Header = header,
                    Members = { members },
                    Leader = new Member { ClientUrls = { LeaderUrl } },
                };
            case GetAllStoresRequest:
                return new GetAllStoresResponse
                {
                    Header = header,
                    Stores =
                    {
                        Enumerable
                            .Range(1, 3)
                            .Select(i => new Store
                            {
                                Id = (ulong)i,
                                Address = Addresses[i - 1],
                                Labels =
                                {
                                    new StoreLabel { Key = "zone", Value = $"z{i}" },
                                },
                            }),
                    },
                };
            case GetRegionRequest r:
                return found(holding(r.RegionKey));
            case TsoRequest r:
                var now = Time?.GetUtcNow() + PdClockOffset;
                _lastTimestamp = Math.Max(_lastTimestamp, (now?.ToUnixTimeMilliseconds() ?? 0) << 18) + r.Count;
                var highest = new Timestamp { Physical = _lastTimestamp >> 18, Logical = _lastTimestamp & 0x3FFFF };
                return new TsoResponse
                {
                    Header = header,
                    Count = r.Count,
                    Timestamp = highest,
                    ClusterVersion = ChecksConditions ? ClusterVersions.Newest : 0,
                };
            case GetGCStateRequest:
                return new GetGCStateResponse
                {
                    Header = header,
                    GcState = new GCState { GcSafePoint = GcSafePoint },
                };
            case SetGCBarrierRequest r when r.BarrierTs < GcSafePoint:
                header.Error = new Protocol.Pdpb.Error
                {
                    Type = ErrorType.Unknown,
                    Message = "it is behind the safe point",
                };
                return new SetGCBarrierResponse { Header = header };
            case SetGCBarrierRequest:
                return new SetGCBarrierResponse { Header = header };
            case DeleteGCBarrierRequest:
                return new DeleteGCBarrierResponse { Header = header };
            case GetRegionByIDRequest r:
                return found(_regions.FirstOrDefault(region => region.Id == r.RegionId));
            case GetPrevRegionRequest r:
                var index = _regions.IndexOf(holding(r.RegionKey)!);
                return found(index > 0 ? _regions[index - 1] : null);
            case ScanRegionsRequest r:
                var from = _regions.IndexOf(holding(r.StartKey)!);
                var regions = _regions.Skip(from).Take(r.Limit <= 0 ? int.MaxValue : r.Limit);
                return new ScanRegionsResponse
                {
                    Header = header,
                    Regions =
                    {
                        regions.Select(region => new Protocol.Pdpb.Region
                        {
                            Region_ = region,
                            Leader = leader(region),
                        }),
                    },
                };
            case GetTimelineRequest:
                return new GetTimelineResponse
                {
                    Header = header,
                    Timeline = new()
                    {
                        Eras =
                        {
                            new Era { Id = 1, Begin = 1 },
                        },
                    },
                    WindowEnd = ulong.MaxValue,
                    Time = (Time ?? TimeProvider.System).GetUtcNow().ToUnixTimeMilliseconds(),
                };
            default:
                throw new NotSupportedException(request.Descriptor.FullName);
        }
    }

    private IRegionResponse Serve(ulong storeId, IRegionRequest request)
    {
        var context = request.Context;
        Assert.Equal(Id, context.ClusterId);
        // TiKV refuses V1Ttl in a request.
        Assert.Equal(ApiVersion == APIVersion.V1Ttl ? APIVersion.V1 : ApiVersion, context.ApiVersion);
        Assert.InRange(context.MaxExecutionDurationMs, 1ul, 60_000ul);
        Assert.Equal(16, context.TraceId.Length);
        var region = _regions.FirstOrDefault(r => r.Id == context.RegionId);
        return Check(storeId, context, region, request) is { } error
            ? Failed(request, error)
            : Execute(region!, request);
    }

    private Protocol.Errorpb.Error? Check(ulong storeId, Context context, Region? region, IRegionRequest request)
    {
        if (context.Peer.StoreId != storeId)
            return RegionErrors.StoreNotMatch(context.Peer.StoreId, storeId);
        if (region is null)
            return RegionErrors.RegionNotFound(context.RegionId);
        if (region.Peers.FirstOrDefault(p => p.Id == context.Peer.Id) is not { } peer)
            return RegionErrors.MismatchPeerId(context.Peer.Id, 0);
        if (context.StaleRead)
        {
            if (request is not GetRequest { Version: var version } || version > SafeTs)
                return RegionErrors.DataIsNotReady(region.Id, peer.Id, SafeTs);
        }
        else if (_leaderStores[region.Id] != storeId && !context.ReplicaRead)
            return RegionErrors.NotLeader(region.Id, region.Peers.Single(p => p.StoreId == _leaderStores[region.Id]));
        if (context.RegionEpoch.Version != region.RegionEpoch.Version)
            return RegionErrors.EpochNotMatch(context.RegionEpoch, _regions.Where(r => r.Id >= region.Id));
        foreach (var key in KeysOf(request).Select(KeysLike(request).ToRegionKey))
            if (!RegionKeys.Contains(region.StartKey.Span, region.EndKey.Span, key.Span))
                return RegionErrors.KeyNotInRegion(key, region);
        return null;
    }

    private static IEnumerable<ByteString> KeysOf(IRegionRequest request) =>
        request switch
        {
            RawGetRequest r => [r.Key],
            RawPutRequest r => [r.Key],
            RawDeleteRequest r => [r.Key],
            RawCASRequest r => [r.Key],
            RawGetKeyTTLRequest r => [r.Key],
            RawBatchGetRequest r => r.Keys,
            RawBatchDeleteRequest r => r.Keys,
            RawBatchPutRequest r => r.Pairs.Select(p => p.Key),
            RawDeleteRangeRequest r => [r.StartKey],
            RawChecksumRequest r => r.Ranges.Select(range => range.StartKey),
            RawScanRequest { Reverse: false } r => [r.StartKey],
            _ => TransactionalKeysOf(request),
        };
}

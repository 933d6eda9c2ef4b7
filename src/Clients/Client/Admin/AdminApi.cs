using System.Collections.Concurrent;
using Google.Protobuf;
using TiKvActors.Client.Cluster;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client;

/// <summary>A region as PD knows it.</summary>
/// <param name="StartKey">
/// The first key that the region can hold. It begins with the prefix of its keyspace, unless that is the client's own
/// or <see cref="RegionInfo.Keyspace"/> is set. Empty: the region begins with its keyspace, or before all keys.
/// </param>
/// <param name="EndKey">
/// The exclusive end of the region, in the same form. Empty: the region ends with its keyspace, or after all keys.
/// </param>
/// <param name="Leader">The leader of the region; null until a leader has reported to PD.</param>
public sealed record RegionInfo(Protocol.Metapb.Region Region, byte[] StartKey, byte[] EndKey, Peer? Leader)
{
    /// <summary>
    /// The keyspace of the region, and whether its keys are raw or transactional. Set only in API mode v2, for regions
    /// that can hold keys of a single keyspace and kind; null for all others.
    /// </summary>
    public (KeyspaceId Id, KeyKind Keys)? Keyspace { get; init; }

    /// <summary>Size, load and problems of the region; null unless the call returns them.</summary>
    public RegionStatus? Status { get; init; }
}

/// <summary>
/// Manages the stores, regions, keyspaces, safe points, PD members and nodes of a cluster, and returns timestamps.
/// <see cref="TikvClient"/> describes timeouts and errors. Some calls work only with TiKvActors, because TiKV's PD has
/// no gRPC method for them. Thread-safe.
/// <para>
/// The members that are not asynchronous need a client that has connected (<see cref="TikvClient.ConnectAsync"/>).
/// Otherwise they throw an <see cref="InvalidOperationException"/>.
/// </para>
/// </summary>
public sealed partial class AdminApi
{
    private readonly ClusterConnection _cluster;

    internal AdminApi(ClusterConnection cluster) => _cluster = cluster;

    /// <summary>
    /// Whether a cluster of API mode v1 holds raw or transactional keys. Its first write decides that. The client
    /// learns the value when it connects, and updates it with each call about regions.
    /// </summary>
    public KeyKind KeyKind => _cluster.KeyKind;

    /// <summary>The cluster's id, which PD gave it when it was founded. 0 until the client has connected.</summary>
    public ulong ClusterId => _cluster.Pd.ClusterId;

    /// <summary>The cluster's API mode, fixed when it was founded.</summary>
    public APIVersion ApiVersion => _cluster.Keys.ApiVersion;

    /// <summary>
    /// The keys by which region boundaries are described: transactional ones if the cluster has no others, otherwise
    /// raw ones.
    /// </summary>
    private KeySpace Keys => KeyKind == KeyKind.Transactional ? _cluster.TxnKeys : _cluster.Keys;

    /// <summary>Lists the stores, without those that were removed.</summary>
    public async Task<IReadOnlyList<Store>> ListStoresAsync(CancellationToken cancellationToken = default)
    {
        var response = await AskPdAsync<GetAllStoresResponse>(Start("listing the stores", cancellationToken), () =>
                new GetAllStoresRequest()
            )
            .ConfigureAwait(false);
        return response.Stores;
    }

    /// <summary>Returns the statistics of a store since its process started.</summary>
    /// <exception cref="ConnectionFailedException">The store does not answer.</exception>
    public async Task<StoreStatistics> StoreStatisticsAsync(
        ulong storeId,
        CancellationToken cancellationToken = default
    )
    {
        var call = new Call(
            new Operation($"reading the statistics of store {storeId}"),
            CallKind.Read,
            _cluster.Environment.Options.AttemptTimeout,
            _cluster.Environment,
            cancellationToken
        );
        try
        {
            return await _cluster
                .Nodes.AskAsync<StoreStatistics>(
                    call,
                    new StoreStatisticsRequest { StoreId = storeId },
                    _cluster.Environment.Options.AttemptTimeout
                )
                .ConfigureAwait(false);
        }
        catch (DeadlineExceededException e)
        {
            throw new ConnectionFailedException($"store {storeId} does not answer: {e.Message}", e);
        }
    }

    /// <summary>Lists all regions in key order.</summary>
    public async Task<IReadOnlyList<RegionInfo>> ListRegionsAsync(CancellationToken cancellationToken = default)
    {
        var call = Start("listing the regions", cancellationToken);
        await _cluster.LearnKeyKindAsync(call).ConfigureAwait(false);
        var response = await AskPdAsync<ScanRegionsResponse>(call, () => new ScanRegionsRequest())
            .ConfigureAwait(false);
        return [.. response.Regions.Select(r => Describe(r.Region_, r.Leader))];
    }

    /// <summary>Returns a region by its id.</summary>
    /// <returns>Null if PD knows no such region.</returns>
    public async Task<RegionInfo?> GetRegionAsync(ulong regionId, CancellationToken cancellationToken = default)
    {
        var call = Start($"looking up region {regionId}", cancellationToken);
        await _cluster.LearnKeyKindAsync(call).ConfigureAwait(false);
        var response = await AskPdAsync<GetRegionResponse>(call, () => new GetRegionByIDRequest { RegionId = regionId })
            .ConfigureAwait(false);
        return response.Region is null ? null : Describe(response.Region, response.Leader);
    }

    /// <summary>Returns the region that holds a raw key.</summary>
    /// <exception cref="InvalidRequestException">The key is empty or too long.</exception>
    public async Task<RegionInfo?> GetRegionOfKeyAsync(TikvBytes key, CancellationToken cancellationToken = default)
    {
        var call = Start("looking up a key's region", cancellationToken);
        await _cluster.LearnKeyKindAsync(call).ConfigureAwait(false);
        var regionKey = Keys.ToRegionKey(RequestKey(Keys, key));
        var response = await AskPdAsync<GetRegionResponse>(call, () => new GetRegionRequest { RegionKey = regionKey })
            .ConfigureAwait(false);
        return response.Region is null ? null : Describe(response.Region, response.Leader);
    }

    /// <summary>Splits the region that holds a raw key, so that a new region begins at the key.</summary>
    /// <returns>The resulting regions, in key order. If a region already begins at the key, only that region.</returns>
    /// <exception cref="InvalidRequestException">The key is empty or too long.</exception>
    /// <exception cref="UndeterminedException">The answer was lost: the region may have been split.</exception>
    public Task<IReadOnlyList<RegionInfo>> SplitRegionAsync(
        TikvBytes key,
        CancellationToken cancellationToken = default
    ) => SplitRegionAsync(key, KeyKind.Raw, cancellationToken);

    /// <param name="kind">Whether the key is raw or transactional, for clusters that have both kinds.</param>
    /// <inheritdoc cref="SplitRegionAsync(TikvBytes, CancellationToken)"/>
    public Task<IReadOnlyList<RegionInfo>> SplitRegionAsync(
        TikvBytes key,
        KeyKind kind,
        CancellationToken cancellationToken = default
    ) => SplitRegionsAsync([key], kind, cancellationToken);

    /// <summary>
    /// Splits regions so that a region begins at each of the keys. A region that holds several of the keys is split at
    /// up to 256 of them at once.
    /// </summary>
    /// <param name="keys">The keys, in any order. Duplicates are ignored.</param>
    /// <param name="kind">Whether the keys are raw or transactional, for clusters that have both kinds.</param>
    /// <returns>The resulting regions, and those that already began at one of the keys, in key order.</returns>
    /// <exception cref="InvalidRequestException">A key is empty or too long.</exception>
    /// <exception cref="UndeterminedException">Answers were lost: some of the regions may have been split.</exception>
    public async Task<IReadOnlyList<RegionInfo>> SplitRegionsAsync(
        IReadOnlyList<TikvBytes> keys,
        KeyKind kind,
        CancellationToken cancellationToken = default
    )
    {
        var operation =
            keys.Count == 1
                ? new Operation("split of the region at key", keys[0].Memory)
                : new Operation("split of regions at", Count: keys.Count);
        await _cluster.LearnKeyKindAsync(Begin()).ConfigureAwait(false);
        var isTransactional = kind == KeyKind.Transactional || KeyKind == KeyKind.Transactional;
        KeySpace space = isTransactional ? _cluster.TxnKeys : _cluster.Keys;
        var router = isTransactional ? _cluster.TxnRouter : _cluster.Router;
        var regions = new ConcurrentDictionary<ulong, Protocol.Metapb.Region>();
        foreach (var group in RegionShares.GroupSplitKeys(keys.Select(key => RequestKey(space, key))))
        {
            // Each group of keys has a time limit of its own.
            await new RegionShares(router, _cluster.Environment)
                .RunAsync(Begin(), ShareItem.Of(group), SplitAsync)
                .ConfigureAwait(false);
        }

        return [.. regions.Values.OrderBy(r => r.StartKey, ByteStringOrder.Instance).Select(r => Describe(r, null))];

        Call Begin() => _cluster.Start(operation, CallKind.ConditionalWrite, cancellationToken);

        async Task<IReadOnlyList<ShareItem>> SplitAsync(Call part, CachedRegion region, IReadOnlyList<ShareItem> share)
        {
            var inside = share.Select(i => i.RequestKey).Where(key => key != region.Start).ToList();
            if (inside.Count == 0)
            {
                Found(region.Region);
                return [];
            }

            var response = await router
                .TryAsync<SplitRegionResponse>(part, region, () =>
                    new SplitRegionRequest { SplitKeys = { inside }, IsRawKv = space is RawKeySpace }
                )
                .ConfigureAwait(false);
            foreach (var created in response?.Regions ?? [])
                Found(created);
            return response is null ? share : [];
        }

        // A region with many keys is split more than once and keeps its id: keep its latest version.
        void Found(Protocol.Metapb.Region region) =>
            regions.AddOrUpdate(region.Id, region, (_, known) =>
                known.RegionEpoch.Version > region.RegionEpoch.Version ? known : region
            );
    }

    /// <summary>
    /// Returns a timestamp from PD. It is greater than every timestamp that PD has given to any client before this
    /// call. Concurrent calls share requests.
    /// </summary>
    /// <returns>The upper bits are the milliseconds since 1970 UTC; the lower 18 bits are a counter.</returns>
    public Task<ulong> GetTimestampAsync(CancellationToken cancellationToken = default) =>
        GetTimestampsAsync(1, cancellationToken);

    /// <summary>Returns several consecutive timestamps. See <see cref="GetTimestampAsync"/>.</summary>
    /// <param name="count">How many timestamps to return: 1 to 262,144.</param>
    /// <returns>The first timestamp. Each of the following ones is greater by 1.</returns>
    /// <exception cref="ArgumentOutOfRangeException"/>
    public Task<ulong> GetTimestampsAsync(int count, CancellationToken cancellationToken = default)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(count, 1);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(count, TimestampLayout.LogicalCount);
        return _cluster.GetTimestampsAsync(count, cancellationToken);
    }

    private async Task<TResponse> AskPdAsync<TResponse>(Call call, Func<IPdRequest> build)
        where TResponse : class, IPdResponse
    {
        await _cluster.ConnectAsync(call).ConfigureAwait(false);
        return await _cluster.Pd.AskAsync<TResponse>(call, build).ConfigureAwait(false);
    }

    private async Task<TResponse> ChangeAsync<TResponse>(
        string what,
        Func<IPdRequest> build,
        CancellationToken cancellationToken
    )
        where TResponse : class, IPdResponse
    {
        var call = await _cluster
            .StartAsync(new Operation(what), CallKind.IdempotentWrite, cancellationToken)
            .ConfigureAwait(false);
        return await _cluster.Pd.ChangeAsync<TResponse>(call, build).ConfigureAwait(false);
    }

    private Call Start(string what, CancellationToken cancellationToken) =>
        _cluster.Start(new Operation(what), CallKind.Read, cancellationToken);

    private static ByteString RequestKey(KeySpace keys, TikvBytes key) =>
        RequestLimits.CheckKey(key.Span) is { } complaint
            ? throw new InvalidRequestException(complaint)
            : keys.ToRequestKey(key.Span);

    private RegionInfo Describe(Protocol.Metapb.Region region, Peer? leader)
    {
        var own = KeyspaceOf(region);
        return new RegionInfo(
            region,
            Boundary(own, region.StartKey),
            Boundary(own, region.EndKey),
            leader is { Id: not 0 } ? leader : null
        )
        {
            Keyspace = own is null ? null : (own.Keyspace, own is RawKeySpace ? KeyKind.Raw : KeyKind.Transactional),
        };
    }

    /// <returns>The only keyspace and kind of keys that the region can hold; null if it can hold others, too.</returns>
    private KeySpace? KeyspaceOf(Protocol.Metapb.Region region)
    {
        if (ApiVersion != APIVersion.V2 || region.StartKey.IsEmpty || region.EndKey.IsEmpty)
            return null;
        var first = RegionKeys.ToTxnKey(region.StartKey).Span;
        if (KeyspaceId.Of(first) is not { } id)
            return null;
        KeySpace keys =
            first[0] == RawKeySpace.RawPrefix ? new RawKeySpace(ApiVersion, id) : new TxnKeySpace(ApiVersion, id);
        return region.EndKey.Span.SequenceCompareTo(keys.ToRegionKey(keys.ToRequestEnd([])).Span) <= 0 ? keys : null;
    }

    private byte[] Boundary(KeySpace? own, ByteString regionKey)
    {
        var keys = own ?? Keys;
        var requestKey = keys.FromRegionKey(regionKey);
        var userKey = keys.Contains(requestKey) ? keys.ToUserKey(requestKey).ToArray() : [];
        return userKey.Length > 0 || own is not null ? userKey : requestKey.ToByteArray();
    }
}

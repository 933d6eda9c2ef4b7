using System.Collections.Concurrent;
using Google.Protobuf;
using TiKvActors.Client.Cluster;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Admin;

internal sealed class RegionApi(ClusterConnection connection, RegionKeyConverter boundaries)
{
    private static readonly TimeSpan _firstVerificationPause = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan _maxVerificationPause = TimeSpan.FromMilliseconds(250);

    /// <summary>
    /// Lists regions with their sizes, loads and problems, as their leaders last reported them to PD.
    /// </summary>
    public async Task<(IReadOnlyList<RegionInfo> Regions, bool HasMore)> ListAsync(
        RegionFilter filter,
        CancellationToken cancellationToken = default
    )
    {
        var response = await boundaries
            .AskPdAsync<ListRegionsResponse>(
                "listing the regions",
                () =>
                    new ListRegionsRequest
                    {
                        StartKey = filter.StartKey,
                        StoreId = filter.StoreId,
                        Problem = filter.Problem,
                        Order = filter.Order,
                        Limit = (uint)filter.Limit,
                    },
                cancellationToken
            )
            .ConfigureAwait(false);
        return ([.. response.Regions.Select(boundaries.Describe)], response.HasMore);
    }

    /// <summary>Lists all regions in key order.</summary>
    public async Task<IReadOnlyList<RegionInfo>> ListAsync(CancellationToken cancellationToken = default)
    {
        var response = await boundaries
            .AskPdAsync<ScanRegionsResponse>("listing the regions", () => new ScanRegionsRequest(), cancellationToken)
            .ConfigureAwait(false);
        return [.. response.Regions.Select(r => boundaries.Describe(r.Region_, r.Leader))];
    }

    /// <returns>Null if PD knows no such region.</returns>
    public async Task<RegionInfo?> GetAsync(ulong regionId, CancellationToken cancellationToken = default)
    {
        var response = await boundaries
            .AskPdAsync<GetRegionResponse>(
                $"looking up region {regionId}",
                () => new GetRegionByIDRequest { RegionId = regionId },
                cancellationToken
            )
            .ConfigureAwait(false);
        return response.Region is null ? null : boundaries.Describe(response.Region, response.Leader);
    }

    /// <summary>Returns the region that holds a raw key.</summary>
    public async Task<RegionInfo?> GetByKeyAsync(TikvBytes key, CancellationToken cancellationToken = default)
    {
        var response = await boundaries
            .AskPdAsync<GetRegionResponse>(
                "looking up a key's region",
                () => new GetRegionRequest { RegionKey = boundaries.RegionKeyOf(key) },
                cancellationToken
            )
            .ConfigureAwait(false);
        return response.Region is null ? null : boundaries.Describe(response.Region, response.Leader);
    }

    /// <summary>Counts the regions that have a problem, such as a missing replica.</summary>
    public Task<CheckRegionsResponse> CheckAsync(CancellationToken cancellationToken = default) =>
        connection.AskPdAsync<CheckRegionsResponse>(
            "checking the regions",
            () => new CheckRegionsRequest(),
            cancellationToken
        );

    /// <summary>
    /// Returns what each checker and scheduler of PD concludes about a region: why it moves, or what keeps it where it
    /// is.
    /// </summary>
    public async Task<(RegionInfo Region, IReadOnlyList<RegionFinding> Findings)> ExplainAsync(
        ulong regionId,
        CancellationToken cancellationToken = default
    )
    {
        var response = await boundaries
            .AskPdAsync<ExplainRegionResponse>(
                $"asking PD about region {regionId}",
                () => new ExplainRegionRequest { RegionId = regionId },
                cancellationToken
            )
            .ConfigureAwait(false);
        return (boundaries.Describe(response.Region), response.Findings);
    }

    /// <summary>
    /// Splits regions so that a region begins at each of the keys. A region that holds several of the keys is split at
    /// up to 256 of them at a time.
    /// </summary>
    /// <param name="keys">The keys, in any order. Duplicates are ignored.</param>
    /// <param name="kind">Whether the keys are raw or transactional, for clusters that have both kinds.</param>
    /// <returns>The resulting regions, and those that already began at one of the keys, in key order.</returns>
    /// <exception cref="UndeterminedException">Responses were lost: some regions may have been split.</exception>
    public async Task<IReadOnlyList<RegionInfo>> SplitAsync(
        IReadOnlyList<TikvBytes> keys,
        KeyKind kind,
        CancellationToken cancellationToken = default
    )
    {
        var operation =
            keys.Count == 1
                ? new CallDescription("split of the region at key", keys[0].Memory)
                : new CallDescription("split of regions at", Count: keys.Count);
        await connection.LearnKeyKindAsync(Begin()).ConfigureAwait(false);
        var space = boundaries.KeysOf(kind);
        var router = space is TxnKeySpace ? connection.TxnRouter : connection.Router;
        var regions = new ConcurrentDictionary<ulong, Protocol.Metapb.Region>();
        foreach (
            var group in RegionBatcher.GroupSplitKeys(keys.Select(key => RegionKeyConverter.RequestKey(space, key)))
        )
        {
            // No request goes to a region that starts at its key, so nothing would reveal that it has merged since.
            foreach (var key in group)
            {
                if (router.Cache.Find(key) is { } cached && cached.Start == key)
                    router.Cache.Drop(cached);
            }

            // Each group of keys has its own timeout.
            await new RegionBatcher(router, connection.Environment)
                .RunAsync(Begin(), BatchKey.Of(group), SplitAsync)
                .ConfigureAwait(false);
        }

        return
        [
            .. regions
                .Values.OrderBy(r => r.StartKey, ByteStringComparer.Instance)
                .Select(r => boundaries.Describe(r, null)),
        ];

        Call Begin() => connection.Start(operation, RetrySafety.UnrepeatableWrite, cancellationToken);

        async Task<IReadOnlyList<BatchKey>> SplitAsync(Call part, CachedRegion region, IReadOnlyList<BatchKey> share)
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
    /// Compares a region's replicas: all of them hash their rows at the same entry of the region's log. The region
    /// keeps serving. PD waits up to 30 s for each 256 MiB, and remembers a difference until the replicas are equal
    /// again.
    /// </summary>
    public async Task<RegionVerification> VerifyAsync(ulong regionId, CancellationToken cancellationToken = default)
    {
        var id = 0ul;
        var pause = _firstVerificationPause;
        while (true)
        {
            var response = await connection
                .AskPdAsync<VerifyRegionResponse>(
                    $"verifying region {regionId}",
                    () => new VerifyRegionRequest { RegionId = regionId, VerificationId = id },
                    cancellationToken
                )
                .ConfigureAwait(false);
            if (response.Verification.Verdict != RegionVerification.Types.Verdict.Running)
                return response.Verification;
            id = response.Verification.Id;
            await Task.Delay(pause, connection.Environment.Time, cancellationToken).ConfigureAwait(false);
            pause = 2 * pause < _maxVerificationPause ? 2 * pause : _maxVerificationPause;
        }
    }

    /// <summary>
    /// Replaces replicas of a region by copies of one that stays. What only they have is lost. The replacement has only
    /// begun when this call returns. PD forgets the choice if it restarts, and a later call for the region overrules
    /// it.
    /// </summary>
    /// <param name="storeIds">
    /// The stores whose replicas are deleted. They get new ones if no other stores are free.
    /// </param>
    public Task ReplaceReplicasAsync(
        ulong regionId,
        IReadOnlyCollection<ulong> storeIds,
        CancellationToken cancellationToken = default
    ) =>
        connection.ChangePdAsync<ReplaceReplicasResponse>(
            $"replacement of replicas of region {regionId}",
            () => new ReplaceReplicasRequest { RegionId = regionId, StoreIds = { storeIds } },
            cancellationToken
        );

    /// <summary>
    /// Recovers the regions that lost the majority of their replicas, because stores were destroyed. The remaining
    /// replicas continue without the lost ones; their last writes may be missing. Each call describes what is left to
    /// do, and does the next step if <paramref name="isConfirmed"/> is true. So repeat it until nothing is left. A
    /// recovery that was interrupted continues with the next call.
    /// </summary>
    /// <param name="storeIds">The destroyed stores. They can never return, even if they still exist.</param>
    /// <param name="isConfirmed">False: only describe what would be done.</param>
    /// <param name="fillsLostRanges">
    /// Whether to create empty regions for the ranges of which no replica is left. Their data is lost permanently.
    /// </param>
    public async Task<UnsafeRecoveryStatus> RecoverAsync(
        IReadOnlyCollection<ulong> storeIds,
        bool isConfirmed,
        bool fillsLostRanges = false,
        CancellationToken cancellationToken = default
    )
    {
        var reply = await boundaries
            .AskPdAsync<RecoverRegionsResponse>(
                "recovering regions",
                () =>
                    new RecoverRegionsRequest
                    {
                        StoreIds = { storeIds },
                        Confirmed = isConfirmed,
                        FillsLostRanges = fillsLostRanges,
                    },
                cancellationToken
            )
            .ConfigureAwait(false);
        return new UnsafeRecoveryStatus(
            reply.WaitsForStoreIds,
            [.. reply.Regions.Select(r => boundaries.Describe(r, null))],
            [.. reply.LostRanges.Select(r => boundaries.DescribeRange(r.StartKey, r.EndKey))],
            (int)reply.RegionsWithoutLeader
        )
        {
            LastHeard = reply.HeardAt.ToDictionary(
                store => store.Key,
                store => store.Value > 0 ? DateTimeOffset.FromUnixTimeMilliseconds(store.Value) : (DateTimeOffset?)null
            ),
        };
    }
}

/// <summary>A region as PD knows it.</summary>
/// <param name="StartKey">
/// The first key that the region can hold. It begins with the prefix of its keyspace, unless that is the client's own
/// or <see cref="RegionInfo.Keyspace"/> is set. Empty: the region begins with its keyspace, or before all keys.
/// </param>
/// <param name="EndKey">
/// The exclusive end of the region, in the same form. Empty: the region ends with its keyspace, or after all keys.
/// </param>
/// <param name="Leader">The region's leader; null until a leader has reported to PD.</param>
internal sealed record RegionInfo(Protocol.Metapb.Region Region, byte[] StartKey, byte[] EndKey, Peer? Leader)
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
/// Selects regions for <see cref="RegionApi.ListAsync(RegionFilter, CancellationToken)"/>. By default, all
/// regions in key order.
/// </summary>
internal sealed record RegionFilter
{
    /// <summary>Only regions with a peer on this store. 0: regions on any store.</summary>
    public ulong StoreId { get; init; }

    /// <summary>Only regions with this problem. <see cref="RegionProblem.NoProblem"/>: all regions.</summary>
    public RegionProblem Problem { get; init; }

    /// <summary>Only the region of this region key, and those after it. Empty: all regions.</summary>
    public ByteString StartKey { get; init; } = ByteString.Empty;

    public RegionOrder Order { get; init; }

    /// <summary>The maximum number of regions; 0 means 10,000, which is also the highest possible value.</summary>
    public int Limit { get; init; }
}

/// <summary>
/// What is left to do until all regions have a leader again. See <see cref="RegionApi.RecoverAsync"/>.
/// </summary>
/// <param name="WaitsForStores">
/// The stores that still have to report which regions they have, or to destroy replicas of regions that no longer
/// exist.
/// </param>
/// <param name="Regions">
/// The regions that lost the majority of their voters. If no voter is left, a learner takes over.
/// </param>
/// <param name="LostRanges">The key ranges of which no replica is left. They have no region id and no peers.</param>
/// <param name="WithoutLeader">How many of the other regions have no leader yet.</param>
internal sealed record UnsafeRecoveryStatus(
    IReadOnlyList<ulong> WaitsForStores,
    IReadOnlyList<RegionInfo> Regions,
    IReadOnlyList<RegionInfo> LostRanges,
    int WithoutLeader
)
{
    /// <summary>
    /// The time until which the remaining replicas heard from each lost store; null if unknown. They lack what it has
    /// acknowledged since about a second earlier, and more if they were catching up.
    /// </summary>
    public IReadOnlyDictionary<ulong, DateTimeOffset?> LastHeard { get; init; } =
        new Dictionary<ulong, DateTimeOffset?>();
}

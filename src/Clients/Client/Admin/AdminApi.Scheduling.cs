using Google.Protobuf;
using TiKvActors.Protocol;

namespace TiKvActors.Client;

/// <summary>
/// Selects regions for <see cref="AdminApi.ListRegionsAsync(RegionFilter, CancellationToken)"/>. By default, all
/// regions in key order.
/// </summary>
public sealed record RegionFilter
{
    /// <summary>Only regions with a peer on this store. 0: regions on any store.</summary>
    public ulong StoreId { get; init; }

    /// <summary>Only regions with this problem. <see cref="RegionProblem.NoProblem"/>: all regions.</summary>
    public RegionProblem Problem { get; init; }

    /// <summary>Only the region of this region key, and those after it. Empty: all regions.</summary>
    public ByteString StartKey { get; init; } = ByteString.Empty;

    /// <summary>The order of the regions. The default is that of their keys.</summary>
    public RegionOrder Order { get; init; }

    /// <summary>The maximum number of regions; 0 means 10,000, which is also the highest possible value.</summary>
    public int Limit { get; init; }
}

public sealed partial class AdminApi
{
    /// <summary>
    /// Lists regions with their sizes, loads and problems, as their leaders last reported them to PD.
    /// </summary>
    /// <returns>The regions, and whether there are more of them than the limit allows.</returns>
    public async Task<(IReadOnlyList<RegionInfo> Regions, bool HasMore)> ListRegionsAsync(
        RegionFilter filter,
        CancellationToken cancellationToken = default
    )
    {
        var call = Start("listing the regions", cancellationToken);
        await _cluster.LearnKeyKindAsync(call).ConfigureAwait(false);
        var response = await AskPdAsync<ListRegionsResponse>(call, () => new ListRegionsRequest
                {
                    StartKey = filter.StartKey,
                    StoreId = filter.StoreId,
                    Problem = filter.Problem,
                    Order = filter.Order,
                    Limit = (uint)filter.Limit,
                })
            .ConfigureAwait(false);
        return ([.. response.Regions.Select(Describe)], response.HasMore);
    }

    /// <summary>Counts the regions that have a problem, such as a missing replica.</summary>
    public Task<CheckRegionsResponse> CheckRegionsAsync(CancellationToken cancellationToken = default) =>
        AskPdAsync<CheckRegionsResponse>(Start("checking the regions", cancellationToken), () =>
            new CheckRegionsRequest()
        );

    /// <summary>
    /// Returns what each checker and scheduler of PD concludes about a region: why it moves, or what keeps it where it
    /// is.
    /// </summary>
    /// <exception cref="ServerErrorException">There is no such region.</exception>
    public async Task<(RegionInfo Region, IReadOnlyList<RegionFinding> Findings)> ExplainRegionAsync(
        ulong regionId,
        CancellationToken cancellationToken = default
    )
    {
        var call = Start($"asking PD about region {regionId}", cancellationToken);
        await _cluster.LearnKeyKindAsync(call).ConfigureAwait(false);
        var response = await AskPdAsync<ExplainRegionResponse>(call, () =>
                new ExplainRegionRequest { RegionId = regionId }
            )
            .ConfigureAwait(false);
        return (Describe(response.Region), response.Findings);
    }

    /// <summary>Lists the operators: the changes of regions that PD has begun.</summary>
    /// <param name="regionId">Only the operators of this region. 0: of all regions.</param>
    /// <param name="withEnded">Whether to include the last 1,000 operators that have ended.</param>
    public async Task<IReadOnlyList<Operator>> ListOperatorsAsync(
        ulong regionId = 0,
        bool withEnded = false,
        CancellationToken cancellationToken = default
    ) =>
        (
            await AskPdAsync<ListOperatorsResponse>(Start("listing the operators", cancellationToken), () =>
                    new ListOperatorsRequest { RegionId = regionId, WithEnded = withEnded }
                )
                .ConfigureAwait(false)
        ).Operators;

    /// <summary>
    /// Moves the leadership of a region to the peer on another store. The transfer has only begun when this call
    /// returns.
    /// </summary>
    /// <exception cref="ServerErrorException">
    /// The region has no voter on that store, or the store is not up.
    /// </exception>
    /// <exception cref="UndeterminedException">PD did not answer in time.</exception>
    public Task<Operator> TransferLeaderAsync(
        ulong regionId,
        ulong storeId,
        CancellationToken cancellationToken = default
    ) =>
        AddOperatorAsync(
            $"transfer of region {regionId} to store {storeId}",
            new AddOperatorRequest { RegionId = regionId, LeaderStoreId = storeId },
            cancellationToken
        );

    /// <summary>
    /// Moves a peer of a region from one store to another. The move has only begun when this call returns.
    /// </summary>
    /// <exception cref="ServerErrorException">
    /// The region has no peer on the first store, or already has one on the second; or the second store is not up.
    /// </exception>
    /// <exception cref="UndeterminedException">PD did not answer in time.</exception>
    public Task<Operator> MovePeerAsync(
        ulong regionId,
        ulong fromStoreId,
        ulong toStoreId,
        CancellationToken cancellationToken = default
    ) =>
        AddOperatorAsync(
            $"move of region {regionId} from store {fromStoreId} to store {toStoreId}",
            new AddOperatorRequest
            {
                RegionId = regionId,
                FromStoreId = fromStoreId,
                ToStoreId = toStoreId,
            },
            cancellationToken
        );

    /// <summary>
    /// Moves the peers and the leader of a region to stores that have few of them. The moves have only begun when this
    /// call returns.
    /// </summary>
    /// <exception cref="ServerErrorException">
    /// There is no such region, or no leader of it has reported since PD started.
    /// </exception>
    /// <exception cref="UndeterminedException">PD did not answer in time.</exception>
    public Task<Operator> ScatterRegionAsync(ulong regionId, CancellationToken cancellationToken = default) =>
        AddOperatorAsync(
            $"scattering region {regionId}",
            new AddOperatorRequest { RegionId = regionId, Scatter = true },
            cancellationToken
        );

    /// <summary>
    /// Merges a region into an adjacent one. First the region's replicas move to the stores of the other region. The
    /// merge has only begun when this call returns; when it is done, the region no longer exists.
    /// </summary>
    /// <exception cref="ServerErrorException">
    /// The regions are not adjacent, or must stay apart because their keys belong to different keyspaces.
    /// </exception>
    /// <exception cref="UndeterminedException">PD did not answer in time.</exception>
    public Task<Operator> MergeRegionAsync(
        ulong regionId,
        ulong intoRegionId,
        CancellationToken cancellationToken = default
    ) =>
        AddOperatorAsync(
            $"merge of region {regionId} into region {intoRegionId}",
            new AddOperatorRequest { RegionId = regionId, MergeIntoRegionId = intoRegionId },
            cancellationToken
        );

    /// <summary>
    /// Cancels the operator of a region. Steps that are done stay done, unless PD's checkers undo them.
    /// </summary>
    /// <exception cref="ServerErrorException">The region has no operator.</exception>
    /// <exception cref="UndeterminedException">PD did not answer in time.</exception>
    public async Task<Operator> CancelOperatorAsync(ulong regionId, CancellationToken cancellationToken = default) =>
        (
            await ChangeAsync<CancelOperatorResponse>(
                    $"cancelling the operator of region {regionId}",
                    () => new CancelOperatorRequest { RegionId = regionId },
                    cancellationToken
                )
                .ConfigureAwait(false)
        ).Operator;

    /// <summary>Lists the schedulers that run, and the names of all that can be added.</summary>
    public Task<ListSchedulersResponse> ListSchedulersAsync(CancellationToken cancellationToken = default) =>
        AskPdAsync<ListSchedulersResponse>(Start("listing the schedulers", cancellationToken), () =>
            new ListSchedulersRequest()
        );

    /// <summary>Adds, removes, pauses or resumes a scheduler. PD remembers the change.</summary>
    /// <param name="pause">How long to pause the scheduler. Used only with <see cref="SchedulerChange.Pause"/>.</param>
    /// <exception cref="ServerErrorException">
    /// The scheduler is unknown, lacks its store or range, or is not in a state for this change.
    /// </exception>
    /// <exception cref="UndeterminedException">PD did not answer in time.</exception>
    public Task ChangeSchedulerAsync(
        Scheduler scheduler,
        SchedulerChange change,
        TimeSpan pause = default,
        CancellationToken cancellationToken = default
    ) =>
        ChangeAsync<ChangeSchedulerResponse>(
            $"change of scheduler {scheduler.Name}",
            () =>
                new ChangeSchedulerRequest
                {
                    Scheduler = scheduler,
                    Change = change,
                    PauseMillis = (ulong)pause.TotalMilliseconds,
                },
            cancellationToken
        );

    /// <summary>
    /// Converts a raw key to a region key. The key range of a <see cref="Scheduler"/> consists of region keys.
    /// </summary>
    /// <exception cref="InvalidRequestException">The key is empty or too long.</exception>
    public ByteString RegionKeyOf(TikvBytes key) => Keys.ToRegionKey(RequestKey(Keys, key));

    /// <summary>
    /// Reverses <see cref="RegionKeyOf"/>. A key of another keyspace begins with the prefix of that keyspace.
    /// </summary>
    public byte[] KeyOf(ByteString regionKey) => Boundary(null, regionKey);

    /// <summary>
    /// Returns the settings that can be changed while the cluster runs: those of PD, or those of one store.
    /// </summary>
    /// <param name="storeId">0: the settings of PD.</param>
    /// <exception cref="ServerErrorException">There is no such store.</exception>
    public async Task<IReadOnlyList<PdSetting>> GetSettingsAsync(
        ulong storeId = 0,
        CancellationToken cancellationToken = default
    ) =>
        (
            await AskPdAsync<GetSettingsResponse>(Start("reading the settings", cancellationToken), () =>
                    new GetSettingsRequest { StoreId = storeId }
                )
                .ConfigureAwait(false)
        ).Settings;

    /// <summary>
    /// Changes a setting of PD or of a store. The change takes effect at once, and outlasts restarts.
    /// </summary>
    /// <param name="value">
    /// The value as in the configuration file. Empty: the value of the configuration file again.
    /// </param>
    /// <param name="storeId">0: a setting of PD.</param>
    /// <exception cref="ServerErrorException">There is no such setting, or the value is not valid.</exception>
    /// <exception cref="UndeterminedException">PD did not answer in time.</exception>
    public Task ChangeSettingAsync(
        string name,
        string value,
        ulong storeId = 0,
        CancellationToken cancellationToken = default
    ) =>
        ChangeAsync<ChangeSettingResponse>(
            $"change of setting {name}",
            () =>
                new ChangeSettingRequest
                {
                    StoreId = storeId,
                    Name = name,
                    Value = value,
                },
            cancellationToken
        );

    private async Task<Operator> AddOperatorAsync(
        string what,
        AddOperatorRequest request,
        CancellationToken cancellationToken
    ) =>
        (await ChangeAsync<AddOperatorResponse>(what, request.Clone, cancellationToken).ConfigureAwait(false)).Operator;

    private RegionInfo Describe(RegionStatus status) => Describe(status.Region, status.Leader) with { Status = status };
}

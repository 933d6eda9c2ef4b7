using TiKvActors.Client.Cluster;
using TiKvActors.Protocol;

namespace TiKvActors.Client.Admin;

/// <summary>
/// Manages PD's operators, schedulers and settings. An operator has only begun when the call that adds it returns.
/// </summary>
internal sealed class SchedulingApi(ClusterConnection connection)
{
    /// <param name="regionId">Only the operators of this region. 0: of all regions.</param>
    /// <param name="withEnded">Whether to include the last 1,000 operators that have ended.</param>
    public async Task<IReadOnlyList<Operator>> ListOperatorsAsync(
        ulong regionId = 0,
        bool withEnded = false,
        CancellationToken cancellationToken = default
    )
    {
        var response = await connection
            .AskPdAsync<ListOperatorsResponse>(
                "listing the operators",
                () => new ListOperatorsRequest { RegionId = regionId, WithEnded = withEnded },
                cancellationToken
            )
            .ConfigureAwait(false);
        return response.Operators;
    }

    public Task<Operator> TransferLeaderAsync(
        ulong regionId,
        ulong storeId,
        CancellationToken cancellationToken = default
    ) =>
        AddOperatorAsync(
            $"leader transfer of region {regionId} to store {storeId}",
            new AddOperatorRequest { RegionId = regionId, LeaderStoreId = storeId },
            cancellationToken
        );

    /// <summary>Checks a leader transfer without beginning it. Needs <see cref="ClusterVersions.Third"/>.</summary>
    /// <exception cref="ServerErrorException">PD would refuse the transfer.</exception>
    public Task CheckTransferAsync(ulong regionId, ulong storeId, CancellationToken cancellationToken) =>
        connection.AskPdAsync<AddOperatorResponse>(
            $"check of a leader transfer of region {regionId}",
            () =>
                new AddOperatorRequest
                {
                    RegionId = regionId,
                    LeaderStoreId = storeId,
                    CheckOnly = true,
                },
            cancellationToken
        );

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

    /// <summary>Moves the peers and the leader of a region to stores that have few of them.</summary>
    public Task<Operator> ScatterRegionAsync(ulong regionId, CancellationToken cancellationToken = default) =>
        AddOperatorAsync(
            $"scattering region {regionId}",
            new AddOperatorRequest { RegionId = regionId, Scatter = true },
            cancellationToken
        );

    /// <summary>
    /// Merges a region into an adjacent one. First the region's replicas move to the stores of the other region.
    /// </summary>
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
    public async Task<Operator> CancelOperatorAsync(ulong regionId, CancellationToken cancellationToken = default)
    {
        var response = await connection
            .ChangePdAsync<CancelOperatorResponse>(
                $"cancelling the operator of region {regionId}",
                () => new CancelOperatorRequest { RegionId = regionId },
                cancellationToken
            )
            .ConfigureAwait(false);
        return response.Operator;
    }

    /// <summary>Lists the schedulers that run, and the names of all that can be added.</summary>
    public Task<ListSchedulersResponse> ListSchedulersAsync(CancellationToken cancellationToken = default) =>
        connection.AskPdAsync<ListSchedulersResponse>(
            "listing the schedulers",
            () => new ListSchedulersRequest(),
            cancellationToken
        );

    /// <summary>Adds, removes, pauses or resumes a scheduler. PD remembers the change.</summary>
    /// <param name="pause">How long to pause the scheduler. Used only with <see cref="SchedulerChange.Pause"/>.</param>
    public Task ChangeSchedulerAsync(
        Scheduler scheduler,
        SchedulerChange change,
        TimeSpan pause = default,
        CancellationToken cancellationToken = default
    ) =>
        connection.ChangePdAsync<ChangeSchedulerResponse>(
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
    /// Returns the settings that can be changed while the cluster runs: those of PD, or those of one store.
    /// </summary>
    /// <param name="storeId">0: the settings of PD.</param>
    public async Task<IReadOnlyList<PdSetting>> GetSettingsAsync(
        ulong storeId = 0,
        CancellationToken cancellationToken = default
    )
    {
        var response = await connection
            .AskPdAsync<GetSettingsResponse>(
                "reading the settings",
                () => new GetSettingsRequest { StoreId = storeId },
                cancellationToken
            )
            .ConfigureAwait(false);
        return response.Settings;
    }

    /// <summary>
    /// Changes a setting of PD or of a store. The change takes effect immediately, and outlasts restarts.
    /// </summary>
    /// <param name="value">
    /// The value as in the configuration file. Empty: the value of the configuration file again.
    /// </param>
    /// <param name="storeId">0: a setting of PD.</param>
    public Task ChangeSettingAsync(
        string name,
        string value,
        ulong storeId = 0,
        CancellationToken cancellationToken = default
    ) =>
        connection.ChangePdAsync<ChangeSettingResponse>(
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
    )
    {
        var response = await connection
            .ChangePdAsync<AddOperatorResponse>(what, request.Clone, cancellationToken)
            .ConfigureAwait(false);
        return response.Operator;
    }
}

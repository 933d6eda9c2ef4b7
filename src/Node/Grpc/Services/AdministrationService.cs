using Grpc.Core;
using TiKvActors.Actors.Backups;
using TiKvActors.Cluster.Heat;
using TiKvActors.Placement.Backups;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>
/// Serves <c>tikvactors.Administration</c> on every node. administration.proto says which part of the cluster answers
/// each call.
/// </summary>
internal sealed class AdministrationService(ActorBridge actors) : Administration.AdministrationBase
{
    private readonly ClusterReporter _reporter = new(actors, TimeProvider.System);

    public override Task<GetClusterIdentityResponse> GetClusterIdentity(
        GetClusterIdentityRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<GetClusterIdentityResponse>(request, context);

    public override Task<GetStoreStatusResponse> GetStoreStatus(
        GetStoreStatusRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<GetStoreStatusResponse>(request, context);

    public override Task<RemoveStoreResponse> RemoveStore(RemoveStoreRequest request, ServerCallContext context) =>
        actors.AskPdAsync<RemoveStoreResponse>(request, context);

    public override Task<CancelStoreRemovalResponse> CancelStoreRemoval(
        CancelStoreRemovalRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<CancelStoreRemovalResponse>(request, context);

    public override Task<RecoverRegionsResponse> RecoverRegions(
        RecoverRegionsRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<RecoverRegionsResponse>(request, context);

    public override Task<ClusterVersionResponse> HoldClusterVersion(
        HoldClusterVersionRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<ClusterVersionResponse>(request, context);

    public override Task<CreateKeyspaceResponse> CreateKeyspace(
        CreateKeyspaceRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<CreateKeyspaceResponse>(request, context);

    public override Task<ListRegionsResponse> ListRegions(ListRegionsRequest request, ServerCallContext context) =>
        actors.AskPdAsync<ListRegionsResponse>(request, context);

    public override Task<CheckRegionsResponse> CheckRegions(CheckRegionsRequest request, ServerCallContext context) =>
        actors.AskPdAsync<CheckRegionsResponse>(request, context);

    public override Task<ExplainRegionResponse> ExplainRegion(
        ExplainRegionRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<ExplainRegionResponse>(request, context);

    public override Task<VerifyRegionResponse> VerifyRegion(VerifyRegionRequest request, ServerCallContext context) =>
        actors.AskPdAsync<VerifyRegionResponse>(request, context);

    public override Task<ReplaceReplicasResponse> ReplaceReplicas(
        ReplaceReplicasRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<ReplaceReplicasResponse>(request, context);

    public override Task<ListOperatorsResponse> ListOperators(
        ListOperatorsRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<ListOperatorsResponse>(request, context);

    public override Task<AddOperatorResponse> AddOperator(AddOperatorRequest request, ServerCallContext context) =>
        actors.AskPdAsync<AddOperatorResponse>(request, context);

    public override Task<CancelOperatorResponse> CancelOperator(
        CancelOperatorRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<CancelOperatorResponse>(request, context);

    public override Task<ListSchedulersResponse> ListSchedulers(
        ListSchedulersRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<ListSchedulersResponse>(request, context);

    public override Task<ChangeSchedulerResponse> ChangeScheduler(
        ChangeSchedulerRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<ChangeSchedulerResponse>(request, context);

    public override Task<GetSettingsResponse> GetSettings(GetSettingsRequest request, ServerCallContext context) =>
        actors.AskPdAsync<GetSettingsResponse>(request, context);

    public override Task<ChangeSettingResponse> ChangeSetting(
        ChangeSettingRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<ChangeSettingResponse>(request, context);

    public override Task<ListPlacementRulesResponse> ListPlacementRules(
        ListPlacementRulesRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<ListPlacementRulesResponse>(request, context);

    public override Task<ChangePlacementRuleResponse> ChangePlacementRule(
        ChangePlacementRuleRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<ChangePlacementRuleResponse>(request, context);

    public override Task<ImportResponse> BeginImport(BeginImportRequest request, ServerCallContext context) =>
        actors.AskPdAsync<ImportResponse>(request, context);

    public override Task<ImportResponse> AdvanceImport(AdvanceImportRequest request, ServerCallContext context) =>
        actors.AskPdAsync<ImportResponse>(request, context);

    public override Task<ImportResponse> EndImport(EndImportRequest request, ServerCallContext context) =>
        actors.AskPdAsync<ImportResponse>(request, context);

    public override Task<ListImportsResponse> ListImports(ListImportsRequest request, ServerCallContext context) =>
        actors.AskPdAsync<ListImportsResponse>(request, context);

    public override Task<RaiseTimestampsResponse> RaiseTimestamps(
        RaiseTimestampsRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<RaiseTimestampsResponse>(request, context);

    public override Task<GetTimelineResponse> GetTimeline(GetTimelineRequest request, ServerCallContext context) =>
        actors.AskPdAsync<GetTimelineResponse>(request, context);

    public override async Task<BackupScheduleResponse> AddBackupSchedule(
        AddBackupScheduleRequest request,
        ServerCallContext context
    )
    {
        // PD refuses an invalid schedule. Its location may contain a secret, which a probe's error would quote.
        var isValid =
            BackupValidation.Validate(request.Spec, TimeProvider.System.GetUtcNow().ToUnixTimeMilliseconds()) is null;
        if (isValid && !request.IsPaused)
            await RequireSharedAsync(request.Spec, context.CancellationToken).ConfigureAwait(false);
        return await actors.AskPdAsync<BackupScheduleResponse>(request, context).ConfigureAwait(false);
    }

    public override Task<BackupScheduleResponse> ChangeBackupSchedule(
        ChangeBackupScheduleRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<BackupScheduleResponse>(request, context);

    public override Task<ListBackupSchedulesResponse> ListBackupSchedules(
        ListBackupSchedulesRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<ListBackupSchedulesResponse>(request, context);

    public override async Task<LogBackupResponse> CreateLogBackup(
        CreateLogBackupRequest request,
        ServerCallContext context
    )
    {
        if (request.Spec is { } log && BackupValidation.Validate(log) is null)
        {
            var place = new BackupScheduleSpec { Location = log.Location };
            await RequireSharedAsync(place, context.CancellationToken).ConfigureAwait(false);
        }

        return await actors.AskPdAsync<LogBackupResponse>(request, context).ConfigureAwait(false);
    }

    public override Task<LogBackupResponse> ChangeLogBackup(
        ChangeLogBackupRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<LogBackupResponse>(request, context);

    public override Task<ListLogBackupsResponse> ListLogBackups(
        ListLogBackupsRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<ListLogBackupsResponse>(request, context);

    public override Task<GetAccessResponse> GetAccess(GetAccessRequest request, ServerCallContext context) =>
        actors.AskPdAsync<GetAccessResponse>(request, context);

    public override Task<ChangeAccessResponse> ChangeAccess(ChangeAccessRequest request, ServerCallContext context) =>
        new AccessPolicyPublisher(actors).MakeAsync(request, context);

    public override Task<StoreStatistics> GetStoreStatistics(
        StoreStatisticsRequest request,
        ServerCallContext context
    ) => AskStoreAsync<StoreStatistics>(request.StoreId, "store", request, context);

    public override Task<CompactStoreResponse> CompactStore(CompactStoreRequest request, ServerCallContext context) =>
        AskStoreAsync<CompactStoreResponse>(request.StoreId, "space", request, context);

    public override Task<HeatMap> GetHeatMap(HeatMapRequest request, ServerCallContext context) =>
        HeatMapBuilder.Validate(request) is { } reason
            ? throw RpcErrors.Of(StatusCode.InvalidArgument, reason)
            : AskNodeAsync<HeatMap>("heat", request, context);

    public override Task<MetaMembersResponse> ChangeMembers(MetaMembersRequest request, ServerCallContext context) =>
        AskNodeAsync<MetaMembersResponse>("members", request, context);

    public override Task<ClusterStateResponse> GetClusterState(
        ClusterStateRequest request,
        ServerCallContext context
    ) => AskNodeAsync<ClusterStateResponse>("cluster", request, context);

    public override Task<ClusterReport> GetClusterReport(ClusterReportRequest request, ServerCallContext context) =>
        _reporter.GatherAsync(request.Nodes ?? new NodeReportRequest(), CallDeadline.Of(context));

    public override Task<ClusterChangeResponse> ChangeCluster(
        ClusterChangeRequest request,
        ServerCallContext context
    ) => AskNodeAsync<ClusterChangeResponse>("cluster", request, context);

    public override Task<SetLogLevelResponse> SetLogLevel(SetLogLevelRequest request, ServerCallContext context) =>
        AskNodeAsync<SetLogLevelResponse>("monitor", request, context);

    public override Task<SafeToStopResponse> CheckSafeToStop(SafeToStopRequest request, ServerCallContext context) =>
        AskNodeAsync<SafeToStopResponse>("cluster", request, context);

    /// <param name="name">The actor that responds, <c>/user/tikv/{name}</c>.</param>
    private Task<T> AskNodeAsync<T>(string name, Google.Protobuf.IMessage request, ServerCallContext context) =>
        ActorBridge.AskAsync<T>(actors.Local(name), request, CallDeadline.Of(context));

    /// <param name="storeId">0: this node's store.</param>
    /// <param name="name">The actor that answers on the store's node, <c>/user/tikv/{name}</c>.</param>
    private async Task<T> AskStoreAsync<T>(
        ulong storeId,
        string name,
        Google.Protobuf.IMessage request,
        ServerCallContext context
    )
    {
        if (storeId == 0)
        {
            return actors.Node.Settings.StoreEnabled
                ? await AskNodeAsync<T>(name, request, context).ConfigureAwait(false)
                : throw RpcErrors.Of(
                    StatusCode.FailedPrecondition,
                    "this node has no store: set the store_id of another store in the request"
                );
        }

        var identity = await actors
            .AskPdAsync<GetClusterIdentityResponse>(new GetClusterIdentityRequest(), context)
            .ConfigureAwait(false);
        var find = new GetStoreRequest
        {
            Header = new RequestHeader { ClusterId = identity.Header.ClusterId },
            StoreId = storeId,
        };
        var found = await actors.AskPdAsync<GetStoreResponse>(find, context).ConfigureAwait(false);
        if (found.Store is not { } store)
            throw RpcErrors.Of(StatusCode.NotFound, found.Header.Error.Message);
        return await ActorBridge
            .AskAsync<T>(actors.At(store.Address, name), request, CallDeadline.Of(context))
            .ConfigureAwait(false);
    }

    private async Task RequireSharedAsync(BackupScheduleSpec place, CancellationToken cancellation)
    {
        if (BackupClientExtension.Get(actors.System).Client is not { } client)
            return;
        var problem = await client.ProbeAsync(place, cancellation).ConfigureAwait(false);
        if (problem is not null)
            throw RpcErrors.Of(
                StatusCode.InvalidArgument,
                $"{BackupAttempt.NotShared} ({problem}): use shared storage, such as NFS, S3 or Azure"
            );
    }
}

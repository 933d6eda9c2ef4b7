using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Protocol;

internal sealed partial class GetClusterIdentityRequest : IPdRequest;

internal sealed partial class GetClusterIdentityResponse : IPdResponse;

internal sealed partial class GetPrevRegionRequest : IPdRequest;

internal sealed partial class GetStoreStatusRequest : IPdRequest;

internal sealed partial class GetStoreStatusResponse : IPdResponse;

internal sealed partial class RemoveStoreRequest : IPdRequest;

internal sealed partial class RemoveStoreResponse : IPdResponse;

internal sealed partial class CancelStoreRemovalRequest : IPdRequest;

internal sealed partial class CancelStoreRemovalResponse : IPdResponse;

internal sealed partial class RecoverRegionsRequest : IPdRequest;

internal sealed partial class RecoverRegionsResponse : IPdResponse;

internal sealed partial class StorePeersRequest : IPdRequest;

internal sealed partial class StorePeersResponse : IPdResponse;

internal sealed partial class ReportVersionRequest : IPdRequest;

internal sealed partial class HoldClusterVersionRequest : IPdRequest;

internal sealed partial class ClusterVersionResponse : IPdResponse;

internal sealed partial class RegionHeartbeatsRequest : IPdRequest;

internal sealed partial class RegionHeartbeatsResponse : IPdResponse;

internal sealed partial class CreateKeyspaceRequest : IPdRequest;

internal sealed partial class CreateKeyspaceResponse : IPdResponse;

internal sealed partial class ChooseKeyKindRequest : IPdRequest;

internal sealed partial class ChooseKeyKindResponse : IPdResponse;

internal sealed partial class ReportLockWaitsRequest : IPdRequest;

internal sealed partial class ReportLockWaitsResponse : IPdResponse;

internal sealed partial class ListRegionsRequest : IPdRequest;

internal sealed partial class ListRegionsResponse : IPdResponse;

internal sealed partial class CheckRegionsRequest : IPdRequest;

internal sealed partial class CheckRegionsResponse : IPdResponse;

internal sealed partial class ExplainRegionRequest : IPdRequest;

internal sealed partial class ExplainRegionResponse : IPdResponse;

internal sealed partial class VerifyRegionRequest : IPdRequest;

internal sealed partial class VerifyRegionResponse : IPdResponse;

internal sealed partial class ReplaceReplicasRequest : IPdRequest;

internal sealed partial class ReplaceReplicasResponse : IPdResponse;

internal sealed partial class ReportHashRequest : IPdRequest;

internal sealed partial class ReportHashResponse : IPdResponse;

internal sealed partial class ListOperatorsRequest : IPdRequest;

internal sealed partial class ListOperatorsResponse : IPdResponse;

internal sealed partial class AddOperatorRequest : IPdRequest;

internal sealed partial class AddOperatorResponse : IPdResponse;

internal sealed partial class CancelOperatorRequest : IPdRequest;

internal sealed partial class CancelOperatorResponse : IPdResponse;

internal sealed partial class ListSchedulersRequest : IPdRequest;

internal sealed partial class ListSchedulersResponse : IPdResponse;

internal sealed partial class ChangeSchedulerRequest : IPdRequest;

internal sealed partial class ChangeSchedulerResponse : IPdResponse;

internal sealed partial class GetSettingsRequest : IPdRequest;

internal sealed partial class GetSettingsResponse : IPdResponse;

internal sealed partial class ChangeSettingRequest : IPdRequest;

internal sealed partial class ChangeSettingResponse : IPdResponse;

internal sealed partial class ListPlacementRulesRequest : IPdRequest;

internal sealed partial class ListPlacementRulesResponse : IPdResponse;

internal sealed partial class ChangePlacementRuleRequest : IPdRequest;

internal sealed partial class ChangePlacementRuleResponse : IPdResponse;

internal sealed partial class BeginImportRequest : IPdRequest;

internal sealed partial class ImportResponse : IPdResponse;

internal sealed partial class AdvanceImportRequest : IPdRequest;

internal sealed partial class EndImportRequest : IPdRequest;

internal sealed partial class ListImportsRequest : IPdRequest;

internal sealed partial class ListImportsResponse : IPdResponse;

internal sealed partial class PauseRangesRequest : IPdRequest;

internal sealed partial class PauseRangesResponse : IPdResponse;

internal sealed partial class RaiseTimestampsRequest : IPdRequest;

internal sealed partial class RaiseTimestampsResponse : IPdResponse;

internal sealed partial class GetTimelineRequest : IPdRequest;

internal sealed partial class GetTimelineResponse : IPdResponse;

internal sealed partial class AddBackupScheduleRequest : IPdRequest;

internal sealed partial class BackupScheduleResponse : IPdResponse;

internal sealed partial class ChangeBackupScheduleRequest : IPdRequest;

internal sealed partial class ListBackupSchedulesRequest : IPdRequest;

internal sealed partial class ListBackupSchedulesResponse : IPdResponse;

internal sealed partial class CreateLogBackupRequest : IPdRequest;

internal sealed partial class LogBackupResponse : IPdResponse;

internal sealed partial class ChangeLogBackupRequest : IPdRequest;

internal sealed partial class ListLogBackupsRequest : IPdRequest;

internal sealed partial class ListLogBackupsResponse : IPdResponse;

internal sealed partial class GetAccessRequest : IPdRequest;

internal sealed partial class GetAccessResponse : IPdResponse;

internal sealed partial class RestoreAccessRequest : IPdRequest;

internal sealed partial class ChangeAccessRequest : IPdRequest;

internal sealed partial class ChangeAccessResponse : IPdResponse;

internal sealed partial class AccessPolicy
{
    /// <summary>Whether a certificate must list serverAuth to be a node's.</summary>
    public bool RequiresServerAuth => IsEnabled && NodesHaveServerAuth;
}

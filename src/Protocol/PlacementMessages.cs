using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Protocol;

public sealed partial class GetClusterIdentityRequest : IPdRequest;

public sealed partial class GetClusterIdentityResponse : IPdResponse;

public sealed partial class GetPrevRegionRequest : IPdRequest;

public sealed partial class GetStoreStatusRequest : IPdRequest;

public sealed partial class GetStoreStatusResponse : IPdResponse;

public sealed partial class RemoveStoreRequest : IPdRequest;

public sealed partial class RemoveStoreResponse : IPdResponse;

public sealed partial class CancelStoreRemovalRequest : IPdRequest;

public sealed partial class CancelStoreRemovalResponse : IPdResponse;

public sealed partial class RecoverRegionsRequest : IPdRequest;

public sealed partial class RecoverRegionsResponse : IPdResponse;

public sealed partial class StorePeersRequest : IPdRequest;

public sealed partial class StorePeersResponse : IPdResponse;

public sealed partial class SetReplicasRequest : IPdRequest;

public sealed partial class SetReplicasResponse : IPdResponse;

public sealed partial class ReportVersionRequest : IPdRequest;

public sealed partial class HoldClusterVersionRequest : IPdRequest;

public sealed partial class ClusterVersionResponse : IPdResponse;

public sealed partial class RegionHeartbeatsRequest : IPdRequest;

public sealed partial class RegionHeartbeatsResponse : IPdResponse;

public sealed partial class CreateKeyspaceRequest : IPdRequest;

public sealed partial class CreateKeyspaceResponse : IPdResponse;

public sealed partial class ChooseKeyKindRequest : IPdRequest;

public sealed partial class ChooseKeyKindResponse : IPdResponse;

public sealed partial class ReportLockWaitsRequest : IPdRequest;

public sealed partial class ReportLockWaitsResponse : IPdResponse;

public sealed partial class ListRegionsRequest : IPdRequest;

public sealed partial class ListRegionsResponse : IPdResponse;

public sealed partial class CheckRegionsRequest : IPdRequest;

public sealed partial class CheckRegionsResponse : IPdResponse;

public sealed partial class ExplainRegionRequest : IPdRequest;

public sealed partial class ExplainRegionResponse : IPdResponse;

public sealed partial class VerifyRegionRequest : IPdRequest;

public sealed partial class VerifyRegionResponse : IPdResponse;

public sealed partial class ReplaceReplicasRequest : IPdRequest;

public sealed partial class ReplaceReplicasResponse : IPdResponse;

public sealed partial class ReportHashRequest : IPdRequest;

public sealed partial class ReportHashResponse : IPdResponse;

public sealed partial class ListOperatorsRequest : IPdRequest;

public sealed partial class ListOperatorsResponse : IPdResponse;

public sealed partial class AddOperatorRequest : IPdRequest;

public sealed partial class AddOperatorResponse : IPdResponse;

public sealed partial class CancelOperatorRequest : IPdRequest;

public sealed partial class CancelOperatorResponse : IPdResponse;

public sealed partial class ListSchedulersRequest : IPdRequest;

public sealed partial class ListSchedulersResponse : IPdResponse;

public sealed partial class ChangeSchedulerRequest : IPdRequest;

public sealed partial class ChangeSchedulerResponse : IPdResponse;

public sealed partial class GetSettingsRequest : IPdRequest;

public sealed partial class GetSettingsResponse : IPdResponse;

public sealed partial class ChangeSettingRequest : IPdRequest;

public sealed partial class ChangeSettingResponse : IPdResponse;

public sealed partial class ListPlacementRulesRequest : IPdRequest;

public sealed partial class ListPlacementRulesResponse : IPdResponse;

public sealed partial class ChangePlacementRuleRequest : IPdRequest;

public sealed partial class ChangePlacementRuleResponse : IPdResponse;

public sealed partial class BeginImportRequest : IPdRequest;

public sealed partial class ImportResponse : IPdResponse;

public sealed partial class AdvanceImportRequest : IPdRequest;

public sealed partial class EndImportRequest : IPdRequest;

public sealed partial class ListImportsRequest : IPdRequest;

public sealed partial class ListImportsResponse : IPdResponse;

public sealed partial class PauseRangesRequest : IPdRequest;

public sealed partial class PauseRangesResponse : IPdResponse;

public sealed partial class RaiseTimestampsRequest : IPdRequest;

public sealed partial class RaiseTimestampsResponse : IPdResponse;

public sealed partial class GetTimelineRequest : IPdRequest;

public sealed partial class GetTimelineResponse : IPdResponse;

public sealed partial class AddBackupScheduleRequest : IPdRequest;

public sealed partial class BackupScheduleResponse : IPdResponse;

public sealed partial class ChangeBackupScheduleRequest : IPdRequest;

public sealed partial class ListBackupSchedulesRequest : IPdRequest;

public sealed partial class ListBackupSchedulesResponse : IPdResponse;

public sealed partial class CreateFeedRequest : IPdRequest;

public sealed partial class FeedResponse : IPdResponse;

public sealed partial class ChangeFeedRequest : IPdRequest;

public sealed partial class ListFeedsRequest : IPdRequest;

public sealed partial class ListFeedsResponse : IPdResponse;

public sealed partial class GetAccessRequest : IPdRequest;

public sealed partial class GetAccessResponse : IPdResponse;

public sealed partial class RestoreAccessRequest : IPdRequest;

public sealed partial class ChangeAccessRequest : IPdRequest;

public sealed partial class ChangeAccessResponse : IPdResponse;

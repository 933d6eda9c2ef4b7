using Google.Protobuf;

namespace TiKvActors.Protocol.Pdpb;

/// <summary>The common part of all requests to <c>/user/tikv/pd</c>.</summary>
internal interface IPdRequest : IMessage
{
    /// <summary>Must contain the id of the cluster, except in requests that are sent to learn it.</summary>
    RequestHeader Header { get; set; }
}

/// <summary>The common part of all responses of <c>/user/tikv/pd</c>.</summary>
internal interface IPdResponse : IMessage
{
    /// <summary>Its error is null on success.</summary>
    ResponseHeader Header { get; set; }
}

internal sealed partial class Member
{
    /// <param name="address">The host:port of the node's actor protocol.</param>
    public static string PeerUrlOf(string address) => $"tcp://{address}";
}

internal sealed partial class GetMembersRequest : IPdRequest;

internal sealed partial class GetMembersResponse : IPdResponse;

internal sealed partial class IsBootstrappedRequest : IPdRequest;

internal sealed partial class IsBootstrappedResponse : IPdResponse;

internal sealed partial class AllocIDRequest : IPdRequest;

internal sealed partial class AllocIDResponse : IPdResponse;

internal sealed partial class GetStoreRequest : IPdRequest;

internal sealed partial class GetStoreResponse : IPdResponse;

internal sealed partial class PutStoreRequest : IPdRequest;

internal sealed partial class PutStoreResponse : IPdResponse;

internal sealed partial class GetAllStoresRequest : IPdRequest;

internal sealed partial class GetAllStoresResponse : IPdResponse;

internal sealed partial class GetRegionRequest : IPdRequest;

internal sealed partial class GetRegionResponse : IPdResponse;

internal sealed partial class ScanRegionsRequest : IPdRequest;

internal sealed partial class ScanRegionsResponse : IPdResponse;

internal sealed partial class RegionHeartbeatRequest : IPdRequest;

internal sealed partial class RegionHeartbeatResponse : IPdResponse;

internal sealed partial class AskBatchSplitRequest : IPdRequest;

internal sealed partial class AskBatchSplitResponse : IPdResponse;

internal sealed partial class ReportBatchSplitRequest : IPdRequest;

internal sealed partial class ReportBatchSplitResponse : IPdResponse;

internal sealed partial class StoreHeartbeatRequest : IPdRequest;

internal sealed partial class StoreHeartbeatResponse : IPdResponse;

internal sealed partial class GetRegionByIDRequest : IPdRequest;

internal sealed partial class QueryRegionRequest : IPdRequest;

internal sealed partial class QueryRegionResponse : IPdResponse;

internal sealed partial class TsoRequest : IPdRequest;

internal sealed partial class TsoResponse : IPdResponse;

internal sealed partial class GetGCSafePointRequest : IPdRequest;

internal sealed partial class GetGCSafePointResponse : IPdResponse;

internal sealed partial class UpdateGCSafePointRequest : IPdRequest;

internal sealed partial class UpdateGCSafePointResponse : IPdResponse;

internal sealed partial class UpdateServiceGCSafePointRequest : IPdRequest;

internal sealed partial class UpdateServiceGCSafePointResponse : IPdResponse;

internal sealed partial class GetGCStateRequest : IPdRequest;

internal sealed partial class GetGCStateResponse : IPdResponse;

internal sealed partial class AdvanceTxnSafePointRequest : IPdRequest;

internal sealed partial class AdvanceTxnSafePointResponse : IPdResponse;

internal sealed partial class AdvanceGCSafePointRequest : IPdRequest;

internal sealed partial class AdvanceGCSafePointResponse : IPdResponse;

internal sealed partial class SetGCBarrierRequest : IPdRequest;

internal sealed partial class SetGCBarrierResponse : IPdResponse;

internal sealed partial class DeleteGCBarrierRequest : IPdRequest;

internal sealed partial class DeleteGCBarrierResponse : IPdResponse;

internal sealed partial class GetAllKeyspacesGCStatesRequest : IPdRequest;

internal sealed partial class GetAllKeyspacesGCStatesResponse : IPdResponse;

internal sealed partial class GetMinTSRequest : IPdRequest;

internal sealed partial class GetMinTSResponse : IPdResponse;

internal sealed partial class BatchScanRegionsRequest : IPdRequest;

internal sealed partial class BatchScanRegionsResponse : IPdResponse;

internal sealed partial class GetClusterConfigRequest : IPdRequest;

internal sealed partial class GetClusterConfigResponse : IPdResponse;

internal sealed partial class ScatterRegionRequest : IPdRequest;

internal sealed partial class ScatterRegionResponse : IPdResponse;

internal sealed partial class GetOperatorRequest : IPdRequest;

internal sealed partial class GetOperatorResponse : IPdResponse;

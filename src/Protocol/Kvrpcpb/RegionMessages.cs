using Google.Protobuf;
using Google.Protobuf.Collections;
using TiKvActors.Protocol.Errorpb;

namespace TiKvActors.Protocol.Kvrpcpb;

/// <summary>The common part of all requests to <c>/user/tikv/kv</c>.</summary>
internal interface IRegionRequest : IMessage
{
    /// <summary>If null, the node that receives the request routes it.</summary>
    Context Context { get; set; }
}

/// <summary>The common part of all responses of <c>/user/tikv/kv</c>.</summary>
public interface IRegionResponse : IMessage
{
    /// <summary>
    /// Set if the request's context did not match the region. The rest of the response has no meaning then. Otherwise
    /// null.
    /// </summary>
    Error RegionError { get; set; }
}

/// <summary>A response that reports a failure of the request itself as text.</summary>
internal interface IErrorTextResponse : IRegionResponse
{
    /// <summary>Empty on success.</summary>
    string Error { get; set; }
}

/// <summary>A response that reports a failure of the request itself as a <see cref="KeyError"/>.</summary>
internal interface IKeyErrorResponse : IRegionResponse
{
    /// <summary>Null on success.</summary>
    KeyError Error { get; set; }
}

/// <summary>A response with a <see cref="KeyError"/> for each key that failed.</summary>
internal interface IKeyErrorsResponse : IRegionResponse
{
    RepeatedField<KeyError> Errors { get; }
}

/// <summary>
/// A response with key-value pairs. A pair with an error and without a key reports a failure of the request itself.
/// </summary>
internal interface IPairsResponse : IRegionResponse
{
    RepeatedField<KvPair> Rows { get; }
}

/// <summary>
/// A raw or transactional scan of [start, end). A reverse scan goes from start (exclusive) down to end (inclusive).
/// </summary>
internal interface IScanRequest : IRegionRequest
{
    ByteString StartKey { get; set; }

    ByteString EndKey { get; set; }

    uint Limit { get; set; }

    bool Reverse { get; set; }
}

/// <summary>One page of a scan.</summary>
internal interface IScanResponse : IPairsResponse
{
    /// <summary>
    /// If the response was cut short, the start key with which to continue the scan; otherwise empty.
    /// </summary>
    ByteString ResumeKey { get; set; }
}

public sealed partial class RawGetRequest : IRegionRequest;

public sealed partial class RawGetResponse : IErrorTextResponse;

public sealed partial class RawBatchGetRequest : IRegionRequest;

public sealed partial class RawBatchGetResponse : IPairsResponse
{
    RepeatedField<KvPair> IPairsResponse.Rows => Pairs;
}

public sealed partial class RawPutRequest : IRegionRequest;

public sealed partial class RawPutResponse : IErrorTextResponse;

public sealed partial class RawBatchPutRequest : IRegionRequest;

public sealed partial class RawBatchPutResponse : IErrorTextResponse;

public sealed partial class RawDeleteRequest : IRegionRequest;

public sealed partial class RawDeleteResponse : IErrorTextResponse;

public sealed partial class RawBatchDeleteRequest : IRegionRequest;

public sealed partial class RawBatchDeleteResponse : IErrorTextResponse;

public sealed partial class RawScanRequest : IScanRequest;

public sealed partial class RawScanResponse : IScanResponse
{
    RepeatedField<KvPair> IPairsResponse.Rows => Kvs;
}

public sealed partial class RawDeleteRangeRequest : IRegionRequest;

public sealed partial class RawDeleteRangeResponse : IErrorTextResponse;

public sealed partial class RawBatchScanRequest : IRegionRequest;

public sealed partial class RawBatchScanResponse : IPairsResponse
{
    RepeatedField<KvPair> IPairsResponse.Rows => Kvs;
}

public sealed partial class RawCASRequest : IRegionRequest;

public sealed partial class RawCASResponse : IErrorTextResponse;

public sealed partial class RawGetKeyTTLRequest : IRegionRequest;

public sealed partial class RawGetKeyTTLResponse : IErrorTextResponse;

public sealed partial class RawChecksumRequest : IRegionRequest;

public sealed partial class RawChecksumResponse : IErrorTextResponse;

public sealed partial class SplitRegionRequest : IRegionRequest
{
    /// <summary>The request keys at which the client wants regions to begin.</summary>
#pragma warning disable CS0612 // Old clients give one key in another field.
    internal IReadOnlyList<ByteString> AllKeys => SplitKeys.Count == 0 && !SplitKey.IsEmpty ? [SplitKey] : SplitKeys;
#pragma warning restore CS0612
}

public sealed partial class SplitRegionResponse : IKeyErrorsResponse;

public sealed partial class GetRequest : IRegionRequest;

public sealed partial class GetResponse : IKeyErrorResponse;

public sealed partial class ScanRequest : IScanRequest;

public sealed partial class ScanResponse : IKeyErrorResponse, IScanResponse
{
    RepeatedField<KvPair> IPairsResponse.Rows => Pairs;
}

public sealed partial class BatchGetRequest : IRegionRequest;

public sealed partial class BatchGetResponse : IKeyErrorResponse, IPairsResponse
{
    RepeatedField<KvPair> IPairsResponse.Rows => Pairs;
}

public sealed partial class TxnHeartBeatRequest : IRegionRequest;

public sealed partial class TxnHeartBeatResponse : IKeyErrorResponse;

public sealed partial class CheckTxnStatusRequest : IRegionRequest;

public sealed partial class CheckTxnStatusResponse : IKeyErrorResponse;

public sealed partial class CheckSecondaryLocksRequest : IRegionRequest;

public sealed partial class CheckSecondaryLocksResponse : IKeyErrorResponse;

public sealed partial class CommitRequest : IRegionRequest;

public sealed partial class CommitResponse : IKeyErrorResponse;

public sealed partial class CleanupRequest : IRegionRequest;

public sealed partial class CleanupResponse : IKeyErrorResponse;

public sealed partial class BatchRollbackRequest : IRegionRequest;

public sealed partial class BatchRollbackResponse : IKeyErrorResponse;

internal sealed partial class CheckReadsRequest : IRegionRequest;

internal sealed partial class CheckReadsResponse : IKeyErrorResponse;

internal sealed partial class LockAvailableRequest : IRegionRequest;

internal sealed partial class LockAvailableResponse : IKeyErrorsResponse;

public sealed partial class ScanLockRequest : IRegionRequest;

public sealed partial class ScanLockResponse : IKeyErrorResponse;

public sealed partial class ResolveLockRequest : IRegionRequest;

public sealed partial class ResolveLockResponse : IKeyErrorResponse;

public sealed partial class GCRequest : IRegionRequest;

public sealed partial class GCResponse : IKeyErrorResponse;

public sealed partial class PrewriteRequest : IRegionRequest;

public sealed partial class PrewriteResponse : IKeyErrorsResponse;

public sealed partial class PessimisticLockRequest : IRegionRequest;

public sealed partial class PessimisticLockResponse : IKeyErrorsResponse;

public sealed partial class PessimisticRollbackRequest : IRegionRequest;

public sealed partial class PessimisticRollbackResponse : IKeyErrorsResponse;

public sealed partial class DeleteRangeRequest : IRegionRequest;

public sealed partial class DeleteRangeResponse : IErrorTextResponse;

public sealed partial class UnsafeDestroyRangeRequest : IRegionRequest;

public sealed partial class UnsafeDestroyRangeResponse : IErrorTextResponse;

public sealed partial class PrepareFlashbackToVersionRequest : IRegionRequest;

public sealed partial class PrepareFlashbackToVersionResponse : IErrorTextResponse;

public sealed partial class FlashbackToVersionRequest : IRegionRequest;

public sealed partial class FlashbackToVersionResponse : IErrorTextResponse;

public sealed partial class MvccGetByKeyRequest : IRegionRequest;

public sealed partial class MvccGetByKeyResponse : IErrorTextResponse;

public sealed partial class MvccGetByStartTsRequest : IRegionRequest;

public sealed partial class MvccGetByStartTsResponse : IErrorTextResponse;

public sealed partial class GetLockWaitInfoRequest : IRegionRequest;

public sealed partial class GetLockWaitInfoResponse : IErrorTextResponse;

public sealed partial class ReadIndexRequest : IRegionRequest;

public sealed partial class ReadIndexResponse : IRegionResponse;

public sealed partial class GetHealthFeedbackRequest : IRegionRequest;

public sealed partial class GetHealthFeedbackResponse : IRegionResponse;

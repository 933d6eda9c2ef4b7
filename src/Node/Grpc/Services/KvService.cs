using Google.Protobuf;
using Grpc.Core;
using TiKvActors.Actors.Gateway;
using TiKvActors.Node.Access;
using TiKvActors.Node.Grpc.Admission;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Tikvpb;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>Serves <c>tikvpb.Tikv</c>: passes requests to <c>/user/tikv/kv</c>.</summary>
/// <param name="access">
/// Checks the requests in batches; <see cref="GrpcAuthorizer"/> checks all others. Null: none are checked.
/// </param>
internal sealed class KvService(ActorBridge actors, StoreCallLimits rules, NodeAccessControl? access = null)
    : Tikv.TikvBase
{
    /// <summary>How often clients of streams are told the store's health.</summary>
    private static readonly TimeSpan _healthInterval = TimeSpan.FromSeconds(1);

    public override Task<RawGetResponse> RawGet(RawGetRequest request, ServerCallContext context) =>
        AskAsync<RawGetResponse>(request, context);

    public override Task<RawBatchGetResponse> RawBatchGet(RawBatchGetRequest request, ServerCallContext context) =>
        AskAsync<RawBatchGetResponse>(request, context);

    public override Task<RawPutResponse> RawPut(RawPutRequest request, ServerCallContext context) =>
        AskAsync<RawPutResponse>(request, context);

    public override Task<RawBatchPutResponse> RawBatchPut(RawBatchPutRequest request, ServerCallContext context) =>
        AskAsync<RawBatchPutResponse>(request, context);

    public override Task<RawDeleteResponse> RawDelete(RawDeleteRequest request, ServerCallContext context) =>
        AskAsync<RawDeleteResponse>(request, context);

    public override Task<RawBatchDeleteResponse> RawBatchDelete(
        RawBatchDeleteRequest request,
        ServerCallContext context
    ) => AskAsync<RawBatchDeleteResponse>(request, context);

    public override Task<RawScanResponse> RawScan(RawScanRequest request, ServerCallContext context) =>
        AskAsync<RawScanResponse>(request, context);

    public override Task<RawDeleteRangeResponse> RawDeleteRange(
        RawDeleteRangeRequest request,
        ServerCallContext context
    ) => AskAsync<RawDeleteRangeResponse>(request, context);

    public override Task<RawBatchScanResponse> RawBatchScan(RawBatchScanRequest request, ServerCallContext context) =>
        AskAsync<RawBatchScanResponse>(request, context);

    public override Task<RawGetKeyTTLResponse> RawGetKeyTTL(RawGetKeyTTLRequest request, ServerCallContext context) =>
        AskAsync<RawGetKeyTTLResponse>(request, context);

    public override Task<RawCASResponse> RawCompareAndSwap(RawCASRequest request, ServerCallContext context) =>
        AskAsync<RawCASResponse>(request, context);

    public override Task<RawChecksumResponse> RawChecksum(RawChecksumRequest request, ServerCallContext context) =>
        AskAsync<RawChecksumResponse>(request, context);

    public override Task<GetResponse> KvGet(GetRequest request, ServerCallContext context) =>
        AskAsync<GetResponse>(request, context);

    public override Task<BatchGetResponse> KvBatchGet(BatchGetRequest request, ServerCallContext context) =>
        AskAsync<BatchGetResponse>(request, context);

    public override Task<ScanResponse> KvScan(ScanRequest request, ServerCallContext context) =>
        AskAsync<ScanResponse>(request, context);

    public override Task<PrewriteResponse> KvPrewrite(PrewriteRequest request, ServerCallContext context) =>
        AskAsync<PrewriteResponse>(request, context);

    public override Task<CommitResponse> KvCommit(CommitRequest request, ServerCallContext context) =>
        AskAsync<CommitResponse>(request, context);

    public override Task<BatchRollbackResponse> KvBatchRollback(
        BatchRollbackRequest request,
        ServerCallContext context
    ) => AskAsync<BatchRollbackResponse>(request, context);

    public override Task<CleanupResponse> KvCleanup(CleanupRequest request, ServerCallContext context) =>
        AskAsync<CleanupResponse>(request, context);

    public override Task<PessimisticLockResponse> KvPessimisticLock(
        PessimisticLockRequest request,
        ServerCallContext context
    ) => AskAsync<PessimisticLockResponse>(request, context);

    public override Task<PessimisticRollbackResponse> KVPessimisticRollback(
        PessimisticRollbackRequest request,
        ServerCallContext context
    ) => AskAsync<PessimisticRollbackResponse>(request, context);

    public override Task<TxnHeartBeatResponse> KvTxnHeartBeat(TxnHeartBeatRequest request, ServerCallContext context) =>
        AskAsync<TxnHeartBeatResponse>(request, context);

    public override Task<CheckTxnStatusResponse> KvCheckTxnStatus(
        CheckTxnStatusRequest request,
        ServerCallContext context
    ) => AskAsync<CheckTxnStatusResponse>(request, context);

    public override Task<CheckSecondaryLocksResponse> KvCheckSecondaryLocks(
        CheckSecondaryLocksRequest request,
        ServerCallContext context
    ) => AskAsync<CheckSecondaryLocksResponse>(request, context);

    public override Task<Protocol.Coprocessorpb.Response> Coprocessor(
        Protocol.Coprocessorpb.Request request,
        ServerCallContext context
    ) => AskAsync<Protocol.Coprocessorpb.Response>(request, context);

    public override Task<CheckReadsResponse> KvCheckReads(CheckReadsRequest request, ServerCallContext context) =>
        AskAsync<CheckReadsResponse>(request, context);

    public override Task<LockAvailableResponse> KvLockAvailable(
        LockAvailableRequest request,
        ServerCallContext context
    ) => AskAsync<LockAvailableResponse>(request, context);

    public override Task<ScanLockResponse> KvScanLock(ScanLockRequest request, ServerCallContext context) =>
        AskAsync<ScanLockResponse>(request, context);

    public override Task<ResolveLockResponse> KvResolveLock(ResolveLockRequest request, ServerCallContext context) =>
        AskAsync<ResolveLockResponse>(request, context);

    public override Task<GCResponse> KvGC(GCRequest request, ServerCallContext context) =>
        AskAsync<GCResponse>(request, context);

    public override Task<DeleteRangeResponse> KvDeleteRange(DeleteRangeRequest request, ServerCallContext context) =>
        AskAsync<DeleteRangeResponse>(request, context);

    public override Task<UnsafeDestroyRangeResponse> UnsafeDestroyRange(
        UnsafeDestroyRangeRequest request,
        ServerCallContext context
    ) => AskAsync<UnsafeDestroyRangeResponse>(request, context);

    public override Task<PrepareFlashbackToVersionResponse> KvPrepareFlashbackToVersion(
        PrepareFlashbackToVersionRequest request,
        ServerCallContext context
    ) => AskAsync<PrepareFlashbackToVersionResponse>(request, context);

    public override Task<FlashbackToVersionResponse> KvFlashbackToVersion(
        FlashbackToVersionRequest request,
        ServerCallContext context
    ) => AskAsync<FlashbackToVersionResponse>(request, context);

    public override Task<GetLockWaitInfoResponse> GetLockWaitInfo(
        GetLockWaitInfoRequest request,
        ServerCallContext context
    ) => AskAsync<GetLockWaitInfoResponse>(request, context);

    public override Task<MvccGetByKeyResponse> MvccGetByKey(MvccGetByKeyRequest request, ServerCallContext context) =>
        AskAsync<MvccGetByKeyResponse>(request, context);

    public override Task<MvccGetByStartTsResponse> MvccGetByStartTs(
        MvccGetByStartTsRequest request,
        ServerCallContext context
    ) => AskAsync<MvccGetByStartTsResponse>(request, context);

    public override Task<SplitRegionResponse> SplitRegion(SplitRegionRequest request, ServerCallContext context) =>
        AskAsync<SplitRegionResponse>(request, context);

    public override Task<ReadIndexResponse> ReadIndex(ReadIndexRequest request, ServerCallContext context) =>
        AskAsync<ReadIndexResponse>(request, context);

    public override Task<GetHealthFeedbackResponse> GetHealthFeedback(
        GetHealthFeedbackRequest request,
        ServerCallContext context
    ) => AskAsync<GetHealthFeedbackResponse>(request, context);

    public override Task<CheckLeaderResponse> CheckLeader(CheckLeaderRequest request, ServerCallContext context) =>
        AskStoreAsync<CheckLeaderResponse>(request, context);

    public override Task<StoreSafeTSResponse> GetStoreSafeTS(StoreSafeTSRequest request, ServerCallContext context) =>
        AskStoreAsync<StoreSafeTSResponse>(request, context);

    public override async Task BatchCommands(
        IAsyncStreamReader<BatchCommandsRequest> requestStream,
        IServerStreamWriter<BatchCommandsResponse> responseStream,
        ServerCallContext context
    )
    {
        var stream = new BatchCommandsStream(actors.System, actors.AnyGateway(), MemoryOf(context));
        using var abort = stream.Stalled.Register(context.GetHttpContext().Abort);
        try
        {
            await DuplexStreaming
                .RunAsync(
                    context.CancellationToken,
                    cancellation => SubmitAllAsync(stream, context, cancellation),
                    cancellation => stream.TakeAllAsync(CreateBatchWriter(responseStream), cancellation)
                )
                .ConfigureAwait(false);
        }
        finally
        {
            stream.End();
        }
    }

    /// <summary>Passes a request to the leader of its region.</summary>
    /// <param name="timeout">Replaces the deadline of the call.</param>
    public async Task<TResponse> AskAsync<TResponse>(
        IRegionRequest request,
        ServerCallContext context,
        TimeSpan? timeout = null
    )
        where TResponse : IMessage
    {
        var time = timeout is null ? CallDeadline.Of(context) : new CallDeadline(timeout, context.CancellationToken);
        rules.Prepare(request, time.Left);
        var reader = RequestReader.Of(context);
        var metered = new MemoryTrackedRequest(request, MemoryOf(context))
        {
            Tenant = reader.Account.Budget.Tenant,
            ObjectBytes = [reader.ObjectBytes],
        };
        var response = await ActorBridge
            .AskAsync<TResponse>(actors.GatewayFor(request), metered, time)
            .ConfigureAwait(false);
        rules.Inspect(response);
        return response;
    }

    /// <summary>
    /// Opens an account for the memory of a call's responses. It is closed when the last byte of the call is sent.
    /// </summary>
    private ResponseQuota.Account MemoryOf(ServerCallContext context)
    {
        var memory = actors.Node.ResponseMemory.OpenAccount(RequestReader.Of(context).Account.Budget.Tenant);
        var http = context.GetHttpContext();
        http.Response.RegisterForDispose(memory);
        if (memory.Evicted.CanBeCanceled)
            http.Response.RegisterForDispose(memory.Evicted.Register(http.Abort));
        return memory;
    }

    /// <summary>Passes a request to the store itself, not to a region.</summary>
    private Task<TResponse> AskStoreAsync<TResponse>(IMessage request, ServerCallContext context) =>
        ActorBridge.AskAsync<TResponse>(actors.Kv, request, CallDeadline.Of(context));

    private async Task SubmitAllAsync(
        BatchCommandsStream stream,
        ServerCallContext context,
        CancellationToken cancellation
    )
    {
        var caller = CallerIdentification.Of(context.GetHttpContext());
        var batches = new BatchReader(RequestReader.Of(context), request => access?.Screen(caller, request));
        while (true)
        {
            var part = await batches.ReadAsync(cancellation).ConfigureAwait(false);
            if (part is null)
                break;
            var left = CallDeadline.Of(context).Left;
            foreach (var request in part.Admitted.Requests)
            {
                if (request.Message() is IRegionRequest message)
                    rules.Prepare(message, left);
            }

            await stream.SubmitAsync(part, cancellation).ConfigureAwait(false);
        }

        stream.End();
    }

    private Func<BatchCommandsResponse, Task> CreateBatchWriter(IServerStreamWriter<BatchCommandsResponse> responses)
    {
        var nextHealth = long.MinValue;
        return batch =>
        {
            foreach (var response in batch.Responses)
            {
                var message = response.Message();
                rules.Inspect(message);
                // A client that asks for the store's health reads it from the batch, not from its response.
                if (message is GetHealthFeedbackResponse { HealthFeedback: { } asked })
                    batch.HealthFeedback = asked;
            }

            if (batch.HealthFeedback is null && Environment.TickCount64 >= nextHealth)
                batch.HealthFeedback = actors.Node.HealthFeedback;
            if (batch.HealthFeedback is not null)
                nextHealth = Environment.TickCount64 + (long)_healthInterval.TotalMilliseconds;
            return responses.WriteAsync(batch);
        };
    }
}

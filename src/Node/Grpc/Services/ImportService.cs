using Grpc.Core;
using TiKvActors.Protocol.ImportSstpb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using Error = TiKvActors.Protocol.ImportSstpb.Error;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>
/// Serves <c>import_sstpb.ImportSST</c>, with which TiDB builds indexes and imports tables. It turns these calls into
/// the parts of an upload (docs/internals/sst-files.md).
/// </summary>
internal sealed class ImportService(ActorBridge actors, KvService kv) : ImportSST.ImportSSTBase
{
    /// <summary>Changes nothing: ingestions need no other settings.</summary>
    public override Task<SwitchModeResponse> SwitchMode(SwitchModeRequest request, ServerCallContext context) =>
        Task.FromResult(new SwitchModeResponse());

    /// <summary>
    /// TiDB sends the rows to all replicas of the region. Only the leader keeps them: the followers copy its files.
    /// </summary>
    public override async Task<WriteResponse> Write(
        IAsyncStreamReader<WriteRequest> requestStream,
        ServerCallContext context
    )
    {
        var hasRequest = await requestStream.MoveNext(context.CancellationToken);
        if (!hasRequest || requestStream.Current.Meta is not { } meta)
            return Refusal("the first message must describe the rows");
        var batches = requestStream.ReadAllAsync(context.CancellationToken).Select(request => request.Batch);
        if (await FindOwnLeaderAsync(meta, context) is not { } leader)
        {
            await batches.CountAsync();
            return new WriteResponse();
        }

        try
        {
            var upload = new SstUpload(kv, leader, meta, context);
            await upload.WriteAsync(batches);
            return new WriteResponse { Metas = { meta } };
        }
        catch (InvalidDataException e)
        {
            await batches.CountAsync();
            return Refusal(e.Message);
        }
    }

    public override Task<IngestResponse> Ingest(IngestRequest request, ServerCallContext context) =>
        MultiIngest(new MultiIngestRequest { Context = request.Context, Ssts = { request.Sst ?? new() } }, context);

    public override async Task<IngestResponse> MultiIngest(MultiIngestRequest request, ServerCallContext context)
    {
        if (request.Ssts.Count == 0)
            return new IngestResponse();
        if (request.Ssts.Count > 1 || request.Context is null)
            throw RpcErrors.Of(StatusCode.InvalidArgument, "an ingestion takes a region, and the rows of one Write");
        try
        {
            var upload = new SstUpload(kv, request.Context, request.Ssts[0], context);
            return new IngestResponse { Error = await upload.IngestAsync() };
        }
        catch (InvalidDataException e)
        {
            throw RpcErrors.Of(StatusCode.InvalidArgument, e.Message);
        }
    }

    public override async Task DuplicateDetect(
        DuplicateDetectRequest request,
        IServerStreamWriter<DuplicateDetectResponse> responseStream,
        ServerCallContext context
    )
    {
        if (request.Context is null)
            throw RpcErrors.Of(StatusCode.InvalidArgument, "the request must name a region");
        while (true)
        {
            var batch = await kv.AskAsync<DuplicateDetectResponse>(request.Clone(), context);
            await responseStream.WriteAsync(batch, context.CancellationToken);
            if (batch.ResumeKey.IsEmpty)
                return;
            request.StartKey = batch.ResumeKey;
        }
    }

    /// <returns>The context of requests to the region's leader; null unless PD knows it to be on this store.</returns>
    private async Task<Context?> FindOwnLeaderAsync(SSTMeta meta, ServerCallContext context)
    {
        var store = actors.Node.Engines?.Ident ?? throw RpcErrors.Unavailable("the store has not started");
        var request = new GetRegionByIDRequest
        {
            Header = new RequestHeader { ClusterId = store.ClusterId },
            RegionId = meta.RegionId,
        };
        var found = await actors.AskPdAsync<GetRegionResponse>(request, context);
        if (found.Leader?.StoreId != store.StoreId)
            return null;
        return new Context
        {
            RegionId = meta.RegionId,
            RegionEpoch = meta.RegionEpoch,
            Peer = found.Leader,
        };
    }

    private static WriteResponse Refusal(string reason) => new() { Error = new Error { Message = reason } };
}

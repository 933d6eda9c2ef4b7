using Grpc.Core;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Etcdserverpb;

namespace TiKvActors.Hosting.Grpc.Services;

/// <summary>Serves <c>etcdserverpb.KV</c>.</summary>
internal sealed class EtcdKvService(EtcdCalls calls, SafePointKey safePoint) : KV.KVBase
{
    public override async Task<RangeResponse> Range(RangeRequest request, ServerCallContext context)
    {
        if (SavedSafePoint.IsReadBy(request))
            return await safePoint.ReadAsync(request, await calls.HeaderAsync(context.CancellationToken), context);
        var answer = await ExecuteAsync(new RequestOp { RequestRange = request }, context);
        return new RangeResponse(answer.Operation.ResponseRange) { Header = answer.Header };
    }

    public override async Task<PutResponse> Put(PutRequest request, ServerCallContext context)
    {
        if (SavedSafePoint.IsWrittenBy(request))
            return await safePoint.WriteAsync(request, await calls.HeaderAsync(context.CancellationToken), context);
        var answer = await ExecuteAsync(new RequestOp { RequestPut = request }, context);
        return new PutResponse(answer.Operation.ResponsePut) { Header = answer.Header };
    }

    public override async Task<DeleteRangeResponse> DeleteRange(DeleteRangeRequest request, ServerCallContext context)
    {
        var answer = await ExecuteAsync(new RequestOp { RequestDeleteRange = request }, context);
        return new DeleteRangeResponse(answer.Operation.ResponseDeleteRange) { Header = answer.Header };
    }

    public override async Task<TxnResponse> Txn(TxnRequest request, ServerCallContext context)
    {
        var answer = await ExecuteAsync(new RequestOp { RequestTxn = request }, context);
        return new TxnResponse(answer.Operation.ResponseTxn) { Header = answer.Header };
    }

    public override async Task<CompactionResponse> Compact(CompactionRequest request, ServerCallContext context) =>
        new()
        {
            Header = (await calls.AskAsync(new EtcdRequest { Compact = request }, context.CancellationToken)).Header,
        };

    private Task<EtcdResponse> ExecuteAsync(RequestOp operation, ServerCallContext context) =>
        calls.AskAsync(new EtcdRequest { Operation = operation }, context.CancellationToken);
}

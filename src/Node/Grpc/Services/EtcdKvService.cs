using Grpc.Core;
using TiKvActors.Cluster.Access;
using TiKvActors.Node.Access;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Etcdserverpb;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>Serves <c>etcdserverpb.KV</c>.</summary>
internal sealed class EtcdKvService(EtcdForwarder calls, EtcdSafePointHandler safePoint) : KV.KVBase
{
    public override async Task<RangeResponse> Range(RangeRequest request, ServerCallContext context)
    {
        if (EtcdSafePointKey.IsReadBy(request))
            return await safePoint.ReadAsync(request, await calls.HeaderAsync(context.CancellationToken), context);
        var response = await ExecuteAsync(new RequestOp { RequestRange = request }, context);
        return new RangeResponse(response.Operation.ResponseRange) { Header = response.Header };
    }

    public override async Task<PutResponse> Put(PutRequest request, ServerCallContext context)
    {
        RefuseTidbThatCannotServe(request, context);
        if (EtcdSafePointKey.IsWrittenBy(request))
            return await safePoint.WriteAsync(request, await calls.HeaderAsync(context.CancellationToken), context);
        var response = await ExecuteAsync(new RequestOp { RequestPut = request }, context);
        return new PutResponse(response.Operation.ResponsePut) { Header = response.Header };
    }

    public override async Task<DeleteRangeResponse> DeleteRange(DeleteRangeRequest request, ServerCallContext context)
    {
        var response = await ExecuteAsync(new RequestOp { RequestDeleteRange = request }, context);
        return new DeleteRangeResponse(response.Operation.ResponseDeleteRange) { Header = response.Header };
    }

    public override async Task<TxnResponse> Txn(TxnRequest request, ServerCallContext context)
    {
        var response = await ExecuteAsync(new RequestOp { RequestTxn = request }, context);
        return new TxnResponse(response.Operation.ResponseTxn) { Header = response.Header };
    }

    public override async Task<CompactionResponse> Compact(CompactionRequest request, ServerCallContext context) =>
        new()
        {
            Header = (await calls.AskAsync(new EtcdRequest { Compact = request }, context.CancellationToken)).Header,
        };

    /// <summary>
    /// Stops a TiDB at its start if its certificate is only for clients. TiDB also serves with that certificate, and
    /// some statements would wait forever for a connection to its own status port.
    /// </summary>
    private static void RefuseTidbThatCannotServe(PutRequest request, ServerCallContext context)
    {
        var isRegistration = request.Key.Span.IndexOf("/tidb/server/info/"u8) >= 0;
        if (isRegistration && CallerIdentification.Of(context.GetHttpContext()).Kind == CallerKind.User)
            throw RpcErrors.Of(
                StatusCode.FailedPrecondition,
                "TiDB needs a certificate that is also valid for servers: "
                    + "tkv cert create node NAME --host TIDB-ADDRESS"
            );
    }

    private Task<EtcdResponse> ExecuteAsync(RequestOp operation, ServerCallContext context) =>
        calls.AskAsync(new EtcdRequest { Operation = operation }, context.CancellationToken);
}

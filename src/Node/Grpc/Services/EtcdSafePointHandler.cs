using System.Globalization;
using Google.Protobuf;
using Grpc.Core;
using TiKvActors.Protocol.Etcdserverpb;
using TiKvActors.Protocol.Mvccpb;
using TiKvActors.Protocol.Pdpb;
using ResponseHeader = TiKvActors.Protocol.Etcdserverpb.ResponseHeader;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>
/// Serves the <see cref="EtcdSafePointKey"/>. That key is not stored with the other keys, but represents PD's safe
/// point. So clients see the same value whether PD or TiDB collects garbage.
/// </summary>
internal sealed class EtcdSafePointHandler(ActorBridge actors)
{
    public async Task<RangeResponse> ReadAsync(RangeRequest request, ResponseHeader header, ServerCallContext context)
    {
        var response = new RangeResponse { Header = header };
        // If no safe point was ever set, the key is absent, as in PD.
        var safePoint = await CurrentAsync(header, context);
        if (safePoint > 0)
        {
            var value = ByteString.CopyFromUtf8(safePoint.ToString(CultureInfo.InvariantCulture));
            response.Kvs.Add(
                new KeyValue
                {
                    Key = request.Key,
                    Value = value,
                    CreateRevision = 1,
                    ModRevision = 1,
                    Version = 1,
                }
            );
            response.Count = 1;
        }

        return response;
    }

    /// <summary>
    /// Advances the safe point, at most to the lowest barrier. It never goes back: an older timestamp changes nothing.
    /// </summary>
    public async Task<PutResponse> WriteAsync(PutRequest request, ResponseHeader header, ServerCallContext context)
    {
        if (request.Key.Length != EtcdSafePointKey.Key.Length)
            throw RpcErrors.Of(
                StatusCode.FailedPrecondition,
                "a keyspace has no safe point of its own: all keyspaces share one"
            );
        if (!ulong.TryParse(request.Value.Span, NumberStyles.None, CultureInfo.InvariantCulture, out var target))
            throw RpcErrors.Of(StatusCode.InvalidArgument, $"\"{request.Value.ToStringUtf8()}\" is not a timestamp");
        if (target > await CurrentAsync(header, context))
        {
            var advance = new AdvanceTxnSafePointRequest
            {
                Header = new RequestHeader { ClusterId = header.ClusterId },
                Target = target,
            };
            var moved = await actors.AskPdAsync<AdvanceTxnSafePointResponse>(advance, context);
            if ((moved.Header.Error?.Message ?? moved.BlockerDescription) is { Length: > 0 } reason)
                throw RpcErrors.Of(
                    StatusCode.FailedPrecondition,
                    $"the safe point cannot advance to {target}: {reason}"
                );
        }

        return new PutResponse { Header = header };
    }

    private async Task<ulong> CurrentAsync(ResponseHeader header, ServerCallContext context)
    {
        var request = new GetGCStateRequest
        {
            Header = new RequestHeader { ClusterId = header.ClusterId },
            ExcludeGcBarriers = true,
        };
        var state = await actors.AskPdAsync<GetGCStateResponse>(request, context);
        return state.Header.Error is { } error
            ? throw RpcErrors.Unavailable(error.Message)
            : state.GcState.TxnSafePoint;
    }
}

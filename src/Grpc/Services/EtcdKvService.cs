using System.Globalization;
using System.Text;
using Google.Protobuf;
using Grpc.Core;
using TiKvActors.Grpc.Etcdserverpb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Grpc.Services;

/// <summary>
/// Serves <c>etcdserverpb.KV</c> for client-go, which keeps the safe point of garbage collection in the etcd inside PD: transactions read
/// it there, and the client that collects garbage writes it. There is no etcd here, so every other key is absent.
/// </summary>
internal sealed class EtcdKvService(NodeActors actors, PdMembers members) : KV.KVBase
{
    /// <summary>The key of the safe point. A client of a keyspace puts a prefix before it.</summary>
    private static readonly byte[] _safePointKey = "/tidb/store/gcworker/saved_safe_point"u8.ToArray();

    public static Etcdserverpb.ResponseHeader Header(GetMembersResponse members) =>
        new() { ClusterId = members.Header.ClusterId, MemberId = members.Leader.MemberId, Revision = 1, RaftTerm = 1 };

    public override async Task<RangeResponse> Range(RangeRequest request, ServerCallContext context)
    {
        var now = await members.AskAsync(CallTime.Of(context)).ConfigureAwait(false);
        var response = new RangeResponse { Header = Header(now) };
        if (!request.RangeEnd.IsEmpty || !request.Key.Span.EndsWith(_safePointKey))
            return response;
        var ask = new GetGCStateRequest { Header = new RequestHeader { ClusterId = now.Header.ClusterId }, ExcludeGcBarriers = true };
        var state = await actors.AskPdAsync<GetGCStateResponse>(ask, context).ConfigureAwait(false);
        if (state.Header.Error is { } error)
            throw RpcErrors.Unavailable(error.Message);
        // If no safe point was ever set, the key is absent, as in PD.
        if (state.GcState.TxnSafePoint is > 0 and var safePoint)
        {
            var value = ByteString.CopyFromUtf8(safePoint.ToString(CultureInfo.InvariantCulture));
            response.Kvs.Add(new KeyValue { Key = request.Key, Value = value, CreateRevision = 1, ModRevision = 1, Version = 1 });
            response.Count = 1;
        }

        return response;
    }

    /// <summary>
    /// Advances the safe point of transactions, at most to the lowest barrier. It never goes back: an older timestamp changes nothing.
    /// </summary>
    public override async Task<PutResponse> Put(PutRequest request, ServerCallContext context)
    {
        if (!request.Key.Span.SequenceEqual(_safePointKey))
            throw RpcErrors.Of(
                StatusCode.FailedPrecondition,
                $"this PD has no etcd: {Encoding.UTF8.GetString(_safePointKey)} is the only key that can be written");
        if (!ulong.TryParse(request.Value.Span, NumberStyles.None, CultureInfo.InvariantCulture, out var target))
            throw RpcErrors.Of(StatusCode.InvalidArgument, $"\"{request.Value.ToStringUtf8()}\" is not a timestamp");
        var now = await members.AskAsync(CallTime.Of(context)).ConfigureAwait(false);
        var header = new RequestHeader { ClusterId = now.Header.ClusterId };
        var state = await actors.AskPdAsync<GetGCStateResponse>(
            new GetGCStateRequest { Header = header, ExcludeGcBarriers = true }, context).ConfigureAwait(false);
        if (target > (state.GcState?.TxnSafePoint ?? 0))
        {
            var moved = await actors.AskPdAsync<AdvanceTxnSafePointResponse>(
                new AdvanceTxnSafePointRequest { Header = header, Target = target }, context).ConfigureAwait(false);
            if ((moved.Header.Error?.Message ?? moved.BlockerDescription) is { Length: > 0 } why)
                throw RpcErrors.Of(StatusCode.FailedPrecondition, $"the safe point cannot advance to {target}: {why}");
        }

        return new PutResponse { Header = Header(now) };
    }
}

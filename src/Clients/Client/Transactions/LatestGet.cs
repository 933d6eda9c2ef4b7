using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transactions;

/// <summary>
/// Reads the latest committed value of a key. See "A get without a timestamp" in docs/internals/architecture.md.
/// </summary>
internal static class LatestGet
{
    public static async Task<byte[]?> RunAsync(TxnContext context, TikvBytes key, CancellationToken cancellationToken)
    {
        var call = await context
            .StartReadAsync(new CallDescription("get of key", key.Memory), cancellationToken)
            .ConfigureAwait(false);
        var requestKey = context.RequestKey(key);
        // TiKV would ignore the fence.
        if (!context.IsTikv)
        {
            var response = await context
                .Router.SendAsync<GetResponse>(call, requestKey, NewRequest)
                .ConfigureAwait(false);
            if (response.Error is null)
                return response.NotFound ? null : response.Value.ToByteArray();
            if (response.Error is { Conflict: null, Locked: null })
                throw KeyErrorConverter.ToException(response.Error, call, context.Keys);
        }

        // A snapshot ignores the locks of later transactions, so the writers of a hot key can't starve it.
        using var now = new Snapshot(context, await context.TimestampAsync(call).ConfigureAwait(false));
        return await now.GetAsync(call, requestKey).ConfigureAwait(false);

        GetRequest NewRequest()
        {
            var requestContext = context.Router.NewContext();
            // Only this level reports the locks of all writes: SI ignores primary locks here, and RC ignores all.
            requestContext.IsolationLevel = IsolationLevel.RccheckTs;
            return new GetRequest
            {
                Context = requestContext,
                Key = requestKey,
                Version = ulong.MaxValue,
                FenceTs = context.HighestTimestamp,
            };
        }
    }
}

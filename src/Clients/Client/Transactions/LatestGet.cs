using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transactions;

/// <summary>
/// Reads the latest committed value of a key. See "A get without a timestamp" in docs/internals/architecture.md.
/// </summary>
internal static class LatestGet
{
    public static async Task<byte[]?> RunAsync(TxnContext cluster, TikvBytes key, CancellationToken cancellationToken)
    {
        var call = await cluster
            .StartReadAsync(new CallDescription("get of key", key.Memory), cancellationToken)
            .ConfigureAwait(false);
        var requestKey = cluster.RequestKey(key);
        // TiKV would ignore the fence.
        if (!cluster.IsTikv)
        {
            var response = await cluster
                .Router.SendAsync<GetResponse>(call, requestKey, NewRequest)
                .ConfigureAwait(false);
            if (response.Error is null)
                return response.NotFound ? null : response.Value.ToByteArray();
            if (response.Error is { Conflict: null, Locked: null })
                throw KeyErrorConverter.ToException(response.Error, call, cluster.Keys);
        }

        // A snapshot ignores the locks of later transactions, so the writers of a hot key can't starve it.
        using var now = new Snapshot(cluster, await cluster.TimestampAsync(call).ConfigureAwait(false));
        return await now.GetAsync(call, requestKey).ConfigureAwait(false);

        GetRequest NewRequest()
        {
            var context = cluster.Router.NewContext();
            // Only this level reports the locks of all writes: SI ignores primary locks here, and RC ignores all.
            context.IsolationLevel = IsolationLevel.RccheckTs;
            return new GetRequest
            {
                Context = context,
                Key = requestKey,
                Version = ulong.MaxValue,
                FenceTs = cluster.HighestTimestamp,
            };
        }
    }
}

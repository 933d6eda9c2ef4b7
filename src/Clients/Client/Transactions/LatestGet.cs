using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transactions;

/// <summary>
/// Reads the latest committed value of a key. See "Reads without a timestamp" in docs/internals/architecture.md.
/// </summary>
internal static class LatestGet
{
    public static Task<MappedValue> RunAsync(
        TxnContext context,
        TikvBytes key,
        KeyMapping? mapping,
        CancellationToken cancellationToken
    ) =>
        context.Telemetry.ObserveAsync("txn.get", (context, key, mapping, cancellationToken), static get =>
            ReadAsync(get.context, get.key, get.mapping, get.cancellationToken)
        );

    private static async Task<MappedValue> ReadAsync(
        TxnContext context,
        TikvBytes key,
        KeyMapping? mapping,
        CancellationToken cancellationToken
    )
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
                return MappedValue.Of(response);
            if (response.Error is { Conflict: null, Locked: null })
                throw KeyErrorConverter.ToException(response.Error, call, context.Keys);
        }

        // A snapshot ignores the locks of later transactions, so the writers of a hot key can't starve it.
        using var now = new Snapshot(context, await context.TimestampAsync(call).ConfigureAwait(false));
        return await now.GetAsync(call, requestKey, mapping: null).ConfigureAwait(false);

        GetRequest NewRequest() =>
            new()
            {
                Context = context.NewLatestContext(),
                Key = requestKey,
                Version = ulong.MaxValue,
                FenceTs = context.HighestTimestamp,
                Mapping = mapping,
            };
    }
}

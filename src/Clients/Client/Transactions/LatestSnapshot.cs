using System.Runtime.CompilerServices;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transactions;

/// <summary>
/// Reads the latest committed values: one key without a timestamp, and several from a new snapshot. See "A get without
/// a timestamp" in docs/internals/architecture.md. Thread-safe.
/// </summary>
internal sealed class LatestSnapshot(ITransactionClient transactions, TxnContext cluster) : ISnapshot
{
    public ulong Timestamp => ulong.MaxValue;

    public ITikvSerializer Serializer => cluster.Options.Serializer;

    public Task<byte[]?> GetAsync(TikvBytes key, CancellationToken cancellationToken = default) =>
        cluster.Telemetry.ObserveAsync("txn.get", (Reader: this, key, cancellationToken), static get =>
            get.Reader.GetLatestAsync(get.key, get.cancellationToken)
        );

    public async Task<IReadOnlyList<byte[]?>> BatchGetAsync(
        IReadOnlyList<TikvBytes> keys,
        CancellationToken cancellationToken = default
    )
    {
        using var now = await transactions.SnapshotAsync(cancellationToken).ConfigureAwait(false);
        return await now.BatchGetAsync(keys, cancellationToken).ConfigureAwait(false);
    }

    public async IAsyncEnumerable<Pair> ScanAsync(
        TikvBytes start,
        TikvBytes end,
        ScanOptions? options = null,
        [EnumeratorCancellation] CancellationToken cancellationToken = default
    )
    {
        using var now = await transactions.SnapshotAsync(cancellationToken).ConfigureAwait(false);
        await foreach (var pair in now.ScanAsync(start, end, options, cancellationToken).ConfigureAwait(false))
            yield return pair;
    }

    public void Dispose() { }

    private async Task<byte[]?> GetLatestAsync(TikvBytes key, CancellationToken cancellationToken)
    {
        var call = await cluster
            .StartReadAsync(new CallDescription("get of key", key.Memory), cancellationToken)
            .ConfigureAwait(false);
        var requestKey = cluster.RequestKey(key);
        var response = await cluster.Router.SendAsync<GetResponse>(call, requestKey, NewRequest).ConfigureAwait(false);
        if (response.Error is null)
            return response.NotFound ? null : response.Value.ToByteArray();
        if (response.Error is { Conflict: null, Locked: null })
            throw KeyErrorConverter.ToException(response.Error, call, cluster.Keys);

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
                Version = Timestamp,
            };
        }
    }
}

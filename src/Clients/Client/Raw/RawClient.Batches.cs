using System.Runtime.CompilerServices;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Raw;

// Operations on several keys. A batch is split by region and size, and each part is executed independently.
internal sealed partial class RawClient
{
    /// <summary>The estimated size of a pair in a request, in addition to its key and value.</summary>
    private const int PairOverheadBytes = 16;

    private const string PartialWriteNote = " (some of its keys may have been written)";

    public Task<IReadOnlyList<byte[]?>> BatchGetAsync(
        IReadOnlyList<TikvBytes> keys,
        CancellationToken cancellationToken = default
    ) =>
        Telemetry.ObserveAsync<IReadOnlyList<byte[]?>>(
            "raw.batch_get",
            async () =>
            {
                var operation = new CallDescription("batch get of", Count: keys.Count);
                var call = await connection
                    .StartAsync(operation, RetrySafety.Read, cancellationToken)
                    .ConfigureAwait(false);
                var items = ItemsOf(keys);
                var values = new byte[]?[keys.Count];
                await Batcher
                    .RunAsync(
                        call,
                        items,
                        async (part, region, share) =>
                        {
                            var response = await Router
                                .TryAsync<RawBatchGetResponse>(
                                    part,
                                    region,
                                    () => new RawBatchGetRequest { Keys = { share.Select(i => i.RequestKey) } },
                                    isDivisible: share.Count > 1
                                )
                                .ConfigureAwait(false);
                            if (response is null)
                                return share;
                            var found = BatchKey.ByKey(response.Pairs);
                            foreach (var item in share)
                                values[item.Index] = found.GetValueOrDefault(item.RequestKey)?.ToByteArray();
                            return [];
                        },
                        hasLargeResponses: true
                    )
                    .ConfigureAwait(false);
                return values;
            },
            Count(keys)
        );

    public Task BatchPutAsync(
        IReadOnlyList<RawKeyValue> pairs,
        TimeSpan? ttl = null,
        CancellationToken cancellationToken = default
    ) =>
        Telemetry.ObserveAsync(
            "raw.batch_put",
            async () =>
            {
                var seconds = TtlSeconds(ttl);
                var haveOwnTtls = false;
                foreach (var pair in pairs)
                {
                    Check(RequestLimits.CheckEntry(pair.Key.Span, pair.Value.Length));
                    haveOwnTtls |= pair.Ttl is not null && TtlSeconds(pair.Ttl) != seconds;
                }

                var operation = new CallDescription($"batch put of {pairs.Count} pairs{PartialWriteNote}");
                var call = await connection
                    .StartAsync(operation, RetrySafety.UnrepeatableWrite, cancellationToken)
                    .ConfigureAwait(false);
                var last = new Dictionary<ByteString, int>();
                for (var i = 0; i < pairs.Count; i++)
                    last[Keys.ToRequestKey(pairs[i].Key.Span)] = i;
                var items = last.Select(e => new BatchKey(
                        e.Value,
                        e.Key,
                        e.Key.Length + pairs[e.Value].Value.Length + PairOverheadBytes
                    ))
                    .ToList();

                KvPair Pair(BatchKey item) =>
                    new() { Key = item.RequestKey, Value = ByteString.CopyFrom(pairs[item.Index].Value.Span) };
                await Batcher
                    .RunAsync(call, items, async (part, region, share) =>
                    {
                        var response = await Router
                            .TryAsync<RawBatchPutResponse>(part, region, () =>
                            {
                                var request = new RawBatchPutRequest { Pairs = { share.Select(Pair) } };
                                if (haveOwnTtls)
                                    request.Ttls.Add(
                                        share.Select(i => pairs[i.Index].Ttl is { } own ? TtlSeconds(own) : seconds)
                                    );
                                else if (seconds > 0)
                                    request.Ttls.Add(seconds);
                                return request;
                            })
                            .ConfigureAwait(false);
                        return response is null ? share : [];
                    })
                    .ConfigureAwait(false);
            },
            Count(pairs)
        );

    public Task BatchDeleteAsync(IReadOnlyList<TikvBytes> keys, CancellationToken cancellationToken = default) =>
        Telemetry.ObserveAsync(
            "raw.batch_delete",
            async () =>
            {
                var operation = new CallDescription($"batch delete of {keys.Count} keys{PartialWriteNote}");
                var call = await connection
                    .StartAsync(operation, RetrySafety.UnrepeatableWrite, cancellationToken)
                    .ConfigureAwait(false);
                await Batcher
                    .RunAsync(call, ItemsOf(keys), async (part, region, share) =>
                    {
                        var response = await Router
                            .TryAsync<RawBatchDeleteResponse>(part, region, () =>
                                new RawBatchDeleteRequest { Keys = { share.Select(i => i.RequestKey) } }
                            )
                            .ConfigureAwait(false);
                        return response is null ? share : [];
                    })
                    .ConfigureAwait(false);
            },
            Count(keys)
        );

    private static int Count<T>(IReadOnlyList<T> items, [CallerArgumentExpression(nameof(items))] string name = "") =>
        items?.Count ?? throw new ArgumentNullException(name);

    private List<BatchKey> ItemsOf(IReadOnlyList<TikvBytes> keys)
    {
        var items = new List<BatchKey>(keys.Count);
        foreach (var key in keys)
        {
            Check(RequestLimits.CheckKey(key.Span));
            items.Add(new BatchKey(items.Count, Keys.ToRequestKey(key.Span), key.Length + PairOverheadBytes));
        }
        return items;
    }
}

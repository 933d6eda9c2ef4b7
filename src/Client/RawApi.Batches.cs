using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Routing;

namespace TiKvActors.Client;

// Operations on several keys. A batch is split by region and size, and each part is executed independently.
public sealed partial class RawApi
{
    /// <summary>The estimated size of a pair in a request, in addition to its key and value.</summary>
    private const int PairOverheadBytes = 16;

    private const string PartialWriteNote = " (some of its keys may have been written)";

    /// <summary>Reads the values of several keys.</summary>
    /// <returns>The value of each key, in the order of the keys; null for absent keys.</returns>
    /// <exception cref="InvalidRequestException">A key is empty or too long.</exception>
    public async Task<IReadOnlyList<byte[]?>> BatchGetAsync(
        IReadOnlyList<ReadOnlyMemory<byte>> keys, CancellationToken cancellation = default)
    {
        var items = ItemsOf(keys);
        var values = new byte[]?[keys.Count];
        var call = Start(new Operation("batch get of", Count: keys.Count), CallKind.Read, cancellation);
        await new RegionShares(_router, _cluster.Environment).RunAsync(call, items, async (part, region, share) =>
        {
            var response = await _router.TryAsync<RawBatchGetResponse>(
                part, region, () => new RawBatchGetRequest { Keys = { share.Select(i => i.RequestKey) } }).ConfigureAwait(false);
            if (response is null)
                return share;
            ShareItem.TakeValues(share, response.Pairs, values);
            return [];
        }, hasLargeAnswers: true).ConfigureAwait(false);
        return values;
    }

    /// <summary>
    /// Writes several pairs. The call is not atomic: if it fails, some of the pairs may have been written. If several pairs have the same
    /// key, the last one is written.
    /// </summary>
    /// <param name="ttl">
    /// The time to live of the pairs that have none of their own, rounded up to whole seconds. Null: these pairs do not expire.
    /// </param>
    /// <exception cref="InvalidRequestException">A key, an entry or a TTL exceeds its limit; nothing was written.</exception>
    /// <exception cref="UndeterminedException">
    /// Answers were lost: the write may have happened for some, all or none of the keys.
    /// </exception>
    public async Task BatchPutAsync(IReadOnlyList<RawKeyValue> pairs, TimeSpan? ttl = null, CancellationToken cancellation = default)
    {
        var seconds = TtlSeconds(ttl);
        var haveOwnTtls = false;
        foreach (var pair in pairs)
        {
            Check(RequestLimits.CheckEntry(pair.Key.Span, pair.Value.Length));
            haveOwnTtls |= pair.Ttl is not null && TtlSeconds(pair.Ttl) != seconds;
        }

        var last = new Dictionary<ByteString, int>();
        for (var i = 0; i < pairs.Count; i++)
            last[_keys.ToRequestKey(pairs[i].Key.Span)] = i;
        var items =
            last.Select(e => new ShareItem(e.Value, e.Key, e.Key.Length + pairs[e.Value].Value.Length + PairOverheadBytes)).ToList();

        KvPair Pair(ShareItem item) => new() { Key = item.RequestKey, Value = ByteString.CopyFrom(pairs[item.Index].Value.Span) };
        var call = Start(new Operation($"batch put of {pairs.Count} pairs{PartialWriteNote}"), CallKind.IdempotentWrite, cancellation);
        await new RegionShares(_router, _cluster.Environment).RunAsync(call, items, async (part, region, share) =>
        {
            var response = await _router.TryAsync<RawBatchPutResponse>(part, region, () =>
            {
                var request = new RawBatchPutRequest { Pairs = { share.Select(Pair) } };
                if (haveOwnTtls)
                    request.Ttls.Add(share.Select(i => pairs[i.Index].Ttl is { } own ? TtlSeconds(own) : seconds));
                else if (seconds > 0)
                    request.Ttls.Add(seconds);
                return request;
            }).ConfigureAwait(false);
            return response is null ? share : [];
        }).ConfigureAwait(false);
    }

    /// <summary>
    /// Deletes several keys. The call is not atomic: if it fails, some of the keys may have been deleted. Absent keys are not an error.
    /// </summary>
    /// <exception cref="InvalidRequestException">A key is empty or too long; nothing was deleted.</exception>
    /// <exception cref="UndeterminedException">
    /// Answers were lost: the write may have happened for some, all or none of the keys.
    /// </exception>
    public async Task BatchDeleteAsync(IReadOnlyList<ReadOnlyMemory<byte>> keys, CancellationToken cancellation = default)
    {
        var items = ItemsOf(keys);
        var call = Start(new Operation($"batch delete of {keys.Count} keys{PartialWriteNote}"), CallKind.IdempotentWrite, cancellation);
        await new RegionShares(_router, _cluster.Environment).RunAsync(call, items, async (part, region, share) =>
        {
            var response = await _router.TryAsync<RawBatchDeleteResponse>(
                part, region, () => new RawBatchDeleteRequest { Keys = { share.Select(i => i.RequestKey) } }).ConfigureAwait(false);
            return response is null ? share : [];
        }).ConfigureAwait(false);
    }

    private List<ShareItem> ItemsOf(IReadOnlyList<ReadOnlyMemory<byte>> keys)
    {
        var items = new List<ShareItem>(keys.Count);
        foreach (var key in keys)
        {
            Check(RequestLimits.CheckKey(key.Span));
            items.Add(new ShareItem(items.Count, _keys.ToRequestKey(key.Span), key.Length + PairOverheadBytes));
        }
        return items;
    }
}

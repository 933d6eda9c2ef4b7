using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transactions;

/// <summary>
/// One batch get from a snapshot. If its size is limited, each request gets a part of the limit. A store refuses a
/// response that exceeds its part, and the next round asks for fewer keys. The store has read that much in vain, so
/// the first round goes by the values of the snapshot's last such call.
/// </summary>
/// <param name="maxBytes">
/// The size of the values after which the result ends. It has at least one, and its arrays may be shared. Null: it has
/// copies of all values.
/// </param>
internal sealed class BatchGet(Snapshot snapshot, IReadOnlyList<TikvBytes> keys, int? maxBytes)
{
    /// <summary>The limit of <see cref="IBoundedReader.BatchGetFirstAsync"/>.</summary>
    public const int FirstBytes = 4 << 20;

    /// <summary>The estimated size of a key in a request, in addition to its bytes.</summary>
    private const int KeyOverheadBytes = 16;

    /// <summary>The size of a pair without a value in a response, in addition to its key.</summary>
    private const int PairOverheadBytes = 64;

    /// <summary>The ratio between the numbers of keys in a round and in the next one.</summary>
    private const int Reduction = 8;

    private readonly TxnContext _context = snapshot.Context;
    private readonly ReadCache? _cache = snapshot.Cache;
    private readonly byte[]?[] _values = new byte[]?[keys.Count];
    private readonly bool[] _isRead = new bool[keys.Count];
    private long _bytes;

    public async Task<byte[]?[]> RunAsync(Call call)
    {
        var unread = TakeCachedValues();
        await snapshot.EnsureTimestampAsync(call).ConfigureAwait(false);
        var wanted = Math.Max(1, (maxBytes / 4 * 3 / Math.Max(1, snapshot.MeanValueBytes)) ?? keys.Count);
        wanted = Math.Min(wanted, keys.Count);
        unread.RemoveAll(item => item.Index >= wanted);
        while (unread.Count > 0)
        {
            // The first key alone has no limit, so that every call advances.
            var bytesPerKey = wanted == 1 ? null : (maxBytes - _bytes) / unread.Count;
            await ReadAsync(call, unread, bytesPerKey).ConfigureAwait(false);
            wanted = _bytes >= maxBytes ? 1 : Math.Max(1, wanted / Reduction);
            unread.RemoveAll(item => _isRead[item.Index] || item.Index >= wanted);
        }

        return maxBytes is null ? _values : FirstValues();
    }

    /// <returns>The keys to read from stores.</returns>
    private List<BatchKey> TakeCachedValues()
    {
        var unread = new List<BatchKey>(keys.Count);
        for (var i = 0; i < keys.Count && _bytes < (maxBytes ?? long.MaxValue); i++)
        {
            var requestKey = _context.RequestKey(keys[i]);
            if (_cache is not null && _cache.TryGet(requestKey, out var kept))
                Take(i, kept);
            else
                unread.Add(new BatchKey(i, requestKey, keys[i].Length + KeyOverheadBytes));
        }

        return unread;
    }

    /// <summary>Ends at the limit too, because TiKV sends all values. The caller can then ask for fewer.</summary>
    private byte[]?[] FirstValues()
    {
        var (count, bytes) = (0, 0L);
        for (; count < keys.Count && _isRead[count] && bytes < maxBytes; count++)
            bytes += _values[count]?.Length ?? 0;
        snapshot.MeanValueBytes = (int)(bytes / Math.Max(1, count));
        return _values[..count];
    }

    /// <param name="bytesPerKey">The average size that the values of a response may have; null for any.</param>
    private Task ReadAsync(Call call, List<BatchKey> items, long? bytesPerKey)
    {
        var replicas = snapshot.ChooseReplicas();
        var isLimited = bytesPerKey is not null;
        return _context.Batches.RunAsync(call, items, SendAsync, hasLargeResponses: true);

        async Task<IReadOnlyList<BatchKey>> SendAsync(Call part, CachedRegion region, IReadOnlyList<BatchKey> batch)
        {
            var response = await _context
                .Router.TryAsync<BatchGetResponse>(
                    part,
                    region,
                    () => NewRequest(batch, bytesPerKey),
                    replicas,
                    isDivisible: isLimited || batch.Count > 1
                )
                .ConfigureAwait(false);
            if (response is null)
                return isLimited && part.FailedOnBusyStore ? [] : batch;
            // Locks that exceed the limit cause an abort. Any other abort occurs again in the round without a limit.
            if (isLimited && response.Error is { Abort.Length: > 0 })
                return [];
            KeyError?[] errors = [response.Error, .. response.Pairs.Select(pair => pair.Error)];
            if (await snapshot.TryResolveLocksAsync(part, errors).ConfigureAwait(false))
                return batch;
            Take(batch, response);
            return [];
        }
    }

    private BatchGetRequest NewRequest(IReadOnlyList<BatchKey> batch, long? bytesPerKey)
    {
        var maxResponseBytes = bytesPerKey is { } each
            ? batch.Sum(item => item.Bytes + PairOverheadBytes + Math.Max(0, each))
            : 0;
        return new BatchGetRequest
        {
            Context = snapshot.NewContext((uint)maxResponseBytes),
            Keys = { batch.Select(item => item.RequestKey) },
            Version = snapshot.Timestamp,
        };
    }

    private void Take(IReadOnlyList<BatchKey> batch, BatchGetResponse response)
    {
        var found = BatchKey.ByKey(response.Pairs);
        foreach (var item in batch)
        {
            var value = found.GetValueOrDefault(item.RequestKey);
            _cache?.Add(item.RequestKey, value);
            Take(item.Index, value);
        }
    }

    private void Take(int index, ByteString? value)
    {
        _values[index] = value is null || maxBytes is null ? value?.ToByteArray() : MappedPair.Share(value.Memory);
        _isRead[index] = true;
        Interlocked.Add(ref _bytes, value?.Length ?? 0);
    }
}

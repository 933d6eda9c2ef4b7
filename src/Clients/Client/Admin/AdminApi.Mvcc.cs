using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client;

public sealed partial class AdminApi
{
    /// <summary>
    /// Returns everything that is stored for a transactional key, for debugging: its lock, write records and values,
    /// newest first.
    /// </summary>
    /// <exception cref="InvalidRequestException">The key is empty or too long.</exception>
    public async Task<MvccInfo> GetMvccAsync(TikvBytes key, CancellationToken cancellationToken = default)
    {
        var call = Start("reading the versions of a key", cancellationToken);
        await _cluster.ConnectAsync(call).ConfigureAwait(false);
        var requestKey = RequestKey(_cluster.TxnKeys, key);
        var response = await _cluster
            .TxnRouter.SendAsync<MvccGetByKeyResponse>(call, requestKey, () =>
                new MvccGetByKeyRequest { Key = requestKey }
            )
            .ConfigureAwait(false);
        return response.Info;
    }

    /// <summary>
    /// Searches for the keys of a transaction. Returns, for each region, the first key that the transaction has locked
    /// or written, with everything that is stored for that key. This is slow, because it reads all records.
    /// </summary>
    public async IAsyncEnumerable<(byte[] Key, MvccInfo Info)> FindMvccAsync(
        ulong startTimestamp,
        [System.Runtime.CompilerServices.EnumeratorCancellation] CancellationToken cancellationToken = default
    )
    {
        await _cluster.OpenAsync(cancellationToken).ConfigureAwait(false);
        var next = _cluster.TxnKeys.ToRequestStart([]);
        var end = _cluster.TxnKeys.ToRequestEnd([]);
        Call? ofRegion = null;
        while (true)
        {
            var call = ofRegion ??= Start($"search for transaction {startTimestamp}", cancellationToken);
            var region = await _cluster.TxnRouter.LocateAsync(call, next).ConfigureAwait(false);
            var found = await _cluster
                .TxnRouter.TryAsync<MvccGetByStartTsResponse>(call, region, () =>
                    new MvccGetByStartTsRequest { StartTs = startTimestamp }
                )
                .ConfigureAwait(false);
            if (found is null)
                continue;
            ofRegion = null;
            if (found.Info is not null && _cluster.TxnKeys.Contains(found.Key))
                yield return (_cluster.TxnKeys.ToUserKey(found.Key).ToArray(), found.Info);
            next = region.End;
            if (next.IsEmpty || (!end.IsEmpty && next.Span.SequenceCompareTo(end.Span) >= 0))
                yield break;
        }
    }
}

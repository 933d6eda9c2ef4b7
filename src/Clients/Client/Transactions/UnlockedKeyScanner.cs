using System.Runtime.CompilerServices;
using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transactions;

/// <summary>
/// Finds the keys that <see cref="ITransaction.LockAvailableAsync"/> tries to lock. One scan of the locks rules out
/// the keys that other transactions hold, which saves a failed lock request for each of them.
/// </summary>
internal static class UnlockedKeyScanner
{
    private const int KeysAtATime = 64;

    /// <summary>Leaves room for locks on absent keys. A lock that is missed only costs a try.</summary>
    private const int MaxLocks = 4 * KeysAtATime;

    /// <returns>The request keys that the snapshot has in the range, without those that are locked now.</returns>
    public static async IAsyncEnumerable<ByteString> FindAsync(
        TxnContext cluster,
        Snapshot snapshot,
        KeyRange range,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        var options = new ScanOptions { KeysOnly = true };
        var pairs = snapshot.PagesAsync(range.Start, range.End, options, KeysAtATime, cancellation);
        var keys = pairs.Select(pair => cluster.Keys.ToRequestKey(pair.Key));
        await foreach (var batch in keys.Chunk(KeysAtATime).ConfigureAwait(false))
        {
            var end = KeyRanges.After(batch[^1]);
            var locked = await FindLockedAsync(cluster, batch[0], end, cancellation).ConfigureAwait(false);
            foreach (var key in batch.Except(locked))
                yield return key;
        }
    }

    /// <returns>The keys whose locks have not expired.</returns>
    private static async Task<List<ByteString>> FindLockedAsync(
        TxnContext cluster,
        ByteString start,
        ByteString end,
        CancellationToken cancellation
    )
    {
        var call = cluster.Start("looking for locked keys", RetrySafety.Read, cancellation);
        var now = await cluster.ApproximateNowAsync(call).ConfigureAwait(false);
        var locks = new List<LockInfo>();
        await cluster
            .Router.ForEachRegionAsync<ScanLockResponse>(
                call,
                start,
                end,
                (from, to) =>
                    new ScanLockRequest
                    {
                        StartKey = from,
                        EndKey = to,
                        MaxVersion = ulong.MaxValue,
                        Limit = MaxLocks,
                    },
                response => locks.AddRange(response.Locks)
            )
            .ConfigureAwait(false);
        return [.. locks.Where(held => !TransactionResolver.HasExpired(held, now)).Select(held => held.Key)];
    }
}

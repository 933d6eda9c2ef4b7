using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Actors.Routing;

/// <summary>
/// Resolves locks that crashed clients have left, as any client does that encounters them: the primary key of each
/// transaction decides. Every step is idempotent, and several instances may work concurrently.
/// </summary>
internal sealed class StaleLockResolver(IRegionCaller regions, APIVersion mode) : ILockResolverClient
{
    private const uint LocksPerPage = 256;

    /// <summary>The rollback of this many keys fits into one log entry, however long they are.</summary>
    private const int KeysPerRequest = 128;

    /// <summary>
    /// The limit of one response. The largest one is a primary lock whose secondaries fill a log entry, which older
    /// releases accepted. It fits into a frame of the actor protocol.
    /// </summary>
    private const uint MaxPageBytes = 13 * 1024 * 1024;

    private readonly TransactionResolver _transactions = new();

    /// <summary>
    /// Resolves all locks of transactions that began before <paramref name="safePoint"/>, one region after the other.
    /// None of these transactions can commit afterwards: those that aren't committed by now are rolled back.
    /// Transactions that began exactly at the safe point are left alone, as one of them may be what blocks it.
    /// </summary>
    /// <param name="lockless">
    /// Ranges that are known to have no such locks: end keys by start key. Their regions are not asked.
    /// </param>
    /// <returns>The number of locks that were found.</returns>
    /// <exception cref="RegionCallException">A region failed; some locks may be left.</exception>
    public async Task<int> ResolveAllAsync(ulong safePoint, IReadOnlyDictionary<ByteString, ByteString> lockless)
    {
        var resolved = 0;
        ScanLockResponse? failed = null;
        var start = ByteString.Empty;
        // The user key at which the region's next page begins; empty for its first page.
        var from = ByteString.Empty;
        while (true)
        {
            if (from.IsEmpty && lockless.TryGetValue(start, out var end))
            {
                start = end;
                if (start.IsEmpty)
                    return resolved;
                continue;
            }

            Region region = null!;
            var page = await regions.AskAsync<ScanLockResponse>(start, ContextOf(APIVersion.V1), asked =>
            {
                region = asked;
                return new ScanLockRequest
                {
                    StartKey = from,
                    MaxVersion = safePoint - 1,
                    Limit = LocksPerPage,
                    AllKeyspaces = true,
                };
            });
            if (page.Error is { } error)
                throw new RegionCallException($"the locks of region {region.Id} cannot be read: {error}");
            // Then read the page again, to see that its locks are gone.
            try
            {
                await ResolveAsync(page.Locks, now: ulong.MaxValue);
            }
            catch (RegionCallException) when (!page.Equals(failed))
            {
                // The owner of a lock may have decided it meanwhile. Only locks that stay are a reason to give up.
                failed = page;
                continue;
            }
            catch (RegionCallException e)
            {
                throw new RegionCallException($"the locks of region {region.Id} cannot be resolved: {e.Message}");
            }

            resolved += page.Locks.Count;
            from = page.Locks.Count > 0 ? page.Locks[0].Key : ByteString.Empty;
            start = from.IsEmpty ? region.EndKey : RegionKeys.FromTxnKey(from);
            if (start.IsEmpty)
                return resolved;
        }
    }

    /// <param name="now">A timestamp. Transactions whose locks have expired by then are rolled back; with 2^64-1, also
    /// those whose locks have not.</param>
    /// <returns>The number of locks that were removed. Locks of live transactions stay.</returns>
    /// <exception cref="RegionCallException">A region failed; some locks are left.</exception>
    public async Task<int> ResolveAsync(IReadOnlyList<LockInfo> locks, ulong now) =>
        locks.Count - (await _transactions.ClearAsync(this, locks, now)).Count;

    Task<T> ILockResolverClient.SendAsync<T>(ByteString key, Func<IRegionRequest> build) =>
        regions.AskAsync<T>(RegionKeys.FromTxnKey(key), ContextFor(key), _ => build());

    async Task ILockResolverClient.SendAllAsync(
        IEnumerable<ByteString> keys,
        Func<IEnumerable<ByteString>, IRegionRequest> build,
        Action<IRegionResponse, int>? take
    )
    {
        ArraySegment<ByteString> left = keys.Order(ByteStringComparer.Instance).ToArray();
        while (left.Count > 0)
        {
            List<ByteString> share = [];
            var response = await regions.AskAsync<IRegionResponse>(
                RegionKeys.FromTxnKey(left[0]),
                ContextFor(left[0]),
                region =>
                {
                    share =
                    [
                        .. left.Take(KeysPerRequest)
                            .TakeWhile(key => KeyRanges.Contains(region, RegionKeys.FromTxnKey(key))),
                    ];
                    return build(share);
                }
            );
            if (response is IKeyErrorResponse { Error: { } error })
                throw ToException(error);
            if (response is IKeyErrorsResponse { Errors: [var first, ..] })
                throw ToException(first);
            take?.Invoke(response, share.Count);
            left = left[share.Count..];
        }
    }

    public Exception ToException(KeyError error) =>
        new RegionCallException($"cannot find out whether a transaction was committed, or remove its locks: {error}");

    /// <summary>
    /// Returns the context of requests for a key: in mode v2, only keyspace keys are accessed with V2.
    /// </summary>
    private Context ContextFor(ByteString txnKey) =>
        ContextOf(mode == APIVersion.V2 && KeyspaceKeys.Contains(txnKey.Span) ? APIVersion.V2 : APIVersion.V1);

    private static Context ContextOf(APIVersion version) =>
        new() { ApiVersion = version, MaxResponseBytes = MaxPageBytes };
}

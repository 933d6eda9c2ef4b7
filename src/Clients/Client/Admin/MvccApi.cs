using System.Runtime.CompilerServices;
using Google.Protobuf;
using TiKvActors.Client.Cluster;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Admin;

/// <summary>Shows the versions and locks of transactional keys.</summary>
internal sealed class MvccApi(ClusterConnection connection)
{
    private const uint LocksPerPage = 1024;

    /// <summary>
    /// Returns everything that is stored for a transactional key, for debugging: its lock, write records and values,
    /// newest first.
    /// </summary>
    public async Task<MvccInfo> GetAsync(TikvBytes key, CancellationToken cancellationToken = default)
    {
        var call = connection.StartRead("reading the versions of a key", cancellationToken);
        await connection.ConnectAsync(call).ConfigureAwait(false);
        var requestKey = RegionKeyConverter.RequestKey(connection.TxnKeys, key);
        var response = await connection
            .TxnRouter.SendAsync<MvccGetByKeyResponse>(call, requestKey, () =>
                new MvccGetByKeyRequest { Key = requestKey }
            )
            .ConfigureAwait(false);
        return response.Info;
    }

    /// <summary>
    /// Searches for a transaction's keys. Returns, for each region, the first key that the transaction has locked or
    /// written, with everything that is stored for that key. This is slow, because it reads all records.
    /// </summary>
    public async IAsyncEnumerable<(byte[] Key, MvccInfo Info)> FindAsync(
        ulong startTimestamp,
        [EnumeratorCancellation] CancellationToken cancellationToken = default
    )
    {
        await connection.OpenAsync(cancellationToken).ConfigureAwait(false);
        var next = connection.TxnKeys.ToRequestStart([]);
        var end = connection.TxnKeys.ToRequestEnd([]);
        Call? ofRegion = null;
        while (true)
        {
            var call = ofRegion ??= connection.StartRead($"search for transaction {startTimestamp}", cancellationToken);
            var region = await connection.TxnRouter.LocateAsync(call, next).ConfigureAwait(false);
            var found = await connection
                .TxnRouter.TryAsync<MvccGetByStartTsResponse>(call, region, () =>
                    new MvccGetByStartTsRequest { StartTs = startTimestamp }
                )
                .ConfigureAwait(false);
            if (found is null)
                continue;
            ofRegion = null;
            if (found.Info is not null && connection.TxnKeys.Contains(found.Key))
                yield return (connection.TxnKeys.ToUserKey(found.Key).ToArray(), found.Info);
            next = region.End;
            if (next.IsEmpty || KeyRanges.IsBelow(end, next))
                yield break;
        }
    }

    /// <summary>
    /// Lists the oldest locks in all keyspaces, oldest first. They belong to transactions that are still running, or
    /// whose client has died. This call sends requests to every region.
    /// </summary>
    public async Task<IReadOnlyList<HeldLock>> ListOldestLocksAsync(
        int limit,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(limit, 1);
        // The youngest lock comes first, so that it is removed when there are too many.
        var oldest = new PriorityQueue<LockInfo, ulong>();
        await foreach (var held in ScanAllLocksAsync(cancellationToken).ConfigureAwait(false))
        {
            oldest.Enqueue(held, ulong.MaxValue - held.LockVersion);
            if (oldest.Count > limit)
                oldest.Dequeue();
        }

        return [.. oldest.UnorderedItems.Select(i => i.Element).OrderBy(l => l.LockVersion).Select(Describe)];
    }

    /// <summary>
    /// Like <see cref="ListOldestLocksAsync"/>, but lists each transaction once: with its primary lock if it still has
    /// that, and with the number of its locks.
    /// </summary>
    public async Task<IReadOnlyList<(HeldLock Lock, long Count)>> ListOldestTransactionsAsync(
        int limit,
        CancellationToken cancellationToken = default
    )
    {
        var oldest = new SortedList<ulong, (LockInfo Lock, long Count)>();
        await foreach (var held in ScanAllLocksAsync(cancellationToken).ConfigureAwait(false))
        {
            var (shown, count) = oldest.GetValueOrDefault(held.LockVersion, (held, 0));
            oldest[held.LockVersion] = (held.Key == held.PrimaryLock ? held : shown, count + 1);
            if (oldest.Count > limit)
                oldest.RemoveAt(limit);
        }

        return [.. oldest.Values.Select(transaction => (Describe(transaction.Lock), transaction.Count))];
    }

    private async IAsyncEnumerable<LockInfo> ScanAllLocksAsync(
        [EnumeratorCancellation] CancellationToken cancellationToken
    )
    {
        var start = ByteString.Empty;
        var after = ByteString.Empty;
        Call? ofPage = null;
        while (true)
        {
            var call = ofPage ??= connection.StartRead("listing the locks", cancellationToken);
            var region = await RegionAtAsync(call, start).ConfigureAwait(false);
            var page = await connection
                .Router.TryAsync<ScanLockResponse>(call, region, () => new ScanLockRequest
                    {
                        MaxVersion = ulong.MaxValue,
                        StartKey = after,
                        Limit = LocksPerPage,
                        AllKeyspaces = true,
                    })
                .ConfigureAwait(false);
            if (page is null)
                continue;
            ofPage = null;
            if (page.Error is { } error)
                throw call.Refused(error.Abort);
            foreach (var held in page.Locks)
                yield return held;

            after = page.Locks.Count < LocksPerPage ? ByteString.Empty : KeyRanges.After(page.Locks[^1].Key);
            start = after.IsEmpty ? region.Region.EndKey : RegionKeys.FromTxnKey(after);
            if (start.IsEmpty)
                yield break;
        }
    }

    /// <param name="regionKey">A key in the form that PD uses; empty for the first region.</param>
    private async Task<CachedRegion> RegionAtAsync(Call call, ByteString regionKey)
    {
        while (true)
        {
            var response = await connection
                .AskPdAsync<ScanRegionsResponse>(call, () => new ScanRegionsRequest { StartKey = regionKey, Limit = 1 })
                .ConfigureAwait(false);
            if (
                response.Regions is [var found]
                && CachedRegion.Create(connection.Keys, found.Region_, found.Leader) is { } region
            )
                return region;
            call.Failed(FailureKind.Other, "PD does not know all regions yet");
            await call.PauseAsync(BackoffKind.RegionMiss).ConfigureAwait(false);
        }
    }

    private HeldLock Describe(LockInfo held)
    {
        var keys = connection.TxnKeys;
        return new HeldLock(
            UserKey(held.Key),
            UserKey(held.PrimaryLock),
            held.LockVersion,
            TimeSpan.FromMilliseconds(held.LockTtl),
            held.LockType
        )
        {
            RequestKey = held.Key,
        };

        byte[] UserKey(ByteString key) => keys.Contains(key) ? keys.ToUserKey(key).ToArray() : key.ToByteArray();
    }
}

/// <param name="Key">
/// The locked key. It begins with the prefix of its keyspace, unless that is the client's own.
/// </param>
/// <param name="Primary">The primary key of the transaction, in the same form.</param>
/// <param name="Transaction">The start timestamp of the transaction.</param>
/// <param name="Ttl">
/// The time from the transaction's start until the lock expires. Other clients may then roll the transaction back.
/// Heartbeats prolong only the lock of the primary key.
/// </param>
internal sealed record HeldLock(byte[] Key, byte[] Primary, ulong Transaction, TimeSpan Ttl, Op Kind)
{
    /// <summary>The locked key as requests have it: always with the prefix of its keyspace.</summary>
    public ByteString RequestKey { get; init; } = ByteString.Empty;
}

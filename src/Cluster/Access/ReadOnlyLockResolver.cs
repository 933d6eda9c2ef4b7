using System.Collections.Concurrent;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Cluster.Access;

/// <summary>
/// Resolves locks on behalf of read-only users. TiKV's requests for that trust their sender: with them, a reader could
/// commit half of a transaction, or roll back half of one that is committed. So the store finds the outcome itself, and
/// the reader's claims are ignored. Thread-safe.
/// </summary>
internal sealed class ReadOnlyLockResolver(IStoreAuthorizerHost store)
{
    /// <summary>How far a timestamp may be ahead of the time that the store knows.</summary>
    private const long MaxMillisecondsAhead = 10_000;

    /// <summary>
    /// How often the readers of a keyspace may make the store search for locks, or write a rollback record.
    /// </summary>
    private const int MaxResolutionsPerSecond = 100;

    private readonly ConcurrentDictionary<uint, TokenBucket> _resolutions = new();

    /// <param name="now">Monotonic.</param>
    public AccessDecision Confine(IRegionRequest request, uint keyspace, TimeSpan now)
    {
        var isResolution =
            request
            is ResolveLockRequest
                or CheckSecondaryLocksRequest
                or CheckTxnStatusRequest { ForceSyncCommit: true }
                or CheckTxnStatusRequest { RollbackIfNotExist: true };
        if (
            isResolution
            && !_resolutions.GetOrAdd(keyspace, _ => TokenBucket.PerSecond()).TryTake(MaxResolutionsPerSecond, now)
        )
            return AccessDecision.Busy(
                request,
                $"read-only users may resolve {MaxResolutionsPerSecond} transactions per second"
            );
        return request switch
        {
            ResolveLockRequest resolve => Resolve(resolve),
            CheckTxnStatusRequest check => Confine(check),
            // This request only aborts a transaction that lacks a lock, and so is not committed.
            CheckSecondaryLocksRequest check => CheckTime(check, check.StartVersion),
            _ => default,
        };
    }

    private AccessDecision Resolve(ResolveLockRequest request)
    {
        HashSet<ulong> transactions =
            request.StartVersion != 0
                ? [request.StartVersion]
                : request.TxnInfos.Select(info => info.Txn).ToHashSet(SeededHashComparer.Instance);
        var order = Comparer<ByteString>.Create(KeyRanges.Compare);
        if (request.Keys.Count == 0)
            ResolveIn(request, ByteString.Empty, ByteString.Empty, transactions);
        else
            ResolveKeys(request, request.Keys.Min(order)!, request.Keys.Max(order)!, transactions);
        return new AccessDecision(new ResolveLockResponse());
    }

    private AccessDecision Confine(CheckTxnStatusRequest request)
    {
        var newest = Math.Max(request.LockTs, request.CallerStartTs == ulong.MaxValue ? 0 : request.CallerStartTs);
        if (CheckTime(request, newest) is { Response: not null } refusal)
            return refusal;
        // The flag claims that an async commit has fallen back to two phases. If that is false, the transaction may be
        // committed.
        if (request.ForceSyncCommit)
            ResolveKeys(request, request.PrimaryKey, request.PrimaryKey, [request.LockTs]);
        request.ForceSyncCommit = false;
        request.VerifyIsPrimary = true;
        request.CurrentTs = Math.Min(request.CurrentTs, (ulong)TimestampLayout.Compose(store.PdTime ?? 0, 0));
        return default;
    }

    /// <summary>Refuses a timestamp in the future, with which a reader could keep writers from committing.</summary>
    private AccessDecision CheckTime(IRegionRequest request, ulong timestamp)
    {
        if (store.PdTime is not { } time)
            return AccessDecision.Busy(request, "the store has not learned PD's time yet");
        if (timestamp <= (ulong)TimestampLayout.Compose(time + MaxMillisecondsAhead, 0))
            return default;
        return AccessDecision.Deny(
            request,
            PermissionDenied.Text($"timestamp {timestamp} is in the future, and the user may only read")
        );
    }

    private void ResolveKeys(IRegionRequest request, ByteString first, ByteString last, HashSet<ulong> transactions) =>
        ResolveIn(
            request,
            RegionKeys.FromTxnKey(first),
            RegionKeys.FromTxnKey(ByteString.CopyFrom([.. last.Span, 0])),
            transactions
        );

    /// <summary>Asks the store to resolve locks in the part of a range that is in the request's region.</summary>
    private void ResolveIn(IRegionRequest request, ByteString start, ByteString end, HashSet<ulong> transactions)
    {
        if (
            store.FindRegion(request.Context?.RegionId ?? 0) is { } region
            && KeyRanges.Overlaps(start, end, region.StartKey, region.EndKey)
        )
            store.ResolveLocks(
                KeyRanges.MaxStart(start, region.StartKey),
                KeyRanges.MinEnd(end, region.EndKey),
                transactions
            );
    }
}

using System.Collections.Concurrent;
using System.Collections.ObjectModel;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions.Transactions;

namespace TiKvActors.Cluster.Access;

/// <summary>
/// Checks the requests to one store against the caller's grants, and against the limits of their keyspace. Thread-safe.
/// </summary>
internal sealed class StoreAuthorizer(IStoreAuthorizerHost store)
{
    /// <summary>
    /// A range deletion slows all reads of the store until it is flushed, however small its range is.
    /// </summary>
    private const int MaxRangeDeletionsPerSecond = 100;

    /// <summary>A range deletion counts once more for each so many bytes of its bounds.</summary>
    private const int BytesPerRangeDeletion = 1024;

    private readonly ConcurrentDictionary<uint, TokenBucket> _buckets = new();
    private readonly ConcurrentDictionary<uint, TokenBucket> _rangeDeletions = new();
    private readonly ReadOnlyLockResolver _readerLocks = new(store);

    /// <summary>The bytes of the keyspaces that have a limit, by id, as PD has last reported them.</summary>
    public IReadOnlyDictionary<uint, ulong> Sizes { get; set; } = ReadOnlyDictionary<uint, ulong>.Empty;

    /// <summary>Checks a request. An allowed request may have been modified.</summary>
    /// <param name="now">Monotonic.</param>
    public AccessDecision Check(IndexedAccessPolicy rules, Caller caller, IRegionRequest request, TimeSpan now)
    {
        if (!rules.ApplyTo(caller) && !rules.HasLimits)
            return default;
        var (level, keys) = KvAccessRule.Of(request, rules.HasKeyspaces);
        if (rules.Authorize(caller, new Permission(keys is null ? level : AccessLevel.User)) is { } denial)
            return AccessDecision.Deny(request, denial);
        if (keys?.Keyspace is { } keyspace)
            return CheckIn(rules, caller, request, new Permission(level, keyspace), now);
        if (keys is null || rules.Allow(caller, AccessLevel.Admin))
            return default;
        return keys.HasNoKeys
            ? CheckByRegion(rules, caller, request, level, now)
            : AccessDecision.Deny(
                request,
                PermissionDenied.Text(
                    $"{caller.Title} may only make requests whose keys are all in one keyspace; keys without one need admin"
                )
            );
    }

    /// <summary>Checks a request without keys, which may act on its whole region.</summary>
    private AccessDecision CheckByRegion(
        IndexedAccessPolicy rules,
        Caller caller,
        IRegionRequest request,
        AccessLevel level,
        TimeSpan now
    )
    {
        // A region's range changes only with its version, and the replica refuses a request for another version than
        // its own.
        var context = request.Context ?? new Context();
        if (
            store.FindRegion(context.RegionId) is not { } region
            || region.RegionEpoch.Version != context.RegionEpoch?.Version
        )
            return AccessDecision.Retry(request, RegionErrors.RegionNotFound(context.RegionId));
        if (RequestKeyspaceFinder.OfRegionKeys(region.StartKey, region.EndKey, rules.HasKeyspaces) is { } keyspace)
            return CheckIn(rules, caller, request, new Permission(level, keyspace), now);
        return AccessDecision.Busy(
            request,
            $"region {region.Id} is not within one keyspace. PD splits off a new keyspace within seconds"
        );
    }

    private AccessDecision CheckIn(
        IndexedAccessPolicy rules,
        Caller caller,
        IRegionRequest request,
        Permission permission,
        TimeSpan now
    )
    {
        if (rules.Authorize(caller, permission) is { } denial)
            return AccessDecision.Deny(request, denial);
        if (
            rules.LimitOf(permission.Keyspace) is { } limit
            && CheckLimit(limit, request, now) is { Response: not null } refusal
        )
            return refusal;
        if (!rules.Allow(caller, permission with { AccessLevel = AccessLevel.Write }))
            return _readerLocks.Confine(request, permission.Keyspace, now);
        return request switch
        {
            ResolveLockRequest resolve => CheckOutcomes(resolve),
            RawDeleteRangeRequest deletion when !rules.Allow(caller, AccessLevel.Admin) => CheckDeletionRate(
                deletion,
                permission.Keyspace,
                now
            ),
            _ => default,
        };
    }

    private AccessDecision CheckDeletionRate(RawDeleteRangeRequest request, uint keyspace, TimeSpan now) =>
        _rangeDeletions
            .GetOrAdd(keyspace, _ => TokenBucket.PerSecond())
            .TryTake(MaxRangeDeletionsPerSecond, now, count: WeightOf(request))
            ? default
            : AccessDecision.Busy(
                request,
                $"users may delete {MaxRangeDeletionsPerSecond} ranges per second in a keyspace"
            );

    /// <summary>Bounds that are too long must reach the region, whose refusal is final.</summary>
    private static int WeightOf(RawDeleteRangeRequest request) =>
        1
        + (
            Math.Min(request.StartKey.Length + request.EndKey.Length, 2 * RequestLimits.MaxKeyBytes)
            / BytesPerRangeDeletion
        );

    /// <summary>
    /// Refuses commits in the far future, until which a log backup would have to keep its files. Regions accept them,
    /// because GC must be able to resolve any lock.
    /// </summary>
    private AccessDecision CheckOutcomes(ResolveLockRequest request)
    {
        var latest = request.TxnInfos.Select(info => info.Status).Append(request.CommitVersion).Max();
        return RequestFactory.CheckTimestamp(Math.Min(latest, long.MaxValue), store.PdTime) is { } refusal
            ? new AccessDecision(new ResolveLockResponse().WithError(refusal))
            : default;
    }

    private AccessDecision CheckLimit(KeyspaceLimit limit, IRegionRequest request, TimeSpan now)
    {
        if (
            limit.MaxBytes > 0
            && Sizes.GetValueOrDefault(limit.KeyspaceId) >= limit.MaxBytes
            && KvAccessRule.AddsData(request)
        )
        {
            return new AccessDecision(
                ResponseTypeLookup
                    .ResponseTo(request)
                    .WithError(
                        $"keyspace {limit.Keyspace} has reached its size limit of {limit.MaxBytes >> 20} MiB: "
                            + "delete keys, or raise the limit"
                    )
            );
        }

        return
            limit.RequestsPerSecond == 0
            || _buckets
                .GetOrAdd(limit.KeyspaceId, _ => TokenBucket.PerSecond())
                .TryTake(limit.RequestsPerSecond, now, mayBorrow: KvAccessRule.FinishesTransaction(request))
            ? default
            : AccessDecision.Busy(
                request,
                $"keyspace {limit.Keyspace} is limited to {limit.RequestsPerSecond} requests per second on each store"
            );
    }
}

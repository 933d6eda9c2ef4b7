using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Protocol.Routing;

/// <summary>What a region error says about the request.</summary>
internal enum RetryVerdict
{
    /// <summary>The request had no effect. The client retries.</summary>
    TryAgain,

    /// <summary>The request may have had an effect.</summary>
    OutcomeUnknown,

    /// <summary>The request had no effect and never will, because it is invalid.</summary>
    Invalid,

    /// <summary>The request had no effect, and the region does not accept such requests at the moment.</summary>
    Refused,
}

/// <param name="Pause">The kind of backoff before the next attempt; null for none.</param>
/// <param name="AtLeast">The pause that the server asks for.</param>
/// <param name="DropStore">True if the client must also ask PD for the store's address again.</param>
internal readonly record struct RegionErrorAction(
    RetryVerdict Verdict,
    BackoffKind? Pause,
    FailureKind Problem = FailureKind.Other,
    TimeSpan AtLeast = default,
    bool DropStore = false
);

/// <summary>
/// Decides how the client reacts to a region error, and corrects the region cache. Compare client-go's
/// internal/locate/region_request.go.
/// </summary>
internal static class RegionErrorPolicy
{
    /// <param name="asked">The region, as the client knew it when it sent the request.</param>
    public static RegionErrorAction React(
        Error error,
        CachedRegion asked,
        Metapb.Peer askedPeer,
        RegionCache cache,
        KeySpace keys
    )
    {
        switch (error.Kind())
        {
            case RegionErrorKind.NotLeader when error.NotLeader.Leader is { Id: not 0 } leader:
                if (leader.Id == askedPeer.Id)
                    return TryAgain(BackoffKind.NoLeader, FailureKind.NoLeader);
                if (!asked.TrySetLeader(leader))
                    cache.Drop(asked);
                return TryAgain(null, FailureKind.NoLeader);

            case RegionErrorKind.NotLeader:
                asked.SwitchToNextVoter(askedPeer);
                return TryAgain(BackoffKind.NoLeader, FailureKind.NoLeader);

            case RegionErrorKind.EpochNotMatch:
                return ReactToEpoch(error.EpochNotMatch, asked, askedPeer, cache, keys);

            case RegionErrorKind.StoreNotMatch:
                cache.Drop(asked);
                return TryAgain(BackoffKind.RegionMiss) with { DropStore = true };

            case RegionErrorKind.RegionNotFound:
                // The peer is being removed, or the store does not know the region yet. PD may still name this store,
                // so ask another peer first.
                asked.SwitchToNextVoter(askedPeer);
                cache.Drop(asked);
                return TryAgain(BackoffKind.RegionMiss, FailureKind.NoLeader);

            case RegionErrorKind.KeyNotInRegion
            or RegionErrorKind.MismatchPeerId
            or RegionErrorKind.BucketVersionNotMatch
            or RegionErrorKind.Unknown:
                cache.Drop(asked);
                return TryAgain(BackoffKind.RegionMiss);

            case RegionErrorKind.RegionNotInitialized
            or RegionErrorKind.IsWitness:
                asked.SwitchToNextVoter(askedPeer);
                return TryAgain(BackoffKind.NotReady);

            case RegionErrorKind.ServerIsBusy:
                var asksFor = TimeSpan.FromMilliseconds(Math.Min(error.ServerIsBusy.BackoffMs, 60_000));
                return TryAgain(BackoffKind.ServerIsBusy, FailureKind.ServerIsBusy) with { AtLeast = asksFor };

            case RegionErrorKind.DiskFull:
                return TryAgain(BackoffKind.ServerIsBusy, FailureKind.DiskFull);

            case RegionErrorKind.StaleCommand
            or RegionErrorKind.MaxTimestampNotSynced
            or RegionErrorKind.ReadIndexNotReady
            or RegionErrorKind.ProposalInMergingMode
            or RegionErrorKind.RecoveryInProgress:
                return TryAgain(BackoffKind.NotReady);

            // The replica cannot serve a stale read yet. The next attempt goes to the leader, which has all data.
            case RegionErrorKind.DataIsNotReady:
                return TryAgain(null);

            case RegionErrorKind.RaftEntryTooLarge:
                return new RegionErrorAction(RetryVerdict.Invalid, null);

            case RegionErrorKind.FlashbackInProgress
            or RegionErrorKind.FlashbackNotPrepared:
                return new RegionErrorAction(RetryVerdict.Refused, null);

            case RegionErrorKind.UndeterminedResult:
                return new RegionErrorAction(RetryVerdict.OutcomeUnknown, BackoffKind.NoLeader, FailureKind.NoLeader);

            case var kind:
                throw new InvalidOperationException($"no reaction to region error {kind}");
        }
    }

    private static RegionErrorAction TryAgain(BackoffKind? pause, FailureKind problem = FailureKind.Other) =>
        new(RetryVerdict.TryAgain, pause, problem);

    private static RegionErrorAction ReactToEpoch(
        EpochNotMatch error,
        CachedRegion asked,
        Metapb.Peer askedPeer,
        RegionCache cache,
        KeySpace keys
    )
    {
        var current = error.CurrentRegions;
        if (current.Any(r => r.Id == asked.Region.Id && r.RegionEpoch.Version < asked.Region.RegionEpoch.Version))
            return TryAgain(BackoffKind.RegionMiss); // the store is behind, not the cache
        cache.Drop(asked);
        if (current.Count == 0)
            return TryAgain(BackoffKind.RegionMiss);
        foreach (var region in current)
        {
            // After a split, the leaders of the new regions are usually on the store that led the old one.
            var leader = region.Peers.FirstOrDefault(p => p.StoreId == askedPeer.StoreId);
            if (CachedRegion.Create(keys, region, leader) is { } known)
                cache.Insert(known);
        }
        return TryAgain(null);
    }
}

using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Protocol.Routing;

/// <summary>What a region error says about the request.</summary>
internal enum RegionVerdict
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
internal readonly record struct RegionReaction(
    RegionVerdict Verdict,
    BackoffKind? Pause,
    Problem Problem = Problem.Other,
    TimeSpan AtLeast = default,
    bool DropStore = false
)
{
    public static RegionReaction TryAgain(BackoffKind? pause, Problem problem = Problem.Other) =>
        new(RegionVerdict.TryAgain, pause, problem);
}

/// <summary>
/// Decides how the client reacts to a region error, and corrects the region cache. Compare client-go's
/// internal/locate/region_request.go.
/// </summary>
internal static class RegionErrorPolicy
{
    /// <param name="asked">The region, as the client knew it when it sent the request.</param>
    public static RegionReaction React(
        Error error,
        CachedRegion asked,
        Protocol.Metapb.Peer askedPeer,
        RegionCache cache,
        KeySpace keys
    )
    {
        switch (error.Kind())
        {
            case RegionErrorKind.NotLeader when error.NotLeader.Leader is { Id: not 0 } leader:
                if (leader.Id == askedPeer.Id)
                    return RegionReaction.TryAgain(BackoffKind.NoLeader, Problem.NoLeader);
                if (!asked.TrySetLeader(leader))
                    cache.Drop(asked);
                return RegionReaction.TryAgain(null, Problem.NoLeader);

            case RegionErrorKind.NotLeader:
                asked.SwitchToNextVoter(askedPeer);
                return RegionReaction.TryAgain(BackoffKind.NoLeader, Problem.NoLeader);

            case RegionErrorKind.EpochNotMatch:
                return ReactToEpoch(error.EpochNotMatch, asked, askedPeer, cache, keys);

            case RegionErrorKind.StoreNotMatch:
                cache.Drop(asked);
                return RegionReaction.TryAgain(BackoffKind.RegionMiss) with { DropStore = true };

            case RegionErrorKind.RegionNotFound:
                // The peer is being removed, or the store does not know the region yet. PD may still name this store,
                // so ask another peer first.
                asked.SwitchToNextVoter(askedPeer);
                cache.Drop(asked);
                return RegionReaction.TryAgain(BackoffKind.RegionMiss, Problem.NoLeader);

            case RegionErrorKind.KeyNotInRegion
            or RegionErrorKind.MismatchPeerId
            or RegionErrorKind.BucketVersionNotMatch
            or RegionErrorKind.Unknown:
                cache.Drop(asked);
                return RegionReaction.TryAgain(BackoffKind.RegionMiss);

            case RegionErrorKind.RegionNotInitialized
            or RegionErrorKind.IsWitness:
                asked.SwitchToNextVoter(askedPeer);
                return RegionReaction.TryAgain(BackoffKind.NotReady);

            case RegionErrorKind.ServerIsBusy:
                var asksFor = TimeSpan.FromMilliseconds(Math.Min(error.ServerIsBusy.BackoffMs, 60_000));
                return RegionReaction.TryAgain(BackoffKind.ServerIsBusy, Problem.ServerIsBusy) with
                {
                    AtLeast = asksFor,
                };

            case RegionErrorKind.DiskFull:
                return RegionReaction.TryAgain(BackoffKind.ServerIsBusy, Problem.DiskFull);

            case RegionErrorKind.StaleCommand
            or RegionErrorKind.MaxTimestampNotSynced
            or RegionErrorKind.ReadIndexNotReady
            or RegionErrorKind.ProposalInMergingMode
            or RegionErrorKind.RecoveryInProgress:
                return RegionReaction.TryAgain(BackoffKind.NotReady);

            // The replica cannot serve a stale read yet. The next attempt goes to the leader, which has all data.
            case RegionErrorKind.DataIsNotReady:
                return RegionReaction.TryAgain(null);

            case RegionErrorKind.RaftEntryTooLarge:
                return new RegionReaction(RegionVerdict.Invalid, null);

            case RegionErrorKind.FlashbackInProgress
            or RegionErrorKind.FlashbackNotPrepared:
                return new RegionReaction(RegionVerdict.Refused, null);

            case RegionErrorKind.UndeterminedResult:
                return new RegionReaction(RegionVerdict.OutcomeUnknown, BackoffKind.NoLeader, Problem.NoLeader);

            case var kind:
                throw new InvalidOperationException($"no reaction to region error {kind}");
        }
    }

    private static RegionReaction ReactToEpoch(
        EpochNotMatch error,
        CachedRegion asked,
        Protocol.Metapb.Peer askedPeer,
        RegionCache cache,
        KeySpace keys
    )
    {
        var current = error.CurrentRegions;
        if (current.Any(r => r.Id == asked.Region.Id && r.RegionEpoch.Version < asked.Region.RegionEpoch.Version))
            return RegionReaction.TryAgain(BackoffKind.RegionMiss); // the store is behind, not the cache
        cache.Drop(asked);
        if (current.Count == 0)
            return RegionReaction.TryAgain(BackoffKind.RegionMiss);
        foreach (var region in current)
        {
            // After a split, the leaders of the new regions are usually on the store that led the old one.
            var leader = region.Peers.FirstOrDefault(p => p.StoreId == askedPeer.StoreId);
            if (CachedRegion.Create(keys, region, leader) is { } known)
                cache.Insert(known);
        }
        return RegionReaction.TryAgain(null);
    }
}

using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;

namespace TiKvActors.Regions;

/// <summary>
/// The rules by which configuration changes, splits and merges change a region. All functions are pure. A
/// <see cref="Region"/> is treated as immutable everywhere: a change makes a new one.
/// </summary>
internal static class RegionTransitions
{
    /// <summary>
    /// Index and term at which every region's log begins (TiKV's RAFT_INIT_LOG_INDEX and RAFT_INIT_LOG_TERM).
    /// </summary>
    public const ulong InitialLogIndex = 5;
    public const ulong InitialLogTerm = 5;

    public static RaftApplyState InitialApplyState() =>
        new()
        {
            AppliedIndex = InitialLogIndex,
            TruncatedState = new RaftTruncatedState { Index = InitialLogIndex, Term = InitialLogTerm },
            MvccStats = new MvccStats(),
        };

    /// <summary>
    /// Returns the tombstone of a removed peer. It holds the region as of the removal, and the removed peer itself: the
    /// peer's id must never be used again, and a restart that finishes the destruction needs the id to find the peer's
    /// journal.
    /// </summary>
    public static RegionLocalState Tombstone(Region region, MetaPeer self)
    {
        var last = region.Clone();
        if (last.Peers.All(p => p.Id != self.Id))
            last.Peers.Add(self);
        return new RegionLocalState { State = PeerState.Tombstone, Region = last };
    }

    /// <summary>
    /// Returns whether this is the tombstone of a region that was merged here. Its rows belong to the target of the
    /// merge.
    /// </summary>
    public static bool IsMerged(RegionLocalState? state) =>
        state is { State: PeerState.Tombstone, MergeState: not null };

    public static MetaPeer? FindPeer(Region region, ulong peerId)
    {
        for (var i = 0; i < region.Peers.Count; i++)
        {
            if (region.Peers[i].Id == peerId)
                return region.Peers[i];
        }

        return null;
    }

    public static Region WithSafePoint(Region region, ulong safePoint)
    {
        var next = region.Clone();
        next.GcSafePoint = safePoint;
        return next.RangeDeletions.Count == 0 ? next : RangeDeletionHistory.Add(next);
    }

    /// <summary>Returns the Raft configuration that the roles of the region's peers describe.</summary>
    public static ConfState ToConfState(Region region)
    {
        var joint = region.IsJoint();
        var state = new ConfState();
        foreach (var peer in region.Peers)
        {
            switch (peer.Role)
            {
                case PeerRole.Voter:
                    state.Voters.Add(peer.Id);
                    if (joint)
                        state.VotersOutgoing.Add(peer.Id);
                    break;
                case PeerRole.IncomingVoter:
                    state.Voters.Add(peer.Id);
                    break;
                case PeerRole.DemotingVoter:
                    state.VotersOutgoing.Add(peer.Id);
                    state.LearnersNext.Add(peer.Id);
                    break;
                default:
                    state.Learners.Add(peer.Id);
                    break;
            }
        }

        return state;
    }

    /// <summary>
    /// Returns the Raft configuration change for a request. Several changes enter a joint configuration, which has to
    /// be left explicitly; a request without changes leaves it.
    /// </summary>
    public static ConfChangeV2 ToConfChange(ChangePeerV2Request request)
    {
        var change = new ConfChangeV2
        {
            Transition = request.Changes.Count > 1 ? ConfChangeTransition.Explicit : ConfChangeTransition.Auto,
            KeepsOutgoing = request.KeepsOutgoing,
        };
        change.Changes.AddRange(
            request.Changes.Select(c => new ConfChangeSingle { ChangeType = c.ChangeType, NodeId = c.Peer.Id })
        );
        return change;
    }

    /// <summary>
    /// Checks a change before a leader proposes it. PD counts a dead store as up for a while, so only the leader knows
    /// whether the new voters could commit anything.
    /// </summary>
    /// <param name="available">The ids of the peers that respond and are up to date, including the leader.</param>
    /// <returns>Why the leader must refuse the change; null if it may begin.</returns>
    public static string? CheckChange(Region region, ChangePeerV2Request request, IReadOnlyCollection<ulong> available)
    {
        if (request.Changes.FirstOrDefault(c => c.Peer is null or { Id: 0 } or { StoreId: 0 }) is { } nowhere)
            return $"a membership change of region {region.Id} lacks the peer's id or store: {nowhere}";
        var (error, next) = ChangePeers(region, request);
        if (error is not null)
            return error;
        var voters = FinalVoters(next);
        var unavailable = voters.FindAll(p => !available.Contains(p.Id));
        var keepsVoters = voters.SequenceEqual(FinalVoters(region)) || request.Changes.Count == 0;
        if (keepsVoters || 2 * unavailable.Count < voters.Count)
            return null;
        return $"{MetaRegion.Describe(region.Id)} would have no majority: of its {voters.Count} new voters, "
            + $"those on stores [{string.Join(", ", unavailable.Select(p => p.StoreId))}] are unresponsive or lagging";

        static List<MetaPeer> FinalVoters(Region of) =>
            [.. of.Peers.Where(p => p.Role is PeerRole.Voter or PeerRole.IncomingVoter)];
    }

    /// <returns>Null and the new region, or the reason why the change is invalid.</returns>
    public static (string? Error, Region Region) ChangePeers(Region region, ChangePeerV2Request request)
    {
        var next = region.Clone();
        if (request.Changes.Count == 0)
            return LeaveJoint(next, request.KeepsOutgoing);

        var joint = request.Changes.Count > 1;
        foreach (var change in request.Changes)
        {
            if (ChangePeer(next, change.ChangeType, change.Peer, joint) is { } error)
                return (error, region);
        }

        // Raft always enters a joint configuration for several changes, and the leader leaves it when it sees the
        // peers' roles. Without a voter among the changes no role would show it.
        if (joint && !next.IsJoint())
            return (
                $"{request.Changes.Count} changes of region {region.Id} involve no voter: make them one at a time",
                region
            );

        next.RegionEpoch.ConfVer += (ulong)request.Changes.Count;
        return (null, next);
    }

    private static string? ChangePeer(Region region, ConfChangeType type, MetaPeer peer, bool joint)
    {
        var onStore = region.Peers.FirstOrDefault(p => p.StoreId == peer.StoreId);
        switch (type)
        {
            case ConfChangeType.AddNode when onStore is null:
                region.Peers.Add(
                    new MetaPeer
                    {
                        Id = peer.Id,
                        StoreId = peer.StoreId,
                        Role = joint ? PeerRole.IncomingVoter : PeerRole.Voter,
                    }
                );
                return null;
            case ConfChangeType.AddNode when onStore.Id == peer.Id && onStore.Role == PeerRole.Learner:
                onStore.Role = joint ? PeerRole.IncomingVoter : PeerRole.Voter;
                return null;
            case ConfChangeType.AddLearnerNode when onStore is null:
                region.Peers.Add(
                    new MetaPeer
                    {
                        Id = peer.Id,
                        StoreId = peer.StoreId,
                        Role = PeerRole.Learner,
                        CopiesLeader = peer.CopiesLeader,
                    }
                );
                return null;
            case ConfChangeType.AddLearnerNode when onStore.Id == peer.Id && onStore.Role == PeerRole.Voter:
                onStore.Role = joint ? PeerRole.DemotingVoter : PeerRole.Learner;
                return null;
            case ConfChangeType.RemoveNode when onStore is not null && onStore.Id == peer.Id:
                if (joint && onStore.Role == PeerRole.Voter)
                    return $"voter {peer.Id} cannot be removed together with other changes: "
                        + "demote it to a learner first";
                region.Peers.Remove(onStore);
                return null;
            default:
                return $"{type} of peer {peer.Id} on store {peer.StoreId} is impossible: region {region.Id} has "
                    + $"{(onStore is null ? "no peer" : $"peer {onStore.Id} ({onStore.Role})")} there";
        }
    }

    private static (string? Error, Region Region) LeaveJoint(Region region, bool keepsOutgoing)
    {
        var changed = 0ul;
        foreach (var peer in region.Peers)
        {
            var settled = peer.Role switch
            {
                PeerRole.IncomingVoter => keepsOutgoing ? PeerRole.Learner : PeerRole.Voter,
                PeerRole.DemotingVoter => keepsOutgoing ? PeerRole.Voter : PeerRole.Learner,
                var role => role,
            };
            if (settled != peer.Role)
                changed++;
            peer.Role = settled;
        }

        if (changed == 0)
            return ($"region {region.Id} is not in a joint configuration, so it cannot leave one", region);
        region.RegionEpoch.ConfVer += changed;
        return (null, region);
    }

    /// <summary>
    /// Returns the regions that result from a split, in key order. Each of them gets the old version plus the number of
    /// new regions. With <c>right_derive</c> the last region keeps the old id and peers, otherwise the first one does.
    /// </summary>
    /// <returns>An error, or the regions and the position of the one that keeps the old id.</returns>
    public static (string? Error, List<Region> Regions, int Derived) Split(Region region, BatchSplitRequest request)
    {
        if (request.Requests.Count == 0)
            return ("a split needs at least one key", [], 0);

        var boundaries = new List<Google.Protobuf.ByteString> { region.StartKey };
        foreach (var split in request.Requests)
        {
            if (KeyRanges.Compare(split.SplitKey, boundaries[^1]) <= 0 || !KeyRanges.Contains(region, split.SplitKey))
                return (
                    $"split key {Convert.ToHexString(split.SplitKey.Span)} must be inside "
                        + $"region {region.Id} {KeyRanges.Describe(region)} and above the previous split key",
                    [],
                    0
                );
            if (split.NewPeerIds.Count != region.Peers.Count)
                return (
                    $"region {region.Id} has {region.Peers.Count} peers, "
                        + $"but the split has ids for {split.NewPeerIds.Count}",
                    [],
                    0
                );
            boundaries.Add(split.SplitKey);
        }

        boundaries.Add(region.EndKey);
        var version = region.RegionEpoch.Version + (ulong)request.Requests.Count;
        var derivedAt = request.RightDerive ? request.Requests.Count : 0;
        var regions = new List<Region>();
        for (var i = 0; i + 1 < boundaries.Count; i++)
        {
            var part =
                i == derivedAt ? region.Clone() : NewPart(region, request.Requests[request.RightDerive ? i : i - 1]);
            part.StartKey = boundaries[i];
            part.EndKey = boundaries[i + 1];
            part.RegionEpoch.Version = version;
            regions.Add(part);
        }

        return (null, regions, derivedAt);
    }

    /// <summary>Marks the commands of a flashback in <c>RaftRequestHeader.flags</c>, with TiKV's value.</summary>
    public const ulong FlashbackFlag = 4;

    /// <summary>
    /// Returns the region at the beginning or at the end of a flashback. The start timestamp stays after the end, so
    /// that a client that missed the response can retry its request.
    /// </summary>
    /// <param name="startTs">The start timestamp of the flashback that begins; 0 ends it.</param>
    public static Region WithFlashback(Region region, ulong startTs)
    {
        var next = region.Clone();
        next.IsInFlashback = startTs != 0;
        if (next.IsInFlashback)
            next.FlashbackStartTs = startTs;
        return next;
    }

    /// <returns>
    /// Null if the region accepts a command with these flags. During a flashback it accepts only the flashback's
    /// commands, otherwise only other commands.
    /// </returns>
    public static Error? CheckFlashback(Region region, ulong flags) =>
        (region.IsInFlashback, (flags & FlashbackFlag) != 0) switch
        {
            (true, false) => RegionErrors.FlashbackInProgress(region.Id, region.FlashbackStartTs),
            (false, true) => RegionErrors.FlashbackNotPrepared(region.Id),
            _ => null,
        };

    /// <summary>
    /// Returns the region with a new version, so that commands which were accepted before are refused.
    /// </summary>
    public static Region WithNextVersion(Region region)
    {
        var next = region.Clone();
        next.RegionEpoch.Version++;
        return next;
    }

    /// <returns>Null if the source can merge into the target, or the reason why it can't.</returns>
    public static string? CheckMerge(Region source, Region target)
    {
        var names = $"region {source.Id} cannot merge into region {target.Id}";
        if (source.Id == target.Id || source.Id == MetaRegion.Id || target.Id == MetaRegion.Id)
            return $"{names}: only two different regions of a store can merge";
        if (source.IsInFlashback || target.IsInFlashback)
            return $"{names} during a flashback";
        if (source.IsImporting || target.IsImporting)
            return $"{names} during an import";
        if (source.MergeIsUnsettled || target.MergeIsUnsettled)
            return $"{names}: an earlier merge is not stored by all replicas yet";
        if (!IsBefore(source, target) && !IsBefore(target, source))
            return $"{names}: their ranges {KeyRanges.Describe(source)} and {KeyRanges.Describe(target)} are not "
                + "adjacent";
        if (
            source.IsJoint()
            || target.IsJoint()
            || source.Peers.Count != target.Peers.Count
            || source.Peers.Any(p => target.Peers.All(q => q.StoreId != p.StoreId || q.Role != p.Role))
        )
            return $"{names}: their replicas are not on the same stores in the same roles";
        return null;
    }

    private static bool IsBefore(Region left, Region right) =>
        !left.EndKey.IsEmpty && left.EndKey.Equals(right.StartKey);

    /// <summary>Returns the target after the merge.</summary>
    /// <param name="index">The index of the merge's entry in the target's log.</param>
    public static Region Merge(Region source, Region target, ulong index)
    {
        var next = target.Clone();
        if (IsBefore(source, target))
            next.StartKey = source.StartKey;
        else
            next.EndKey = source.EndKey;
        // Above both versions, so that PD and clients prefer the merged region to either of the two.
        next.RegionEpoch.Version = Math.Max(source.RegionEpoch.Version, target.RegionEpoch.Version) + 1;
        next.GcSafePoint = Math.Max(source.GcSafePoint, target.GcSafePoint);
        next.FlashbackStartTs = Math.Max(source.FlashbackStartTs, target.FlashbackStartTs);
        next.ImportId = Math.Max(source.ImportId, target.ImportId);
        next.RangeDeletedAt = Math.Max(source.RangeDeletedAt, target.RangeDeletedAt);
        next.MergeIndex = index;
        next.MergeIsUnsettled = true;
        return RangeDeletionHistory.Add(next, source.RangeDeletions);
    }

    public static Region WithSettledMerge(Region region)
    {
        var next = region.Clone();
        next.MergeIsUnsettled = false;
        return next;
    }

    private static Region NewPart(Region parent, Protocol.RaftCmdpb.SplitRequest ids)
    {
        var part = new Region
        {
            Id = ids.NewRegionId,
            RegionEpoch = parent.RegionEpoch.Clone(),
            GcSafePoint = parent.GcSafePoint,
            ImportId = parent.ImportId,
            IsImporting = parent.IsImporting,
            RangeDeletedAt = parent.RangeDeletedAt,
            RangeDeletions = { parent.RangeDeletions },
        };
        for (var i = 0; i < parent.Peers.Count; i++)
            part.Peers.Add(new MetaPeer(parent.Peers[i]) { Id = ids.NewPeerIds[i] });
        return part;
    }

    /// <summary>Returns the tombstone of a peer. The appliers must have stopped applying its entries.</summary>
    /// <param name="seen">
    /// The region as its peer last saw it. The appliers may have split it since. Only the range that the split left to
    /// it is deleted, not the ranges of the new regions. A peer without an epoch never had data, whatever the engine
    /// has stored under the region's id.
    /// </param>
    public static RegionLocalState TombstoneOf(IDataEngine engine, Region seen, MetaPeer self)
    {
        var stored = seen.RegionEpoch is null ? null : engine.ReadRegionState(seen.Id);
        if (IsMerged(stored))
            return stored!;
        var last = stored?.Region;
        return Tombstone(last ?? seen, self);
    }
}

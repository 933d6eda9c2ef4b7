using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;
using TiKvActors.Regions.Liveness;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// Suspends a leader's replication to followers whose disks have no room for what they lack, and resumes it. See "Full
/// disks" in docs/internals/overload.md. Compare TiKV's disk_full_peers in components/raftstore/src/store/peer.rs.
/// </summary>
internal sealed class FollowerSpace(
    Replica replica,
    RaftNode raft,
    PeerLiveness liveness,
    RequestValidator validator,
    LogEntryLocator log,
    Proposer proposer,
    PeerMerge merge,
    SharedPeerResources store
)
{
    private const int SmallAppendBytes = 4 << 10;

    /// <summary>The followers that are short of space, by peer id; null if there are none.</summary>
    private Dictionary<ulong, Shortage>? _short;
    private ulong _term;

    /// <summary>A follower for whose lack of space no majority has room; 0 if none.</summary>
    private ulong _blockingId;

    /// <summary>True if <see cref="Check"/> should be called occasionally.</summary>
    public bool NeedsCheck => _short is not null;

    private bool AllHaveRoom =>
        _short is null && liveness.LeastAvailableBytes / 2 > log.TotalBytes + (replica.RegionBytes ?? 0);

    /// <summary>Returns an error if the request adds data for which no majority has room.</summary>
    public Error? CheckRoom(RegionRequest request)
    {
        if (AllHaveRoom || !validator.NeedsRoom(request))
            return null;
        Update();
        return _blockingId == 0 ? null : DiskFullError(replica, _blockingId, RequestValidator.ExplainReserve(request));
    }

    public bool MayUseReserve(ulong followerId) => _short?.GetValueOrDefault(followerId) is { MayUseReserve: true };

    /// <summary>Returns whether a follower must drop an append, because its leaders share one reserve.</summary>
    public bool MustDrop(RaftMessage message) =>
        message.MayUseReserve
        && store.Space().IsExhausted
        && message.Message.Entries.Sum(entry => entry.Data.Length) > SmallAppendBytes;

    /// <summary>Asks the suspended followers how much space a snapshot would free.</summary>
    public void Check()
    {
        Update();
        foreach (
            var follower in raft.Followers.Where(f => f is { State: ReplicationState.Suspended, RecentlyActive: true })
        )
        {
            if (_short![follower.Id].ReplicaBytes is not null)
                continue;
            var request = replica.MessageTo(RegionTransitions.FindPeer(replica.Region, follower.Id)!);
            request.WantsReplicaBytes = true;
            replica.Out.Messages.Add(request);
        }
    }

    public void OnReplicaMeasured(ulong followerId, long bytes)
    {
        if (!raft.IsSuspended(followerId))
            return;
        _short![followerId].ReplicaBytes = bytes;
        Update();
    }

    /// <summary>Decides for each follower. Must be called before the Raft node sends new entries.</summary>
    public void Update()
    {
        _blockingId = 0;
        if (!raft.IsLeader || raft.Term != _term)
            _short = null;
        _term = raft.Term;
        if (AllHaveRoom)
            return;

        var followers = raft.Followers;
        var lacking = followers.Where(follower => !TryReplicate(follower)).ToList();
        var earlier = _short;
        _short =
            lacking.Count == 0 ? null : lacking.ToDictionary(f => f.Id, f => earlier?.GetValueOrDefault(f.Id) ?? new());

        var voters = followers
            .Where(f => f is { IsLearner: false, SilentChecks: < 2 } && !liveness.IsHung(f.Id))
            .Select(f => f.Id)
            .ToList();
        var full = voters.FindAll(id => _short?.ContainsKey(id) == true || liveness.SpaceOf(id).IsFull);
        var hasRoom = raft.IsMajority(id =>
            id == raft.Id ? !store.Space().IsFull : voters.Contains(id) && !full.Contains(id)
        );
        if (!hasRoom && full.Count > 0)
            _blockingId = full[0];

        var receivers = voters.FindAll(id => _short?.ContainsKey(id) != true);
        foreach (var follower in lacking.OrderByDescending(f => f.NextIndex))
        {
            var isNeeded =
                voters.Contains(follower.Id) && !raft.IsMajority(id => id == raft.Id || receivers.Contains(id));
            var isReceiving = follower.State == ReplicationState.Snapshot || TryUseReserve(follower, isNeeded);
            if (isReceiving && voters.Contains(follower.Id))
                receivers.Add(follower.Id);
        }
    }

    public static Error DiskFullError(Replica replica, ulong followerId, string detail = "")
    {
        var storeId = RegionTransitions.FindPeer(replica.Region, followerId)?.StoreId ?? 0;
        return RegionErrors.DiskFull(
            storeId,
            $"no majority of the replicas of {replica.RegionName} has room: "
                + $"store {storeId} has too little free disk space above tikv.disk.reserve{detail}"
        );
    }

    /// <returns>False if what the follower lacks doesn't fit above its reserve.</returns>
    private bool TryReplicate(FollowerStatus follower)
    {
        // The follower itself ends a transfer that doesn't fit.
        if (follower.State == ReplicationState.Snapshot)
            return !MayUseReserve(follower.Id);

        // Deletions reach a full store, as long as no data comes before them. Entries of earlier terms may add data.
        var lastDataIndex = Math.Max(proposer.LastDataIndex, raft.TermStartIndex - 1);
        if (follower.NextIndex > Math.Max(lastDataIndex, raft.TruncatedIndex) && !IsCatchingUp(follower, lastDataIndex))
        {
            raft.Resume(follower.Id);
            return true;
        }

        // The sizes are estimates, and a transfer that fails would be repeated.
        var bytes = liveness.SpaceOf(follower.Id).AvailableBytes / 5 * 4;
        return bytes > 0 && (TrySendLog(follower, bytes) || TrySendSnapshot(follower, bytes));
    }

    /// <summary>Returns whether data that was sent into the follower's reserve is not acknowledged yet.</summary>
    private bool IsCatchingUp(FollowerStatus follower, ulong lastDataIndex) =>
        MayUseReserve(follower.Id) && follower.MatchIndex < lastDataIndex;

    /// <summary>Lets a follower catch up within its reserve if that is justified, or else suspends it.</summary>
    /// <param name="isNeeded">Whether the region has no majority without this follower.</param>
    private bool TryUseReserve(FollowerStatus follower, bool isNeeded)
    {
        var shortage = _short![follower.Id];
        var space = liveness.SpaceOf(follower.Id);
        // The log doesn't grow while writes are refused. Until a merge is settled, it can't be compacted.
        var isAwaited = _blockingId != 0 && (shortage.MayUseReserve || raft.CommittedIndex < raft.LastIndex);
        var needsLog = isNeeded || isAwaited || follower.MatchIndex < merge.UnsettledIndex;
        var freed = (shortage.ReplicaBytes / 8 * 7) - replica.RegionBytes;
        var logBytes = needsLog ? space.EmergencyBytes : Math.Min(space.EmergencyBytes, freed ?? 0);
        shortage.MayUseReserve = logBytes > 0 && TrySendLog(follower, logBytes);
        if (shortage.MayUseReserve)
            return true;

        // The compaction that drops the old rows rewrites the new ones. That needs their space twice, unless the parts
        // without new rows make room first.
        var snapshotBytes =
            isNeeded || freed > replica.RegionBytes / 2 ? space.EmergencyBytes : space.EmergencyBytes / 2;
        var restoresReserve = freed + (space.AvailableBytes / 2) > 0;
        shortage.MayUseReserve = (isNeeded || restoresReserve) && TrySendSnapshot(follower, snapshotBytes);
        if (shortage.MayUseReserve)
            shortage.ReplicaBytes = null;
        else
            raft.Suspend(follower.Id);
        return shortage.MayUseReserve;
    }

    private bool TrySendLog(FollowerStatus follower, long maxBytes)
    {
        var fits = log.TotalBytes <= maxBytes || log.IndexKeeping(maxBytes) < follower.NextIndex;
        if (follower.NextIndex <= raft.TruncatedIndex || !fits)
            return false;
        raft.Resume(follower.Id);
        return true;
    }

    private bool TrySendSnapshot(FollowerStatus follower, long maxBytes)
    {
        if ((replica.RegionBytes ?? replica.Config.Split.Limits.Bytes) > maxBytes)
            return false;
        // Raft itself requests a snapshot in place of compacted entries.
        if (follower.State != ReplicationState.Suspended)
            return follower.NextIndex <= raft.TruncatedIndex;

        // No snapshot may skip a merge.
        var maySkip = !merge.MustKeepLog && follower.NextIndex <= replica.AppliedIndex;
        if (!follower.RecentlyActive || (follower.NextIndex > raft.TruncatedIndex && !maySkip))
            return false;
        raft.SkipBySnapshot(follower.Id, follower.NextIndex);
        return true;
    }

    private sealed class Shortage
    {
        public bool MayUseReserve { get; set; }

        /// <summary>The size of the suspended follower's replica; null until it has reported that.</summary>
        public long? ReplicaBytes { get; set; }
    }
}

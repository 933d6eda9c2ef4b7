using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Raft;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// Decides when a leader proposes to compact the log, and how far. Each replica's <see cref="PeerStorage"/> then
/// truncates its own copy.
/// </summary>
internal sealed class LogCompaction(
    Replica replica,
    RaftNode raft,
    LogEntryLocator segments,
    PeerMerge merge,
    RaftLogSpace logSpace
)
{
    /// <summary>No compaction that is applied has removed entries above this index from any replica's log.</summary>
    private ulong _compactedIndex = replica.AppliedIndex;

    private ulong _proposedCompactIndex;
    private (ulong Applied, ulong Replicated) _atLastTick;
    private ulong _lastIndexAtCheck;

    /// <summary>
    /// No compaction that this peer has applied or proposed removes entries above this index from any replica's log.
    /// </summary>
    public ulong CompactedIndex => Math.Max(_compactedIndex, _proposedCompactIndex);

    /// <summary>The size of the log that is kept for a follower that is down.</summary>
    private long LimitBytes
    {
        get
        {
            // A new leader must not compact the log before it knows the size.
            var regionBytes = replica.RegionBytes ?? replica.Config.Split.Limits.Bytes;
            var proportional = logSpace.HasRoomForLongLogs ? (long)(regionBytes * replica.Config.LogLimitRatio) : 0;
            return Math.Max(replica.Config.LogLimitBytes, proportional);
        }
    }

    public void OnCompacted(ulong index) => _compactedIndex = Math.Max(_compactedIndex, index);

    public void OnSnapshotInstalled() => _compactedIndex = replica.AppliedIndex;

    /// <summary>True if the log is large, and has changed since the last tick.</summary>
    public bool NeedsTick =>
        raft.IsLeader
        && segments.TotalBytes >= replica.Config.LogCompactionThresholdBytes
        && _atLastTick != (replica.AppliedIndex, raft.LastIndexOfAllFollowers());

    /// <summary>True if <see cref="CheckSmallLog"/> should be called occasionally.</summary>
    public bool NeedsCheck =>
        raft.IsLeader
        && raft.LastIndexOfAllFollowers()
            > Math.Max(raft.TruncatedIndex, _proposedCompactIndex) + replica.Config.IdleLogEntries;

    public void Tick()
    {
        _atLastTick = (replica.AppliedIndex, raft.LastIndexOfAllFollowers());
        Propose(null);
    }

    /// <summary>
    /// Compacts a log although it is small. That costs each replica several syncs, so a region that was written since
    /// the last call waits for many more entries than an idle one.
    /// </summary>
    public void CheckSmallLog()
    {
        const ulong busyFactor = 16;
        Propose(replica.Config.IdleLogEntries * (raft.LastIndex == _lastIndexAtCheck ? 1 : busyFactor));
        _lastIndexAtCheck = raft.LastIndex;
    }

    /// <summary>
    /// Proposes a compaction if the log is large. Entries that all followers have are compacted as soon as there are
    /// enough of them to be worth a command. Beyond a limit, entries that followers still need are compacted too, until
    /// half of the limit is left. The limit is higher for a follower that is catching up, while the store has the
    /// space.
    /// </summary>
    /// <param name="minEntries">
    /// If not null, a small log is compacted as well, if that removes more than this many entries.
    /// </param>
    private void Propose(ulong? minEntries)
    {
        // A replica that needs a snapshot could not get one.
        if (replica.IsMerging)
            return;
        var bytes = segments.TotalBytes;
        if (bytes < replica.Config.LogCompactionThresholdBytes && minEntries is null)
            return;

        var target = replica.AppliedIndex;
        foreach (var follower in raft.Followers)
        {
            // A follower that installs a snapshot doesn't respond. If it has crashed, it leaves this state once it has
            // not pulled data for a while.
            var isCatchingUp =
                follower.State == ReplicationState.Snapshot
                || follower.PendingSnapshotIndex != 0
                || follower is { SilentChecks: < 2, State: not ReplicationState.Suspended };
            var limit =
                isCatchingUp && !logSpace.IsExhausted
                    ? Math.Max(LimitBytes, replica.Config.CatchUpLogLimitBytes)
                    : LimitBytes;
            // The follower may be unable to install its snapshot, because that would skip a merge.
            var has = merge.MustKeepLog
                ? follower.MatchIndex
                : Math.Max(follower.MatchIndex, follower.PendingSnapshotIndex);
            target = Math.Min(
                target,
                bytes > limit && !merge.MustKeepLog ? Math.Max(has, segments.IndexKeeping(limit / 2)) : has
            );
        }

        var gain = target > raft.TruncatedIndex ? target - raft.TruncatedIndex : 0;
        if (
            gain <= (bytes < replica.Config.LogCompactionThresholdBytes ? minEntries : 0)
            || target <= _proposedCompactIndex
        )
            return;
        // The command is an entry itself. One for each entry that a lagging follower acknowledges would never let it
        // catch up.
        if (target == _proposedCompactIndex + 1 && target < replica.AppliedIndex)
            return;
        if (raft.TermAt(target) is not { } term)
            return;

        var compact = new CompactLogRequest { CompactIndex = target, CompactTerm = term };
        var command = new AdminRequest { CmdType = AdminCmdType.CompactLog, CompactLog = compact };
        var result = raft.Propose(replica.Encode(command));
        if (result.Accepted)
            _proposedCompactIndex = target;
    }
}

using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Commands;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;

namespace TiKvActors.Regions.Peers;

// The old part of the log: compacts it, and brings followers up to date that need it, from the journal or with a
// snapshot.
internal sealed partial class Peer
{
    /// <summary>No compaction that is applied has removed entries above this index from any replica's log.</summary>
    private ulong _compactedIndex;

    private ulong _proposedCompactIndex;
    private int _ticksSinceIdleCompaction;
    private ulong _lastIndexAtIdleCompaction;

    // The truncation that is being carried out, and the newest one that was asked for meanwhile.
    private (ulong Index, ulong Term)? _truncating;
    private (ulong Index, ulong Term)? _wantedTruncation;

    // The number of the sync that the truncation waits for.
    private long _syncNumber;

    // The announced snapshot that is being pulled, or is staged and waits for its Ready, or is being deleted unused. No
    // other snapshot is pulled meanwhile, because it may use the same folder.
    private RaftMessage? _pulling;
    private bool _snapshotStepped;
    private bool _isSnapshotUnused;

    /// <summary>The announcement of a newer leader, which waits until the pull from an earlier one has ended.</summary>
    private RaftMessage? _nextPull;

    // ---- compaction

    /// <summary>
    /// Looks at a large log in every tick, and at a small one now and then. A compaction costs each replica several
    /// syncs, so a region that is being written waits for many more entries than an idle one.
    /// </summary>
    private void TickCompaction()
    {
        const ulong busyFactor = 16;
        _ticksSinceIdleCompaction++;
        if (_ticksSinceIdleCompaction < _config.IdleCompactionTicks)
        {
            ProposeCompaction(null);
            return;
        }

        ProposeCompaction(_config.IdleLogEntries * (LastIndex == _lastIndexAtIdleCompaction ? 1 : busyFactor));
        _ticksSinceIdleCompaction = 0;
        _lastIndexAtIdleCompaction = LastIndex;
    }

    /// <summary>
    /// Proposes a compaction if the log is large. Entries that all followers have are compacted as soon as there are
    /// enough of them to be worth a command. Beyond a limit, entries that followers still need are compacted too, until
    /// half of the limit is left. The limit is higher for a follower that is catching up.
    /// </summary>
    /// <param name="minEntries">
    /// If not null, a small log is compacted as well, if that removes more than this many entries.
    /// </param>
    private void ProposeCompaction(ulong? minEntries)
    {
        // A replica that needs a snapshot could not get one.
        if (Merge.IsPrepared)
            return;
        var bytes = _segments.TotalBytes;
        if (bytes < _config.LogCompactionThresholdBytes && minEntries is null)
            return;

        var target = AppliedIndex;
        foreach (var follower in _raft.Followers)
        {
            // A follower that installs a snapshot doesn't respond. If it has crashed, it leaves this state once it has
            // not pulled data for a while.
            var isCatchingUp = follower.State == ReplicationState.Snapshot || follower.SilentChecks < 2;
            var limit = isCatchingUp
                ? Math.Max(_config.LogLimitBytes, _config.CatchUpLogLimitBytes)
                : _config.LogLimitBytes;
            // The follower may be unable to install its snapshot, because that would skip a merge.
            var has = Merge.MustKeepLog
                ? follower.MatchIndex
                : Math.Max(follower.MatchIndex, follower.PendingSnapshotIndex);
            target = Math.Min(
                target,
                bytes > limit && !Merge.MustKeepLog ? Math.Max(has, _segments.IndexKeeping(limit / 2)) : has
            );
        }

        var gain = target > _raft.TruncatedIndex ? target - _raft.TruncatedIndex : 0;
        if (gain <= (bytes < _config.LogCompactionThresholdBytes ? minEntries : 0) || target <= _proposedCompactIndex)
            return;
        // The command is an entry itself. One for each entry that a lagging follower acknowledges would never let it
        // catch up.
        if (target == _proposedCompactIndex + 1 && target < AppliedIndex)
            return;
        if (_raft.TermAt(target) is not { } term)
            return;

        var compact = new CompactLogRequest { CompactIndex = target, CompactTerm = term };
        var command = new RaftCmdRequest
        {
            Header = Header(),
            AdminRequest = new AdminRequest { CmdType = AdminCmdType.CompactLog, CompactLog = compact },
        };
        var result = _raft.Propose(RaftCommandCodec.Encode(command));
        if (result.Accepted)
            _proposedCompactIndex = target;
    }

    /// <summary>
    /// Truncates this replica's log after a compaction: syncs the data engine up to what is applied, drops the entries,
    /// saves a journal snapshot under the number before the first event kept, and deletes the events up to that number.
    /// See "A store's two engines" in docs/internals/architecture.md.
    /// </summary>
    private void WantTruncation(ulong index, ulong term)
    {
        _wantedTruncation = (index, term);
        if (_truncating is null)
            BeginTruncation();
    }

    private void BeginTruncation()
    {
        _truncating = _wantedTruncation;
        _wantedTruncation = null;
        if (_truncating is not null)
            Out.SyncData = ++_syncNumber;
    }

    /// <summary>
    /// Notes that everything that was applied when <see cref="PeerOutput.SyncData"/> was taken out is synced.
    /// </summary>
    /// <param name="number">The number from the output. An earlier sync does not cover what was applied since.</param>
    public void DataSynced(long number)
    {
        if (number != _syncNumber || _truncating is not { } target)
            return;
        if (target.Index <= _raft.TruncatedIndex || State != PeerState.Normal)
        {
            _truncating = null;
            BeginTruncation();
            return;
        }

        var sequenceNr = _segments.DeletableTo(target.Index, _durableSequenceNr);
        _raft.Compact(target.Index);
        _segments.TruncateTo(target.Index);
        var snapshot = new RaftTruncated
        {
            HardState = _durableHardState,
            Index = target.Index,
            Term = target.Term,
        };
        Out.Truncate = new TruncateTask(snapshot, sequenceNr);
    }

    /// <summary>
    /// Drops all truncations, because a snapshot has replaced the log and nothing is left to truncate. Answers that are
    /// still on their way are ignored.
    /// </summary>
    private void ForgetTruncations()
    {
        _truncating = null;
        _wantedTruncation = null;
        _syncNumber++;
    }

    /// <summary>Notes that the journal has carried out <see cref="PeerOutput.Truncate"/>.</summary>
    public void Truncated()
    {
        _truncating = null;
        BeginTruncation();
    }

    // ---- entries that are no longer in memory

    /// <param name="entries">
    /// The entries of whole journal events. A later event, which was not read, may have overwritten the last of them.
    /// </param>
    public void ProvideEntries(LogRead read, IReadOnlyList<Entry> entries) =>
        _raft.ProvideEntries(read, [.. entries.TakeWhile((e, i) => i == 0 || _raft.TermAt(e.Index) == e.Term)]);

    private void OnLogRead(LogRead read)
    {
        if (_segments.Locate(read.FirstIndex, read.LastIndex) is { } events)
            Out.LogReads = [.. Out.LogReads, new LogReadTask(read, events.FromSequenceNr, events.ToSequenceNr)];
        else
            _raft.ProvideEntries(read, []);
    }

    // ---- snapshots

    // A follower that needs compacted entries gets a snapshot. The leader sends only its metadata, and the follower
    // pulls the rows. The follower stages them, passes the snapshot to Raft, and installs it through the recorded state
    // Applying.

    /// <summary>
    /// Passes the metadata of a finished snapshot to Raft. Called in answer to
    /// <see cref="PeerOutput.SnapshotRequests"/>.
    /// </summary>
    /// <param name="region">The region as of <paramref name="index"/>; null if the snapshot could not be made.</param>
    public void ProvideSnapshot(ulong to, Region? region, ulong index)
    {
        _delegates.OnMade(to, region, index);
        AnnounceSnapshot(to, region, index);
    }

    private void AnnounceSnapshot(ulong to, Region? region, ulong index)
    {
        if (region is null || _raft.TermAt(index) is not { } term)
        {
            _raft.ReportSnapshot(to, delivered: false);
            return;
        }

        _raft.ProvideSnapshot(
            to,
            new Snapshot
            {
                Metadata = new SnapshotMetadata
                {
                    Index = index,
                    Term = term,
                    ConfState = RegionState.ToConfState(region),
                },
                Data = new RaftSnapshotData { Region = region }.ToByteString(),
            }
        );
    }

    /// <summary>
    /// Notes that a follower has pulled the whole snapshot, has given up, or has not responded for too long.
    /// </summary>
    public void ReportSnapshot(ulong to, bool delivered)
    {
        _delegates.OnEnded(to, delivered);
        _raft.ReportSnapshot(to, delivered);
    }

    private void OnSnapshotAnnounced(RaftMessage message, TimeSpan now)
    {
        var metadata = message.Message.Snapshot.Metadata;
        // Raft answers an empty or outdated snapshot without its data. Otherwise one snapshot is pulled at a time; the
        // leader repeats its announcement.
        if (metadata.Index <= _raft.CommittedIndex)
            _raft.Step(message.Message, now);
        else if (_pulling is null)
            BeginPull(message);
        else if (
            (message.Message.Term > _pulling.Message.Term && !RaftNode.IsPeerSnapshot(_pulling.Message))
            || (
                message.Message.Term == _pulling.Message.Term
                && _pulling.SnapshotStoreId != 0
                && message.SnapshotStoreId == 0
            )
        )
        {
            // Raft would ignore the earlier leader's snapshot. If that leader has stopped, the pull would only end by a
            // timeout. So would one from a delegate that the leader has given up.
            _nextPull = message;
            Out.CancelPull = true;
        }
    }

    /// <param name="announcement">Null if no snapshot is to be pulled.</param>
    private void BeginPull(RaftMessage? announcement)
    {
        _nextPull = null;
        _pulling =
            State == PeerState.Normal && announcement?.Message.Snapshot.Metadata.Index > _raft.CommittedIndex
                ? announcement
                : null;
        if (_pulling is null)
            return;
        Out.PullSnapshot = _pulling;
        Out.CancelPull = false;
        Out.ExpeditePull = _pulling.SnapshotIsUrgent;
    }

    /// <summary>Notes that all rows of the announced snapshot are staged, and passes it to Raft.</summary>
    public void SnapshotStaged(RaftMessage message, TimeSpan now)
    {
        if (!ReferenceEquals(message, _pulling))
            return;
        _raft.Step(message.Message, now);
        _snapshotStepped = true;
    }

    /// <summary>
    /// Has the staged snapshot deleted if Raft did not accept it, that is, if the next Ready that may ask for a write
    /// does not contain it.
    /// </summary>
    private void ForgetUnusedSnapshot(bool couldPersist)
    {
        if (!_snapshotStepped || !couldPersist)
            return;
        _snapshotStepped = false;
        if (State == PeerState.Applying)
            return;
        _isSnapshotUnused = true;
        Out.UnusedSnapshot = _pulling;
    }

    /// <summary>Notes that the rows of <see cref="PeerOutput.UnusedSnapshot"/> are deleted.</summary>
    public void UnusedSnapshotDeleted()
    {
        _isSnapshotUnused = false;
        BeginPull(_nextPull);
    }

    /// <returns>
    /// False if nothing has failed, because the snapshot was staged before or is not the one that was being pulled.
    /// </returns>
    public bool SnapshotPullFailed(RaftMessage message)
    {
        if (!ReferenceEquals(message, _pulling) || _snapshotStepped || _isSnapshotUnused || State == PeerState.Applying)
            return false;
        BeginPull(_nextPull);
        return true;
    }

    private void BeginInstall(Ready ready)
    {
        var metadata = ready.Snapshot!.Metadata;
        Invariant.Check(
            _pulling is not null && _pulling.Message.Snapshot.Metadata.Index == metadata.Index,
            $"{RegionName}, peer {Self.Id}: the snapshot to install is at {metadata.Index}, "
                + $"but the staged snapshot is at {_pulling?.Message.Snapshot.Metadata.Index ?? 0}"
        );
        var pulled = _pulling!;
        var region = RaftSnapshotData.Parser.ParseFrom(ready.Snapshot.Data).Region;
        Invariant.Check(
            !IsInitialized || !region.MergeIsUnsettled || region.MergeIndex <= AppliedIndex,
            $"{RegionName}, peer {Self.Id}: the snapshot at {metadata.Index} would skip the merge at {region.MergeIndex}, "
                + $"and only {AppliedIndex} is applied"
        );
        State = PeerState.Applying;
        FailAll($"peer {Self.Id} of {RegionName} installs a snapshot, so it cannot confirm the write");
        var record = new ApplyingSnapshot
        {
            HardState = ready.HardState,
            Snapshot = new RaftTruncatedState { Index = metadata.Index, Term = metadata.Term },
        };
        Out.Install = new InstallTask(record, region, pulled);
    }

    /// <summary>
    /// Notes that the snapshot is installed in the journal and in the data engine. The journal's last event has the
    /// number <paramref name="sequenceNr"/>.
    /// </summary>
    public void Installed(Region region, long sequenceNr, TimeSpan now)
    {
        var ready = _persisting;
        Invariant.Check(
            ready?.Snapshot is not null,
            $"{RegionName}, peer {Self.Id}: a snapshot was installed, but no installation was requested"
        );
        Region = region;
        Merge.OnSnapshotInstalled();
        _delegates.OnSnapshotInstalled();
        _compactedIndex = ready.Snapshot.Metadata.Index;
        Self = RegionState.FindPeer(region, Self.Id) ?? Self;
        State = PeerState.Normal;
        AppliedIndex = ready.Snapshot.Metadata.Index;
        _segments.Clear();
        _applyingTerms.Clear();
        _pulling = _nextPull = null;
        ForgetTruncations();
        FinishPersist(ready, sequenceNr, now);
    }
}

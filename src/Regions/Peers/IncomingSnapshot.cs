using TiKvActors.Protocol;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// Receives the snapshot of a follower that needs compacted entries. The leader sends only its metadata. The follower
/// pulls and stages the rows, passes the snapshot to Raft, and installs it through the recorded state Applying.
/// </summary>
internal sealed class IncomingSnapshot(Replica replica, RaftNode raft, PeerRequestDispatcher requests)
{
    // The announced snapshot that is being pulled, or is staged and waits for its Ready, or is being deleted unused. No
    // other snapshot is pulled meanwhile, because it may use the same directory.
    private RaftMessage? _pulling;
    private bool _snapshotStepped;
    private bool _isSnapshotUnused;

    /// <summary>A newer announcement, which waits until the current pull has ended.</summary>
    private RaftMessage? _nextPull;

    public bool IsPulling => _pulling is not null;

    public void OnAnnounced(RaftMessage message, TimeSpan now)
    {
        var metadata = message.Message.Snapshot.Metadata;
        // Raft answers an empty or outdated snapshot without its data. Otherwise one snapshot is pulled at a time; the
        // leader repeats its announcement.
        if (metadata.Index <= raft.CommittedIndex)
            raft.Step(message.Message, now);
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
            // timeout. So would one from a delegate that the leader has abandoned.
            _nextPull = message;
            replica.Out.CancelPull = true;
        }
        else if (message.Message.Term == (_nextPull ?? _pulling).Message.Term && !ReferenceEquals(message, _pulling))
        {
            // The sender has announced a new snapshot, because the first expired while our pull was queued. That pull
            // may fail, so keep this announcement to try next.
            _nextPull = message;
        }
    }

    /// <param name="announcement">Null if no snapshot is to be pulled.</param>
    private void BeginPull(RaftMessage? announcement)
    {
        _nextPull = null;
        _pulling =
            replica.State == PeerState.Normal && announcement?.Message.Snapshot.Metadata.Index > raft.CommittedIndex
                ? announcement
                : null;
        if (_pulling is null)
            return;
        replica.Out.PullSnapshot = _pulling;
        replica.Out.CancelPull = false;
        replica.Out.ExpeditePull = _pulling.SnapshotIsUrgent;
    }

    /// <summary>Records that all rows of the announced snapshot are staged, and passes it to Raft.</summary>
    public void Staged(RaftMessage message, TimeSpan now)
    {
        if (!ReferenceEquals(message, _pulling))
            return;
        raft.Step(message.Message, now);
        _snapshotStepped = true;
    }

    /// <summary>
    /// Deletes the staged snapshot if Raft did not accept it, that is, if the next Ready that may ask for a write does
    /// not contain it.
    /// </summary>
    public void ForgetIfUnused(bool couldPersist)
    {
        if (!_snapshotStepped || !couldPersist)
            return;
        _snapshotStepped = false;
        if (replica.State == PeerState.Applying)
            return;
        _isSnapshotUnused = true;
        replica.Out.UnusedSnapshot = _pulling;
    }

    /// <summary>Records that the rows of <see cref="PeerOutput.UnusedSnapshot"/> are deleted.</summary>
    public void UnusedDeleted()
    {
        _isSnapshotUnused = false;
        BeginPull(_nextPull);
    }

    /// <returns>
    /// False if nothing has failed, because the snapshot was staged before or is not the one that was being pulled.
    /// </returns>
    public bool PullFailed(RaftMessage message)
    {
        if (
            !ReferenceEquals(message, _pulling)
            || _snapshotStepped
            || _isSnapshotUnused
            || replica.State == PeerState.Applying
        )
            return false;
        BeginPull(_nextPull);
        return true;
    }

    public void BeginInstall(Ready ready)
    {
        var metadata = ready.Snapshot!.Metadata;
        Invariant.Check(
            _pulling is not null && _pulling.Message.Snapshot.Metadata.Index == metadata.Index,
            $"{replica.RegionName}, peer {replica.Self.Id}: the snapshot to install is at {metadata.Index}, "
                + $"but the staged snapshot is at {_pulling?.Message.Snapshot.Metadata.Index ?? 0}"
        );
        var pulled = _pulling!;
        var data = RaftSnapshotData.Parser.ParseFrom(ready.Snapshot.Data);
        var region = data.Region;
        Invariant.Check(
            !replica.IsInitialized || !region.MergeIsUnsettled || region.MergeIndex <= replica.AppliedIndex,
            $"{replica.RegionName}, peer {replica.Self.Id}: the snapshot at {metadata.Index} would skip the merge at "
                + $"{region.MergeIndex}, and only {replica.AppliedIndex} is applied"
        );
        replica.State = PeerState.Applying;
        requests.FailAll(
            $"peer {replica.Self.Id} of {replica.RegionName} installs a snapshot, so it cannot confirm the write"
        );
        var record = new ApplyingSnapshot
        {
            HardState = ready.HardState,
            Snapshot = new RaftTruncatedState { Index = metadata.Index, Term = metadata.Term },
            MvccStats = data.MvccStats,
        };
        // What this store knows about the rows that are replaced doesn't apply to the new ones.
        record.MvccStats?.CountedSince = metadata.Index;
        replica.Out.Install = new InstallSnapshotTask(record, region, pulled);
    }

    public void OnInstalled()
    {
        _pulling = null;
        _nextPull = null;
    }
}

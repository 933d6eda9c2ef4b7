using TiKvActors.Protocol;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Splits;
using TiKvActors.Storage.Data;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// Makes and installs snapshots, and resets or truncates the journal. An installation has these steps and can be
/// resumed after each of them (fail points in <see cref="RegionFailPoints"/> and <see cref="Storage.FailPoints"/>): the
/// applier gives the region up → state Applying is recorded and synced → the journal is reset → the rows are ingested
/// and the state is Normal again.
/// </summary>
internal sealed partial class PeerShell
{
    private sealed record UnusedDeleted;

    private sealed record InstallRecorded;

    private sealed record InstallFinished;

    private readonly List<PeerMessage.SnapshotMade> _snapshotsMade = [];
    private InstallTask? _installing;
    private bool _isInstallRecorded;
    private TruncateTask? _truncate;

    // The sequence number of the journal reset that is under way; negative if there is none.
    private long _resetTo = -1;

    private bool OnSnapshotMessage(object message)
    {
        switch (message)
        {
            case PeerMessage.SnapshotMade made:
                _failPoints.Hit(RegionFailPoints.SnapshotMade);
                _snapshotsMade.Add(made);
                if (made.Region is not null)
                    _host.Counters.Raft.SnapshotsMade.Add(1);
                OfferSnapshots();
                return true;
            case PeerMessage.SnapshotDelivered delivered:
                _peer.ReportSnapshot(delivered.ToPeer, delivered.Succeeded);
                return true;
            case PeerMessage.SnapshotStaged staged:
                _failPoints.Hit(RegionFailPoints.SnapshotStaged);
                _peer.SnapshotStaged(staged.Announcement, _host.Now);
                return true;
            case PeerMessage.SnapshotPullFailed failed:
                _failPoints.Hit(RegionFailPoints.PullFailed);
                _host.Counters.Raft.SnapshotsNotReceived.Add(1);
                if (_peer.SnapshotPullFailed(failed.Announcement))
                    _host.Ranges.CancelReservation(_start.RegionId);
                return true;
            case UnusedDeleted:
                _peer.UnusedSnapshotDeleted();
                _host.Ranges.CancelReservation(_start.RegionId);
                return true;
            default:
                return false;
        }
    }

    /// <summary>
    /// Passes finished snapshots on to the peer. A snapshot may contain entries that the peer doesn't know to be
    /// applied yet; it then waits until the applier has reported them.
    /// </summary>
    private void OfferSnapshots()
    {
        for (var i = _snapshotsMade.Count - 1; i >= 0; i--)
        {
            var made = _snapshotsMade[i];
            if (made.Index > _peer.AppliedIndex)
                continue;
            _snapshotsMade.RemoveAt(i);
            _peer.ProvideSnapshot(made.ToPeer, made.Region, made.Index);
        }
    }

    /// <summary>
    /// Pulls the rows of an announced snapshot from the sender's store. If the range overlaps with another region on
    /// this store, nothing is pulled, and the leader tries again later.
    /// </summary>
    private void PullSnapshot(RaftMessage announcement)
    {
        var region = RaftSnapshotData.Parser.ParseFrom(announcement.Message.Snapshot.Data).Region;
        if (_host.Ranges.TryReserve(region))
        {
            _failPoints.Hit(RegionFailPoints.RangeReserved);
            _host.PullSnapshot(announcement);
        }
        else
        {
            _failPoints.Hit(RegionFailPoints.RangeTaken);
            _peer.SnapshotPullFailed(announcement);
        }
    }

    private void DeleteUnused(SnapshotMetadata at)
    {
        var engine = _host.Engine;
        var regionId = _start.RegionId;
        _host.RunSlow("deleting a snapshot that is not needed", () =>
        {
            using var staged = engine.FindStaged(regionId, at.Index, at.Term);
            staged?.Delete();
            return new UnusedDeleted();
        });
    }

    // ---- installation

    private void BeginInstall(InstallTask install)
    {
        _failPoints.Hit(RegionFailPoints.InstallBegun);
        _host.Events.SnapshotInstalling(
            _start.RegionId,
            _start.Self.Id,
            install.Record.Snapshot.Index,
            install.Record.Snapshot.Term
        );
        _installing = install;
        _isInstallRecorded = false;
        _phase = Phase.Installing;
        _host.UnregisterApplier();
    }

    private bool Installing(object message)
    {
        var install = _installing!;
        switch (message)
        {
            case PeerMessage.ApplierReleased:
                _failPoints.Hit(RegionFailPoints.InstallSettled);
                var engine = _host.Engine;
                _host.RunSlow("recording the installation of a snapshot", () =>
                {
                    SnapshotInstallation.Record(engine, install.Region, install.Record);
                    return new InstallRecorded();
                });
                return true;
            case InstallRecorded:
                _failPoints.Hit(RegionFailPoints.InstallRecorded);
                _isInstallRecorded = true;
                // Wait for a truncation that is under way. Its answers could be mistaken for those of the reset,
                // because both may have the same sequence number.
                if (_truncate is null)
                    ResetJournal(install.Record);
                return true;
            case InstallFinished:
                FinishInstall(install);
                return true;
            case PeerMessage.Submit submit:
                foreach (var request in submit.Requests)
                    request.Fail(Protocol.Errors.RegionErrors.NotLeader(_start.RegionId, _peer.Leader));
                return true;
            case PeerMessage.Applied last:
                FinishRangeChanges(last);
                return true;
            case MergeCompared:
                // The comparison was for a merge that the snapshot has ended. The next merge needs new ones.
                _isComparingMerge = false;
                return true;
            case PeerMessage.Decided
            or PeerMessage.ReadFailed
            or LogEntriesRead
            or DataSynced
            or PeerMessage.ApplyFailed:
            case PeerMessage.SnapshotMade
            or PeerMessage.SnapshotDelivered
            or PeerMessage.SnapshotPullFailed
            or PeerMessage.Tick
            or RaftMessage:
            case RegionMeasured or MergeStored or RegionToVerify:
                // Answers that the installation has made obsolete, and messages that Raft repeats.
                return true;
            default:
                return OnPdMessage(message);
        }
    }

    private void InstallRows(InstallTask install)
    {
        var engine = _host.Engine;
        _host.RunSlow("installing a snapshot", () =>
        {
            var at = install.Record.Snapshot;
            using var staged = engine.FindStaged(install.Region.Id, at.Index, at.Term)
                ?? throw new InvalidOperationException(
                    $"the staged rows of region {install.Region.Id} at entry {at.Index} are missing"
                );
            SnapshotInstallation.Finish(engine, install.Region.Id, staged);
            return new InstallFinished();
        });
    }

    private void FinishInstall(InstallTask install)
    {
        _failPoints.Hit(RegionFailPoints.InstallFinished);
        _installing = null;
        _host.Ranges.Own(install.Region);
        _peer.Installed(install.Region, _host.LastSequenceNr, _host.Now);
        RegisterApplier(
            install.Region,
            new RaftApplyState
            {
                AppliedIndex = install.Record.Snapshot.Index,
                TruncatedState = install.Record.Snapshot,
            }
        );
        _host.Events.SnapshotInstalled(_start.RegionId, _start.Self.Id, install.Record.Snapshot.Index);
        _host.Counters.Raft.SnapshotsInstalled.Add(1);
        // The peer's acknowledgement has to leave, even if a pump was skipped during the installation.
        _pumping = false;
        _phase = Phase.Running;
        PumpLater();
    }

    // ---- the journal's snapshot

    /// <summary>
    /// Replaces the whole journal by a snapshot of hard state and truncated (index, term). The snapshot gets the last
    /// sequence number that was handed out: no write is in flight, and none of the events is kept.
    /// </summary>
    private void ResetJournal(ApplyingSnapshot record)
    {
        _resetTo = _host.LastSequenceNr;
        _host.SaveSnapshot(
            _resetTo,
            new RaftTruncated
            {
                HardState = record.HardState,
                Index = record.Snapshot.Index,
                Term = record.Snapshot.Term,
            }
        );
    }

    /// <summary>
    /// Carries out a truncation: saves the journal's snapshot, then deletes the events that it covers.
    /// </summary>
    private void Truncate(TruncateTask task)
    {
        if (task.SequenceNr <= 0)
        {
            _peer.Truncated();
            return;
        }

        _failPoints.Hit(RegionFailPoints.BeforeTruncation);
        _truncate = task;
        _host.SaveSnapshot(task.SequenceNr, task.Snapshot);
    }

    /// <summary>Continues a truncation or a reset when <see cref="IPeerHost.SaveSnapshot"/> is done.</summary>
    /// <param name="failure">The error; null if the snapshot is durable.</param>
    public void SnapshotSaved(long sequenceNr, Exception? failure)
    {
        if (sequenceNr == _truncate?.SequenceNr)
        {
            if (_phase != Phase.Running || failure is not null)
            {
                EndTruncation(failure);
                return;
            }

            _failPoints.Hit(RegionFailPoints.TruncateSaved);
            _host.DeleteEvents(sequenceNr);
        }
        else if (sequenceNr == _resetTo)
        {
            CheckReset(failure);
            _failPoints.Hit(RegionFailPoints.ResetSaved);
            _host.DeleteEvents(sequenceNr);
        }
    }

    /// <summary>Continues a truncation or a reset when <see cref="IPeerHost.DeleteEvents"/> is done.</summary>
    /// <param name="failure">The error; null if the events are durably deleted.</param>
    public void EventsDeleted(long toSequenceNr, Exception? failure)
    {
        if (toSequenceNr == _truncate?.SequenceNr)
        {
            if (failure is null)
            {
                _failPoints.Hit(RegionFailPoints.TruncateDeleted);
                _host.DeleteSnapshots(toSequenceNr - 1);
            }

            EndTruncation(failure);
        }
        else if (toSequenceNr == _resetTo)
        {
            CheckReset(failure);
            _failPoints.Hit(RegionFailPoints.ResetDeleted);
            _host.DeleteSnapshots(toSequenceNr - 1);
            _resetTo = -1;
            if (_phase == Phase.Installing)
                InstallRows(_installing!);
            else
                InstallInterrupted();
        }
    }

    private void CheckReset(Exception? failure)
    {
        if (failure is not null)
            throw new PeerFailedException($"{Name}: its journal could not be reset", failure);
    }

    /// <param name="failure">
    /// The error, if the truncation failed. It does no harm: the log keeps the events, and the next truncation deletes
    /// them.
    /// </param>
    private void EndTruncation(Exception? failure)
    {
        if (failure is not null)
            _host.Events.LogTruncationFailed(_start.RegionId, _start.Self.Id, failure);
        _truncate = null;
        if (_phase == Phase.Running)
        {
            _peer.Truncated();
            PumpLater();
        }
        else if (_phase == Phase.Installing && _isInstallRecorded)
        {
            ResetJournal(_installing!.Record);
        }
        else
        {
            PurgeJournal();
        }
    }

    private void SyncData(long number)
    {
        _failPoints.Hit(RegionFailPoints.BeforeTruncateSync);
        var engine = _host.Engine;
        _host.RunSync("syncing the data engine", () =>
        {
            engine.Sync();
            return new DataSynced(number);
        });
    }
}

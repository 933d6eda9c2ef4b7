using TiKvActors.Protocol;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Stores;
using TiKvActors.Storage.Data;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// Starts a peer from what the journal and the data engine hold, and destroys a removed one until only its tombstone is
/// left.
/// </summary>
internal sealed partial class PeerShell
{
    private sealed record InterruptedInstallFinished(RegionLocalState State, RaftApplyState Apply);

    private sealed record DataDestroyed(RegionLocalState Tombstone);

    private sealed record PeerForgotten;

    // Filled by recovery.
    private readonly List<Entry> _recovered = [];
    private readonly LogSegments _segments = new();
    private RaftTruncated? _truncated;
    private HardState? _hardState;

    /// <summary>The tombstone, once it is durable and the data is deleted.</summary>
    private RegionLocalState? _tombstone;
    private bool _isPurging;

    /// <summary>Takes the journal's snapshot, which comes before the events.</summary>
    public void Recover(RaftTruncated truncated)
    {
        _truncated = truncated;
        _hardState = truncated.HardState;
    }

    /// <summary>
    /// Takes an event of the journal. Its entries replace everything in the log from its first entry's index on.
    /// </summary>
    public void Recover(RaftAdvanced advanced, long sequenceNr)
    {
        _hardState = advanced.HardState;
        if (advanced.Entries.Count == 0)
            return;
        var first = advanced.Entries[0].Index;
        while (_recovered.Count > 0 && _recovered[^1].Index >= first)
            _recovered.RemoveAt(_recovered.Count - 1);
        _recovered.AddRange(advanced.Entries);
        _segments.Append(advanced.Entries, sequenceNr);
    }

    /// <summary>
    /// Starts the peer once the journal is replayed: normally, or by finishing an installation or a destruction that a
    /// crash interrupted.
    /// </summary>
    public void Start()
    {
        _failPoints.Hit(RegionFailPoints.Recovered);
        switch (_start.State?.State)
        {
            case PeerState.Tombstone:
                _failPoints.Hit(RegionFailPoints.DestroyResumed);
                DestroyData(() => _start.State, isDurable: true);
                break;
            case PeerState.Applying:
                FinishInterruptedInstall();
                break;
            default:
                StartPeer(_start.State, _start.Apply);
                break;
        }
    }

    private void StartPeer(RegionLocalState? state, RaftApplyState? apply)
    {
        var initialized = state is not null;
        var neverRan = _truncated is null && _hardState is null;
        if (initialized && neverRan && apply!.AppliedIndex != RegionState.InitialLogIndex)
        {
            // Only a region that has applied nothing yet may have an empty journal. This peer has lost its votes and
            // its log.
            Refuse(
                $"the data engine has applied entry {apply.AppliedIndex}, but the journal is empty: "
                    + "the directory raft/ may have been lost"
            );
            return;
        }

        if (!initialized && (_truncated is not null || _recovered.Count > 0 || _hardState is { Commit: > 0 }))
        {
            // The peer has acknowledged entries that can only be applied to the lost data. If a split of the parent
            // region writes the region's state again, the next start uses that.
            Refuse(
                $"the journal has entries up to {(_recovered.Count > 0 ? _recovered[^1].Index : _hardState?.Commit)}, "
                    + "but the data engine has no such region: the directory data/ may have been lost"
            );
            return;
        }

        var truncated = _truncated ?? (initialized ? InitialTruncation() : null);
        var truncatedIndex = truncated?.Index ?? 0;
        var hardState = _hardState ?? new HardState();
        if (initialized && hardState.Term < RegionState.InitialLogTerm)
            hardState = new HardState { Term = RegionState.InitialLogTerm, Commit = RegionState.InitialLogIndex };
        _recovered.RemoveAll(e => e.Index <= truncatedIndex);
        _segments.TruncateTo(truncatedIndex);

        var region = state?.Region ?? new Region { Id = _start.RegionId };
        var initial = new PeerInitialState
        {
            Region = region,
            Self = RegionState.FindPeer(region, _start.Self.Id) ?? _start.Self,
            Merge = state is { State: PeerState.Merging } ? state.MergeState : null,
            AppliedIndex = apply?.AppliedIndex ?? 0,
            HardState = hardState,
            TruncatedIndex = truncatedIndex,
            TruncatedTerm = truncated?.Term ?? 0,
            Entries = _recovered.ToArray(),
            Segments = _segments,
            LastSequenceNr = _host.LastSequenceNr,
            NeverRan = neverRan,
        };
        _recovered.Clear();
        _peer = new Peer(_host.Config, initial, _host.NewRandom(), _host.Now, e =>
            _host.Events.RaftDecided(_start.RegionId, _start.Self.Id, e)
        );
        _phase = Phase.Running;
        if (initialized)
            RegisterApplier(region, apply!, initial.Merge);
        _failPoints.Hit(RegionFailPoints.Started);
        _peer.Reads.PublishProgress();
        _host.Serve(_peer.Reads.Progress, _ticks);
        _host.Events.PeerStarted(_start.RegionId, _start.Self.Id, _peer.Term, initial.AppliedIndex, _peer.LastIndex);
        if (_start.Campaign)
            _peer.Campaign(_host.Now);
        if (_handsOver)
            _peer.HandOver(_host.Now);
        PumpLater();
        // The ticks during the recovery don't count.
        _ticks.TakePassed();
        AskForTick();
    }

    private static RaftTruncated InitialTruncation() =>
        new() { Index = RegionState.InitialLogIndex, Term = RegionState.InitialLogTerm };

    private void RegisterApplier(Region region, RaftApplyState apply, MergeState? merge = null)
    {
        var applier = new RegionApplier(
            region,
            _start.Self.Id,
            _host.Config.StoreId,
            apply.AppliedIndex,
            apply.TruncatedState ?? new RaftTruncatedState(),
            merge
        );
        _cleared = applier.Cleared;
        _applierTotals = default;
        _host.RegisterApplier(applier);
    }

    /// <summary>Keeps a damaged peer from voting and answering. The store reports it, so that PD replaces it.</summary>
    private void Refuse(string why)
    {
        _host.Events.PeerDamaged(_start.RegionId, _start.Self.Id, why);
        _host.ReportDamage(why);
        _phase = Phase.Refusing;
    }

    private bool Refusing(object message)
    {
        switch (message)
        {
            case PeerMessage.Submit submit:
                foreach (var request in submit.Requests)
                    request.Fail(
                        RegionErrors.Other(
                            $"peer {_start.Self.Id} of region {_start.RegionId} is damaged: see the log of store {_host.Config.StoreId}"
                        )
                    );
                break;
            case RaftMessage raft when IsForSuccessor(raft):
                var data = _host.Engine;
                var seen = _start.State?.Region ?? new Region { Id = _start.RegionId };
                DestroyData(() => RegionState.TombstoneOf(data, seen, _start.Self), isDurable: false);
                break;
        }

        return true;
    }

    /// <summary>
    /// Returns whether the message is for a newer peer on this store. The region has then removed this one.
    /// </summary>
    private bool IsForSuccessor(RaftMessage message) =>
        message.ToPeer is { } to
        && to.StoreId == _start.Self.StoreId
        && to.Id > _start.Self.Id
        && message.RegionEpoch?.ConfVer > (_start.State?.Region.RegionEpoch.ConfVer ?? 0);

    /// <summary>True if the peer does not take part, because its journal and its data contradict each other.</summary>
    public bool IsDamaged => _phase == Phase.Refusing;

    // ---- an interrupted installation

    /// <summary>
    /// Finishes an installation that a crash interrupted after its record was written: resets the journal again, then
    /// installs the rows. The record is certainly durable. A store that opens finds only durable records, and a failed
    /// peer's record is synced before the peer starts again (<see cref="PeerStates.ReadFailedPeer"/>).
    /// </summary>
    private void FinishInterruptedInstall()
    {
        if (_start.Applying is null)
        {
            Refuse("the region is in state Applying, but the record of the snapshot that it was installing is missing");
            return;
        }

        _failPoints.Hit(RegionFailPoints.InstallResumed);
        _phase = Phase.FinishingInstall;
        ResetJournal(_start.Applying);
    }

    private void InstallInterrupted()
    {
        var engine = _host.Engine;
        var regionId = _start.RegionId;
        var at = _start.Applying!.Snapshot;
        _host.RunSlow("finishing the installation of a snapshot", () =>
        {
            using var staged = engine.FindStaged(regionId, at.Index, at.Term)
                ?? throw new InvalidOperationException(
                    $"region {regionId} was installing a snapshot at entry {at.Index}, but its rows are not in staging/"
                );
            SnapshotInstallation.Finish(engine, regionId, staged);
            return new InterruptedInstallFinished(engine.ReadRegionState(regionId)!, engine.ReadApplyState(regionId)!);
        });
    }

    private bool FinishingInstall(object message)
    {
        switch (message)
        {
            case InterruptedInstallFinished finished:
                _failPoints.Hit(RegionFailPoints.ResumedInstallFinished);
                _host.Events.SnapshotInstalled(_start.RegionId, _start.Self.Id, finished.Apply.AppliedIndex);
                _recovered.Clear();
                _segments.Clear();
                var record = _start.Applying!;
                _truncated = new RaftTruncated
                {
                    HardState = record.HardState,
                    Index = record.Snapshot.Index,
                    Term = record.Snapshot.Term,
                };
                _hardState = record.HardState;
                StartPeer(finished.State, finished.Apply);
                return true;
            default:
                return message is PeerMessage.Tick or RaftMessage;
        }
    }

    // ---- destruction

    /// <summary>
    /// Begins to destroy a peer that was removed from the region. First the applier gives the region up, then the
    /// tombstone becomes durable, then everything else is deleted.
    /// </summary>
    private void BeginDestroy()
    {
        _failPoints.Hit(RegionFailPoints.DestroyBegun);
        _phase = Phase.Destroying;
        _host.UnregisterApplier();
    }

    private bool Destroying(object message)
    {
        switch (message)
        {
            case PeerMessage.ApplierReleased:
                _failPoints.Hit(RegionFailPoints.DestroySettled);
                var data = _host.Engine;
                var seen = _peer.Region;
                var self = _peer.Self;
                DestroyData(() => RegionState.TombstoneOf(data, seen, self), isDurable: false);
                return true;
            case DataDestroyed destroyed:
                _failPoints.Hit(RegionFailPoints.DestroyDataGone);
                _tombstone = destroyed.Tombstone;
                PurgeJournal();
                return true;
            case PeerForgotten:
                _failPoints.Hit(RegionFailPoints.DestroyForgotten);
                _host.Events.PeerDestroyed(_start.RegionId, _start.Self.Id);
                if (!HadData(_tombstone!.Region))
                    _host.Ranges.CancelReservation(_start.RegionId);
                // The target of a merge takes the range over. If its peer hasn't done so yet, no other region may use
                // the range meanwhile.
                else if (!RegionState.IsMerged(_tombstone))
                    _host.Ranges.Release(_start.RegionId);
                _host.PeerDestroyed(_tombstone.Region);
                _host.Stop();
                return true;
            case PeerMessage.Submit submit:
                foreach (var request in submit.Requests)
                    request.Fail(RegionErrors.RegionNotFound(_start.RegionId));
                return true;
            case PeerMessage.Applied last:
                FinishRangeChanges(last);
                return true;
            case PeerMessage.SnapshotStaged staged:
                DeleteUnused(staged.Announcement.Message.Snapshot.Metadata);
                return true;
            default:
                // Ticks, messages and answers that were sent before the destruction began.
                return true;
        }
    }

    /// <param name="findTombstone">Finds the tombstone; runs on a thread that may read the disk.</param>
    private void DestroyData(Func<RegionLocalState> findTombstone, bool isDurable)
    {
        _phase = Phase.Destroying;
        var engine = _host.Engine;
        _host.RunSlow("deleting the data of a removed peer", () =>
        {
            var tombstone = findTombstone();
            var region = tombstone.Region;
            using var batch = engine.NewBatch();
            // The tombstone of a merged region was written by the merge. The rows belong to the other region.
            var hadData = HadData(region) && !RegionState.IsMerged(tombstone);
            if (hadData && !isDurable)
            {
                batch.PutRegionState(tombstone);
                engine.Write(batch);
                batch.Clear();
            }

            engine.FailPoints.Hit(RegionFailPoints.DestroyWritten);
            engine.Sync();
            engine.FailPoints.Hit(RegionFailPoints.DestroyRecorded);
            if (hadData)
                batch.DeleteData(region);
            batch.DeleteApplyingSnapshot(region.Id);
            engine.Write(batch);
            engine.FailPoints.Hit(RegionFailPoints.DestroyDeleted);
            engine.Sync();
            engine.FailPoints.Hit(RegionFailPoints.DestroyCleared);
            return new DataDestroyed(tombstone);
        });
    }

    /// <summary>
    /// Returns whether the peer ever had data: only then does its region have an epoch. A peer without data needs no
    /// tombstone, because it never voted. If the store has data of the region, it belongs to another peer, which a
    /// split has created meanwhile.
    /// </summary>
    private static bool HadData(Region tombstone) => tombstone.RegionEpoch is not null;

    /// <summary>
    /// Deletes the journal, once no write of this peer to the journal or to the snapshot store is in flight. A later
    /// write would stay there for ever.
    /// </summary>
    private void PurgeJournal()
    {
        if (_tombstone is null || _isPurging || _truncate is not null || _peer is { IsPersisting: true })
            return;
        _isPurging = true;
        _host.PurgeJournal();
    }

    /// <summary>
    /// Deletes the record of the applied index, the last step of a destruction. Called when
    /// <see cref="IPeerHost.PurgeJournal"/> is done.
    /// </summary>
    public void JournalPurged()
    {
        var engine = _host.Engine;
        var region = _tombstone!.Region;
        _host.RunSlow("forgetting the applied index of a removed peer", () =>
        {
            engine.FailPoints.Hit(RegionFailPoints.DestroyPurged);
            // A tombstone without this record means that the destruction is complete.
            using var batch = engine.NewBatch();
            if (HadData(region))
                batch.DeleteApplyState(region.Id);
            engine.Write(batch);
            engine.FailPoints.Hit(RegionFailPoints.DestroyForgetting);
            engine.Sync();
            return new PeerForgotten();
        });
    }
}

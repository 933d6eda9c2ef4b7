using TiKvActors.Protocol;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage.Data;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Regions.Peers.Shell;

/// <summary>
/// Installs one staged snapshot, after the applier has unregistered the region. It can be resumed after each step:
/// state Applying is recorded and synced → the journal is reset → the rows are ingested and the state is Normal again.
/// </summary>
/// <param name="region">The region as of the snapshot; null if the installation was recorded before a crash.</param>
internal sealed class SnapshotInstaller(
    PeerContext context,
    IPeerJournal journal,
    IPeerWorkers workers,
    ApplyingSnapshot record,
    Region? region
)
{
    public sealed record InstallRecorded;

    public sealed record InstallFinished(Region Region, RaftTruncatedState Snapshot);

    public sealed record InterruptedInstallFinished(RegionLocalState State, RaftApplyState Apply);

    // The sequence number of the journal reset in progress; negative if there is none.
    private long _resetTo = -1;

    public bool IsRecorded { get; private set; }

    /// <summary>All that the journal holds after the reset.</summary>
    public RaftTruncated JournalSnapshot =>
        new()
        {
            HardState = record.HardState,
            Index = record.Snapshot.Index,
            Term = record.Snapshot.Term,
        };

    public void Record()
    {
        context.FailPoints.Hit(RegionFailPoints.InstallSettled);
        workers.RunSlow("recording the installation of a snapshot", () =>
        {
            SnapshotInstallation.Record(context.Engine, region!, record);
            return new InstallRecorded();
        });
    }

    public void OnRecorded()
    {
        context.FailPoints.Hit(RegionFailPoints.InstallRecorded);
        IsRecorded = true;
    }

    /// <summary>
    /// Replaces the whole journal by a snapshot of hard state and truncated (index, term). The snapshot gets the last
    /// sequence number that was handed out: no write is in flight, and none of the events is kept.
    /// </summary>
    public void ResetJournal()
    {
        _resetTo = journal.LastSequenceNr;
        journal.SaveSnapshot(_resetTo, JournalSnapshot);
    }

    public void OnSnapshotSaved(long sequenceNr, Exception? failure)
    {
        if (sequenceNr != _resetTo)
            return;
        CheckReset(failure);
        context.FailPoints.Hit(RegionFailPoints.ResetSaved);
        journal.DeleteEvents(sequenceNr);
    }

    public void OnEventsDeleted(long toSequenceNr, Exception? failure)
    {
        if (toSequenceNr != _resetTo)
            return;
        CheckReset(failure);
        context.FailPoints.Hit(RegionFailPoints.ResetDeleted);
        journal.DeleteSnapshots(toSequenceNr - 1);
        _resetTo = -1;
        workers.RunSlow(
            region is null ? "finishing the installation of a snapshot" : "installing a snapshot",
            IngestRows
        );
    }

    private void CheckReset(Exception? failure)
    {
        if (failure is not null)
            throw new PeerFailedException($"{context.Name}: its journal could not be reset", failure);
    }

    /// <summary>Runs on a worker's thread.</summary>
    private object IngestRows()
    {
        var engine = context.Engine;
        var regionId = context.RegionId;
        var at = record.Snapshot;
        SnapshotInstallation.Finish(engine, regionId);
        if (region is not null)
            return new InstallFinished(region, at);
        return new InterruptedInstallFinished(engine.ReadRegionState(regionId)!, engine.ReadApplyState(regionId)!);
    }
}

namespace TiKvActors.Regions.Peers.Shell;

/// <summary>
/// Executes the truncations that <see cref="PeerStorage"/> asks for: the data engine is synced → the journal's snapshot
/// is saved → the events that it covers are deleted.
/// </summary>
internal sealed class LogTruncator(PeerContext context, PeerStorage storage, IPeerJournal journal, IPeerWorkers workers)
{
    public sealed record DataSynced(long Number);

    /// <summary>The last event being deleted; null unless the journal is being truncated.</summary>
    public long? SequenceNr { get; private set; }

    public void SyncData(long number)
    {
        context.FailPoints.Hit(RegionFailPoints.BeforeTruncateSync);
        var engine = context.Engine;
        workers.RunSync("syncing the data engine", () =>
        {
            engine.Sync();
            return new DataSynced(number);
        });
    }

    public void OnDataSynced(DataSynced synced)
    {
        context.FailPoints.Hit(RegionFailPoints.TruncateSynced);
        storage.DataSynced(synced.Number);
    }

    public void Truncate(TruncateLogTask task)
    {
        if (task.SequenceNr <= 0)
        {
            storage.Truncated();
            return;
        }

        context.FailPoints.Hit(RegionFailPoints.BeforeTruncation);
        SequenceNr = task.SequenceNr;
        journal.SaveSnapshot(task.SequenceNr, task.Snapshot);
    }

    public void OnSnapshotSaved(long sequenceNr)
    {
        context.FailPoints.Hit(RegionFailPoints.TruncateSaved);
        journal.DeleteEvents(sequenceNr);
    }

    public void OnEventsDeleted(long toSequenceNr)
    {
        context.FailPoints.Hit(RegionFailPoints.TruncateDeleted);
        journal.DeleteSnapshots(toSequenceNr - 1);
    }

    /// <param name="failure">
    /// The error, if the truncation failed. It is harmless: the log keeps the events, and the next truncation deletes
    /// them.
    /// </param>
    /// <param name="isRunning">False if the peer is installing a snapshot, or being destroyed.</param>
    public void End(Exception? failure, bool isRunning)
    {
        if (failure is not null)
            context.Events.LogTruncationFailed(context.RegionId, context.PeerId, failure);
        SequenceNr = null;
        if (isRunning)
            storage.Truncated();
    }
}

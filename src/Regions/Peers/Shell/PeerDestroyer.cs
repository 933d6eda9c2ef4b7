using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Sst;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Regions.Peers.Shell;

/// <summary>
/// Destroys a removed peer until only its tombstone is left. It can be resumed after each step: the tombstone becomes
/// durable → the rows are deleted → the journal is deleted → the applied index is deleted.
/// </summary>
internal sealed class PeerDestroyer(
    PeerContext context,
    IPeerJournal journal,
    IPeerWorkers workers,
    IPeerTransport transport
)
{
    public sealed record DataDestroyed(RegionLocalState Tombstone);

    public sealed record PeerForgotten;

    /// <summary>The tombstone, once it is durable and the data is deleted.</summary>
    private RegionLocalState? _tombstone;

    private bool _isPurging;

    /// <param name="findTombstone">Finds the tombstone; runs on a thread that may read the disk.</param>
    public void DestroyData(Func<RegionLocalState> findTombstone, bool isDurable)
    {
        var engine = context.Engine;
        workers.RunSlow("deleting the data of a removed peer", () =>
        {
            var tombstone = findTombstone();
            var region = tombstone.Region;
            using var batch = engine.NewBatch();
            // The tombstone of a merged region was written by the merge. The rows belong to the other region.
            var hadData = HadData(region) && !RegionTransitions.IsMerged(tombstone);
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

    public void OnDataDestroyed(DataDestroyed destroyed)
    {
        context.FailPoints.Hit(RegionFailPoints.DestroyDataGone);
        _tombstone = destroyed.Tombstone;
    }

    /// <summary>Deletes the journal if the rows are deleted. May be called again.</summary>
    public void PurgeJournal()
    {
        if (_tombstone is null || _isPurging)
            return;
        _isPurging = true;
        journal.Purge();
    }

    /// <summary>
    /// Deletes the record of the applied index, the last step of a destruction. Called when
    /// <see cref="IPeerJournal.Purge"/> is done.
    /// </summary>
    public void OnJournalPurged()
    {
        var engine = context.Engine;
        var region = _tombstone!.Region;
        workers.RunSlow("forgetting the applied index of a removed peer", () =>
        {
            engine.FailPoints.Hit(RegionFailPoints.DestroyPurged);
            if (HadData(region))
                engine.Staging.DeleteWhere(folder => folder.RegionId == region.Id && folder.Kind == StagingKind.Import);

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

    /// <summary>Frees the region's range, and tells the store that the peer is gone.</summary>
    public void OnForgotten()
    {
        context.FailPoints.Hit(RegionFailPoints.DestroyForgotten);
        context.Events.PeerDestroyed(context.RegionId, context.PeerId);
        if (!HadData(_tombstone!.Region))
            context.Ranges.CancelReservation(context.RegionId);
        // The target of a merge takes the range over. If its peer hasn't done so yet, no other region may use
        // the range meanwhile.
        else if (!RegionTransitions.IsMerged(_tombstone))
            context.Ranges.Release(context.RegionId);
        transport.TellStore(new StoreMessage.PeerDestroyed(context.RegionId, context.PeerId, _tombstone.Region));
    }

    /// <summary>
    /// Returns whether the peer ever had data: only then does its region have an epoch. A peer without data needs no
    /// tombstone, because it never voted. If the store has data of the region, it belongs to another peer, which a
    /// split has created meanwhile.
    /// </summary>
    private static bool HadData(Region tombstone) => tombstone.RegionEpoch is not null;
}

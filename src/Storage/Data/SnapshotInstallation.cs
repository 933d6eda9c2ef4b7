using RocksDbSharp;
using TiKvActors.Protocol;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage.Sst;
using PeerState = TiKvActors.Protocol.RaftServerpb.PeerState;

namespace TiKvActors.Storage.Data;

/// <summary>
/// Replaces a region's rows by a staged snapshot. The installation changes both engines, so its progress is recorded in
/// the region's state:
/// <code>
/// Record   in one batch: state Applying, hard state and (index, term) of the snapshot, deletion of the old rows; then sync
///          - the peer resets its journal -
/// Finish   delete the rows in the new range; ingest the staged files; in one batch: state Normal and applied index; then sync;
///          delete the staged files
/// </code>
/// If the store crashes in between, the region is in state Applying when it restarts: reset the journal and call
/// <see cref="Finish"/> again. Both calls block on disk I/O, so run them on a suitable thread.
/// </summary>
internal static class SnapshotInstallation
{
    /// <summary>
    /// Records the installation and deletes the peer's old rows. The old rows have to be deleted now, because later
    /// nothing records that the peer's range was once larger.
    /// </summary>
    /// <param name="region">The region as described in the snapshot.</param>
    public static void Record(IDataEngine engine, Protocol.Metapb.Region region, ApplyingSnapshot record)
    {
        using var batch = engine.NewBatch();
        // A region without members belongs to an uninitialized peer. Its empty range does not mean the whole key space.
        if (
            engine.ReadRegionState(region.Id) is
            { State: PeerState.Normal or PeerState.Merging, Region: { Peers.Count: > 0 } previous }
        )
            batch.DeleteData(previous);
        batch.PutRegionState(new RegionLocalState { State = PeerState.Applying, Region = region });
        batch.PutApplyingSnapshot(region.Id, record);
        engine.Write(batch);
        engine.FailPoints.Hit(FailPoints.SnapshotRecordWritten);
        engine.Sync();
        engine.FailPoints.Hit(FailPoints.SnapshotRecorded);
    }

    /// <summary>
    /// Replaces the rows of the region's range by the staged ones, and sets the region's state to Normal.
    /// </summary>
    /// <exception cref="InvalidOperationException">The region is not in state Applying.</exception>
    /// <exception cref="DamagedFileException">A staged file is damaged or missing.</exception>
    /// <exception cref="RocksDbException">
    /// The disk failed. The peer must stop; the installation continues after a restart.
    /// </exception>
    public static void Finish(IDataEngine engine, ulong regionId)
    {
        if (
            engine.ReadRegionState(regionId) is not { State: PeerState.Applying, Region: { } region }
            || engine.ReadApplyingSnapshot(regionId) is not { } record
        )
            throw new InvalidOperationException($"region {regionId} is not in state Applying");

        var staged = StagingId.OfSnapshot(regionId, record.Snapshot.Index, record.Snapshot.Term);
        using var batch = engine.NewBatch();
        DeleteRows(engine, region, batch);
        engine.Write(batch);
        engine.FailPoints.Hit(FailPoints.SnapshotCleared);

        engine.Staging.Ingest(staged, region);
        engine.FailPoints.Hit(FailPoints.SnapshotIngested);

        batch.Clear();
        batch.PutRegionState(new RegionLocalState { State = PeerState.Normal, Region = region });
        batch.PutApplyState(
            regionId,
            new RaftApplyState
            {
                AppliedIndex = record.Snapshot.Index,
                TruncatedState = record.Snapshot,
                MvccStats = record.MvccStats,
            }
        );
        batch.DeleteApplyingSnapshot(regionId);
        engine.Write(batch);
        engine.FailPoints.Hit(FailPoints.SnapshotNormalWritten);
        engine.Sync();
        engine.FailPoints.Hit(FailPoints.SnapshotNormal);
        engine.Staging.Delete(staged);
    }

    /// <summary>
    /// Deletes the region's range in the column families that have rows there. Usually none has. RocksDB would have to
    /// flush a needless deletion before the ingestion, and then merge the ingested file with it.
    /// </summary>
    private static void DeleteRows(IDataEngine engine, Protocol.Metapb.Region region, IDataBatch batch)
    {
        using var snapshot = engine.NewSnapshot();
        foreach (var family in ColumnFamilies.Of(region.Id))
        {
            using var cursor = snapshot.OpenCursor(family, region.StartKey.Span, region.EndKey.Span, fillCache: false);
            if (MayHaveRows(cursor))
                batch.DeleteRange(family, region.StartKey.Span, region.EndKey.Span);
        }
    }

    private static bool MayHaveRows(IRangeCursor cursor)
    {
        try
        {
            cursor.SeekToFirst();
            return cursor.Valid;
        }
        catch (RocksDbException)
        {
            // The snapshot may be the replacement of the rows that can't be read.
            return true;
        }
    }
}

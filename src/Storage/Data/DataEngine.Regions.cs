using TiKvActors.Protocol;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage.Engines;

namespace TiKvActors.Storage.Data;

/// <summary>
/// The states of the regions on this store. They are written with a <see cref="DataBatch"/>, together with the data
/// that they describe.
/// </summary>
internal sealed partial class DataEngine
{
    /// <summary>Returns null if the store never had a peer of the region, or if the record was deleted.</summary>
    /// <exception cref="CorruptionException"/>
    public RegionLocalState? ReadRegionState(ulong regionId) =>
        ReadLocal(ColumnFamily.Raft, Keys.RegionState(regionId), RegionLocalState.Parser);

    /// <inheritdoc cref="ReadRegionState"/>
    public RaftApplyState? ReadApplyState(ulong regionId) =>
        ReadLocal(ColumnFamily.Raft, Keys.ApplyState(regionId), RaftApplyState.Parser);

    /// <summary>
    /// Returns the record from which a restart finishes the installation of a snapshot. It exists while the region is
    /// in state Applying.
    /// </summary>
    /// <exception cref="CorruptionException"/>
    public ApplyingSnapshot? ReadApplyingSnapshot(ulong regionId) =>
        ReadLocal(ColumnFamily.Raft, Keys.ApplyingSnapshot(regionId), ApplyingSnapshot.Parser);

    /// <summary>Returns null if no size scan of the region was saved.</summary>
    /// <exception cref="CorruptionException"/>
    public SavedSizeScan? ReadSizeScan(ulong regionId) =>
        ReadLocal(ColumnFamily.Raft, Keys.SizeScan(regionId), SavedSizeScan.Parser);

    /// <summary>Returns the states of all regions, including Tombstones, ordered by region id.</summary>
    /// <exception cref="CorruptionException"/>
    public IReadOnlyList<RegionLocalState> ReadRegionStates()
    {
        using var scope = _gate.EnterScope();
        var states = new List<RegionLocalState>();
        using var iterator = _db.NewRangeIterator(Keys.RegionMetaStart, Keys.RegionMetaEnd, Handle(ColumnFamily.Raft));
        for (iterator.SeekToFirst(); iterator.ValidOrThrow(); iterator.Next())
            states.Add(
                iterator.Value(
                    new RecordReader<RegionLocalState>(
                        NameOf(ColumnFamily.Raft),
                        iterator.Key(),
                        RegionLocalState.Parser
                    )
                )
            );
        return states;
    }
}

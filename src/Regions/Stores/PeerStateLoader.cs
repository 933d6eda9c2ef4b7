using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Peers;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Sst;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Regions.Stores;

/// <summary>The states of all peers that a store finds on disk when it is opened.</summary>
/// <param name="Merged">
/// The regions that were merged into others here, with the index of PrepareMerge in their logs.
/// </param>
internal sealed record LoadedPeerStates(
    IReadOnlyList<StoredPeerState> Peers,
    IReadOnlyDictionary<ulong, Region> Tombstones,
    IReadOnlyDictionary<ulong, ulong> Merged
);

/// <summary>The state of a region that is on disk after the region's peer has failed.</summary>
/// <param name="Start">
/// The state from which the peer restarts. Null for an uninitialised peer, and for one whose destruction is complete.
/// </param>
/// <param name="Unstarted">See <see cref="PeerStateLoader.FindUnstarted"/>.</param>
/// <param name="Merged">
/// The tombstones of regions that were merged into the region. Their peers may not know it yet, because the region's
/// peer failed at that moment.
/// </param>
internal sealed record FailedPeerState(
    ulong RegionId,
    StoredPeerState? Start,
    Region? Tombstone,
    IReadOnlyList<StoredPeerState> Unstarted,
    params IReadOnlyList<RegionLocalState> Merged
);

/// <summary>
/// Reads the states of a store's peers from the data engine. Only for threads that may wait for disk I/O.
/// </summary>
internal static class PeerStateLoader
{
    /// <summary>
    /// Reads the states of all regions when the store is opened, except that of the meta group, which doesn't belong to
    /// the store. Deletes staged snapshots, unless their installation was interrupted and has to be continued.
    /// </summary>
    public static LoadedPeerStates ReadAll(IDataEngine engine, ulong storeId)
    {
        var imported = ListImportedFiles(engine);
        var peers = new List<StoredPeerState>();
        var tombstones = new Dictionary<ulong, Region>();
        var merged = new Dictionary<ulong, ulong>();
        foreach (var state in engine.ReadRegionStates().Where(s => s.Region.Id != MetaRegion.Id))
        {
            if (state.State == PeerState.Tombstone)
                tombstones[state.Region.Id] = state.Region;
            if (RegionTransitions.IsMerged(state))
                merged[state.Region.Id] = state.MergeState.Commit;
            if (StartOf(engine, storeId, state) is { } start)
                peers.Add(start with { ImportedFiles = imported[start.RegionId] });
        }

        var states = peers.ToDictionary(peer => peer.RegionId, peer => peer.State!.State);
        engine.Staging.DeleteWhere(folder =>
            folder switch
            {
                { RegionId: MetaRegion.Id } => false,
                { Kind: StagingKind.Import } => !states.ContainsKey(folder.RegionId),
                _ => states.GetValueOrDefault(folder.RegionId) != PeerState.Applying,
            }
        );
        engine.FailPoints.Hit(StoreFailPoints.Loaded);
        return new LoadedPeerStates(peers, tombstones, merged);
    }

    /// <summary>Returns the regions that have a peer with data on this store.</summary>
    public static IReadOnlyList<Region> RegionsIn(IDataEngine engine) =>
        [
            .. engine
                .ReadRegionStates()
                .Where(s => s.State != PeerState.Tombstone && s.Region.Id != MetaRegion.Id)
                .Select(s => s.Region),
        ];

    /// <summary>
    /// Writes the initial state of a region's first peer. A store does this for the first region, and for an empty one
    /// that replaces lost data. The region state is written and synced together with the applied index. It remains as a
    /// tombstone even if the peer is removed later, and so shows that the initial state was written.
    /// </summary>
    /// <returns>The start of the peer; null if the initial state was already written.</returns>
    public static StoredPeerState? WriteFirst(IDataEngine engine, Region region, MetaPeer self)
    {
        if (engine.ReadRegionState(region.Id) is not null)
            return null;
        var state = new RegionLocalState { State = PeerState.Normal, Region = region };
        var apply = RegionTransitions.InitialApplyState();
        using var batch = engine.NewBatch();
        batch.PutRegionState(state);
        batch.PutApplyState(region.Id, apply);
        engine.Write(batch);
        engine.FailPoints.Hit(StoreFailPoints.FirstRegionWritten);
        engine.Sync();
        return new StoredPeerState(region.Id, self, state, apply);
    }

    /// <returns>
    /// Null if there is no peer to start: a tombstone without an applied index means that the destruction is complete.
    /// </returns>
    public static StoredPeerState? StartOf(IDataEngine engine, ulong storeId, RegionLocalState state)
    {
        var regionId = state.Region.Id;
        var apply = engine.ReadApplyState(regionId);
        if (state.State == PeerState.Tombstone && apply is null)
            return null;
        var self = state.Region.Peers.FirstOrDefault(p => p.StoreId == storeId) ?? new MetaPeer { StoreId = storeId };
        return new StoredPeerState(regionId, self, state, apply, engine.ReadApplyingSnapshot(regionId));
    }

    /// <param name="known">Regions that have a peer, or will have one again.</param>
    public static FailedPeerState ReadFailedPeer(
        IDataEngine engine,
        ulong storeId,
        ulong regionId,
        IReadOnlySet<ulong> known
    )
    {
        // Sync first. The peer will write to its journal, or reset it, based on what is read here. Some of that may not
        // be synced yet: a split that the appliers could not sync (see EntryApplier), or rows or the record of an
        // installation that failed before its sync.
        engine.Sync();
        var state = engine.ReadRegionState(regionId);
        var start = state is null ? null : StartOf(engine, storeId, state);
        if (start is not null)
            start = start with { ImportedFiles = ListImportedFiles(engine)[regionId] };
        var tombstone = state is { State: PeerState.Tombstone } ? state.Region : null;
        // The meta group never splits, and its supervisor is not responsible for other regions.
        var unstarted = regionId == MetaRegion.Id ? [] : FindUnstarted(engine, storeId, known);
        return new FailedPeerState(regionId, start, tombstone, unstarted, MergedInto(engine, regionId));
    }

    private static ILookup<ulong, StagingId> ListImportedFiles(IDataEngine engine) =>
        engine.Staging.List().Where(folder => folder.Kind == StagingKind.Import).ToLookup(folder => folder.RegionId);

    private static IReadOnlyList<RegionLocalState> MergedInto(IDataEngine engine, ulong regionId) =>
        [.. engine.ReadRegionStates().Where(s => RegionTransitions.IsMerged(s) && s.MergeState.Target.Id == regionId)];

    /// <summary>
    /// Returns regions that a split has created here, but whose peers were never started, because the parent region's
    /// peer failed at that moment.
    /// </summary>
    /// <param name="known">Regions that have a peer, or will have one again.</param>
    public static IReadOnlyList<StoredPeerState> FindUnstarted(
        IDataEngine engine,
        ulong storeId,
        IReadOnlySet<ulong> known
    ) =>
        engine
            .ReadRegionStates()
            .Where(s => s.State == PeerState.Normal && s.Region.Id != MetaRegion.Id && !known.Contains(s.Region.Id))
            .Select(s => StartOf(engine, storeId, s))
            .OfType<StoredPeerState>()
            .ToList();
}

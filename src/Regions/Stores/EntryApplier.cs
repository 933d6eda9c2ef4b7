using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Peers;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using ReadState = TiKvActors.Protocol.Kvrpcpb.ReadState;

namespace TiKvActors.Regions.Stores;

/// <summary>
/// Applies the committed entries of many regions to the data engine, in batches. Rows and the applied index that covers
/// them are always in the same batch. Two batches are open. Entries that a client or peer waits for go into the first,
/// which is written immediately. Entries that nothing waits for go into the second, which is written after the batching
/// delay. Not thread-safe; a write may wait for disk I/O.
/// </summary>
/// <param name="tell">
/// Sends <see cref="PeerMessage.Applied"/> or <see cref="PeerMessage.ApplyFailed"/> to the peer.
/// </param>
/// <param name="flushLater">
/// Schedules a call of <see cref="Write"/> after all messages that are already waiting. That way one batch gets entries
/// of many regions.
/// </param>
/// <param name="flushGathered">Schedules a call of <see cref="WriteGathered"/> after the batching delay.</param>
/// <param name="hash">
/// Calls <see cref="ReplicaHasher.Begin"/> immediately, and runs its job for the peer. Null: nothing is hashed.
/// </param>
internal sealed class EntryApplier<TPeer>(
    IDataEngine engine,
    int batchBytes,
    Action<TPeer, object> tell,
    Action flushLater,
    Action flushGathered,
    IRegionEventListener events,
    Action<TPeer, ApplyEffect.HashWanted>? hash = null,
    IChangeSink? changes = null
) : IDisposable
{
    private sealed class OpenBatch(IDataEngine engine)
    {
        public EngineBatch Rows { get; } = new(engine);

        public List<Region> Regions { get; } = [];

        public bool IsAwaited { get; set; }
    }

    private sealed class Region(TPeer peer, RegionApplier applier)
    {
        public TPeer Peer => peer;

        public RegionApplier Applier => applier;

        public List<ApplyEffect> Effects { get; set; } = [];

        /// <summary>The applied index in the engine.</summary>
        public ulong WrittenIndex { get; set; } = applier.AppliedIndex;

        /// <summary>The open batch that has unwritten rows of the region; null if none.</summary>
        public OpenBatch? Batch { get; set; }

        /// <summary>Whether the region has failed. It applies nothing more until it is registered again.</summary>
        public bool HasFailed { get; set; }
    }

    private readonly Dictionary<ulong, Region> _regions = [];
    private readonly OpenBatch _awaited = new(engine);
    private readonly OpenBatch _gathering = new(engine);
    private bool _flushes;
    private bool _gathers;

    public void Dispose()
    {
        _awaited.Rows.Dispose();
        _gathering.Rows.Dispose();
    }

    /// <summary>Registers a peer. Its earlier incarnation must have been unregistered before.</summary>
    public void Register(TPeer peer, RegionApplier applier)
    {
        applier.Unpublished = [];
        _regions[applier.Region.Id] = new Region(peer, applier);
        changes?.Register(applier.Region, applier.AppliedIndex);
    }

    /// <summary>Writes what is pending for the region, then stops applying its entries.</summary>
    public void Unregister(ulong regionId)
    {
        if (_regions.Remove(regionId, out var region))
            WriteBatchOf(region);
        changes?.Unregister(regionId);
    }

    /// <param name="isAwaited">
    /// Whether a client or peer waits for these entries and all earlier ones. The list may be empty.
    /// </param>
    public void Apply(ulong regionId, IReadOnlyList<Entry> entries, bool isAwaited)
    {
        // The peer has stopped or failed meanwhile. Its next incarnation applies these entries again.
        if (!_regions.TryGetValue(regionId, out var region) || region.HasFailed)
            return;
        // These entries were sent before the peer learned of its removal. Ignore them, so that the peer isn't told
        // twice.
        if (region.Applier.IsRemoved)
            return;
        if (region.Applier.NeedsLocks && !TryFindLocks(region))
            return;
        while (entries.Count > 0)
        {
            if (!TryApply(region, entries, region.Batch ?? (isAwaited ? _awaited : _gathering)))
                return;
            var wanted = region.Effects.LastOrDefault() as ApplyEffect.HashWanted;
            if (wanted is null && (region.Applier.AppliedIndex == entries[^1].Index || region.Applier.IsRemoved))
                break;
            // The rows are needed as they are now, before later entries change them.
            WriteBatchOf(region);
            if (region.HasFailed)
                return;
            entries = [.. entries.SkipWhile(e => e.Index <= region.Applier.AppliedIndex)];
        }

        if (region.Batch is not { } batch)
            return;
        batch.IsAwaited |= isAwaited || region.Effects.Count > 0;
        if (batch.Rows.Writes.PutBytes >= batchBytes)
        {
            WriteBatch(batch);
        }
        else if (batch.IsAwaited && !_flushes)
        {
            _flushes = true;
            flushLater();
        }
        else if (!batch.IsAwaited && !_gathers)
        {
            _gathers = true;
            flushGathered();
        }
    }

    private bool TryApply(Region region, IReadOnlyList<Entry> entries, OpenBatch batch)
    {
        engine.FailPoints.Hit(StoreFailPoints.BeforeApplication);
        batch.Rows.Writes.SetSavePoint();
        try
        {
            region.Applier.Apply(entries, batch.Rows, region.Effects);
            batch.Rows.Writes.PopSavePoint();
        }
        catch (Exception e)
        {
            // Only this region is damaged. Write the other regions' rows, and this region's earlier rows with the
            // applied index that covers them. Clear the batch afterwards, because its caches still contain what was
            // rolled back.
            batch.Rows.Writes.RollbackToSavePoint();
            region.Applier.RollBack();
            if (region.Batch is not null)
                region.Applier.WriteApplied(batch.Rows);
            Fail(region, e);
            WriteBatch(batch);
            batch.Rows.Clear();
            return false;
        }

        if (region.Batch is null)
        {
            region.Batch = batch;
            batch.Regions.Add(region);
        }

        return true;
    }

    /// <summary>
    /// Returns the region's applied index, and the highest safe timestamp that its locks allow at that index.
    /// </summary>
    /// <returns>Null if the region's locks are not known, or the region applies nothing any more.</returns>
    public ReadState? Resolve(ulong regionId)
    {
        if (!_regions.TryGetValue(regionId, out var region) || region.HasFailed || region.Applier.IsRemoved)
            return null;
        if (region.Applier.Locks is null or { IsOutdated: true } && !TryFindLocks(region))
            return null;
        if (region.Applier.Locks is not { HasForeignRows: false } locks)
            return null;
        // Flashbacks and imports commit without locks.
        var oldest = region.Applier.Region switch
        {
            { IsInFlashback: true, FlashbackStartTs: var start } => Math.Min(locks.Oldest, start),
            { IsImporting: true, ImportId: var start } => Math.Min(locks.Oldest, start),
            _ => locks.Oldest,
        };
        return new ReadState { AppliedIndex = region.Applier.AppliedIndex, SafeTs = oldest - 1 };
    }

    private bool TryFindLocks(Region region)
    {
        WriteBatchOf(region);
        if (region.HasFailed)
            return false;
        try
        {
            var range = region.Applier.Region;
            var locks = new LockTable();
            using var snapshot = engine.NewSnapshot();
            using var cursor = snapshot.OpenCursor(ColumnFamily.Lock, range.StartKey.Span, range.EndKey.Span);
            locks.Load(cursor);
            region.Applier.Locks = locks;
            return true;
        }
        catch (Exception e)
        {
            Fail(region, e);
            return false;
        }
    }

    /// <summary>Writes the batches that have entries a client or peer waits for.</summary>
    public void Write()
    {
        _flushes = false;
        foreach (var batch in (ReadOnlySpan<OpenBatch>)[_awaited, _gathering])
        {
            if (batch.IsAwaited)
                WriteBatch(batch);
        }
    }

    /// <summary>Writes the batched entries, even if nothing waits for them.</summary>
    public void WriteGathered()
    {
        _gathers = false;
        WriteBatch(_gathering);
    }

    private void WriteBatchOf(Region region)
    {
        if (region.Batch is { } batch)
            WriteBatch(batch);
    }

    private void WriteBatch(OpenBatch batch)
    {
        batch.IsAwaited = false;
        if (batch.Regions.Count == 0)
            return;
        try
        {
            foreach (var region in batch.Regions)
            {
                if (!region.HasFailed)
                    region.Applier.WriteApplied(batch.Rows);
            }

            engine.FailPoints.Hit(StoreFailPoints.BeforeApplierWrite);
            engine.Write(batch.Rows.Writes);
            engine.FailPoints.Hit(StoreFailPoints.ApplierWritten);
            // Sync a split before its new peers start. They sync their own Raft state, and a power loss must not keep
            // that state but lose the region.
            if (batch.Regions.Any(r => r.Effects.Any(e => e is ApplyEffect.Split { Created.Count: > 0 })))
                engine.Sync();
            foreach (var region in batch.Regions)
            {
                if (region.HasFailed)
                    continue;
                var applier = region.Applier;
                changes?.Publish(
                    applier.Region,
                    region.WrittenIndex,
                    applier.AppliedIndex,
                    applier.NewestTs,
                    applier.Unpublished!
                );
                applier.Unpublished!.Clear();
                region.WrittenIndex = applier.AppliedIndex;
                // Pin the rows before the peer is told, because it may then have files ingested.
                if (region.Effects is [.., ApplyEffect.HashWanted wanted])
                    hash?.Invoke(region.Peer, wanted);
                tell(
                    region.Peer,
                    new PeerMessage.Applied(applier.AppliedIndex, region.Effects, applier.LockCount, applier.Written)
                );
                region.Effects = [];
            }
        }
        catch (Exception e)
        {
            foreach (var region in batch.Regions)
                Fail(region, e);
        }

        foreach (var region in batch.Regions)
            region.Batch = null;
        batch.Regions.Clear();
        batch.Rows.Clear();
    }

    private void Fail(Region region, Exception cause)
    {
        if (region.HasFailed)
            return;
        region.HasFailed = true;
        events.ApplyFailed(region.Applier.Region.Id, region.Applier.PeerId, region.Applier.AppliedIndex, cause);
        tell(region.Peer, new PeerMessage.ApplyFailed(cause));
    }
}

using TiKvActors.Protocol;
using TiKvActors.Regions.Peers;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Sst;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Regions.Snapshots;

/// <summary>
/// The region snapshots that other stores pull from this one, chunk by chunk. There is one open snapshot per receiving
/// peer. A newer one replaces it, and one that isn't pulled for a while is dropped. Not thread-safe; reads the disk.
/// </summary>
/// <param name="tell">
/// Sends <see cref="PeerMessage.SnapshotMade"/> or <see cref="PeerMessage.SnapshotDelivered"/> to the peer, and then
/// <see cref="PeerMessage.ReadFailed"/> if the disk has failed.
/// </param>
internal sealed class ServedSnapshots<TPeer>(
    IDataEngine engine,
    TimeSpan timeout,
    ulong clusterId,
    ulong storeId,
    Action<TPeer, object> tell,
    IRegionEventListener events
) : IDisposable
{
    private sealed class Offer(RegionSnapshotReader reader, TPeer peer, TimeSpan now)
    {
        /// <summary>The chunks that were read, and that the receiver may still request.</summary>
        private readonly List<SstChunk> _unstored = [];
        private ulong _read;

        public RegionSnapshotReader Reader => reader;

        public TPeer Peer => peer;

        public TimeSpan LastUsed { get; set; } = now;

        public bool IsComplete { get; private set; }

        /// <returns>Null if the snapshot has fewer chunks.</returns>
        public SstChunk? Read(SnapshotChunkRequest request)
        {
            _unstored.RemoveAll(chunk => chunk.Index < request.Stored);
            while (!IsComplete && _read <= request.Chunk && _unstored.Count < SnapshotPull.MaxWindow)
            {
                _unstored.Add(reader.ReadChunk());
                _read++;
                IsComplete = _unstored[^1].Last;
            }

            return IsComplete && request.Chunk >= _read
                ? null
                : _unstored.Find(chunk => chunk.Index == request.Chunk)
                    ?? throw new InvalidOperationException($"chunk {request.Chunk} was requested out of order");
        }
    }

    private readonly Dictionary<(ulong RegionId, ulong ToPeer), Offer> _open = [];

    public void Dispose()
    {
        foreach (var offer in _open.Values)
            Close(offer);
    }

    public void Make(ulong regionId, ulong toPeer, ulong minIndex, TPeer peer, TimeSpan now)
    {
        var key = (regionId, toPeer);
        if (_open.Remove(key, out var earlier))
            Close(earlier);
        try
        {
            var reader = new RegionSnapshotReader(engine, regionId);
            var index = reader.ApplyState.AppliedIndex;
            if (index < minIndex)
            {
                reader.Dispose();
                throw new InvalidOperationException(
                    $"the applied index {index} is below {minIndex}, the first index of the log"
                );
            }

            _open.Add(key, new Offer(reader, peer, now));
            events.SnapshotReady(
                regionId,
                reader.State.Region.Peers.FirstOrDefault(p => p.Id == toPeer)?.StoreId ?? 0,
                index
            );
            tell(peer, new PeerMessage.SnapshotMade(toPeer, reader.State.Region, index, reader.ApplyState.MvccStats));
        }
        catch (Exception e)
        {
            // Tell the peer. The leader asks again as long as the follower needs a snapshot.
            events.SnapshotSourceFailed(regionId, e.Message);
            tell(peer, new PeerMessage.SnapshotMade(toPeer, null, 0));
            if (DiskErrors.Is(e))
                tell(peer, new PeerMessage.ReadFailed(e));
        }
    }

    /// <returns>Null if the snapshot has fewer chunks.</returns>
    public SnapshotChunkResponse? Serve(SnapshotChunkRequest request, TimeSpan now)
    {
        var key = request.Key;
        var response = new SnapshotChunkResponse
        {
            Header = StoreProtocol.Header(clusterId, storeId, request.Header.FromStoreId),
            Key = key,
            Chunk = request.Chunk,
        };
        if (key.IsImport)
            return ServeImport(response);
        if (
            !_open.TryGetValue((key.RegionId, key.ToPeer.Id), out var offer)
            || offer.Reader.ApplyState.AppliedIndex != key.Index
        )
        {
            response.Error =
                $"store {storeId} has no open snapshot of region {key.RegionId} at index {key.Index} for peer "
                + $"{key.ToPeer.Id}";
            return response;
        }

        offer.LastUsed = now;
        try
        {
            if (offer.Read(request) is not { } chunk)
                return null;
            Fill(response, chunk);
        }
        catch (Exception e)
        {
            events.SnapshotSourceFailed(key.RegionId, e.Message);
            response.Error = e.Message;
            Drop((key.RegionId, key.ToPeer.Id), offer);
            if (DiskErrors.Is(e))
                tell(offer.Peer, new PeerMessage.ReadFailed(e));
        }

        return response;
    }

    public void DropIdle(TimeSpan now)
    {
        foreach (var (key, offer) in _open.Where(o => now - o.Value.LastUsed > timeout).ToList())
            Drop(key, offer);
    }

    /// <summary>The files of an import are complete on the disk, so they need no offer.</summary>
    private SnapshotChunkResponse? ServeImport(SnapshotChunkResponse response)
    {
        try
        {
            if (engine.Staging.ReadChunk(StagingId.Of(response.Key), response.Chunk) is not { } chunk)
                return null;
            Fill(response, chunk);
        }
        catch (Exception e)
        {
            response.Error = e.Message;
        }

        return response;
    }

    private void Fill(SnapshotChunkResponse response, SstChunk chunk)
    {
        engine.FailPoints.Hit(StoreFailPoints.ChunkRead);
        response.Cf = ColumnFamilies.NameOf(chunk.Family);
        response.Data = chunk.Data;
        response.Last = chunk.Last;
        if (chunk.FileHash is { } hash)
            response.FileHash = hash;
    }

    private void Close(Offer offer)
    {
        try
        {
            offer.Reader.Dispose();
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            events.SnapshotSourceFailed(offer.Reader.State.Region.Id, e.Message);
        }
    }

    private void Drop((ulong RegionId, ulong ToPeer) key, Offer offer)
    {
        engine.FailPoints.Hit(StoreFailPoints.SnapshotDropped);
        _open.Remove(key);
        Close(offer);
        tell(offer.Peer, new PeerMessage.SnapshotDelivered(key.ToPeer, offer.IsComplete));
    }
}

using TiKvActors.Protocol;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Sst;

namespace TiKvActors.Regions.Snapshots;

/// <summary>
/// Receives the SST files of an announced snapshot or import into staging/, chunk by chunk. The receiver controls the
/// rate: it requests another chunk when one is on disk. Over a long link, several are in flight. Not thread-safe;
/// writes to disk.
/// </summary>
internal sealed class SnapshotPull : IDisposable
{
    /// <summary>The maximum number of chunks that are requested, but not stored yet.</summary>
    public const int MaxWindow = 32;

    private const int MaxTimeouts = 3;

    private readonly ulong _clusterId;
    private readonly ulong _storeId;
    private readonly RaftMessage _announcement;
    private readonly SnapshotKey _key;
    private readonly SstReceiver _staged;

    /// <summary>Chunks that have overtaken an earlier one.</summary>
    private readonly Dictionary<ulong, SstChunk> _early = [];
    private ulong _requested;
    private int _timeouts;

    public SnapshotPull(IDataEngine engine, ulong clusterId, ulong storeId, RaftMessage announcement)
    {
        _clusterId = clusterId;
        _storeId = storeId;
        _announcement = announcement;
        var metadata = announcement.Message?.Snapshot.Metadata;
        var imported = announcement.Staging?.Files;
        _key = new SnapshotKey
        {
            RegionId = announcement.RegionId,
            ToPeer = announcement.ToPeer,
            Index = imported?.Number ?? metadata!.Index,
            Term = imported?.Term ?? metadata!.Term,
            IsImport = imported is not null,
        };
        _staged = new SstReceiver(engine.Staging, StagingId.Of(_key));
    }

    public ulong RegionId => _key.RegionId;

    public ulong FromStoreId => SourceOf(_announcement);

    public bool IsComplete => _staged.IsComplete;

    /// <summary>Whether neither store limits the rate of the pull.</summary>
    public bool IsUrgent { get; set; }

    /// <summary>Returns the store that has the rows of an announced snapshot.</summary>
    public static ulong SourceOf(RaftMessage announcement) =>
        announcement.SnapshotStoreId != 0 ? announcement.SnapshotStoreId : announcement.FromPeer.StoreId;

    /// <summary>Deletes the staged chunks if the pull is incomplete.</summary>
    public void Dispose() => _staged.Dispose();

    public bool IsFor(SnapshotChunkResponse response) => response.Key.Equals(_key);

    /// <summary>Returns the requests after which this many chunks are in progress.</summary>
    public IEnumerable<SnapshotChunkRequest> TakeRequests(int window)
    {
        for (_requested = Math.Max(_requested, _staged.NextChunk); (long)(_requested - _staged.NextChunk) < window; )
        {
            yield return new SnapshotChunkRequest
            {
                Header = StoreProtocol.Header(_clusterId, _storeId, FromStoreId),
                Key = _key,
                Chunk = _requested++,
                Stored = _staged.NextChunk,
                IsUrgent = IsUrgent,
            };
        }
    }

    /// <summary>Counts a timeout while waiting for a chunk.</summary>
    /// <returns>Why the pull has failed; null if the requests have to be repeated.</returns>
    public string? CountTimeout()
    {
        _requested = 0;
        _timeouts++;
        return _timeouts >= MaxTimeouts ? $"store {FromStoreId} does not respond" : null;
    }

    /// <param name="space">The disk space of this store.</param>
    /// <param name="isNew">
    /// False for a duplicate response to a retried request. The caller then sends no new request.
    /// </param>
    /// <returns>
    /// Why the pull has failed; null if the next chunk can be requested or the snapshot is complete. After a failure
    /// the region's data is unchanged, and the leader offers a snapshot again.
    /// </returns>
    public string? Add(SnapshotChunkResponse response, StoreSpace space, out bool isNew)
    {
        isNew = false;
        _timeouts = 0;
        if (response.Error.Length > 0)
            return response.Error;
        if (!space.Fits(response.Data.Length, _announcement.MayUseReserve))
            return "the disk has too little free space above tikv.disk.reserve";
        var families = ColumnFamilies.Of(RegionId).Where(f => ColumnFamilies.NameOf(f) == response.Cf).ToList();
        if (families.Count == 0)
            return $"chunk {response.Chunk} is from column family {response.Cf}, which region {RegionId} does not use";
        if (
            response.Chunk < _staged.NextChunk
            || response.Chunk >= _staged.NextChunk + MaxWindow
            || !_early.TryAdd(
                response.Chunk,
                new SstChunk(
                    response.Chunk,
                    families[0],
                    response.Data,
                    response.HasFileHash ? response.FileHash : null,
                    response.Last
                )
            )
        )
            return null;
        isNew = true;
        try
        {
            while (_early.Remove(_staged.NextChunk, out var chunk))
                _staged.Add(chunk);
            return null;
        }
        catch (Exception e)
        {
            return e.Message;
        }
    }
}

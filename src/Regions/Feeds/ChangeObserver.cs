using System.Collections.Concurrent;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Regions.Apply;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;

namespace TiKvActors.Regions.Feeds;

/// <summary>The writes of one region in one batch of its applier, without those to locks.</summary>
/// <param name="After">The applied index before the batch.</param>
/// <param name="Writes">Null if there was no memory for them. The region is then no longer watched.</param>
/// <param name="Snapshot">
/// The data right after the batch, if the batch has write records. The receiver disposes of it.
/// </param>
internal sealed record AppliedBatch(
    Region Region,
    ulong After,
    ulong AppliedIndex,
    List<Request>? Writes,
    IDataSnapshot? Snapshot
);

/// <summary>
/// Queues the writes of watched regions for the <see cref="FeedHub"/>. A batch that is missing from a snapshot taken
/// after <see cref="Watch"/> is always queued, because appliers publish after they have written. Thread-safe. Compare
/// TiKV's components/cdc/src/observer.rs.
/// </summary>
internal sealed class ChangeObserver(IDataEngine engine, long maxBytes, RecentCommits recent) : IChangeSink, IDisposable
{
    private const int OverheadBytes = 200;

    private static readonly string _lockFamily = ColumnFamilies.NameOf(ColumnFamily.Lock);

    private readonly ConcurrentDictionary<ulong, byte> _watched = new();
    private readonly Lock _gate = new();
    private List<AppliedBatch> _queue = [];
    private long _bytes;
    private bool _isAnnounced;

    /// <summary>Called on an applier's thread when there are writes for <see cref="TakeAll"/>.</summary>
    public Action Announce { private get; set; } = () => { };

    public RecentCommits Recent => recent;

    public bool IsWatched(ulong regionId) => _watched.ContainsKey(regionId);

    public void Watch(ulong regionId) => _watched[regionId] = 0;

    public void Unwatch(ulong regionId) => _watched.TryRemove(regionId, out _);

    public void Register(Region region, ulong appliedIndex) => recent.Register(region, appliedIndex);

    public void Unregister(ulong regionId) => recent.Unregister(regionId);

    public void Publish(
        Region region,
        ulong after,
        ulong appliedIndex,
        ulong newestTs,
        IReadOnlyList<RaftCmdRequest> commands
    )
    {
        recent.Add(region, appliedIndex, newestTs, commands);
        if (!IsWatched(region.Id))
            return;
        // The rows of an import may still be discarded. Watchers find them when they catch up after its end.
        var writes = commands
            .SelectMany(command => command.Requests)
            .Where(write => write.PutRows is null && EventRowReader.FamilyOf(write) != _lockFamily)
            .ToList();
        var bytes = OverheadBytes + writes.Sum(write => (long)write.CalculateSize() + OverheadBytes);
        lock (_gate)
        {
            if (!IsWatched(region.Id))
                return;
            if (_bytes > maxBytes)
            {
                Unwatch(region.Id);
                _queue.Add(new AppliedBatch(region, after, appliedIndex, null, null));
                return;
            }

            var snapshot = writes.Exists(EventRowReader.IsWriteRecord) ? engine.NewSnapshot() : null;
            _queue.Add(new AppliedBatch(region, after, appliedIndex, writes, snapshot));
            _bytes += bytes;
            if (_isAnnounced || writes.Count == 0)
                return;
            _isAnnounced = true;
        }

        Announce();
    }

    internal List<AppliedBatch> TakeAll()
    {
        lock (_gate)
        {
            var all = _queue;
            _queue = [];
            _bytes = 0;
            _isAnnounced = false;
            return all;
        }
    }

    /// <summary>Stops watching all regions, and drops what is queued.</summary>
    public void Dispose()
    {
        _watched.Clear();
        TakeAll().ForEach(batch => batch.Snapshot?.Dispose());
    }
}

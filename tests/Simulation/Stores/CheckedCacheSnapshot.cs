using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage;
using TiKvActors.Storage.Caching;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Simulation.Stores;

/// <summary>A snapshot that uses a store's record cache, and compares each hit with its rows.</summary>
internal sealed class CheckedCacheSnapshot(DataState state, SimEngine engine, StoreCluster cluster) : IDataSnapshot
{
    private readonly DataStateSnapshot _rows = new(state);
    private readonly long _stamp = engine.Records.Stamp;

    public CachedRecord? FindCached(ReadOnlySpan<byte> regionKey)
    {
        if (engine.Records.Find(regionKey, _stamp) is not { } cached)
            return null;
        using var reader = new MvccReader(_rows);
        var stored = reader.Read(
            regionKey,
            new ReadView(cached.NewestTs, new() { IsolationLevel = IsolationLevel.Rc })
        );
        var newestTs = reader.SeekWrite(regionKey, ulong.MaxValue)?.CommitTs;
        cluster.Checker.Check(
            stored == new MvccGetResult(cached.Value, cached.CommitTs) && newestTs == cached.NewestTs,
            () =>
                $"the record cache has the versions {cached.CommitTs} and {cached.NewestTs} of a key, "
                + $"but the snapshot has {stored.CommitTs} and {newestTs}"
        );
        cluster.World.Coverage.Count("record cache: hits");
        return cached;
    }

    public void Cache(ReadOnlySpan<byte> regionKey, CachedRecord record) =>
        engine.Records.Add(regionKey, record, _stamp);

    public bool HasRoomInCache(ReadOnlySpan<byte> regionKey, int valueBytes) =>
        engine.Records.HasRoomFor(regionKey, valueBytes, _stamp);

    public void CacheNextCommit(ReadOnlySpan<byte> regionKey, ulong newestTs) =>
        engine.Records.Expect(regionKey, newestTs, _stamp);

    public byte[]? Get(ColumnFamily family, ReadOnlySpan<byte> regionKey) => _rows.Get(family, regionKey);

    public IRangeCursor OpenCursor(
        ColumnFamily family,
        ReadOnlySpan<byte> start,
        ReadOnlySpan<byte> end,
        bool fillCache
    ) => _rows.OpenCursor(family, start, end, fillCache);

    public IForwardCursor OpenVersionCursor(ReadOnlySpan<byte> start, ReadOnlySpan<byte> end) =>
        _rows.OpenVersionCursor(start, end);

    public RegionLocalState? ReadRegionState(ulong regionId) => _rows.ReadRegionState(regionId);

    public RaftApplyState? ReadApplyState(ulong regionId) => _rows.ReadApplyState(regionId);

    public void Dispose() { }
}

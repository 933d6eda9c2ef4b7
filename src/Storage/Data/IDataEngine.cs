using TiKvActors.Protocol;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage.Caching;
using TiKvActors.Storage.Sst;

namespace TiKvActors.Storage.Data;

/// <summary>
/// The interface of a store's data engine. <see cref="DataEngine"/> implements it on a disk. The simulation has a model
/// that loses unsynced writes. The members are documented in <see cref="DataEngine"/>.
/// </summary>
internal interface IDataEngine
{
    FailPoints FailPoints { get; }

    Staging Staging { get; }

    /// <inheritdoc cref="DataEngine.NewBatch"/>
    IDataBatch NewBatch();

    /// <inheritdoc cref="DataEngine.Write"/>
    void Write(IDataBatch batch);

    /// <inheritdoc cref="DataEngine.Sync"/>
    void Sync();

    /// <inheritdoc cref="DataEngine.NewSnapshot"/>
    IDataSnapshot NewSnapshot();

    /// <inheritdoc cref="DataEngine.ReadRegionState"/>
    RegionLocalState? ReadRegionState(ulong regionId);

    /// <inheritdoc cref="DataEngine.ReadRegionState"/>
    RaftApplyState? ReadApplyState(ulong regionId);

    /// <inheritdoc cref="DataEngine.ReadApplyingSnapshot"/>
    ApplyingSnapshot? ReadApplyingSnapshot(ulong regionId);

    /// <inheritdoc cref="DataEngine.ReadRegionStates"/>
    IReadOnlyList<RegionLocalState> ReadRegionStates();
}

/// <inheritdoc cref="DataBatch"/>
internal interface IDataBatch : IDisposable
{
    /// <inheritdoc cref="DataBatch.PutBytes"/>
    long PutBytes { get; }

    /// <inheritdoc cref="DataBatch.Put"/>
    void Put(ColumnFamily family, ReadOnlySpan<byte> regionKey, ReadOnlySpan<byte> value, NewVersion? version = null);

    void Delete(ColumnFamily family, ReadOnlySpan<byte> regionKey);

    /// <inheritdoc cref="DataBatch.DeleteRange"/>
    void DeleteRange(ColumnFamily family, ReadOnlySpan<byte> start, ReadOnlySpan<byte> end);

    void PutRegionState(RegionLocalState state);

    void PutApplyState(ulong regionId, RaftApplyState state);

    void PutApplyingSnapshot(ulong regionId, ApplyingSnapshot snapshot);

    void DeleteApplyingSnapshot(ulong regionId);

    void DeleteApplyState(ulong regionId);

    void SetSavePoint();

    /// <inheritdoc cref="DataBatch.RollbackToSavePoint"/>
    void RollbackToSavePoint();

    /// <inheritdoc cref="DataBatch.PopSavePoint"/>
    void PopSavePoint();

    void Clear();
}

internal static class DataBatchExtensions
{
    /// <summary>
    /// Deletes the rows in the region's range from all column families that hold rows of that region.
    /// </summary>
    public static void DeleteData(this IDataBatch batch, Protocol.Metapb.Region region)
    {
        foreach (var family in ColumnFamilies.Of(region.Id))
            batch.DeleteRange(family, region.StartKey.Span, region.EndKey.Span);
    }
}

/// <inheritdoc cref="DataSnapshot"/>
internal interface IDataSnapshot : IDisposable
{
    /// <inheritdoc cref="DataSnapshot.Get(ColumnFamily, ReadOnlySpan{byte})"/>
    byte[]? Get(ColumnFamily family, ReadOnlySpan<byte> regionKey);

    /// <inheritdoc cref="DataSnapshot.OpenCursor"/>
    IRangeCursor OpenCursor(
        ColumnFamily family,
        ReadOnlySpan<byte> start,
        ReadOnlySpan<byte> end,
        bool fillCache = true
    );

    /// <inheritdoc cref="DataSnapshot.OpenVersionCursor"/>
    IForwardCursor OpenVersionCursor(ReadOnlySpan<byte> start, ReadOnlySpan<byte> end);

    /// <inheritdoc cref="DataEngine.ReadRegionState"/>
    RegionLocalState? ReadRegionState(ulong regionId);

    /// <inheritdoc cref="DataEngine.ReadRegionState"/>
    RaftApplyState? ReadApplyState(ulong regionId);

    /// <summary>Returns the newest value that a transactional key has in this snapshot, if it is cached.</summary>
    CachedRecord? FindCached(ReadOnlySpan<byte> regionKey) => null;

    /// <summary>Offers the cache the newest value that a transactional key has in this snapshot.</summary>
    void Cache(ReadOnlySpan<byte> regionKey, CachedRecord record) { }

    /// <inheritdoc cref="RecordCache.HasRoomFor"/>
    bool HasRoomInCache(ReadOnlySpan<byte> regionKey, int valueBytes) => false;

    /// <inheritdoc cref="RecordCache.Expect"/>
    void CacheNextCommit(ReadOnlySpan<byte> regionKey, ulong newestTs) { }
}

/// <summary>What both a <see cref="RangeCursor"/> and a <see cref="VersionCursor"/> can do.</summary>
internal interface IForwardCursor : IDisposable
{
    /// <inheritdoc cref="EngineCursor.Valid"/>
    bool Valid { get; }

    /// <inheritdoc cref="EngineCursor.Key"/>
    ReadOnlySpan<byte> Key { get; }

    /// <inheritdoc cref="EngineCursor.Value"/>
    ReadOnlySpan<byte> Value { get; }

    /// <inheritdoc cref="EngineCursor.Seek"/>
    void Seek(ReadOnlySpan<byte> regionKey);

    void Next();
}

/// <inheritdoc cref="RangeCursor"/>
internal interface IRangeCursor : IForwardCursor
{
    void SeekToFirst();

    void SeekToLast();

    void Prev();
}

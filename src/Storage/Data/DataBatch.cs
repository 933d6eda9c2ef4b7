using System.Buffers;
using Google.Protobuf;
using RocksDbSharp;
using TiKvActors.Protocol;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage.Caching;
using TiKvActors.Storage.Engines;

namespace TiKvActors.Storage.Data;

/// <summary>
/// A batch of changes to the data engine that become visible and durable together. Keys are region keys. A later change
/// of a key replaces an earlier one. Not thread-safe.
/// </summary>
internal sealed class DataBatch(DataEngine engine) : IDataBatch
{
    private const int StackBytes = 512;

    private WriteBatch? _writes = new();

    // RocksDbSharp doesn't check whether a batch is disposed, and RocksDB would crash the process.
    internal WriteBatch Writes => _writes ?? throw new ObjectDisposedException(nameof(DataBatch));

    /// <summary>The ranges of regions' rows that the batch deletes. May include ranges that were rolled back.</summary>
    internal List<(ColumnFamily Family, ByteString Start, ByteString End)> DeletedRanges { get; } = [];

    /// <summary>What the record cache must forget or replace.</summary>
    internal ChangedRows Changes { get; } = new();

    public int Count => Writes.Count();

    /// <summary>The size of the keys and values put since the last <see cref="Clear"/>, in bytes.</summary>
    public long PutBytes { get; private set; }

    public bool IsEmpty => Count == 0;

    /// <param name="version">What the row is to the record cache. Null makes the cache forget the key.</param>
    public void Put(
        ColumnFamily family,
        ReadOnlySpan<byte> regionKey,
        ReadOnlySpan<byte> value,
        NewVersion? version = null
    )
    {
        byte[]? rented = null;
        var length = Keys.DataPrefix(family).Length + regionKey.Length;
        var key = length <= StackBytes ? stackalloc byte[StackBytes] : rented = ArrayPool<byte>.Shared.Rent(length);
        Writes.Put(WithPrefix(family, regionKey, key), value, engine.Handle(family));
        if (rented is not null)
            ArrayPool<byte>.Shared.Return(rented);
        Changes.Add(family, regionKey, version);
        PutBytes += regionKey.Length + value.Length;
    }

    public void Delete(ColumnFamily family, ReadOnlySpan<byte> regionKey)
    {
        byte[]? rented = null;
        var length = Keys.DataPrefix(family).Length + regionKey.Length;
        var key = length <= StackBytes ? stackalloc byte[StackBytes] : rented = ArrayPool<byte>.Shared.Rent(length);
        Writes.Delete(WithPrefix(family, regionKey, key), engine.Handle(family));
        if (rented is not null)
            ArrayPool<byte>.Shared.Return(rented);
        Changes.Add(family, regionKey);
    }

    /// <summary>
    /// Deletes the keys in [start, end). An empty end means no upper bound. An empty range changes nothing.
    /// </summary>
    /// <exception cref="ArgumentException">The range is inverted.</exception>
    public void DeleteRange(ColumnFamily family, ReadOnlySpan<byte> start, ReadOnlySpan<byte> end)
    {
        var from = Keys.Data(family, start);
        var to = Keys.DataRangeEnd(family, end);
        var order = from.AsSpan().SequenceCompareTo(to);
        if (order > 0)
            throw new ArgumentException(
                $"inverted range: {Protocol.Keys.KeyText.Brief(start)} is greater than "
                    + $"{Protocol.Keys.KeyText.Brief(end)}",
                nameof(end)
            );
        if (order == 0)
            return;
        Writes.DeleteRange(from, to, engine.Handle(family));
        Changes.AddRange(family, start, end);
        if (family != ColumnFamily.Meta)
            DeletedRanges.Add((family, ByteString.CopyFrom(start), ByteString.CopyFrom(end)));
    }

    public void PutRegionState(RegionLocalState state) =>
        PutLocal(ColumnFamily.Raft, Keys.RegionState(IdOf(state)), state);

    public void PutApplyState(ulong regionId, RaftApplyState state) =>
        PutLocal(ColumnFamily.Raft, Keys.ApplyState(regionId), state);

    public void PutApplyingSnapshot(ulong regionId, ApplyingSnapshot snapshot) =>
        PutLocal(ColumnFamily.Raft, Keys.ApplyingSnapshot(regionId), snapshot);

    public void DeleteApplyingSnapshot(ulong regionId) =>
        Writes.Delete(Keys.ApplyingSnapshot(regionId), engine.Handle(ColumnFamily.Raft));

    /// <summary>
    /// Also deletes the region's size scan, which has no meaning without the state's MVCC statistics.
    /// </summary>
    public void DeleteApplyState(ulong regionId)
    {
        Writes.Delete(Keys.ApplyState(regionId), engine.Handle(ColumnFamily.Raft));
        Writes.Delete(Keys.SizeScan(regionId), engine.Handle(ColumnFamily.Raft));
    }

    public void PutSizeScan(ulong regionId, SavedSizeScan sizeScan) =>
        PutLocal(ColumnFamily.Raft, Keys.SizeScan(regionId), sizeScan);

    public void SetSavePoint() => Writes.SetSavePoint();

    /// <summary>Undoes all changes since the last save point, and removes that save point.</summary>
    public void RollbackToSavePoint()
    {
        Changes.DiscardVersions();
        Writes.RollbackToSavePoint();
    }

    /// <summary>Removes the last save point, and keeps the changes since.</summary>
    public void PopSavePoint() => Writes.PopSavePoint();

    public void Clear()
    {
        Writes.Clear();
        DeletedRanges.Clear();
        Changes.Clear();
        PutBytes = 0;
    }

    public void Dispose() => Interlocked.Exchange(ref _writes, null)?.Dispose();

    internal void PutLocal(ColumnFamily family, ReadOnlySpan<byte> key, IMessage record) =>
        Writes.Put(key, record.ToByteArray(), engine.Handle(family));

    private static ReadOnlySpan<byte> WithPrefix(ColumnFamily family, ReadOnlySpan<byte> regionKey, Span<byte> buffer)
    {
        var prefix = Keys.DataPrefix(family);
        prefix.CopyTo(buffer);
        regionKey.CopyTo(buffer[prefix.Length..]);
        return buffer[..(prefix.Length + regionKey.Length)];
    }

    private static ulong IdOf(RegionLocalState state) =>
        state.Region is { Id: not 0 } region
            ? region.Id
            : throw new ArgumentException("the region state has no region id", nameof(state));
}

using System.Runtime.InteropServices;
using RocksDbSharp;

namespace TiKvActors.Storage.Data;

/// <summary>
/// The options for reading a snapshot, which unlike their base class can be disposed. Every read request needs options,
/// and leaving them to the finalizer would cost about a microsecond each.
/// </summary>
internal sealed unsafe class SnapshotReadOptions : ReadOptions, IDisposable
{
    /// <summary>
    /// RocksDB's <c>kBlockCacheTier</c>: a read fails if it needs more than the write buffers and the block cache.
    /// </summary>
    private const int BlockCacheTier = 1;

    /// <summary>
    /// The number of deleted rows that a cursor may skip in one step, on threads that must not block.
    /// </summary>
    private const ulong MaxSkipped = 1000;

    // RocksDB doesn't copy the bounds, and only the finalizer of the base class would free the copies that it makes.
    private byte* _bounds;

    /// <param name="onlyMemory">Makes a read fail if it would need the disk, or take long.</param>
    public SnapshotReadOptions(Snapshot snapshot, bool onlyMemory, bool fillCache)
    {
        SetSnapshot(snapshot).SetFillCache(fillCache);
        // Otherwise an iterator in the write CF would be in prefix mode, and skip rows.
        SetTotalOrderSeek(true);
        if (!onlyMemory)
            return;
        SetReadTier(BlockCacheTier);
        Native.Instance.rocksdb_readoptions_set_max_skippable_internal_keys(Handle, MaxSkipped);
    }

    /// <summary>Limits an iterator to the keys in [start, end). Call it only once.</summary>
    public void SetBounds(ReadOnlySpan<byte> start, ReadOnlySpan<byte> end)
    {
        _bounds = (byte*)NativeMemory.Alloc((nuint)(start.Length + end.Length));
        start.CopyTo(new Span<byte>(_bounds, start.Length));
        end.CopyTo(new Span<byte>(_bounds + start.Length, end.Length));
        SetIterateLowerBound(_bounds, (ulong)start.Length);
        SetIterateUpperBound(_bounds + start.Length, (ulong)end.Length);
    }

    /// <summary>Frees the options. Dispose the iterator that reads them first.</summary>
    public void Dispose()
    {
        if (Handle == 0)
            return;
        Native.Instance.rocksdb_readoptions_destroy(Handle);
        Handle = 0;
        NativeMemory.Free(_bounds);
        GC.SuppressFinalize(this);
    }
}

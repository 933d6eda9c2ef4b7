using RocksDbSharp;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Storage.Engines;

/// <summary>The cache for blocks read from SST files, shared by both engines of a store.</summary>
internal sealed class SharedBlockCache(long capacityBytes)
{
    private readonly Lock _gate = new();
    private long _lentBytes;
    private volatile bool _isReleased;

    public long CapacityBytes { get; } = capacityBytes;

    public long UsedBytes => (long)Cache.GetUsage();

    internal Cache Cache { get; } = Create(capacityBytes);

    /// <summary>Leaves a part of the capacity to the record cache. Evicts blocks in the background.</summary>
    public void Lend(long bytes)
    {
        if (Interlocked.Exchange(ref _lentBytes, bytes) != bytes)
            ThreadPool.UnsafeQueueUserWorkItem(static cache => cache.Resize(), this, preferLocal: false);
    }

    /// <summary>
    /// Frees all blocks that are not in use, and caches no new ones. Otherwise only a finalizer frees them.
    /// </summary>
    public void Release()
    {
        _isReleased = true;
        Resize();
    }

    private void Resize()
    {
        lock (_gate)
            Cache.SetCapacity(_isReleased ? 0 : (ulong)Math.Max(CapacityBytes - Volatile.Read(ref _lentBytes), 0));
        // Otherwise other threads would fill the record cache, or the next block cache, with new memory.
        NativeHeap.Trim();
    }

    private static Cache Create(long capacityBytes)
    {
        // Each engine needs a cache, so this is the first use of RocksDB.
        RocksDbLibrary.Load();
        return Cache.CreateLru((ulong)capacityBytes);
    }
}

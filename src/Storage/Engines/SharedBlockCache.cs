using System.Runtime.InteropServices;
using RocksDbSharp;

namespace TiKvActors.Storage.Engines;

/// <summary>The cache for blocks read from SST files, shared by both engines of a store.</summary>
internal sealed partial class SharedBlockCache(long capacityBytes)
{
    public long CapacityBytes { get; } = capacityBytes;

    public long UsedBytes => (long)Cache.GetUsage();

    internal Cache Cache { get; } = Create(capacityBytes);

    /// <summary>
    /// Frees all blocks that are not in use, and caches no new ones. Otherwise only a finalizer frees them.
    /// </summary>
    public void Release()
    {
        Cache.SetCapacity(0);
        // glibc keeps freed memory for the threads that have allocated it. Other threads would fill the next cache with
        // new memory.
        if (
            OperatingSystem.IsLinux()
            && NativeLibrary.TryGetExport(NativeLibrary.GetMainProgramHandle(), "malloc_trim", out _)
        )
            _ = ReturnFreeMemory(0);
    }

    private static Cache Create(long capacityBytes)
    {
        // Each engine needs a cache, so this is the first use of RocksDB.
        RocksDbLibrary.Load();
        return Cache.CreateLru((ulong)capacityBytes);
    }

    [LibraryImport("libc", EntryPoint = "malloc_trim")]
    private static partial int ReturnFreeMemory(nuint keptBytes);
}

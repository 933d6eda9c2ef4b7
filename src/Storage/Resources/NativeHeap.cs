using System.Diagnostics;
using System.Runtime.InteropServices;

namespace TiKvActors.Storage.Resources;

/// <summary>
/// Returns free memory of glibc's allocator to the system. It keeps a heap for each group of threads, and each of those
/// stays as large as it once was: together about three times what RocksDB and the JIT compiler use. Thread-safe.
/// </summary>
internal static partial class NativeHeap
{
    /// <summary>The pause after a trim is this many times as long as the trim, during which allocations wait.</summary>
    private const int PausesPerTrim = 100;

    private static readonly bool _canTrim =
        OperatingSystem.IsLinux()
        && NativeLibrary.TryGetExport(NativeLibrary.GetMainProgramHandle(), "malloc_trim", out _);

    private static long _nextTrim;

    /// <summary>Blocks for some milliseconds for each GiB.</summary>
    public static void Trim()
    {
        if (!_canTrim)
            return;
        var began = Stopwatch.GetTimestamp();
        _ = ReturnFreeMemory(0);
        var ended = Stopwatch.GetTimestamp();
        Volatile.Write(ref _nextTrim, ended + (PausesPerTrim * (ended - began)));
    }

    /// <summary>Trims in the background if the process uses over half of a budget, unless it just has.</summary>
    public static void TrimIfNeeded(ResourceBudget budget)
    {
        if (Stopwatch.GetTimestamp() < Volatile.Read(ref _nextTrim) || Environment.WorkingSet < budget.MemoryBytes / 2)
            return;
        // No second trim begins before this one has ended.
        Volatile.Write(ref _nextTrim, long.MaxValue);
        ThreadPool.UnsafeQueueUserWorkItem(static _ => Trim(), state: null);
    }

    [LibraryImport("libc", EntryPoint = "malloc_trim")]
    private static partial int ReturnFreeMemory(nuint keptBytes);
}

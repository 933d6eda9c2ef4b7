namespace TiKvActors.Protocol.Common;

/// <summary>
/// Compensates for blocked threads of .NET's thread pool. Sockets and timers need the pool, and on its own it adds only
/// a few threads per second. Thread-safe.
/// </summary>
internal static class ThreadPoolCompensation
{
    /// <summary>The most threads by which the pool's minimum is raised. Each reserves a stack.</summary>
    private const int MaxAdded = 2048;

    /// <summary>The number of waiting work items from which <see cref="Starvation"/> reports the pool.</summary>
    private const int LongQueue = 32;

    private static readonly Lock _gate = new();
    private static int _added;

    /// <summary>The number of the pool's threads that run or block in a work item.</summary>
    public static int Busy
    {
        get
        {
            ThreadPool.GetMaxThreads(out var max, out _);
            ThreadPool.GetAvailableThreads(out var available, out _);
            return max - available;
        }
    }

    /// <summary>The number of threads up to which the pool starts new ones immediately.</summary>
    public static int Minimum
    {
        get
        {
            ThreadPool.GetMinThreads(out var min, out _);
            return min;
        }
    }

    /// <summary>Describes the pool if work piles up in it; otherwise null.</summary>
    public static string? Starvation
    {
        get
        {
            var waiting = ThreadPool.PendingWorkItemCount;
            var busy = Busy;
            return waiting >= LongQueue && busy > Minimum
                ? $"this process's thread pool is starved: {busy} threads are busy, and {waiting} work items wait"
                : null;
        }
    }

    /// <summary>Raises the pool's minimum, within the maximum that the application has set.</summary>
    /// <returns>By how much it was raised. Pass that to <see cref="Remove"/> later.</returns>
    public static int Add(int count)
    {
        lock (_gate)
        {
            ThreadPool.GetMinThreads(out var min, out var forIo);
            ThreadPool.GetMaxThreads(out var max, out _);
            var added = Math.Min(count, Math.Min(max - min, MaxAdded - _added));
            if (added <= 0 || !ThreadPool.SetMinThreads(min + added, forIo))
                return 0;
            _added += added;
            return added;
        }
    }

    public static void Remove(int count)
    {
        if (count == 0)
            return;
        lock (_gate)
        {
            ThreadPool.GetMinThreads(out var min, out var forIo);
            // The application may have lowered the minimum meanwhile.
            ThreadPool.SetMinThreads(Math.Max(min - count, Math.Min(min, Environment.ProcessorCount)), forIo);
            _added -= count;
        }
    }
}

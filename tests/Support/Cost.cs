using TiKvActors.Benchmarks.PdSimulation;

namespace TiKvActors.Support;

/// <summary>
/// The CPU time and the allocations of some work on the calling thread. Other load on the machine hardly changes them.
/// </summary>
internal readonly record struct Cost(TimeSpan CpuTime, long AllocatedBytes)
{
    /// <summary>Allows for caches, logarithmic factors and buffers that double.</summary>
    private const int Tolerance = 4;

    private const int Samples = 4;
    private const int NegligibleBytes = 64 << 10;

    private static readonly TimeSpan _negligibleTime = TimeSpan.FromMilliseconds(2);

    public static Cost Of(Action work)
    {
        var allocated = GC.GetAllocatedBytesForCurrentThread();
        var began = ThreadTime.Now();
        work();
        return new Cost(ThreadTime.Now() - began, GC.GetAllocatedBytesForCurrentThread() - allocated);
    }

    /// <summary>
    /// Checks that the cost of some work grows about linearly with its size. The sizes should differ by a factor of 32
    /// or more, and quadratic work should take well over 2 ms at the large one.
    /// </summary>
    /// <param name="prepare">Builds an input of a size, and returns the work, which is run once and measured.</param>
    /// <returns>Both costs if the growth is faster than linear; otherwise null.</returns>
    public static string? CheckLinear(Func<int, Action> prepare, int smallSize, int largeSize)
    {
        // The first run pays for the JIT compiler and for static tables.
        prepare(smallSize)();
        var small = Min(Of(prepare(smallSize)), Of(prepare(smallSize)));
        var factor = (double)Tolerance * largeSize / smallSize;
        var limit = new Cost(
            small.CpuTime * factor + _negligibleTime,
            (long)(small.AllocatedBytes * factor) + NegligibleBytes
        );

        // Garbage collections and page faults only add to a cost, so the lowest sample is the most accurate.
        var large = Of(prepare(largeSize));
        for (var i = 1; i < Samples && large.Exceeds(limit); i++)
            large = Min(large, Of(prepare(largeSize)));
        return large.Exceeds(limit) ? $"size {smallSize} costs {small}, but size {largeSize} costs {large}" : null;
    }

    public override string ToString() => $"{CpuTime.TotalMilliseconds:F3} ms and {AllocatedBytes} bytes";

    private static Cost Min(Cost a, Cost b) =>
        new(a.CpuTime < b.CpuTime ? a.CpuTime : b.CpuTime, Math.Min(a.AllocatedBytes, b.AllocatedBytes));

    private bool Exceeds(Cost limit) => CpuTime > limit.CpuTime || AllocatedBytes > limit.AllocatedBytes;
}

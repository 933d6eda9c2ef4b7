using System.Numerics;

namespace TiKvActors.Regions.Monitoring;

/// <summary>
/// A latency histogram that resets when it is read. Each bucket's width is at most a sixteenth of its value.
/// Thread-safe.
/// </summary>
internal sealed class RecentLatencies
{
    private const int StepBits = 4;
    private const int Steps = 1 << StepBits;

    private readonly long[] _counts = new long[BucketOf(uint.MaxValue) + 1];

    public void Add(double seconds) =>
        Interlocked.Increment(ref _counts[BucketOf((uint)Math.Clamp(seconds * 1e6, 1, uint.MaxValue))]);

    /// <summary>
    /// Resets the histogram, and returns its count and its 99th percentile, rounded up. Both are 0 if it is empty.
    /// </summary>
    public (ulong Count, uint P99Micros) Take()
    {
        Span<long> counts = stackalloc long[_counts.Length];
        var total = 0L;
        for (var i = 0; i < counts.Length; i++)
            total += counts[i] = Volatile.Read(ref _counts[i]) == 0 ? 0 : Interlocked.Exchange(ref _counts[i], 0);
        var slower = 0L;
        for (var i = counts.Length - 1; i >= 0; i--)
        {
            slower += counts[i];
            if (slower > total / 100)
                return ((ulong)total, HighestIn(i));
        }

        return default;
    }

    private static int BucketOf(uint micros)
    {
        var shift = Math.Max(0, BitOperations.Log2(micros) - StepBits);
        return (shift * Steps) + (int)(micros >> shift);
    }

    private static uint HighestIn(int bucket)
    {
        var shift = Math.Max(0, (bucket / Steps) - 1);
        return (uint)(((long)(bucket - (shift * Steps) + 1) << shift) - 1);
    }
}

using System.Numerics;

namespace TiKvActors.Regions.Monitoring;

/// <summary>
/// Counts durations until they are taken, in buckets that are at most a sixteenth of their values wide. Thread-safe.
/// </summary>
internal sealed class RecentLatencies
{
    private const int StepBits = 4;
    private const int Steps = 1 << StepBits;

    private readonly long[] _counts = new long[BucketOf(uint.MaxValue) + 1];

    public void Add(double seconds) =>
        Interlocked.Increment(ref _counts[BucketOf((uint)Math.Clamp(seconds * 1e6, 1, uint.MaxValue))]);

    /// <summary>
    /// Removes the durations, and returns their number and their 99th percentile, rounded up. Both are 0 without any.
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

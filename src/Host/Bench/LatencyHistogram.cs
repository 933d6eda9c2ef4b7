using HdrHistogram;

namespace TiKvActors.Host.Bench;

/// <summary>
/// An HdrHistogram of latencies with three significant digits. Longer ones than a day count as a day. Thread-safe.
/// </summary>
internal sealed class LatencyHistogram
{
    private readonly LongConcurrentHistogram _ticks = new(1, TimeSpan.TicksPerDay, 3);

    public long Count => _ticks.TotalCount;

    public void Record(TimeSpan latency) => _ticks.RecordValue(Math.Clamp(latency.Ticks, 0, TimeSpan.TicksPerDay));

    /// <summary>
    /// Returns the latency that a share (0 to 1) of the recorded ones does not exceed, or zero if nothing was recorded.
    /// Call it only after the last <see cref="Record"/>.
    /// </summary>
    public TimeSpan Percentile(double share) =>
        TimeSpan.FromTicks(Count == 0 ? 0 : _ticks.GetValueAtPercentile(100 * share));

    /// <summary>
    /// Writes all percentiles in milliseconds, in the format that HdrHistogram's plotters read (.hgrm).
    /// </summary>
    public void WritePercentiles(TextWriter writer) =>
        _ticks.OutputPercentileDistribution(writer, outputValueUnitScalingRatio: TimeSpan.TicksPerMillisecond);
}

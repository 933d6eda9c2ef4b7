using TiKvActors.Protocol;

namespace TiKvActors.Cluster.History;

/// <summary>The samples of a node's last hour. Thread-safe.</summary>
internal sealed class NodeMetricHistory
{
    public const int IntervalMillis = 2000;

    private const int KeptMillis = 3_600_000;

    /// <summary>How early a timer may fire, by the wall clock.</summary>
    private const int ToleranceMillis = 100;

    private readonly Lock _gate = new();
    private readonly Queue<NodeSample> _samples = new();
    private long _lastEnd;

    /// <summary>
    /// Returns the end of a sample that is taken now: the last multiple of the interval. So all nodes use the same
    /// ends.
    /// </summary>
    public static long EndAt(long nowMillis) => (nowMillis + ToleranceMillis) / IntervalMillis * IntervalMillis;

    public static TimeSpan UntilNext(long nowMillis) =>
        TimeSpan.FromMilliseconds(EndAt(nowMillis) + IntervalMillis - nowMillis);

    /// <summary>Keeps a sample, which the caller must not change afterwards.</summary>
    public void Add(NodeSample sample)
    {
        lock (_gate)
        {
            if (sample.EndMillis < _lastEnd)
                ForgetAfter(sample.EndMillis);
            while (
                _samples.TryPeek(out var oldest)
                && (_samples.Count >= KeptMillis / IntervalMillis || oldest.EndMillis <= sample.EndMillis - KeptMillis)
            )
            {
                _samples.Dequeue();
            }

            _samples.Enqueue(sample);
            _lastEnd = sample.EndMillis;
        }
    }

    /// <summary>
    /// Returns copies of the samples, oldest first, merged into steps. The first and the last one may cover only part
    /// of their step.
    /// </summary>
    /// <param name="historySeconds">How far to go back from the newest sample.</param>
    /// <param name="stepSeconds">Rounded up to a multiple of the interval, and limited to an hour.</param>
    public IReadOnlyList<NodeSample> Read(uint historySeconds, uint stepSeconds)
    {
        var step = RoundUp(Math.Clamp(stepSeconds * 1000L, IntervalMillis, KeptMillis), IntervalMillis);
        var merged = new List<NodeSample>();
        lock (_gate)
        {
            var from = _lastEnd - (historySeconds * 1000L);
            foreach (var sample in _samples.Where(s => s.EndMillis > from))
            {
                var end = RoundUp(sample.EndMillis, step);
                if (merged.Count == 0 || merged[^1].EndMillis != end)
                    merged.Add(new NodeSample { EndMillis = end });
                Merge(merged[^1], sample);
            }
        }

        return merged;
    }

    /// <summary>Keeps the samples in order after the clock moved backwards.</summary>
    private void ForgetAfter(long endMillis)
    {
        var kept = _samples.Where(s => s.EndMillis <= endMillis).ToList();
        _samples.Clear();
        kept.ForEach(_samples.Enqueue);
    }

    private static void Merge(NodeSample sum, NodeSample next)
    {
        sum.Millis += next.Millis;
        sum.Reads += next.Reads;
        sum.Writes += next.Writes;
        sum.Errors += next.Errors;
        sum.CpuMicros += next.CpuMicros;
        sum.ReadP99Micros = Math.Max(sum.ReadP99Micros, next.ReadP99Micros);
        sum.WriteP99Micros = Math.Max(sum.WriteP99Micros, next.WriteP99Micros);
        sum.LockWaitMicros += next.LockWaitMicros;
        sum.CoprocessorRequests += next.CoprocessorRequests;
        sum.CoprocessorKeys += next.CoprocessorKeys;
        sum.CoprocessorP99Micros = Math.Max(sum.CoprocessorP99Micros, next.CoprocessorP99Micros);
        sum.UsedBytes = next.UsedBytes;
        sum.AvailableBytes = next.AvailableBytes;
        sum.Leaders = next.Leaders;
        sum.MemoryBytes = next.MemoryBytes;
    }

    private static long RoundUp(long value, long unit) => (value + unit - 1) / unit * unit;
}

using System.Collections.Concurrent;

namespace TiKvActors.Host.Bench;

/// <summary>
/// Collects the results of a workload while it runs: latencies of successful operations, and errors by kind (warm-up
/// included). Thread-safe.
/// </summary>
/// <param name="kinds">The kinds of operations in a mixed workload; empty for other workloads.</param>
internal sealed class WorkloadResult(LoadOptions options, IEnumerable<string> kinds)
{
    private readonly ConcurrentDictionary<string, long> _errors = new(StringComparer.Ordinal);
    private long _done;

    public LoadOptions Options { get; } = options;

    public LatencyHistogram Latencies { get; } = new();

    public IReadOnlyDictionary<string, LatencyHistogram> LatenciesByKind { get; } =
        kinds.ToDictionary(k => k, _ => new LatencyHistogram());

    /// <summary>The operations of an open loop that were due, and still waited for a free client at the end.</summary>
    public long Unsent { get; internal set; }

    public IEnumerable<KeyValuePair<string, long>> Errors => _errors.OrderBy(e => e.Key, StringComparer.Ordinal);

    /// <summary>The number of operations whose outcome is unknown.</summary>
    public long Undetermined =>
        _errors.GetValueOrDefault(nameof(Client.UndeterminedException))
        + _errors.GetValueOrDefault(nameof(Client.CommitUndeterminedException));

    /// <summary>
    /// The number of successful operations, warm-up included. The CPU time of <see cref="Generator"/> and of the
    /// servers was spent on these.
    /// </summary>
    public long Done => Volatile.Read(ref _done);

    /// <summary>The check of a workload that increments values; null for other workloads.</summary>
    public LostUpdateCheck? Increments { get; set; }

    /// <summary>
    /// What the load generator itself used, warm-up included. If that is much, the generator may limit the throughput.
    /// </summary>
    public GeneratorResourceUsage Generator { get; internal set; } = new(TimeSpan.Zero, TimeSpan.Zero);

    /// <summary>The throughput: operations a second, each counted <see cref="LoadOptions.Batch"/> times.</summary>
    public double PerSecond => Latencies.Count * Options.Batch / Measured.TotalSeconds;

    /// <summary>The time from the end of the warm-up to the response of the last operation.</summary>
    public TimeSpan Measured { get; internal set; } = options.Duration;

    internal void Record(string kind, TimeSpan latency)
    {
        Latencies.Record(latency);
        LatenciesByKind.GetValueOrDefault(kind)?.Record(latency);
    }

    internal void AddDone() => Interlocked.Increment(ref _done);

    internal void AddError(string kind) => _errors.AddOrUpdate(kind, 1, (_, count) => count + 1);
}

/// <summary>
/// The result of a workload that increments values. Their sum must have grown by the number of acknowledged increments.
/// </summary>
/// <param name="Undetermined">Increments that may have taken effect or not.</param>
internal sealed record LostUpdateCheck(long Acknowledged, long Found, long Undetermined)
{
    public bool IsRight => Found >= Acknowledged && Found <= Acknowledged + Undetermined;
}

/// <param name="Pauses">Time in which garbage collection stopped the process.</param>
internal sealed record GeneratorResourceUsage(TimeSpan Cpu, TimeSpan Pauses)
{
    /// <summary>Returns what this process has used since its start.</summary>
    public static GeneratorResourceUsage Read() => new(Environment.CpuUsage.TotalTime, GC.GetTotalPauseDuration());

    public GeneratorResourceUsage Since(GeneratorResourceUsage earlier) =>
        new(Cpu - earlier.Cpu, Pauses - earlier.Pauses);
}

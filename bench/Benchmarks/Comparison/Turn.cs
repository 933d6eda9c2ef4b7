using System.Text.Json;
using TiKvActors.Host.Bench;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Benchmarks.Comparison;

/// <summary>What one cluster did in one turn.</summary>
/// <param name="Cpu">The CPU time for one operation.</param>
internal sealed record Turn(double PerSecond, TimeSpan P99, TimeSpan Cpu)
{
    /// <summary>The busiest server's CPU time for one operation, which limits the rate on separate machines.</summary>
    public TimeSpan BusiestCpu { get; private init; }

    /// <param name="readCpu">Returns the total CPU time of the processes that are measured.</param>
    /// <param name="readServers">Returns the total CPU time of each server.</param>
    /// <exception cref="CommandException">An operation failed.</exception>
    public static async Task<Turn> MeasureAsync(
        LoadOptions load,
        LoadGenerator.Operation operation,
        Func<TimeSpan> readCpu,
        Func<TimeSpan[]>? readServers,
        CancellationToken cancellation
    )
    {
        var serversBefore = readServers?.Invoke() ?? [];
        var before = readCpu();
        var result = await LoadGenerator.RunAsync(load, LoadGenerator.Only(operation), null, cancellation);
        if (result.Errors.Any())
        {
            var errors = string.Join(", ", result.Errors.Select(error => $"{error.Value} with {error.Key}"));
            throw new CommandException(ExitCode.Failed, $"{load.Workload}: operations failed: {errors}");
        }

        var servers = serversBefore.Zip(readServers?.Invoke() ?? [], (earlier, later) => later - earlier);
        return new Turn(result.PerSecond, result.Latencies.Percentile(0.99), (readCpu() - before) / result.Done)
        {
            BusiestCpu = servers.DefaultIfEmpty().Max() / result.Done,
        };
    }

    /// <summary>Returns the median of each figure.</summary>
    public static Turn MedianOf(IReadOnlyList<Turn> turns) =>
        new(
            Median.Of(turns.Select(t => t.PerSecond)),
            Median.Of(turns.Select(t => t.P99)),
            Median.Of(turns.Select(t => t.Cpu))
        )
        {
            BusiestCpu = Median.Of(turns.Select(t => t.BusiestCpu)),
        };

    /// <summary>Writes the figures as a property. Omits the CPU time if it was not measured.</summary>
    public void Write(Utf8JsonWriter json, string name)
    {
        json.WriteStartObject(name);
        json.WriteNumber("perSecond", Math.Round(PerSecond, 1));
        json.WriteNumber("p99Ms", Math.Round(P99.TotalMilliseconds, 3));
        if (Cpu > TimeSpan.Zero)
            json.WriteNumber("cpuMicroseconds", Math.Round(Cpu.TotalMicroseconds, 1));
        if (BusiestCpu > TimeSpan.Zero)
            json.WriteNumber("busiestServerMicroseconds", Math.Round(BusiestCpu.TotalMicroseconds, 1));
        json.WriteEndObject();
    }
}

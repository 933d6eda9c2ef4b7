using System.Globalization;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Bench;

/// <summary>Prints the results of a workload.</summary>
internal static class BenchReport
{
    private static readonly (string Name, double Share)[] _percentiles =
    [
        ("p50", 0.5),
        ("p90", 0.9),
        ("p99", 0.99),
        ("p99.9", 0.999),
        ("max", 1),
    ];

    public static void Print(Output output, WorkloadResult result, ServerResourceUsage? cost)
    {
        if (output.Json)
            PrintJson(output, result, cost);
        else
            PrintText(output, result, cost);
    }

    private static void PrintText(Output output, WorkloadResult result, ServerResourceUsage? cost)
    {
        var options = result.Options;
        var measured = options.Duration.TotalSeconds;
        var before = options.Warmup.TotalSeconds;
        output.Line(
            Text($"{options.Workload}: {options.Clients} clients, ")
                + (options.Rate is { } rate ? Text($"{rate:N0} operations due per second, ") : "")
                + (
                    options.Keys == 0
                        ? ""
                        : Text(
                            $"{options.Keys} keys{(options.IsZipfian ? " (Zipfian)" : "")}, values of {options.ValueBytes} bytes, "
                        )
                )
                + (options.Batch == 1 ? "" : Text($"{options.Batch} items per operation, "))
                + Text($"{measured:0} s after {before:0} s of warm-up")
        );
        output.Line(Text($"throughput   {result.PerSecond:N0} /s ({result.Latencies.Count:N0} operations)"));
        if (result.Unsent > 0)
            output.Line(
                Text(
                    $"behind       {result.Unsent:N0} operations were due but not sent: lower --rate, or raise --clients"
                )
            );
        output.Line("latency      " + Describe(result.Latencies));
        foreach (var (kind, latencies) in result.LatenciesByKind.Where(k => k.Value.Count > 0))
            output.Line(Text($"  {kind, -11}{Describe(latencies)}  ({latencies.Count:N0} operations)"));
        var errors = string.Join("  ", result.Errors.Select(e => Text($"{e.Key} {e.Value}")));
        output.Line("errors       " + (errors.Length == 0 ? "none" : errors));
        if (result.Increments is { } increments)
            output.Line(
                Text(
                    $"increments   {increments.Acknowledged:N0} acknowledged, {increments.Found:N0} found in the values"
                ) + (increments.IsRight ? "" : ": WRONG")
            );
        var cpu = result.Generator.Cpu.TotalSeconds;
        var pauses = result.Generator.Pauses.TotalSeconds;
        output.Line(Text($"generator    CPU {cpu:0.0} s, {pauses:0.0} s paused for garbage collection"));
        if (cost == null)
        {
            output.Line("servers      unknown, because a store stopped or started during the measurement");
            return;
        }

        output.Line(
            Text($"servers      CPU {cost.Cpu.TotalSeconds:0.0} s, memory {cost.MemoryBytes / 1048576.0:N0} MiB")
        );
        if (result.Done > 0)
            output.Line(CpuPerOperation(result, cost));
        output.Line(
            Text($"journals     {cost.AcknowledgedWrites:N0} writes acknowledged, ")
                + Text(
                    $"{cost.JournalEvents:N0} events in {cost.JournalBatches:N0} batches, {cost.JournalSyncs:N0} syncs"
                )
        );
    }

    private static string CpuPerOperation(WorkloadResult result, ServerResourceUsage cost)
    {
        var done = (double)result.Done * result.Options.Batch;
        var generator = result.Generator.Cpu.TotalMicroseconds / done;
        var servers = cost.Cpu.TotalMicroseconds / done;
        return Text($"CPU per item {generator:0.00} us in the generator, {servers:0.00} us in the servers: ")
            + Text($"one core does {1e6 / (generator + servers):N0} /s");
    }

    private static void PrintJson(Output output, WorkloadResult result, ServerResourceUsage? cost) =>
        output.JsonObject(json =>
        {
            var options = result.Options;
            json.WriteString("workload", options.Workload);
            json.WriteNumber("clients", options.Clients);
            json.WriteNumber("keys", options.Keys);
            json.WriteBoolean("zipf", options.IsZipfian);
            json.WriteNumber("valueBytes", options.ValueBytes);
            json.WriteNumber("batch", options.Batch);
            json.WriteNumber("seconds", options.Duration.TotalSeconds);
            json.WriteNumber("operations", result.Latencies.Count);
            json.WriteNumber("perSecond", Math.Round(result.PerSecond, 1));
            if (options.Rate is { } rate)
            {
                json.WriteNumber("rate", rate);
                json.WriteNumber("unsent", result.Unsent);
            }

            WriteLatencies(json, result.Latencies);
            json.WriteStartObject("kinds");
            foreach (var (kind, latencies) in result.LatenciesByKind)
            {
                json.WriteStartObject(kind);
                json.WriteNumber("operations", latencies.Count);
                WriteLatencies(json, latencies);
                json.WriteEndObject();
            }

            json.WriteEndObject();
            json.WriteStartObject("errors");
            foreach (var (kind, count) in result.Errors)
                json.WriteNumber(kind, count);
            json.WriteEndObject();
            if (result.Increments is { } increments)
            {
                json.WriteStartObject("increments");
                json.WriteNumber("acknowledged", increments.Acknowledged);
                json.WriteNumber("found", increments.Found);
                json.WriteNumber("undetermined", increments.Undetermined);
                json.WriteEndObject();
            }

            json.WriteNumber("operationsWithWarmup", result.Done);
            json.WriteStartObject("generator");
            json.WriteNumber("cpuSeconds", Math.Round(result.Generator.Cpu.TotalSeconds, 3));
            json.WriteNumber("pauseSeconds", Math.Round(result.Generator.Pauses.TotalSeconds, 3));
            json.WriteEndObject();
            if (cost != null)
                WriteCost(json, cost);
        });

    private static void WriteCost(System.Text.Json.Utf8JsonWriter json, ServerResourceUsage cost)
    {
        json.WriteStartObject("servers");
        json.WriteNumber("cpuSeconds", Math.Round(cost.Cpu.TotalSeconds, 3));
        json.WriteNumber("memoryBytes", cost.MemoryBytes);
        json.WriteNumber("acknowledgedWrites", cost.AcknowledgedWrites);
        json.WriteNumber("journalEvents", cost.JournalEvents);
        json.WriteNumber("journalBatches", cost.JournalBatches);
        json.WriteNumber("journalSyncs", cost.JournalSyncs);
        json.WriteEndObject();
    }

    private static void WriteLatencies(System.Text.Json.Utf8JsonWriter json, LatencyHistogram latencies)
    {
        json.WriteStartObject("latencyMs");
        foreach (var (name, share) in _percentiles)
            json.WriteNumber(name, Math.Round(latencies.Percentile(share).TotalMilliseconds, 3));
        json.WriteEndObject();
    }

    private static string Describe(LatencyHistogram latencies) =>
        string.Join(
            "  ",
            _percentiles.Select(p => Text($"{p.Name} {latencies.Percentile(p.Share).TotalMilliseconds:0.00} ms"))
        );

    private static string Text(FormattableString text) => text.ToString(CultureInfo.InvariantCulture);
}

using System.CommandLine;
using System.Globalization;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Benchmarks.Clusters;

/// <summary>The command <c>tkv measure regions</c>, which measures a cluster with many regions.</summary>
internal static class ManyRegionsCommand
{
    public static Command Create()
    {
        var regions = NumberOptions.Option(
            "--regions",
            "Number of regions, each with a replica on every store",
            10_000,
            2,
            100_000
        );
        var idle = NumberOptions.Option(
            "--idle",
            "Seconds without requests in which the CPU time of an idle cluster is measured",
            30,
            1,
            3600
        );
        var json = new Option<bool>("--json") { Description = "Print the result as one JSON document" };
        var command = new Command(
            "regions",
            """
            Measure how a cluster copes with many regions

            Starts three stores in a temporary directory, and splits the key space. Then it restarts all stores, restarts one store after
            the other, and kills one. After each step it reads a key of every region, and shows the time that this took, and the
            stores' CPU time and memory.

            Example: ./tkv measure regions --regions 10000
            """
        )
        {
            regions,
            idle,
            json,
        };
        command.SetAction(
            async (parsed, cancellation) =>
            {
                var output = new Output(
                    parsed.InvocationConfiguration.Output,
                    parsed.InvocationConfiguration.Error,
                    parsed.GetValue(json)
                );
                var steps = new List<RegionsStep>();
                await new ManyRegionsRun(parsed.GetValue(regions), TimeSpan.FromSeconds(parsed.GetValue(idle)), step =>
                {
                    steps.Add(step);
                    output.Message(
                        string.Create(CultureInfo.InvariantCulture, $"{step.Name}: {step.Time.TotalSeconds:0.0} s")
                    );
                    output.Flush();
                }).RunAsync(cancellation);
                if (output.Json)
                    PrintJson(output, steps);
                else
                    output.Table(
                        ["step", "seconds", "CPU seconds", "memory MB"],
                        steps.Select(s =>
                            new[]
                            {
                                s.Name,
                                Text(s.Time.TotalSeconds),
                                Text(s.Cpu.TotalSeconds),
                                Text(s.MemoryBytes / 1e6),
                            }
                        )
                    );
                output.Flush();
                return ExitCode.Done;
            }
        );
        return command;
    }

    private static void PrintJson(Output output, IEnumerable<RegionsStep> steps) =>
        output.JsonLine(json =>
        {
            json.WriteStartObject();
            json.WriteStartArray("steps");
            foreach (var step in steps)
            {
                json.WriteStartObject();
                json.WriteString("step", step.Name);
                json.WriteNumber("seconds", Math.Round(step.Time.TotalSeconds, 1));
                json.WriteNumber("cpuSeconds", Math.Round(step.Cpu.TotalSeconds, 1));
                json.WriteNumber("memoryBytes", step.MemoryBytes);
                json.WriteEndObject();
            }

            json.WriteEndArray();
            json.WriteEndObject();
        });

    private static string Text(double number) => number.ToString("N1", CultureInfo.InvariantCulture);
}

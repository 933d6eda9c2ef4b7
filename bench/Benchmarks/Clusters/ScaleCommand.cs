using System.CommandLine;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Benchmarks.Clusters;

/// <summary>The command <c>tkv measure scale</c>, which shows how costs grow with the amount of data.</summary>
internal static class ScaleCommand
{
    public static Command Create()
    {
        var megabytes = NumberOptions.Option(
            "--megabytes",
            "Size of the data, which each store has",
            1000,
            1,
            2_000_000
        );
        var valueSize = NumberOptions.Option("--value-size", "Bytes in a value", 1000, 4, 100_000);
        var settings = new Option<string[]>("--set")
        {
            Description = "A setting for all nodes; may be repeated",
            HelpName = "KEY=VALUE",
        };
        var onlyCluster = new Option<bool>("--only-cluster")
        {
            Description = "Leave out the single node, the backup and the restore",
        };
        var command = new Command(
            "scale",
            """
            Measure what a byte and a request cost with a given amount of data

            First writes the data to one node by transactions, to show the bytes that reach the disk for each byte.
            Then starts three nodes with 1.5 GiB each in a temporary directory, which needs six times the size of the data. It loads,
            overwrites and reads them. Beside a writer, it restarts a node, replaces one, and grows to five. It also backs up, and
            restores into a new cluster. It fails if a row is wrong, or if replicas differ. Another process measures gets and
            timestamps beside each step.

            Example: ./tkv measure scale --megabytes 8000
            """
        )
        {
            megabytes,
            valueSize,
            settings,
            onlyCluster,
        };
        command.SetAction(
            async (parsed, cancellation) =>
            {
                var messages = TextWriter.Synchronized(parsed.InvocationConfiguration.Error);
                var output = new Output(parsed.InvocationConfiguration.Output, messages, json: false);
                var steps = new List<ScaleStep>();
                await new ScaleRun(
                    parsed.GetValue(megabytes),
                    parsed.GetValue(valueSize),
                    parsed.GetValue(settings) ?? [],
                    Add,
                    output.Message,
                    cancellation
                )
                {
                    OnlyCluster = parsed.GetValue(onlyCluster),
                }.RunAsync();
                output.Table(
                    [
                        "step",
                        "seconds",
                        "rate",
                        "CPU of the nodes",
                        "write amplification",
                        "largest node",
                        "get p99",
                        "timestamp p99",
                    ],
                    steps.Select(Cells)
                );
                output.Flush();
                return ExitCode.Done;

                void Add(ScaleStep step)
                {
                    steps.Add(step);
                    output.Message(string.Join(", ", Cells(step)));
                    output.Flush();
                }
            }
        );
        return command;
    }

    private static string[] Cells(ScaleStep step) =>
        [
            step.Name,
            FormattableString.Invariant($"{step.Time.TotalSeconds:N1}"),
            FormattableString.Invariant($"{step.Amount / step.Time.TotalSeconds:N1} {step.Unit}/s"),
            FormattableString.Invariant($"{step.Cpu.TotalMilliseconds / step.Amount:N2} ms/{step.Unit}"),
            step is { Unit: "MB", WrittenBytes: > 0 }
                ? FormattableString.Invariant($"{step.WrittenBytes / 1e6 / step.Amount:N1}")
                : "-",
            FormattableString.Invariant($"{step.MemoryBytes / 1e6:N0} MB"),
            FormattableString.Invariant($"{step.Reads.GetP99.TotalMilliseconds:N0} ms"),
            FormattableString.Invariant($"{step.Reads.TimestampP99.TotalMilliseconds:N0} ms"),
        ];
}

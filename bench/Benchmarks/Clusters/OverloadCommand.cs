using System.CommandLine;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Stress;

namespace TiKvActors.Benchmarks.Clusters;

/// <summary>The command <c>tkv measure overload</c>, which offers a cluster more load than it can complete.</summary>
internal static class OverloadCommand
{
    public static Command Create()
    {
        string[] ids = [.. OverloadKind.All.Select(kind => kind.Id)];
        var kinds = new Argument<string[]>("KIND")
        {
            Description = $"Loads to run (default: all): {string.Join(", ", ids)}",
            HelpName = "KIND",
        }.AcceptOnlyFromAmong(ids);
        var seconds = NumberOptions.Option("--seconds", "Duration of a step in seconds", 15, 1, 3600);
        var warmup = NumberOptions.Option("--warmup", "Seconds of load before the first step of a kind", 20, 0, 600);
        var stores = NumberOptions.Option("--stores", "Number of nodes", 3, 1, 9);
        var connections = NumberOptions.Option(
            "--connections",
            "Number of separate clients that share the load",
            1,
            1,
            256
        );
        var chart = SvgChart.Option("the rates");
        var command = new Command(
            "overload",
            """
            Measure how much a cluster completes under overload

            For each kind of load, starts nodes with 1.5 GiB each in a temporary directory, and finds the rate that
            saturates them. Then it offers half of that rate, and one, two and four times as much, from up to 16 times
            as many callers. Another process measures point reads.

            Example: ./tkv measure overload large --seconds 5 --chart overload.svg
            """
        )
        {
            kinds,
            seconds,
            warmup,
            stores,
            connections,
            chart,
        };
        command.SetAction(
            async (parsed, cancellation) =>
            {
                var messages = TextWriter.Synchronized(parsed.InvocationConfiguration.Error);
                var output = new Output(parsed.InvocationConfiguration.Output, messages, json: false);
                var chartFile = ResultFile.Of(parsed, chart);
                var wanted = parsed.GetValue(kinds) is { Length: > 0 } named ? named : ids;
                var run = new OverloadRun(
                    parsed.GetValue(stores),
                    parsed.GetValue(connections),
                    TimeSpan.FromSeconds(parsed.GetValue(warmup)),
                    TimeSpan.FromSeconds(parsed.GetValue(seconds)),
                    output.Message
                );
                var steps = new List<OverloadStep>();
                var report = new OverloadReport(steps);
                try
                {
                    foreach (var kind in OverloadKind.All.Where(kind => wanted.Contains(kind.Id)))
                        await run.RunAsync(kind, Add, cancellation);
                }
                finally
                {
                    // If a node has stopped, the earlier steps show what led to it.
                    report.PrintTable(output);
                    output.Flush();
                }
                chartFile?.Write(writer => writer.Write(report.Chart()));
                return ExitCode.Done;

                void Add(OverloadStep step)
                {
                    steps.Add(step);
                    var offered = OverloadReport.Offered(step);
                    output.Message(
                        FormattableString.Invariant($"{step.Kind.Title}, {offered}: {step.Load.PerSecond:N1} a second")
                    );
                    output.Flush();
                }
            }
        );
        return command;
    }
}

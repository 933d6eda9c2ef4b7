using System.CommandLine;
using System.Globalization;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Benchmarks.Clusters;

/// <summary>The command <c>tkv measure stops</c>, which measures the gap in service when a node stops.</summary>
internal static class StopsCommand
{
    private static readonly (string Name, Func<StopMeasured, TimeSpan> Of)[] _gaps =
    [
        ("writes", m => m.WriteGap),
        ("reads", m => m.ReadGap),
        ("one client", m => m.ClientGap),
        ("timestamps", m => m.TimestampGap),
    ];

    public static Command Create()
    {
        var stops = NumberOptions.Option("--stops", "Number of stops of each kind", 20, 1, 10_000);
        var warmup = NumberOptions.Option(
            "--warmup",
            "Number of stops of each kind before the measurement begins",
            0,
            0,
            1_000
        );
        var clients = NumberOptions.Option(
            "--clients",
            "Number of concurrent clients: half of them write, half read; "
                + "one more per eight clients requests timestamps",
            32,
            2,
            10_000
        );
        var nodes = NumberOptions.Option("--nodes", "Number of nodes, each with a store and able to run PD", 3, 3, 9);
        var together = NumberOptions.Option(
            "--together",
            "Number of nodes to stop at the same time, a minority",
            1,
            1,
            4
        );
        var kind = Choice(
            "--kind",
            "How to stop nodes: kill (SIGKILL), stop (orderly), pause (SIGSTOP), or both (kill, then stop). "
                + "Without stopping a node: transfer (of a "
                + "region's leader) or split (of a region)",
            "both",
            "kill",
            "stop",
            "pause",
            "transfer",
            "split"
        );
        var node = Choice(
            "--node",
            "Node to stop: leader (of the region with the clients' keys), pd (the node that runs PD), or each in turn",
            "leader",
            "pd",
            "each"
        );
        var json = new Option<bool>("--json") { Description = "Print the result as one JSON document" };
        var command = new Command(
            "stops",
            """
            Measure how long clients wait when a node stops, or when a region changes

            Starts a cluster in a temporary directory, and clients that read and write. Then it repeats these steps: stop a node, wait until
            every client is served again, start the node, and wait until it has caught up.

            Exit status 1: PD issued timestamps out of order.

            Example: ./tkv measure stops --stops 20 --node pd
            Example: ./tkv measure stops --stops 100 --warmup 10 --kind split
            """
        )
        {
            stops,
            warmup,
            clients,
            nodes,
            together,
            kind,
            node,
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
                if (parsed.GetValue(together) * 2 >= parsed.GetValue(nodes))
                    throw new CommandException(
                        ExitCode.BadUsage,
                        $"--together {parsed.GetValue(together)}: "
                            + $"a majority of the {parsed.GetValue(nodes)} nodes must keep running"
                    );
                var options = new StopsOptions
                {
                    Stops = parsed.GetValue(stops),
                    Warmup = parsed.GetValue(warmup),
                    Clients = parsed.GetValue(clients),
                    Kinds =
                        parsed.GetValue(kind) == "both"
                            ? [StopKind.Kill, StopKind.Stop]
                            : [Enum.Parse<StopKind>(parsed.GetValue(kind)!, ignoreCase: true)],
                    Target = Enum.Parse<StopTarget>(parsed.GetValue(node)!, ignoreCase: true),
                    Nodes = parsed.GetValue(nodes),
                    Together = parsed.GetValue(together),
                };
                var all = await StopsRun.RunAsync(options, measured => Report(output, measured), cancellation);
                if (output.Json)
                    PrintJson(output, all);
                else
                    PrintText(output, all);
                output.Flush();
                return ExitCode.Done;
            }
        );
        return command;
    }

    private static Option<string> Choice(string name, string description, string byDefault, params string[] others)
    {
        var option = new Option<string>(name)
        {
            Description = description,
            HelpName = name[2..].ToUpperInvariant(),
            DefaultValueFactory = _ => byDefault,
        };
        option.AcceptOnlyFromAmong([byDefault, .. others]);
        return option;
    }

    private static void Report(Output output, StopMeasured measured)
    {
        var subject = measured.Nodes.Count == 0 ? "region" : $"node {string.Join(" and ", measured.Nodes)}";
        output.Message(
            string.Create(
                CultureInfo.InvariantCulture,
                $"{subject} {Done(measured.Kind)}: no write for {Milliseconds(measured.WriteGap):N0} ms, "
                    + $"no read for {Milliseconds(measured.ReadGap):N0} ms, "
                    + $"no timestamp for {Milliseconds(measured.TimestampGap):N0} ms, {measured.Errors} errors"
            )
        );
        output.Flush();
    }

    private static void PrintText(Output output, IReadOnlyList<StopMeasured> all)
    {
        output.Table(
            ["event", "times", "gap of", "p50 ms", "p99 ms", "worst ms", "errors"],
            Rows(all)
                .Select(row =>
                    new[]
                    {
                        row.Kind,
                        Text(row.Stops),
                        row.Gap,
                        Text(row.P50),
                        Text(row.P99),
                        Text(row.Worst),
                        Text(row.Errors),
                    }
                )
        );
    }

    private static void PrintJson(Output output, IReadOnlyList<StopMeasured> all) =>
        output.JsonLine(json =>
        {
            json.WriteStartObject();
            json.WriteStartArray("gaps");
            foreach (var row in Rows(all))
            {
                json.WriteStartObject();
                json.WriteString("kind", row.Kind);
                json.WriteNumber("stops", row.Stops);
                json.WriteString("gapOf", row.Gap);
                json.WriteNumber("p50Ms", Math.Round(row.P50, 1));
                json.WriteNumber("p99Ms", Math.Round(row.P99, 1));
                json.WriteNumber("worstMs", Math.Round(row.Worst, 1));
                json.WriteNumber("errors", row.Errors);
                json.WriteEndObject();
            }

            json.WriteEndArray();
            json.WriteEndObject();
        });

    private static IEnumerable<(
        string Kind,
        int Stops,
        string Gap,
        double P50,
        double P99,
        double Worst,
        int Errors
    )> Rows(IReadOnlyList<StopMeasured> all) =>
        from stops in all.GroupBy(m => m.Kind)
        from gap in _gaps
        let sorted = stops.Select(m => Milliseconds(gap.Of(m))).Order().ToList()
        select (
            Done(stops.Key),
            sorted.Count,
            gap.Name,
            Percentile(sorted, 0.5),
            Percentile(sorted, 0.99),
            sorted[^1],
            stops.Sum(m => m.Errors)
        );

    private static string Done(StopKind kind) =>
        kind switch
        {
            StopKind.Kill => "killed",
            StopKind.Stop => "stopped",
            StopKind.Pause => "paused",
            StopKind.Transfer => "transferred",
            _ => "split",
        };

    private static double Percentile(List<double> sorted, double share) =>
        sorted[(int)Math.Ceiling(share * sorted.Count) - 1];

    private static double Milliseconds(TimeSpan time) => time.TotalMilliseconds;

    private static string Text(double number) => number.ToString("N0", CultureInfo.InvariantCulture);
}

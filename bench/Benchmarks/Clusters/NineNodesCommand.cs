using System.CommandLine;
using TiKvActors.Benchmarks.Comparison;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using static System.FormattableString;

namespace TiKvActors.Benchmarks.Clusters;

/// <summary>The command <c>tkv measure nine-nodes</c>, which measures what horizontal scaling costs.</summary>
internal static class NineNodesCommand
{
    public static Command Create()
    {
        var shapes = new Argument<NineNodesShape[]>("SHAPE") { Description = "What to measure (default: all)" };
        var rounds = NumberOptions.Option("--rounds", "Number of turns that each shape gets", 3, 1, 99);
        var seconds = NumberOptions.Option("--seconds", "Duration of each load in seconds", 10, 1, 600);
        var warmup = NumberOptions.Option("--warmup", "Seconds of each load before the measurements", 30, 1, 600);
        var command = new Command(
            "nine-nodes",
            """
            Compare one cluster of nine nodes with three clusters of three

            Starts nine new nodes for each turn: as three separate clusters that run at once, or as one cluster
            with or without copysets. A turn takes about two minutes. Nothing else should run on the machine.

            Example: ./tkv measure nine-nodes separate copysets --rounds 1
            """
        )
        {
            shapes,
            rounds,
            seconds,
            warmup,
        };
        command.SetAction(
            async (parsed, cancellation) =>
            {
                var output = new Output(
                    parsed.InvocationConfiguration.Output,
                    parsed.InvocationConfiguration.Error,
                    json: false
                );
                var chosen = parsed.GetValue(shapes) is [_, ..] given ? given : Enum.GetValues<NineNodesShape>();
                var results = new List<NineNodesResult>();
                for (var round = 1; round <= parsed.GetValue(rounds); round++)
                {
                    foreach (var shape in chosen)
                    {
                        await using var run = new NineNodesRun(shape);
                        var result = await run.MeasureAsync(
                            TimeSpan.FromSeconds(parsed.GetValue(warmup)),
                            TimeSpan.FromSeconds(parsed.GetValue(seconds)),
                            cancellation
                        );
                        results.Add(result);
                        output.Message(
                            $"round {round}, {shape}: {result.Puts.PerSecond:0} puts/s, "
                                + $"{result.Transfers.PerSecond:0} transfers/s"
                        );
                        output.Flush();
                    }

                    // No shape always runs first.
                    Array.Reverse(chosen);
                }

                Print(results.ToLookup(result => result.Shape), output);
                return ExitCode.Done;
            }
        );
        return command;
    }

    private static void Print(ILookup<NineNodesShape, NineNodesResult> results, Output output)
    {
        output.Table(
            ["shape", "puts /s", "share", "CPU us", "transfers /s", "share", "CPU us", "pairs", "idle cores"],
            results.Select(RowOf)
        );
        output.Line("Medians. Share: of the rate of the separate clusters in the same round.");
        output.Line("CPU: in the servers, per operation. Pairs: two stores that share a region.");
        output.Flush();

        string[] RowOf(IGrouping<NineNodesShape, NineNodesResult> turns) =>
            [
                $"{turns.Key}",
                .. CellsOf(turns, result => result.Puts),
                .. CellsOf(turns, result => result.Transfers),
                $"{Median.Of(turns.Select(result => result.Pairs))}",
                Invariant($"{Median.Of(turns.Select(result => result.IdleCores)):0.000}"),
            ];

        string[] CellsOf(IEnumerable<NineNodesResult> turns, Func<NineNodesResult, Turn> load)
        {
            var median = Turn.MedianOf([.. turns.Select(load)]);
            var separate = results[NineNodesShape.Separate];
            var shares = turns.Zip(separate, (a, b) => 100 * load(a).PerSecond / load(b).PerSecond).ToList();
            var share = shares.Count == 0 ? "" : $"{Median.Of(shares):0}%";
            return [$"{median.PerSecond:0}", share, $"{median.Cpu.TotalMicroseconds:0}"];
        }
    }
}

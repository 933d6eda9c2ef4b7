using System.CommandLine;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Stress;

namespace TiKvActors.Benchmarks.Comparison;

/// <summary>The command <c>tkv measure etcd</c>, which compares the speed with that of etcd.</summary>
internal static class EtcdCommand
{
    public static Command Create()
    {
        string[] ids = [.. Work.Groups.SelectMany(g => g).Select(w => w.Id)];
        var works = new Argument<string[]>("WORK")
        {
            Description = $"Rows to run (default: all): {string.Join(", ", ids)}",
            HelpName = "WORK",
        }.AcceptOnlyFromAmong(ids);
        var etcd = new Option<string>("--etcd")
        {
            Description = "The etcd server",
            HelpName = "FILE",
            DefaultValueFactory = _ => "etcd",
        };
        var rounds = NumberOptions.Option("--rounds", "Number of turns that each cluster gets for a row", 3, 1, 99);
        var seconds = NumberOptions.Option("--seconds", "Duration of a turn in seconds", 5, 1, 60);
        var warmup = NumberOptions.Option("--warmup", "Seconds of load before the first turn of a row", 25, 1, 600);
        var chart = SvgChart.Option("the ratios");
        var json = new Option<bool>("--json") { Description = "Print the result as one JSON document" };
        var command = new Command(
            "etcd",
            """
            Compare the speed with that of etcd

            Starts three nodes and three members of etcd in a temporary directory, and runs the same loads on them in turns. All rows take
            about 20 minutes, and a few GB of disk space. Nothing else should run on the machine.

            Example: ./tkv measure etcd put put-1000 --json
            """
        )
        {
            works,
            etcd,
            rounds,
            seconds,
            warmup,
            chart,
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
                var program = parsed.GetRequiredValue(etcd);
                var rows = new List<Row>();
                var report = new ComparisonReport(await EtcdContender.ReadVersionAsync(program, cancellation), rows);
                var chartFile = ResultFile.Of(parsed, chart);
                var wanted = parsed.GetValue(works) is { Length: > 0 } named ? [.. named.Distinct()] : ids;
                var run = new ComparisonRun(
                    program,
                    parsed.GetValue(rounds),
                    TimeSpan.FromSeconds(parsed.GetValue(seconds)),
                    TimeSpan.FromSeconds(parsed.GetValue(warmup)),
                    row =>
                    {
                        rows.Add(row);
                        Say(
                            FormattableString.Invariant(
                                $"{rows.Count} of {wanted.Length}: {row.Work.Title}: ratio {row.Ratio:0.00}"
                            )
                        );
                    }
                );
                foreach (var group in Work.Groups.Select(g => g.Where(w => wanted.Contains(w.Id))).Where(g => g.Any()))
                {
                    Say("starting new clusters");
                    await run.RunAsync(group, cancellation);
                }

                if (output.Json)
                    report.PrintJson(output);
                else
                    report.PrintTable(output);
                output.Flush();
                chartFile?.Write(writer => writer.Write(report.Chart()));
                return ExitCode.Done;

                void Say(string message)
                {
                    output.Message(message);
                    output.Flush();
                }
            }
        );
        return command;
    }
}

using System.CommandLine;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Stress.Resources;
using TiKvActors.Stress.Soak;

namespace TiKvActors.Stress.Commands;

/// <summary>The command <c>tkv stress soak</c>, which looks for leaks.</summary>
internal static class SoakCommand
{
    public static Command Create()
    {
        var minutes = NumberOptions.Option("--minutes", "Duration of the load in minutes", 120, 1, 10_080);
        var chart = SvgChart.Option("the figures");
        var command = new Command(
            "soak",
            """
            Run a steady load for hours, and monitor resource usage

            Starts three nodes with 512 MiB each in a temporary directory. The load has transactions, keys that expire,
            watches and clients that come and go, a log backup, and an open console. Needs Linux.

            Exit status 0: no call has failed. In a run of an hour or more, memory, descriptors, threads, actors, disk
            space and latency must also level off. 1: one of these is not true, or the run was interrupted.

            Example: ./tkv stress soak --chart soak.svg
            """
        )
        {
            minutes,
            chart,
        };
        command.SetAction(
            async (parsed, cancellation) =>
            {
                var messages = TextWriter.Synchronized(parsed.InvocationConfiguration.Error);
                var output = new Output(parsed.InvocationConfiguration.Output, messages, json: false);
                var chartFile = ResultFile.Of(parsed, chart);
                var directory = Directory.CreateTempSubdirectory("tkv-soak-");
                try
                {
                    var run = new SoakRun(directory.FullName, messages.WriteLine);
                    var trend = await run.RunAsync(TimeSpan.FromMinutes(parsed.GetValue(minutes)), cancellation);
                    var report = new ResourceReport(trend);
                    report.Print(output);
                    output.Flush();
                    chartFile?.Write(writer => writer.Write(report.Chart()));
                    return trend.Growing.Count == 0 ? ExitCode.Done : ExitCode.Failed;
                }
                finally
                {
                    directory.Delete(recursive: true);
                }
            }
        );
        return command;
    }
}

using System.CommandLine;
using System.Text.Json;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Stress;
using TiKvActors.Stress.Disks;
using TiKvActors.Stress.Networks;

namespace TiKvActors.Benchmarks.Failover;

/// <summary>The command <c>tkv measure failover</c>, modelled on CockroachDB's failover roachtests.</summary>
internal static class FailoverCommand
{
    private static readonly JsonSerializerOptions _json = new(JsonSerializerDefaults.Web)
    {
        DictionaryKeyPolicy = JsonNamingPolicy.CamelCase,
    };

    public static Command Create()
    {
        var patterns = new Argument<string[]>("CELL")
        {
            Description = "Cells to run: names, or patterns with * that select among the standard cells",
            HelpName = "CELL",
            DefaultValueFactory = _ => ["*"],
        };
        var log = new Option<string>("--log") { Description = "Also write the nodes' logs", HelpName = "FILE" };
        var chart = SvgChart.Option("the matrix");
        var json = new Option<bool>("--json") { Description = "Print one JSON line for each cell" };
        var command = new Command(
            "failover",
            $"""
            Measure how long a failing node, disk or link disturbs clients

            Starts three nodes in network namespaces, which needs Linux, root, iproute2 and gcc. Each cell injects a
            fault, and reports the time until 95% of the requests succeed within a second again.

            A cell is named FAULT/VICTIM, or FAULT/VICTIM/reads if clients only read.

            Faults: {string.Join(", ", Fault.All.Select(fault => fault.Id))}.

            Victims: follower, data (the regions' leader), meta (the meta group's leader), pd, all (a control).

            Exit status 1: a cell has failed.

            Example: ./tkv measure failover --chart failover.svg
            Example: ./tkv measure failover hung-reads/data/reads "*/meta" --log nodes.log
            """
        )
        {
            patterns,
            log,
            chart,
            json,
        };
        command.SetAction(
            async (parsed, cancellation) =>
            {
                var io = parsed.InvocationConfiguration;
                var output = new Output(io.Output, io.Error, parsed.GetValue(json));
                var cells = parsed.GetValue(patterns)!.SelectMany(Cell.Matching).ToList();
                if ((TapNetwork.Unavailable ?? Gcc.Unavailable) is { } reason)
                    throw new CommandException(ExitCode.Failed, $"faults cannot be injected: {reason}");
                var chartFile = ResultFile.Of(parsed, chart);
                await using var logFile = ResultFile.Of(parsed, log) is null
                    ? TextWriter.Null
                    : TextWriter.Synchronized(new StreamWriter(parsed.GetValue(log)!) { AutoFlush = true });

                var results = await RunAsync(cells, output, logFile, cancellation);
                chartFile?.Write(writer => writer.Write(FailoverChart.Draw(results)));
                var failed = results.Where(result => result.Failures.Count > 0).Select(result => result.Name).ToList();
                if (failed.Count > 0)
                    throw new CommandException(ExitCode.Failed, $"failed cells: {string.Join(' ', failed)}");
                return ExitCode.Done;
            }
        );
        return command;
    }

    /// <summary>Runs the cells in turn. They share a cluster until one of them fails.</summary>
    private static async Task<List<CellResult>> RunAsync(
        List<Cell> cells,
        Output output,
        TextWriter log,
        CancellationToken cancellation
    )
    {
        var results = new List<CellResult>();
        while (results.Count < cells.Count)
        {
            output.Message("starting three nodes");
            output.Flush();
            await using var cluster = new FailoverCluster(Log);
            await cluster.StartAsync(cancellation);
            foreach (var cell in cells.Skip(results.Count))
            {
                var result = await new CellRun(cluster, cell, Log, cancellation).RunAsync();
                results.Add(result);
                output.Line(output.Json ? JsonSerializer.Serialize(result, _json) : result.ToString());
                output.Flush();
                if (result.Failures.Count > 0)
                    break;
            }
        }

        return results;

        void Log(string line) => log.WriteLine(FormattableString.Invariant($"{DateTime.UtcNow:HH:mm:ss.fff} {line}"));
    }
}

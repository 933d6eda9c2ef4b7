using System.CommandLine;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Benchmarks.Postgres;

/// <summary>The command <c>./tkv measure postgres</c>, which compares transactions with those of PostgreSQL.</summary>
internal static class PostgresCommand
{
    private static readonly string[] _shapes = [PostgresRun.Embedded, PostgresRun.Cluster];

    public static Command Create()
    {
        string[] ids = [.. Workload.All.Select(w => w.Id)];
        var workloads = new Argument<string[]>("WORKLOAD")
        {
            Description = $"Workloads to run (default: all): {string.Join(", ", ids)}",
            HelpName = "WORKLOAD",
        }.AcceptOnlyFromAmong(ids);
        var shape = new Option<string>("--shape") { Description = "Run only this shape" }.AcceptOnlyFromAmong(_shapes);
        var callers = NumberOptions.Option(
            "--callers",
            "Concurrent callers; 0 runs 1 and then 32",
            0,
            0,
            PostgresServers.MaxCallers
        );
        var rounds = NumberOptions.Option("--rounds", "Number of turns that each database gets for a row", 3, 1, 99);
        var seconds = NumberOptions.Option("--seconds", "Duration of a turn in seconds", 3, 1, 60);
        var warmup = NumberOptions.Option("--warmup", "Seconds of load before a workload's first turn", 15, 1, 600);
        var records = NumberOptions.Option(
            "--records",
            "Orders with which the table workloads begin",
            PostgresRun.DefaultOrderCount,
            Orders.ScanLength,
            100_000_000
        );
        var settings = new Option<string[]>("--set")
        {
            Description = "A setting of our nodes, for tables and jobs; may be repeated",
            HelpName = "KEY=VALUE",
        };
        var marten = new Option<bool>("--marten") { Description = "Run the table workloads on Marten instead of SQL" };
        var covering = new Option<bool>("--covering") { Description = "Query our table through covering indexes" };
        var actors = new Option<bool>("--actors") { Description = "Reach our cluster by actor messages" };
        var postgres = new Option<string>("--postgres")
        {
            Description =
                "The directory of initdb and pg_ctl (default: the newest on the PATH or in /usr/lib/postgresql)",
            HelpName = "DIR",
        };
        var alone = new Option<bool>("--no-postgres") { Description = "Measure only this build" };
        var json = new Option<bool>("--json") { Description = "Print the result as one JSON document" };
        var command = new Command(
            "postgres",
            """
            Compare the speed of transactions with that of PostgreSQL

            Compares an embedded node with one PostgreSQL, and its tables with SQLite too. Compares three nodes with a
            PostgreSQL that has two standbys. Starts them in temporary directories, and runs the same workloads on them
            in turns. All rows take about an hour. Nothing else should run on the machine.

            Example: ./tkv measure postgres read transfer --shape embedded --callers 32
            """
        )
        {
            workloads,
            shape,
            callers,
            rounds,
            seconds,
            warmup,
            records,
            settings,
            marten,
            covering,
            actors,
            postgres,
            alone,
            json,
        };
        command.SetAction(
            (parsed, cancellation) =>
            {
                var wanted = parsed.GetValue(workloads) is { Length: > 0 } named ? named : ids;
                var run = new PostgresRun
                {
                    Installation = parsed.GetValue(alone) ? null : PostgresInstallation.Find(parsed.GetValue(postgres)),
                    Workloads = [.. Workload.All.Where(w => wanted.Contains(w.Id))],
                    Callers = parsed.GetValue(callers) == 0 ? [1, 32] : [parsed.GetValue(callers)],
                    Rounds = parsed.GetValue(rounds),
                    TurnDuration = TimeSpan.FromSeconds(parsed.GetValue(seconds)),
                    Warmup = TimeSpan.FromSeconds(parsed.GetValue(warmup)),
                    OrderCount = parsed.GetValue(records),
                    Settings = parsed.GetValue(settings) ?? [],
                    UsesMarten = parsed.GetValue(marten),
                    IsCovering = parsed.GetValue(covering),
                    UsesActors = parsed.GetValue(actors),
                };
                var io = parsed.InvocationConfiguration;
                var output = new Output(io.Output, io.Error, parsed.GetValue(json));
                return RunAsync(run, parsed.GetValue(shape) is { } one ? [one] : _shapes, output, cancellation);
            }
        );
        return command;
    }

    private static async Task<int> RunAsync(
        PostgresRun run,
        string[] shapes,
        Output output,
        CancellationToken cancellation
    )
    {
        var rows = new List<PostgresRow>();
        var against = run.Installation is null ? "" : $", with PostgreSQL {run.Installation.Version}";
        Print($"Medians on {Environment.ProcessorCount} cores{against}. The CPU time includes the client.\n");
        Print(PostgresRow.MarkdownHeader);
        foreach (var shape in shapes)
            await run.RunAsync(shape, Add, cancellation);
        if (output.Json)
        {
            output.JsonObject(json =>
            {
                json.WriteString("postgresVersion", run.Installation?.Version);
                json.WriteNumber("cores", Environment.ProcessorCount);
                json.WriteStartArray("rows");
                rows.ForEach(row => row.Write(json));
                json.WriteEndArray();
            });
        }

        output.Flush();
        return ExitCode.Done;

        void Add(PostgresRow row)
        {
            rows.Add(row);
            Print(row.ToMarkdown());
        }

        // With --json, the table only shows the progress.
        void Print(string line)
        {
            if (output.Json)
                output.Message(line);
            else
                output.Line(line);
            output.Flush();
        }
    }
}

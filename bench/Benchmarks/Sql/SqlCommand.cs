using System.CommandLine;
using System.Diagnostics;
using TiKvActors.Host.Commands.Common;

namespace TiKvActors.Benchmarks.Sql;

/// <summary>The command <c>./tkv measure sql</c>, which runs sql.sh.</summary>
internal static class SqlCommand
{
    public static Command Create()
    {
        var port = NumberOptions.Option("--port", "TiDB's port", 4000, 1, ushort.MaxValue);
        var command = new Command(
            "sql",
            """
            Measure SQL scans with and without push-down, and run sysbench

            Needs a playground that runs with --tidb, and the programs mysql and sysbench. Changes the push-down
            blacklist of the whole cluster while it runs. Later runs reuse the database sqlbench.
            """
        )
        {
            port,
        };
        command.SetAction(parsed =>
        {
            var script = Path.Combine(AppContext.BaseDirectory, "Sql", "sql.sh");
            using var bash = Process.Start("/usr/bin/env", ["bash", script, $"{parsed.GetValue(port)}"]);
            bash.WaitForExit();
            return bash.ExitCode;
        });
        return command;
    }
}

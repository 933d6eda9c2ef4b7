using System.CommandLine;
using TiKvActors.Host.Terminal;
using TiKvActors.Regions.Coprocessor;

namespace TiKvActors.Host.Commands;

/// <summary>The command <c>tkv tidb</c>.</summary>
internal static class TidbCommand
{
    private const string Example = "\n\nExample: tkv tidb init-sql";

    public static Command Create()
    {
        var scansOnly = new Option<bool>("--scans-only")
        {
            Description = "Let TiDB evaluate all expressions itself; that is slower",
        };
        var initSql = new Command(
            "init-sql",
            "Print the SQL statements that make TiDB push down only what the stores implement\n\n"
                + "Give them to TiDB's first start with -initialize-sql-file, "
                + $"or run them on every TiDB server.{Example}"
        )
        {
            scansOnly,
        };
        initSql.SetAction(parsed =>
        {
            parsed.InvocationConfiguration.Output.Write(TidbSetup.Script(parsed.GetValue(scansOnly)));
            return ExitCode.Done;
        });
        return new Command("tidb", $"Prepare TiDB, which serves SQL from the cluster{Example}") { initSql };
    }
}

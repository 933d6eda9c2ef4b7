using System.CommandLine;
using TiKvActors.Client;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Commands.Nodes;

/// <summary>The command <c>tkv ctl log-level</c>, which shows or changes the log level of running nodes.</summary>
internal static class LogLevelCommand
{
    public static Command Create(CommonOptions common)
    {
        var level = new Argument<string?>("LEVEL")
        {
            Arity = ArgumentArity.ZeroOrOne,
            Description = "New level, which lasts until the node's process ends (default: list the levels)",
        };
        level.AcceptOnlyFromAmong("debug", "info", "warning", "error");
        var nodes = new Argument<string[]>("NODE")
        {
            Arity = ArgumentArity.ZeroOrMore,
            Description = "Addresses of the nodes (HOST:PORT), as 'cluster show' lists them (default: all nodes)",
        };
        var command = new Command(
            "log-level",
            "Show or change the log level of running nodes\n\nExample: tkv ctl log-level debug 127.0.0.1:2552"
        )
        {
            level,
            nodes,
        };
        command.SetAction(
            async (parsed, cancellation) =>
            {
                await using var tikv = common.ForNodes(parsed);
                var levels = parsed.GetValue(level) is { } wanted
                    ? await ChangeAsync(tikv, wanted, parsed.GetValue(nodes) ?? [], cancellation)
                    : await ListAsync(tikv, cancellation);
                var output = common.Output(parsed);
                Print(levels, output);
                output.Flush();
                return levels.All(row => row.Error.Length == 0) ? ExitCode.Done : ExitCode.Failed;
            }
        );
        return command;
    }

    private static async Task<Row[]> ListAsync(TikvClient tikv, CancellationToken cancellation) =>
        [
            .. (await tikv.Admin.Monitoring.GetReportAsync(null, cancellation)).Nodes.Select(n => new Row(
                n.Address,
                n.LogLevel,
                n.Error
            )),
        ];

    /// <exception cref="CommandException">A given node is not a member. Then no level is changed.</exception>
    private static async Task<Row[]> ChangeAsync(
        TikvClient tikv,
        string level,
        string[] given,
        CancellationToken cancellation
    )
    {
        var addresses =
            given.Length == 0
                ? (await tikv.Admin.Nodes.ListAsync(cancellation)).Members.Select(m => m.Address)
                : await Task.WhenAll(given.Select(node => ClusterCommand.FindAsync(tikv.Admin, node, cancellation)));
        return await Task.WhenAll(
            addresses
                .Distinct()
                .Select(async address =>
                {
                    try
                    {
                        await tikv.Admin.Monitoring.SetLogLevelAsync(address, level, cancellation);
                        return new Row(address, level, "");
                    }
                    catch (ServerErrorException e)
                    {
                        return new Row(address, "", e.Message);
                    }
                })
        );
    }

    private static void Print(Row[] levels, Output output)
    {
        if (!output.Json)
        {
            output.Table(
                ["NODE", "LEVEL"],
                levels.Select(row => new[] { row.Node, row.Error.Length == 0 ? row.Level : row.Error })
            );
            return;
        }

        foreach (var row in levels)
        {
            output.JsonObject(json =>
            {
                json.WriteString("node", row.Node);
                if (row.Error.Length == 0)
                    json.WriteString("level", row.Level);
                else
                    json.WriteString("error", row.Error);
            });
        }
    }

    /// <param name="Error">Why the level is unknown or unchanged; empty if there is no such reason.</param>
    private sealed record Row(string Node, string Level, string Error);
}

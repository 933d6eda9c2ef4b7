using System.CommandLine;
using TiKvActors.Backup;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Host.Commands.Backups;

/// <summary>The commands <c>tkv ctl import …</c>.</summary>
internal static class ImportCommand
{
    public static Command Create(CommonOptions common) =>
        new(
            "import",
            "Manage unfinished restores and bulk loads\n\n"
                + "Their keys are closed to clients.\n\n"
                + "Example: tkv ctl import list"
        )
        {
            List(common),
            Abort(common),
        };

    private static Command List(CommonOptions common)
    {
        var command = new Command(
            "list",
            "List the running and the interrupted imports\n\nExample: tkv ctl import list"
        );
        return common.WithClient(command, async (client, _, output, cancellation) =>
        {
            var imports = await client.Imports.ListAsync(cancellation);
            if (output.Json)
            {
                foreach (var import in imports)
                    PrintJson(output, import);
            }
            else if (imports.Count == 0)
            {
                output.Message("no restore or bulk load is in progress");
            }
            else
            {
                output.Table(
                    ["id", "what", "state", "done", "last progress"],
                    imports.Select(i =>
                        new[]
                        {
                            $"{i.Id}",
                            i.Description,
                            i.State,
                            $"{Sizes.Text(i.Bytes)} of {Sizes.Text(i.TotalBytes)}",
                            $"{i.ChangedAt:u}",
                        }
                    )
                );
            }
        });
    }

    private static Command Abort(CommonOptions common)
    {
        var id = new Argument<ulong>("ID") { Description = "Id of the import" };
        var command = new Command(
            "abort",
            "Delete what an import has written, and open its keys again\n\n"
                + "Example: tkv ctl import abort 471445379297247232"
        )
        {
            id,
        };
        return common.WithClient(command, async (client, parsed, output, cancellation) =>
        {
            if (!await client.Imports.AbortAsync(parsed.GetValue(id), cancellation))
                throw new CommandException(
                    ExitCode.NotFound,
                    $"there is no import {parsed.GetValue(id)}: see tkv ctl import list"
                );
            output.Message($"aborted import {parsed.GetValue(id)}");
        });
    }

    private static void PrintJson(Output output, ImportInfo import) =>
        output.JsonObject(json =>
        {
            json.WriteNumber("id", import.Id);
            json.WriteString("description", import.Description);
            json.WriteString("state", import.State);
            json.WriteNumber("bytes", import.Bytes);
            json.WriteNumber("totalBytes", import.TotalBytes);
            json.WriteString("changedAt", import.ChangedAt);
        });
}

using System.CommandLine;
using TiKvActors.Backup;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Commands.Data;
using TiKvActors.Host.Commands.Transactions;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Host.Commands.Recovery;

/// <summary>The command <c>tkv ctl flashback</c>.</summary>
internal static class FlashbackCommand
{
    public static Command Create(CommonOptions common, KeyNotation keys)
    {
        var all = new Option<bool>("--all")
        {
            Description = "All transactional keys of the keyspace, instead of a range",
        };
        var to = new Option<string>("--to")
        {
            Description = $"Time to go back to: {PastTimeParser.Forms}",
            HelpName = "TIME",
            Required = true,
        };
        var force = TableCommand.Force();
        var command = new Command(
            "flashback",
            "Undo recent changes of transactional keys\n\n"
                + "The keys get the values that they had at TIME, as long as garbage collection has kept them. "
                + "Meanwhile the range refuses requests, and its open transactions are rolled back. "
                + "Keys that did not exist then are deleted, and queues that get jobs back are paused. "
                + "Raw keys have no history, and don't change.\n\n"
                + "Example: tkv ctl flashback --prefix user: --to 5m"
        )
        {
            all,
            to,
            force,
            common.Keyspace,
        };
        var bounds = new RangeArguments(command, keys, needsBounds: true, all);
        return common.WithClient(command, async (client, parsed, output, cancellation) =>
        {
            var range = bounds.Read(parsed);
            var timestamp = await PastTimeParser.ParseAsync(to.Name, parsed.GetRequiredValue(to), client, cancellation);
            var time = (await client.GetClockAsync(cancellation)).TimeOf(timestamp);
            output.Message($"going back to {TimestampCommand.Time(time)} (timestamp {timestamp})");
            var isForced = parsed.GetValue(force);
            ulong undo;
            try
            {
                undo = await client.Backups.FlashbackAsync(
                    range.Start,
                    range.End,
                    timestamp,
                    isForced,
                    output.Alert,
                    cancellation
                );
            }
            catch (OperationCanceledException)
            {
                output.Alert($"the keys may be closed to clients until you repeat the command with --to {timestamp}");
                throw;
            }

            output.Message($"done; --to {undo} undoes it, until garbage collection passes that time (tkv ctl gc)");
            if (!parsed.GetValue(all))
                await NoKeyspaceHint.WarnIfLeftOutAsync(client, range, timestamp, output, cancellation);
            else if (client.Admin.ApiVersion == APIVersion.V2)
                output.Message(
                    client.Connection.IsOutsideOfKeyspaces
                        ? "--all has left out the keys of all keyspaces, and raw keys"
                        : "--all has left out other keyspaces, raw keys, "
                            + $"and the keys of clients without a keyspace (--keyspace {KeyspaceKeys.NoKeyspace})"
                );
            if (output.Json)
            {
                output.JsonObject(json =>
                {
                    json.WriteNumber("timestamp", timestamp);
                    json.WriteNumber("undoTimestamp", undo);
                });
            }
        });
    }
}

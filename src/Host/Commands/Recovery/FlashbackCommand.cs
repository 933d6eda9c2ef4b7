using System.CommandLine;
using TiKvActors.Backup;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Commands.Transactions;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Commands.Recovery;

/// <summary>The command <c>tkv ctl flashback</c>.</summary>
internal static class FlashbackCommand
{
    public static Command Create(CommonOptions common, KeyNotation keys)
    {
        var start = new Argument<string?>("START")
        {
            Description = "Start of the range, inclusive",
            Arity = ArgumentArity.ZeroOrOne,
        };
        var end = new Argument<string?>("END")
        {
            Description = "End of the range, exclusive",
            Arity = ArgumentArity.ZeroOrOne,
        };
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
        var command = new Command(
            "flashback",
            "Undo recent changes of transactional keys\n\n"
                + "The keys get the values that they had at TIME, as long as garbage collection has kept them. "
                + "Meanwhile the range refuses requests, and its open transactions are rolled back. "
                + "Keys that did not exist then are deleted. Raw keys have no history, and don't change.\n\n"
                + "Example: tkv ctl flashback user: 'user;' --to 5m"
        )
        {
            start,
            end,
            all,
            to,
            common.Keyspace,
        };
        return common.WithClient(command, async (client, parsed, output, cancellation) =>
        {
            var first = keys.ParseOrEmpty(parsed, start);
            var limit = keys.ParseOrEmpty(parsed, end);
            // An unset variable in a script must not widen the range.
            if (parsed.GetValue(all) ? first.Length + limit.Length > 0 : first.Length == 0 || limit.Length == 0)
                throw new CommandException(
                    ExitCode.BadUsage,
                    "give either START and END, neither of them empty, or --all"
                );
            var timestamp = await PastTimeParser.ParseAsync(to.Name, parsed.GetRequiredValue(to), client, cancellation);
            var time = (await client.GetClockAsync(cancellation)).TimeOf(timestamp);
            output.Message(
                $"going back to {TimestampCommand.Time(time)}; if interrupted, repeat it with --to {timestamp}"
            );
            var undo = await client.Backups.FlashbackAsync(first, limit, timestamp, cancellation);
            output.Message($"done; --to {undo} undoes it, until garbage collection passes that time (tkv ctl gc)");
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

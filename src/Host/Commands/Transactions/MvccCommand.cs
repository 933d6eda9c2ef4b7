using System.CommandLine;
using System.Globalization;
using System.Text.Json;
using Google.Protobuf;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Commands.Regions;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Host.Commands.Transactions;

/// <summary>The command <c>tkv ctl mvcc</c>, which shows the locks and versions of transactional keys.</summary>
internal static class MvccCommand
{
    public static Command Create(CommonOptions common, KeyNotation keys)
    {
        var key = new Argument<string>("KEY");
        var get = new Command(
            "get",
            "Show the lock and all versions of a key\n\n"
                + "The exit status is 3 if it has none.\n\n"
                + "Example: tkv ctl mvcc get user:1"
        )
        {
            key,
        };
        common.WithAdmin(get, async (admin, parsed, output, cancellation) =>
        {
            var wanted = keys.Parse(parsed, "KEY", parsed.GetRequiredValue(key));
            var info = await admin.Mvcc.GetAsync(wanted, cancellation);
            if (info is { Lock: null, Writes.Count: 0, Values.Count: 0 })
                throw new CommandException(
                    ExitCode.NotFound,
                    $"no lock and no versions of key {keys.Format(parsed, wanted)}"
                );
            Print(output, wanted, info, bytes => keys.Format(parsed, bytes));
        });
        var start = new Argument<ulong>("START") { Description = "Start timestamp of the transaction" };
        var find = new Command(
            "find",
            "Find keys that a transaction has locked or changed\n\n"
                + "It reads all records, and finds one key per region. The exit status is 3 if there is none.\n\n"
                + "Example: tkv ctl mvcc find 461234567890123456"
        )
        {
            start,
        };
        common.WithAdmin(find, async (admin, parsed, output, cancellation) =>
        {
            var any = false;
            await foreach (var (found, info) in admin.Mvcc.FindAsync(parsed.GetRequiredValue(start), cancellation))
            {
                any = true;
                Print(output, found, info, bytes => keys.Format(parsed, bytes));
            }

            if (!any)
                throw new CommandException(
                    ExitCode.NotFound,
                    string.Create(
                        CultureInfo.InvariantCulture,
                        $"no locks or versions of transaction {parsed.GetRequiredValue(start)}"
                    )
                );
        });
        return new Command(
            "mvcc",
            "Show the locks and versions of transactional keys\n\nExample: tkv ctl mvcc get user:1"
        )
        {
            get,
            find,
        };
    }

    /// <summary>Prints a row for the lock, then one for each write record, the newest first.</summary>
    private static void Print(Output output, byte[] key, MvccInfo info, RegionPrinter.KeyFormat format)
    {
        if (output.Json)
        {
            output.JsonLine(json => Write(json, key, info, format));
            return;
        }

        var rows = new List<string[]>();
        if (info.Lock is { } held)
            rows.Add([
                format(key),
                $"lock ({held.Type})",
                $"{held.StartTs}",
                "-",
                ValueOf(info, held.Type, held.ShortValue, held.StartTs, format),
            ]);
        foreach (var write in info.Writes)
            rows.Add([
                format(key),
                $"{write.Type}",
                $"{write.StartTs}",
                $"{write.CommitTs}",
                ValueOf(info, write.Type, write.ShortValue, write.StartTs, format),
            ]);
        output.Table(["key", "record", "start", "commit", "value"], rows);
    }

    private static void Write(Utf8JsonWriter json, byte[] key, MvccInfo info, RegionPrinter.KeyFormat format)
    {
        json.WriteStartObject();
        json.WriteString("key", format(key));
        if (info.Lock is { } held)
        {
            json.WriteStartObject("lock");
            json.WriteString("type", $"{held.Type}");
            json.WriteNumber("start", held.StartTs);
            json.WriteNumber("forUpdate", held.ForUpdateTs);
            json.WriteNumber("ttlMs", held.Ttl);
            json.WriteString("value", ValueOf(info, held.Type, held.ShortValue, held.StartTs, format));
            json.WriteEndObject();
        }

        json.WriteObjects("writes", info.Writes, write =>
        {
            json.WriteString("type", $"{write.Type}");
            json.WriteNumber("start", write.StartTs);
            json.WriteNumber("commit", write.CommitTs);
            json.WriteString("value", ValueOf(info, write.Type, write.ShortValue, write.StartTs, format));
        });
        json.WriteEndObject();
    }

    /// <summary>Returns the value of a lock or write record. Short values are stored in the record itself.</summary>
    private static string ValueOf(
        MvccInfo info,
        Op type,
        ByteString shortValue,
        ulong startTs,
        RegionPrinter.KeyFormat format
    ) =>
        type != Op.Put ? "" : format((info.Values.FirstOrDefault(v => v.StartTs == startTs)?.Value ?? shortValue).Span);
}

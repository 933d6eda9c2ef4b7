using System.CommandLine;
using System.Text.Json;
using TiKvActors.Client;
using TiKvActors.Client.Locks;
using TiKvActors.Client.Tables;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Persistence.Inspection;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Host.Commands.Data;

/// <summary>The commands <c>tkv journal …</c>, which show what Akka.Persistence has stored.</summary>
internal static class JournalCommand
{
    private const int MaxCellChars = 80;
    private const int MaxEntities = 100_000;

    private static readonly CommonOptions _common = new();
    private static readonly Argument<string> _id = new("ID") { Description = "Persistence id, escaped like a key" };
    private static readonly Option<string> _keyPrefix = new("--key-prefix")
    {
        Description = "The key-prefix of the journal or the snapshot store",
        HelpName = "PREFIX",
        DefaultValueFactory = _ => StoredJournal.DefaultKeyPrefix,
    };

    public static Command Create()
    {
        var command = new Command(
            "journal",
            "Show the entities, events, snapshots and projections of Akka.Persistence\n\n"
                + "These commands only read, and load no type of the application. They print JSON as text, and escape "
                + "other data like a key. The exit status is 3 if an entity, event or snapshot does not exist.\n\n"
                + "Example: tkv journal events cart-ada"
        )
        {
            Entities(),
            List(EntryKind.Event, "A missing sequence number is that of a deleted event, or of a rejected write."),
            Print(EntryKind.Event),
            List(EntryKind.Snapshot, "A snapshot has the sequence number of the last event before it."),
            Print(EntryKind.Snapshot),
            Projections(),
        };
        _common.AddWithKeyspaceTo(command);
        return command;
    }

    private static Command Entities()
    {
        var part = new Argument<string?>("PART")
        {
            Description = "What the persistence ids contain, escaped like a key",
            Arity = ArgumentArity.ZeroOrOne,
        };
        var limit = NumberOptions.Option("--limit", "The most entities to print", 100, 1, MaxEntities);
        var after = new Option<string?>("--after")
        {
            Description = "Continue a search, with the token that it has printed",
            HelpName = "TOKEN",
        };
        var command = new Command(
            "entities",
            "List the entities, or search their persistence ids\n\n"
                + "An exact match comes first, and the others in no particular order. The search scans the journal. "
                + "It stops at --limit or after --timeout, and then prints how to continue.\n\n"
                + "Example: tkv journal entities cart-"
        )
        {
            part,
            limit,
            after,
            _keyPrefix,
        };
        return _common.WithClient(command, async (client, parsed, output, cancellation) =>
        {
            var journal = JournalOf(client, parsed);
            var search = new EntitySearch(
                StoredJournal.ParseId(parsed.GetValue(part) ?? ""),
                parsed.GetValue(after),
                parsed.GetValue(limit),
                _common.Timeout(parsed)
            );
            var step = await journal.SearchAsync(search, cancellation);
            if (step.Items.Count == 0)
                output.Message(journal.DescribeAbsence(search, step));
            else if (output.Json)
                foreach (var entity in step.Items)
                    output.JsonObject(json => WriteProperties(json, entity));
            else
                output.Table(["persistence id", "last sequence number"], step.Items.Select(RowOf));
            if (step.ContinuationToken is { } token)
                output.Message($"the search is not finished: continue with --after {token}");
        });
    }

    private static string[] RowOf(StoredEntity entity) =>
        [StoredTable.Escape(entity.Id), entity.LastSequenceNr > 0 ? $"{entity.LastSequenceNr}" : "no events"];

    private static void WriteProperties(Utf8JsonWriter json, StoredEntity entity)
    {
        json.WriteString("persistenceId", entity.Id);
        json.WriteNumber("lastSequenceNr", entity.LastSequenceNr);
    }

    private static Command List(EntryKind kind, string remark)
    {
        var name = $"{EnumNames.Of(kind)}s";
        var from = new Option<long?>("--from") { Description = "The sequence number to begin with", HelpName = "N" };
        var reverse = new Option<bool>("--reverse") { Description = "Newest first" };
        var limit = NumberOptions.Option("--limit", $"The most {name} to print", 100, 1, int.MaxValue - 1);
        var command = new Command(
            name,
            $"List an entity's {name}, oldest first\n\n"
                + $"{remark} --json prints whole {name}, with all their details.\n\n"
                + $"Example: tkv journal {name} cart-ada --reverse --limit 10"
        )
        {
            _id,
            from,
            reverse,
            limit,
            _keyPrefix,
        };
        return _common.WithClient(command, async (client, parsed, output, cancellation) =>
        {
            var scan = new EntryScan(
                kind,
                CheckSequenceNr(parsed.GetValue(from)),
                parsed.GetValue(reverse),
                parsed.GetValue(limit) + 1,
                EnoughBytes: output.Json ? int.MaxValue : MaxCellChars
            );
            var journal = JournalOf(client, parsed);
            var entity = await FindEntityAsync(journal, parsed, cancellation);
            var rows = new List<string[]>();
            var count = 0;
            long? next = null;
            await foreach (var entry in journal.ScanAsync(entity.Id, scan, cancellation))
            {
                count++;
                if (count == scan.Limit)
                    next = entry.SequenceNr;
                else if (output.Json)
                    output.JsonObject(json => WriteProperties(json, entry));
                else
                    rows.Add(RowOf(entry, kind));
            }

            string[] tags = kind == EntryKind.Event ? ["tags"] : [];
            var range = scan.From is null ? "" : " in this range";
            if (count == 0)
                output.Message($"no {name} are stored{range}; the last sequence number is {entity.LastSequenceNr}");
            else if (!output.Json)
                output.Table(["number", "written", "type", .. tags, "size", "content"], rows);
            if (next is not null)
                output.Message($"there are more {name}: continue with --from {next}");
        });
    }

    private static string[] RowOf(JournalEntry entry, EntryKind kind)
    {
        string[] tags = kind == EntryKind.Event ? [StoredTable.Escape(string.Join(", ", entry.Tags))] : [];
        return entry.Defect is { } defect
            ? [$"{entry.SequenceNr}", "", "", .. tags, "", defect]
            :
            [
                $"{entry.SequenceNr}",
                Timeline.TextOf(entry.Time),
                StoredTable.Escape(entry.TypeName),
                .. tags,
                Sizes.Text(entry.Bytes),
                entry.Preview(MaxCellChars),
            ];
    }

    private static void WriteProperties(Utf8JsonWriter json, JournalEntry entry)
    {
        json.WriteNumber("sequenceNr", entry.SequenceNr);
        if (entry.Defect is not null)
        {
            json.WriteString("problem", entry.Defect);
            return;
        }

        json.WriteString("time", Timeline.TextOf(entry.Time));
        json.WriteString("type", entry.TypeName);
        json.WriteNumber("serializerId", entry.Payload.SerializerId);
        json.WriteString("manifest", entry.Payload.Manifest);
        json.WriteString("adapterManifest", entry.AdapterManifest);
        json.WriteArray("tags", entry.Tags, json.WriteStringValue);
        json.WriteString("writer", entry.Writer);
        json.WriteNumber("bytes", entry.Bytes);
        if (entry.IsJson)
        {
            json.WritePropertyName("content");
            json.WriteRawValue(entry.TextOf(int.MaxValue), skipInputValidation: true);
        }
        else
            json.WriteBase64String("contentBase64", entry.Payload.Data.Span);
    }

    private static Command Print(EntryKind kind)
    {
        var name = EnumNames.Of(kind);
        var number = new Argument<long?>("NUMBER")
        {
            Description = $"Sequence number (default: that of the newest {name})",
            Arity = ArgumentArity.ZeroOrOne,
        };
        var command = new Command(
            name,
            $"Print the whole content of one {name}\n\n"
                + $"--json adds its details, such as the serializer's id.\n\nExample: tkv journal {name} cart-ada 100"
        )
        {
            _id,
            number,
            _keyPrefix,
        };
        return _common.WithClient(command, async (client, parsed, output, cancellation) =>
        {
            var sequenceNr = CheckSequenceNr(parsed.GetValue(number));
            var journal = JournalOf(client, parsed);
            var entity = await FindEntityAsync(journal, parsed, cancellation);
            var entry = await journal.ReadAsync(entity.Id, kind, sequenceNr, int.MaxValue, cancellation)
                ?? throw new CommandException(
                    ExitCode.NotFound,
                    $"the entity has no such {name}; 'tkv journal {name}s' lists those that it has"
                );
            if (entry.Defect is { } defect)
                throw new CommandException(ExitCode.Failed, $"{name} {entry.SequenceNr} can't be read: {defect}");
            if (output.Json)
                output.JsonObject(json => WriteProperties(json, entry));
            else
                output.Line(entry.TextOf(int.MaxValue));
        });
    }

    private static Command Projections()
    {
        var lockPrefix = new Option<string>("--lock-prefix")
        {
            Description = "The KeyPrefix of the application's locks, under which the instances are found",
            HelpName = "PREFIX",
            DefaultValueFactory = _ => new TikvLockOptions().KeyPrefix,
        };
        var command = new Command(
            "projections",
            "List the projections, with their lag, their error, and the instance that runs each\n\n"
                + "The lag is the events that a projection has yet to apply; + marks a count that has stopped early. "
                + "The delay is the age of the oldest one, or of a rebuild's last step.\n\n"
                + "Example: tkv journal projections --keyspace shop"
        )
        {
            lockPrefix,
        };
        return _common.WithClient(command, async (client, parsed, output, cancellation) =>
        {
            var locks = new TikvLockOptions { KeyPrefix = parsed.GetRequiredValue(lockPrefix) };
            var projections = await ProjectionSummary.ListAsync(client, locks, cancellation);
            if (output.Json)
                projections.ForEach(projection => output.JsonObject(json => WriteProperties(json, projection)));
            else if (projections.Count == 0)
                output.Message("there are no projections here; --keyspace chooses another keyspace");
            else
                output.Table(["projection", "state", "tag", "lag", "delay", "instance"], projections.Select(RowOf));
            foreach (var projection in projections)
            {
                var name = StoredTable.Escape(projection.Name);
                if (projection.Problem is { } problem)
                    output.Message($"warning: projection {name} needs attention: {StoredTable.Escape(problem)}");
                if (projection.LagError is { } reason)
                    output.Message($"the lag of projection {name} is unknown: {reason}");
            }
        });
    }

    private static string[] RowOf(ProjectionSummary projection) =>
        [
            StoredTable.Escape(projection.Name),
            projection.StateText,
            StoredTable.Escape(projection.State.Source?.Tag ?? ""),
            projection.LagText,
            projection.Delay is { Ticks: > 0 } delay ? $"{(long)delay.TotalSeconds} s" : "",
            StoredTable.Escape(projection.Instance ?? "none found"),
        ];

    private static void WriteProperties(Utf8JsonWriter json, ProjectionSummary projection)
    {
        json.WriteString("name", projection.Name);
        json.WriteString("state", projection.StateText);
        json.WriteString("problem", projection.Problem);
        json.WriteString("instance", projection.Instance);
        json.WriteString("handler", projection.State.Handler);
        json.WriteString("tag", projection.State.Source?.Tag);
        json.WriteString("keyPrefix", projection.State.Source?.KeyPrefix);
        json.WriteBoolean("rebuilding", projection.State.IsRebuilding);
        json.WriteNumber("appliedEvents", projection.State.Position);
        if (projection.Delay is { } delay)
            json.WriteNumber("delayMs", (long)delay.TotalMilliseconds);
        if (projection.Lag is { } lag)
        {
            json.WriteNumber("lag", lag);
            json.WriteBoolean("lagExact", !projection.HasMoreLag);
        }
        else
            json.WriteString("lagError", projection.LagError);
    }

    private static long? CheckSequenceNr(long? given) =>
        given < 0 ? throw new CommandException(ExitCode.BadUsage, "a sequence number cannot be negative") : given;

    private static StoredJournal JournalOf(TikvClient client, ParseResult parsed) =>
        new(client.Transactions, parsed.GetRequiredValue(_keyPrefix));

    private static async Task<StoredEntity> FindEntityAsync(
        StoredJournal journal,
        ParseResult parsed,
        CancellationToken cancellation
    )
    {
        var id = StoredJournal.ParseId(parsed.GetRequiredValue(_id));
        return await journal.FindAsync(id, cancellation)
            ?? throw new CommandException(ExitCode.NotFound, journal.DescribeAbsence(id));
    }
}

using System.CommandLine;
using System.Text;
using System.Text.Json;
using TiKvActors.Client.Tables;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Host.Transfer;

namespace TiKvActors.Host.Commands.Data;

/// <summary>The commands <c>tkv table …</c>, which show the tables of the .NET client without their classes.</summary>
internal static class TableCommand
{
    private static readonly CommonOptions _common = new();

    public static Command Create()
    {
        var command = new Command("table", "List and export the tables of .NET programs\n\nExample: tkv table list")
        {
            List(),
            Export(),
        };
        _common.AddWithKeyspaceTo(command);
        return command;
    }

    /// <summary>Returns the option that turns off the <see cref="TableRangeCheck"/>.</summary>
    public static Option<bool> Force() =>
        new("--force")
        {
            Description = "Allow a range with only a part of a table, or of tables that refer to each other",
        };

    /// <summary>Returns the option that overrides <see cref="StoredTable.DirectWriteError"/>.</summary>
    public static Option<bool> ForceWrites() =>
        new("--force") { Description = "Allow writes to the keys of tables and queues, which can break their indexes" };

    private static Command List()
    {
        var command = new Command(
            "list",
            "List the tables, with their sizes, migrations and indexes\n\n"
                + "The count of a large table stops early. The region size is PD's estimate for the regions that hold "
                + "the table, including their other keys; it needs the grant monitor.\n\n"
                + "Example: tkv table list --keyspace shop"
        );
        return _common.WithClient(command, async (client, _, output, cancellation) =>
        {
            var tables = await TableSummary.ListAsync(client, cancellation);
            if (output.Json)
                tables.ForEach(table => output.JsonObject(json => WriteProperties(json, table)));
            else if (tables.Count == 0)
                output.Message("there are no tables here; --keyspace chooses another keyspace");
            else
                output.Table(["table", "state", "records", "region size", "migration", "indexes"], tables.Select(Row));
            foreach (var defect in tables.Select(summary => summary.Table.Defect).OfType<string>())
                output.Message($"warning: {StoredTable.Escape(defect)}");
        });
    }

    private static string[] Row(TableSummary summary) =>
        [
            StoredTable.Escape(summary.Table.Name),
            summary.Table.State,
            summary.RecordsText,
            summary.RegionBytesText,
            summary.MigrationText,
            string.Join(", ", summary.Indexes.Select(index => TableSummary.Describe(index.Key, index.Value))),
        ];

    private static void WriteProperties(Utf8JsonWriter json, TableSummary summary)
    {
        json.WriteString("name", summary.Table.Name);
        json.WriteString("state", summary.Table.State);
        if (summary.RegionBytes is { } bytes)
            json.WriteNumber("approximateRegionBytes", bytes);
        if (summary is not { Records: { } records, Table.Definition: { } definition })
            return;
        json.WriteNumber("records", records);
        json.WriteBoolean("recordsExact", !summary.HasMoreRecords);
        json.WriteNumber("activeMigration", definition.Migration);
        json.WriteNumber("requiredMigration", definition.RequiredMigration);
        json.WriteNumber("oldestForm", definition.OldestForm);
        json.WriteObjects("indexes", summary.Indexes, index =>
        {
            json.WriteString("name", TableDefinition.NameOf(index.Key));
            json.WriteString("state", TableSummary.StateOf(index.Value));
            json.WriteBoolean("unique", index.Value.IsUnique);
            json.WriteBoolean("covering", index.Value.IsCovering);
            json.WriteString("parent", index.Value.Parent);
        });
    }

    private static Command Export()
    {
        var name = new Argument<string>("TABLE") { Description = "Name of the table" };
        var path = ImportExportCommands.OutputOption();
        var at = ImportExportCommands.AtOption();
        var command = new Command(
            "export",
            "Print the records of a table as JSON lines, in key order\n\n"
                + "All records are read from one snapshot, and printed as they are stored: \"$migration\" is the last "
                + "migration that a record has. A record that is no JSON object is printed with its key, as by "
                + "'txn export --format jsonl'. The exit status is 3 if the table does not exist.\n\n"
                + "Example: tkv table export order --output orders.jsonl"
        )
        {
            name,
            path,
            at,
        };
        return _common.WithClient(command, async (client, parsed, console, cancellation) =>
        {
            using var writer = new ExportWriter(parsed, path, console);
            using var snapshot = await ImportExportCommands.SnapshotAsync(client, parsed, at, cancellation);
            var table = await StoredTable.FindAsync(snapshot, parsed.GetRequiredValue(name), cancellation)
                ?? throw new CommandException(ExitCode.NotFound, $"no such table: {parsed.GetValue(name)}");
            if (table.Definition is not { Defect: null } definition)
                throw new CommandException(
                    ExitCode.Failed,
                    $"{StoredTable.Escape(table.Defect!)}. 'tkv txn export' can read its keys"
                );
            var records = new StoredRecords(snapshot, table.Name, definition);
            var pairs = records.ScanAsync(from: default, keysOnly: false, cancellation);
            var older = 0L;
            await foreach (var (key, value) in pairs.Where(records.Section.Contains))
            {
                if (StoredRecords.TryParse(value) is not null)
                    writer.Output.Line(Encoding.UTF8.GetString([.. value.Where(IsNoLineBreak)]));
                else
                    writer.Output.JsonObject(json => JsonLines.WriteProperties(json, new KeyValueLine(key, value)));
                older += records.HasOlderForm(value) ? 1 : 0;
                writer.EndRow(key.Length + value.Length);
            }

            writer.Complete();
            if (older > 0)
                console.Message(
                    $"warning: {older} of {writer.Rows} records have a form from before migration "
                        + $"{definition.Migration}; the table's RewriteAsync converts them"
                );
        });
    }

    /// <summary>In JSON, a line break can only be white space between tokens.</summary>
    private static bool IsNoLineBreak(byte character) => character is not ((byte)'\r' or (byte)'\n');
}

using System.CommandLine;
using TiKvActors.Backup;
using TiKvActors.Client;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Host.Transfer;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Host.Commands.Data;

/// <summary>The commands <c>import</c> and <c>export</c> of <c>tkv raw</c>, or of <c>tkv txn</c>.</summary>
internal sealed class ImportExportCommands(CommonOptions common, KeyNotation keys, bool isTransactional)
{
    /// <summary>Smaller files take only seconds anyway, and are not worth regions of their own.</summary>
    private const long MinBulkBytes = 32 << 20;

    private string Parent => isTransactional ? "txn" : "raw";

    public IEnumerable<Command> Create() => [Import(), Export()];

    public static Option<string?> OutputOption() =>
        new("--output")
        {
            Description = "New file to write; it is named FILE.partial until it is complete (default: standard output)",
            HelpName = "FILE",
        };

    public static Option<string?> AtOption() =>
        new("--at") { Description = $"Time of the snapshot (default: now): {PastTimeParser.Forms}", HelpName = "TIME" };

    public static async Task<ISnapshot> SnapshotAsync(
        TikvClient client,
        ParseResult parsed,
        Option<string?> at,
        CancellationToken cancellation
    ) =>
        parsed.GetValue(at) is { } time
            ? client.Transactions.SnapshotAt(await PastTimeParser.ParseAsync(at.Name, time, client, cancellation))
            : await client.Transactions.SnapshotAsync(cancellation);

    private Command Import()
    {
        var file = new Argument<string>("FILE") { Description = "File to read, or - for standard input" };
        var mode = new Option<string>("--mode")
        {
            Description =
                "bulk: all or nothing, into an empty range that refuses requests meanwhile; online: by normal writes; "
                + $"auto: bulk for a file of {MinBulkBytes >> 20} MiB or more if its range is empty",
            DefaultValueFactory = _ => "auto",
        }.AcceptOnlyFromAmong("auto", "bulk", "online");
        var temporary = new Option<string?>("--temp-dir")
        {
            Description =
                "Directory for sorting; it needs space for all keys, and in a bulk load for the values too "
                + "(default: $TMPDIR or /tmp)",
            HelpName = "DIR",
        };
        var command = new Command(
            "import",
            "Store the rows of a file: CSV, TSV, JSON lines, key<TAB>value lines or an export\n\n"
                + "With --key-field, each row of CSV, TSV or JSON lines is stored as a JSON object. "
                + "Lines of key<TAB>value are stored byte for byte. The rows may be in any order. "
                + "The last row of a key wins, and duplicate keys are reported.\n\n"
                + $"Example: tkv {Parent} import users.csv --key-field id --prefix user:"
        )
        {
            file,
        };
        var flags = new ImportFlags(command, keys);
        command.Add(mode);
        command.Add(temporary);
        var force = TableCommand.ForceWrites();
        if (isTransactional)
            command.Add(force);
        return common.WithClient(command, async (client, parsed, output, cancellation) =>
        {
            var path = parsed.GetRequiredValue(file);
            var options = flags.Read(parsed, isTransactional) with { IsForced = parsed.GetValue(force) };
            var folder = parsed.GetValue(temporary) ?? Path.GetTempPath();
            await using var input = path == "-" ? Console.OpenStandardInput() : File.OpenRead(path);
            var isAuto = parsed.GetValue(mode) == "auto";
            // Standard input and pipes have no length, and could not be read again.
            var suitsBulk = options.FirstLine == 1 && input.CanSeek && input.Length >= MinBulkBytes;
            try
            {
                PrintSummary(output, await ImportAsync(isAuto ? suitsBulk : parsed.GetValue(mode) == "bulk"));
            }
            catch (TargetNotEmptyException e) when (isAuto)
            {
                output.Message($"importing by normal writes, because {e.Message}");
                input.Position = 0;
                PrintSummary(output, await ImportAsync(isBulk: false));
            }

            async Task<ImportSummary> ImportAsync(bool isBulk)
            {
                using var display = new TransferProgressPrinter(
                    parsed.InvocationConfiguration.Error,
                    input.CanSeek ? input : null
                );
                using var duplicates = new DuplicateFinder(folder);
                var reader = new ImportReader(input, path, options, text => display.Notice($"warning: {text}"));
                var rows = reader.ReadAsync(duplicates, cancellation);
                if (isBulk)
                    await LoadAsync(client, rows, path, folder, display, cancellation);
                else
                    await WriteAsync(client, rows, display, cancellation);
                try
                {
                    return duplicates.Summarize(cancellation);
                }
                catch (Exception e)
                {
                    throw WithOutcome(e, "all rows are stored, but duplicate keys were not counted");
                }
            }
        });
    }

    private static void PrintSummary(Output output, ImportSummary summary)
    {
        if (summary.Duplicates > 0)
            output.Message($"warning: duplicate keys: later rows replace {summary.Duplicates} of the file's rows");
        foreach (var (key, line, winningLine) in summary.Examples)
            output.Message($"  {KeyText.Brief(key)}: line {winningLine} replaces line {line}");
        if (summary.Duplicates > summary.Examples.Count)
            output.Message($"  and {summary.Duplicates - summary.Examples.Count} more");
        if (output.Json)
            output.JsonObject(json =>
            {
                json.WriteNumber("keys", summary.Keys);
                json.WriteNumber("duplicates", summary.Duplicates);
            });
        else
            output.Message($"imported {summary.Keys} keys");
    }

    private static CommandException WithOutcome(Exception failure, string outcome)
    {
        var (exitCode, message) = ExitCodeMapper.Describe(failure);
        return new CommandException(exitCode, $"{message}\ntkv: {outcome}");
    }

    /// <summary>Imports rows by a bulk load.</summary>
    private async Task LoadAsync(
        TikvClient client,
        IAsyncEnumerable<ImportRow> rows,
        string path,
        string temporaryFolder,
        TransferProgressPrinter display,
        CancellationToken cancellation
    )
    {
        var options = new BulkLoadOptions
        {
            Transactional = isTransactional,
            Description = $"{Parent} import of {(path == "-" ? "standard input" : Path.GetFileName(path))}",
            TemporaryFolder = temporaryFolder,
            Progress = display,
            OnNotice = display.Notice,
        };
        try
        {
            var pairs = rows.Select(row => new RawKeyValue(row.Pair.Key, row.Pair.Value, row.Pair.Ttl));
            await client.Imports.LoadAsync(pairs, options, cancellation);
        }
        catch (CommandException e)
        {
            throw WithOutcome(e, "nothing was imported");
        }
    }

    /// <summary>Imports rows by normal writes.</summary>
    private async Task WriteAsync(
        TikvClient client,
        IAsyncEnumerable<ImportRow> rows,
        TransferProgressPrinter display,
        CancellationToken cancellation
    )
    {
        var importer = new Importer(isTransactional ? CommitAsync : PutAsync, (count, bytes) =>
            display.Report(new TransferProgress("import", count, bytes, TotalBytes: 0))
        );
        try
        {
            await importer.RunAsync(rows, cancellation);
        }
        catch (Exception e) when (importer.Rows == 0)
        {
            throw WithOutcome(
                e,
                importer.HasRowsInFlight ? "some rows may be stored; run the command again" : "nothing was imported"
            );
        }
        catch (Exception e)
        {
            throw WithOutcome(
                e,
                $"the rows up to line {importer.ImportedLines} are stored ({importer.Rows} in this run)"
                    + (importer.HasRowsInFlight ? ", and perhaps some later ones" : "")
                    + (e is TruncatedExportException ? "" : $"; resume with --from-line {importer.ImportedLines + 1}")
            );
        }

        Task PutAsync(IReadOnlyCollection<KeyValueLine> lines, CancellationToken token) =>
            client.Raw.BatchPutAsync([.. lines.Select(l => new RawKeyValue(l.Key, l.Value, l.Ttl))], null, token);

        Task CommitAsync(IReadOnlyCollection<KeyValueLine> lines, CancellationToken token) =>
            client.Transactions.RunAsync(
                async transaction =>
                {
                    foreach (var line in lines)
                        await transaction.PutAsync(line.Key, line.Value, token);
                },
                null,
                token
            );
    }

    private Command Export()
    {
        var format = new Option<string>("--format")
        {
            Description =
                @"escaped: a header, key<TAB>value with \xNN and \\, and an end marker; "
                + "jsonl: JSON lines for other programs, in which a JSON value stays JSON",
            DefaultValueFactory = _ => "escaped",
        }.AcceptOnlyFromAmong("escaped", "jsonl");
        var path = OutputOption();
        var at = AtOption();
        var command = new Command(
            "export",
            "Print every key of a range with its value, in key order\n\n"
                + (
                    isTransactional
                        ? "All keys are read from one snapshot."
                        : "A key that expires is printed with its remaining time to live."
                )
                + " 'import' restores the exact bytes from either --format, but doesn't read the output of --json.\n\n"
                + $"Example: tkv {Parent} export --prefix user: --format jsonl --output users.jsonl"
        );
        var bounds = new RangeArguments(command, keys);
        command.Add(format);
        command.Add(path);
        if (isTransactional)
            command.Add(at);
        return common.WithClient(command, async (client, parsed, console, cancellation) =>
        {
            var range = bounds.Read(parsed);
            var isJsonLines = parsed.GetValue(format) == "jsonl";
            var isHex = keys.IsHex(parsed);
            if (isJsonLines && isHex)
                throw new CommandException(ExitCode.BadUsage, "--hex is only for the escaped format");
            // TiKV can't be asked whether it has TTLs: a request for one crashes a store that has none.
            if (!isTransactional && client.Admin.IsApiVersionAssumed)
                throw new CommandException(
                    ExitCode.BadUsage,
                    "TiKV doesn't report its API mode, and without it the export could lose the keys' times to live; "
                        + "give --api v2 if the stores have storage.api-version = 2, "
                        + "--api v1ttl if they only have storage.enable-ttl = true, and otherwise --api v1"
                );
            using var writer = new ExportWriter(parsed, path, console);
            var output = writer.Output;
            using var snapshot = isTransactional ? await SnapshotAsync(client, parsed, at, cancellation) : null;
            var pairs = snapshot?.ScanAsync(range.Start, range.End, null, cancellation)
                ?? client.Raw.ScanAsync(range.Start, range.End, null, cancellation);
            var lines =
                isTransactional || client.Admin.ApiVersion == APIVersion.V1
                    ? pairs.Select(pair => new KeyValueLine(pair.Key, pair.Value))
                    : Exporter.WithTimesToLiveAsync(
                        pairs,
                        key => client.Raw.GetTtlAsync(key, cancellation),
                        cancellation
                    );
            var hasMarkers = !isJsonLines && !output.Json;
            if (hasMarkers)
                output.Line(isHex ? PairParser.HexHeader : PairParser.EscapedHeader);
            await foreach (var line in lines)
            {
                if (isJsonLines)
                    output.JsonObject(json => JsonLines.WriteProperties(json, line));
                else if (output.Json)
                    RawCommand.PairAsJson(
                        output,
                        keys.Format(parsed, line.Key),
                        keys.Format(parsed, line.Value),
                        line.Ttl
                    );
                else
                    output.Line(line.Format(isHex));

                writer.EndRow(line.Key.Length + line.Value.Length + 2);
            }

            if (hasMarkers)
                output.Line(PairParser.EndMarker);
            writer.Complete();
            if (writer.Rows == 0)
                await new OtherKindHint(isTransactional).PrintAsync(client, range, "export", console, cancellation);
        });
    }
}

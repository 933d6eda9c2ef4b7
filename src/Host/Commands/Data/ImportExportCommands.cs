using System.CommandLine;
using System.Globalization;
using TiKvActors.Backup;
using TiKvActors.Client;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Host.Transfer;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Host.Commands.Data;

/// <summary>The commands <c>import</c> and <c>export</c> of <c>tkv raw</c>, or of <c>tkv txn</c>.</summary>
internal sealed class ImportExportCommands(CommonOptions common, KeyNotation keys, bool isTransactional)
{
    private const int PageChars = 64 * 1024;

    /// <summary>Smaller files take only seconds anyway, and are not worth regions of their own.</summary>
    private const long MinBulkBytes = 32 << 20;

    private string Parent => isTransactional ? "txn" : "raw";

    public IEnumerable<Command> Create() => [Import(), Export()];

    private Command Import()
    {
        var file = new Argument<string>("FILE")
        {
            Description =
                $"File of key<TAB>value{(isTransactional ? "" : "[<TAB>ttl=SECONDS]")} lines in UTF-8, "
                + "or - for standard input",
        };
        var fromLine = new Option<long>("--from-line")
        {
            Description = "First line to import, to resume an import that was interrupted",
            HelpName = "N",
            DefaultValueFactory = _ => 1,
        };
        fromLine.Validators.Add(result =>
        {
            if (result.Given<long>() is < 1 and var given)
                result.AddError($"--from-line {given}: must be at least 1");
        });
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
                "Directory in which a bulk load sorts; it needs space for all keys and values (default: $TMPDIR or "
                + "/tmp)",
            HelpName = "DIR",
        };
        var command = new Command(
            "import",
            "Store every key<TAB>value line of a file\n\n"
                + "The lines may be in any order; the last line of a key wins. \\xNN stands for any byte."
                + (
                    isTransactional
                        ? ""
                        : " With a third field, ttl=SECONDS, the key expires that many seconds after the import."
                )
                + $"\n\nExample: tkv {Parent} import words.tsv"
        )
        {
            file,
            mode,
            fromLine,
            temporary,
        };
        return common.WithClient(command, async (client, parsed, output, cancellation) =>
        {
            var path = parsed.GetRequiredValue(file);
            var first = parsed.GetValue(fromLine);
            var isAuto = parsed.GetValue(mode) == "auto";
            long? count = null;
            try
            {
                // Standard input and pipes have no length, and could not be read again.
                if (
                    parsed.GetValue(mode) == "bulk"
                    || (isAuto && first == 1 && path != "-" && LengthOf(path) >= MinBulkBytes)
                )
                    count = await LoadAsync(parsed, client, path, first, parsed.GetValue(temporary), cancellation);
            }
            catch (TargetNotEmptyException e) when (isAuto)
            {
                output.Message($"importing by normal writes, because {e.Message}");
            }

            count ??= await WriteAsync(parsed, client, path, first, cancellation);
            if (output.Json)
                output.JsonObject(json => json.WriteNumber("keys", count.Value));
            else
                output.Message(string.Create(CultureInfo.InvariantCulture, $"imported {count} keys"));
        });
    }

    private static long LengthOf(string path) =>
        File.Exists(path)
        && (File.ResolveLinkTarget(path, returnFinalTarget: true) ?? new FileInfo(path))
            is FileInfo { Exists: true } file
            ? file.Length
            : 0;

    /// <summary>Imports a file by a bulk load, and returns the number of its keys.</summary>
    private async Task<long> LoadAsync(
        ParseResult parsed,
        TikvClient client,
        string path,
        long firstLine,
        string? temporaryFolder,
        CancellationToken cancellation
    )
    {
        using var input = Utf8LineReader.Open(path);
        using var display = new TransferProgressPrinter(parsed.InvocationConfiguration.Error, input.Length);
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
            return await client.Imports.LoadAsync(ReadAsync(keys.IsHex(parsed)), options, cancellation);
        }
        catch (CommandException e)
        {
            throw new CommandException(e.ExitCode, $"{e.Message}\ntkv: nothing was imported");
        }

        async IAsyncEnumerable<RawKeyValue> ReadAsync(bool isHex)
        {
            for (var number = 1L; await input.NextLineAsync(cancellation) is { } text; number++)
            {
                if (number >= firstLine && text.Length > 0)
                {
                    var line = KeyValueLine.Read(text, number, isHex, !isTransactional);
                    yield return new RawKeyValue(line.Key, line.Value, line.Ttl);
                }
            }
        }
    }

    /// <summary>Imports a file by normal writes, and returns the number of its keys.</summary>
    private async Task<long> WriteAsync(
        ParseResult parsed,
        TikvClient client,
        string path,
        long firstLine,
        CancellationToken cancellation
    )
    {
        using var input = Utf8LineReader.Open(path);
        var progress = new ProgressLine(
            parsed.InvocationConfiguration.Error,
            "import",
            input.Length,
            !Console.IsErrorRedirected
        );
        var importer = new Importer(
            isTransactional ? CommitAsync : PutAsync,
            progress.Report,
            keys.IsHex(parsed),
            !isTransactional
        );
        try
        {
            await importer.RunAsync(input, firstLine, cancellation);
            return importer.Keys;
        }
        catch (Exception e)
        {
            var (exitCode, message) = ExitCodeMapper.Describe(e);
            throw new CommandException(
                exitCode,
                $"{message}\ntkv: the first {importer.ImportedLines} lines are stored; "
                    + $"resume with --from-line {importer.ImportedLines + 1}"
            );
        }
        finally
        {
            progress.Done();
        }

        Task PutAsync(IReadOnlyList<KeyValueLine> lines, CancellationToken token) =>
            client.Raw.BatchPutAsync([.. lines.Select(l => new RawKeyValue(l.Key, l.Value, l.Ttl))], null, token);

        Task CommitAsync(IReadOnlyList<KeyValueLine> lines, CancellationToken token) =>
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
        var (start, end) = RawCommand.RangeArguments();
        var at = new Option<string?>("--at")
        {
            Description = $"Time of the snapshot (default: now): {PastTimeParser.Forms}",
            HelpName = "TIME",
        };
        var command = new Command(
            "export",
            "Print every key of a range as a key<TAB>value line, in key order\n\n"
                + (
                    isTransactional
                        ? "All keys are read from one snapshot."
                        : "If the key expires, <TAB>ttl=SECONDS follows, with the remaining time to live."
                )
                + $" 'import' reads this format.\n\nExample: tkv {Parent} export > keys.tsv"
        )
        {
            start,
            end,
        };
        if (isTransactional)
            command.Add(at);
        return common.WithClient(command, async (client, parsed, _, cancellation) =>
        {
            var from = keys.ParseOrEmpty(parsed, start);
            var to = keys.ParseOrEmpty(parsed, end);
            var progress = new ProgressLine(
                parsed.InvocationConfiguration.Error,
                "export",
                null,
                !Console.IsErrorRedirected
            );
            // The console doesn't buffer, and a system call for each line would cost more than producing the
            // line.
            using var page = new StringWriter();
            var output = new Output(page, TextWriter.Null, common.Output(parsed).Json);
            long count = 0,
                bytes = 0;
            using var snapshot = parsed.GetValue(at) switch
            {
                _ when !isTransactional => null,
                null => await client.Transactions.SnapshotAsync(cancellation),
                { } time => client.Transactions.SnapshotAt(
                    await PastTimeParser.ParseAsync(at.Name, time, client, cancellation)
                ),
            };
            var pairs = snapshot?.ScanAsync(from, to, null, cancellation)
                ?? client.Raw.ScanAsync(from, to, null, cancellation);
            var lines =
                isTransactional || client.Admin.ApiVersion == APIVersion.V1
                    ? pairs.Select(pair => new KeyValueLine(pair.Key, pair.Value))
                    : Exporter.WithTimesToLiveAsync(
                        pairs,
                        key => client.Raw.GetTtlAsync(key, cancellation),
                        cancellation
                    );
            await foreach (var line in lines)
            {
                if (output.Json)
                    RawCommand.PairAsJson(
                        output,
                        keys.Format(parsed, line.Key),
                        keys.Format(parsed, line.Value),
                        line.Ttl
                    );
                else
                    output.Line(line.Format(keys.IsHex(parsed)));
                bytes += line.Key.Length + line.Value.Length + 2;
                progress.Report(++count, bytes);
                if (page.GetStringBuilder().Length >= PageChars)
                    Print();
            }

            Print();
            progress.Done();

            void Print()
            {
                parsed.InvocationConfiguration.Output.Write(page.ToString());
                page.GetStringBuilder().Clear();
            }
        });
    }
}

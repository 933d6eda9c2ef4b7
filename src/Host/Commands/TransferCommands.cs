using System.CommandLine;
using System.Globalization;
using TiKvActors.Client;
using TiKvActors.Host.Terminal;
using TiKvActors.Host.Transfer;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Host.Commands;

/// <summary>The commands <c>tkv raw import</c> and <c>tkv raw export</c>.</summary>
internal static class TransferCommands
{
    private const int PageChars = 64 * 1024;

    public static IEnumerable<Command> Create(CommonOptions common, KeyNotation keys)
    {
        yield return Import(common, keys);
        yield return Export(common, keys);
    }

    private static Command Import(CommonOptions common, KeyNotation keys)
    {
        var file = new Argument<string>("FILE")
        {
            Description = "File of key<TAB>value[<TAB>ttl=SECONDS] lines in UTF-8, or - for standard input",
        };
        var fromLine = new Option<long>("--from-line")
        {
            Description = "First line to import, to resume an import that was interrupted",
            HelpName = "N",
            DefaultValueFactory = _ => 1
        };
        fromLine.Validators.Add(result =>
        {
            if (result.Given<long>() is < 1 and var given)
                result.AddError($"--from-line {given}: must be at least 1");
        });
        var command = new Command(
            "import",
            "Store every key<TAB>value line of a file\n\n"
                + "\\xNN stands for any byte. With a third field, ttl=SECONDS, the key expires that many seconds after the import, "
                + "otherwise never.\n"
                + "If a file has more than 96 MiB of data, regions are first split and spread over the stores."
                + "\n\nExample: ./tkv raw import words.tsv") { file, fromLine };
        command.SetAction((parsed, cancellation) => common.WithTikv(parsed, cancellation, async (client, output) =>
        {
            var path = parsed.GetRequiredValue(file);
            using var input = Utf8Lines.Open(path);
            // Standard input and pipes can be read only once.
            if (path != "-" && input.Length is not null)
            {
                await using var samples = File.OpenRead(path);
                await new ImportSplitter(client.Admin, output, common.Timeout(parsed))
                    .RunAsync(SplitKeys.Choose(samples, keys.IsHex(parsed)), cancellation);
            }

            var progress = new ProgressLine(
                parsed.InvocationConfiguration.Error, "import", input.Length, !Console.IsErrorRedirected);
            var importer = new Importer(
                (lines, c) => client.Raw.BatchPutAsync([.. lines.Select(l => new RawKeyValue(l.Key, l.Value, l.Ttl))], null, c),
                progress.Report, keys.IsHex(parsed));
            try
            {
                await importer.RunAsync(input, parsed.GetValue(fromLine), cancellation);
            }
            catch (Exception e)
            {
                progress.Done();
                var (exitCode, message) = Failures.Describe(e);
                throw new CommandException(
                    exitCode,
                    $"{message}\n"
                        + $"tkv: the first {importer.ImportedLines} lines are stored; "
                        + $"resume with --from-line {importer.ImportedLines + 1}");
            }

            progress.Done();
            if (output.Json)
                output.JsonLine(json =>
                {
                    json.WriteStartObject();
                    json.WriteNumber("keys", importer.Keys);
                    json.WriteEndObject();
                });
            else
                output.Message(string.Create(CultureInfo.InvariantCulture, $"imported {importer.Keys} keys"));
            return ExitCode.Done;
        }));
        return command;
    }

    private static Command Export(CommonOptions common, KeyNotation keys)
    {
        var (start, end) = RawCommand.RangeArguments();
        var command = new Command(
            "export",
            "Print every key of a range as a key<TAB>value line, in key order\n\n"
                + "If the key expires, <TAB>ttl=SECONDS follows, with the remaining time to live. 'import' reads this format.\n\n"
                + "Example: ./tkv raw export > backup.tsv") { start, end };
        command.SetAction((parsed, cancellation) => common.WithTikv(parsed, cancellation, async (client, _) =>
        {
            var from = keys.Parse(parsed, "START", parsed.GetValue(start) ?? "");
            var to = keys.Parse(parsed, "END", parsed.GetValue(end) ?? "");
            var progress = new ProgressLine(parsed.InvocationConfiguration.Error, "export", null, !Console.IsErrorRedirected);
            // The console doesn't buffer, and a system call for each line would cost more than producing the line.
            using var page = new StringWriter();
            var output = new Output(page, TextWriter.Null, common.Output(parsed).Json);
            long count = 0, bytes = 0;
            var pairs = client.Raw.ScanAsync(from, to, null, cancellation);
            var lines = client.Admin.ApiVersion == APIVersion.V1
                ? pairs.Select(pair => new TransferLine(pair.Key, pair.Value))
                : Exporter.WithTimesToLiveAsync(pairs, key => client.Raw.GetTtlAsync(key, cancellation), cancellation);
            await foreach (var line in lines)
            {
                if (output.Json)
                    RawCommand.PairAsJson(output, keys.Format(parsed, line.Key), keys.Format(parsed, line.Value), line.Ttl);
                else
                    output.Line(line.Format(keys.IsHex(parsed)));
                bytes += line.Key.Length + line.Value.Length + 2;
                progress.Report(++count, bytes);
                if (page.GetStringBuilder().Length >= PageChars)
                    Print();
            }

            Print();
            progress.Done();
            return ExitCode.Done;

            void Print()
            {
                parsed.InvocationConfiguration.Output.Write(page.ToString());
                page.GetStringBuilder().Clear();
            }
        }));
        return command;
    }
}

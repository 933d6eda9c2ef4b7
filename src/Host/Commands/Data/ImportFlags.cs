using System.CommandLine;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Host.Transfer;

namespace TiKvActors.Host.Commands.Data;

/// <summary>The options of <c>import</c> that say how to read the file.</summary>
internal sealed class ImportFlags
{
    private readonly KeyNotation _keys;
    private readonly Option<string[]> _keyFields = new("--key-field")
    {
        Description = "Field whose value is the key; repeat it to join several fields with ':'",
        HelpName = "NAME",
    };
    private readonly Option<string?> _prefix = new("--prefix")
    {
        Description = "Put PREFIX before every key",
        HelpName = "PREFIX",
    };
    private readonly Option<string?> _format = new Option<string?>("--format")
    {
        Description =
            "csv; tsv: without quoting; jsonl; pairs: key<TAB>value, byte for byte; "
            + @"escaped: key<TAB>value with \xNN and \\ (default: by the file's name and first line)",
        HelpName = "FORMAT",
    }.AcceptOnlyFromAmong("csv", "tsv", "jsonl", "pairs", "escaped");
    private readonly Option<string?> _columns = new("--columns")
    {
        Description = "Names of the fields, for CSV or TSV without a header",
        HelpName = "NAME,...",
    };
    private readonly Option<string?> _delimiter = new("--delimiter")
    {
        Description = "Character between the fields, or 'tab' (default for CSV: detects comma, semicolon, tab and |)",
        HelpName = "CHAR",
    };
    private readonly Option<bool> _shortRows = new("--allow-short-rows")
    {
        Description = "Accept rows of CSV or TSV that lack their last fields",
    };
    private readonly Option<long> _fromLine = new("--from-line")
    {
        Description = "First line to import, to resume an import that was interrupted",
        HelpName = "N",
        DefaultValueFactory = _ => 1,
    };

    public ImportFlags(Command command, KeyNotation keys)
    {
        _keys = keys;
        _fromLine.Validators.Add(result =>
        {
            var given = result.Given<long>();
            if (given < 1)
                result.AddError($"--from-line {given}: must be at least 1");
        });
        command.Validators.Add(result =>
        {
            if (result.GetResult("--key")?.Tokens is [var key] && !File.Exists(key.Value))
                result.AddError("--key is the private key for TLS; --key-field chooses the key of a row");
        });
        foreach (
            var option in new Option[] { _keyFields, _prefix, _format, _columns, _delimiter, _shortRows, _fromLine }
        )
            command.Add(option);
    }

    public ImportOptions Read(ParseResult parsed, bool isTransactional)
    {
        var keyFields = parsed.GetValue(_keyFields) ?? [];
        if (keyFields.Length > 0 && _keys.UsesTuples(parsed))
            throw new CommandException(ExitCode.BadUsage, "--key-field makes keys of text; leave out --tuples");
        return new ImportOptions
        {
            Format = parsed.GetValue(_format) is { } format ? Enum.Parse<FileFormat>(format, ignoreCase: true) : null,
            KeyFields = keyFields,
            Prefix = _keys.Parse(parsed, _prefix.Name, parsed.GetValue(_prefix) ?? ""),
            Columns = parsed.GetValue(_columns)?.Split(',', StringSplitOptions.TrimEntries),
            Delimiter = parsed.GetValue(_delimiter) switch
            {
                null => null,
                "tab" or @"\t" => '\t',
                [var one and not ('"' or '\r' or '\n')] when char.IsAscii(one) => one,
                _ => throw new CommandException(
                    ExitCode.BadUsage,
                    "--delimiter must be 'tab', or one ASCII character that is not a quote or a line break"
                ),
            },
            AllowsShortRows = parsed.GetValue(_shortRows),
            IsHex = _keys.IsHex(parsed),
            IsTransactional = isTransactional,
            FirstLine = parsed.GetValue(_fromLine),
        };
    }
}

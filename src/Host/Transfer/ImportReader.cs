using System.Runtime.CompilerServices;
using System.Text;
using CsvHelper;
using TiKvActors.Client.Tables;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Transfer;

/// <summary>A row of a file. In CSV, it can span several lines.</summary>
internal readonly record struct ImportRow(KeyValueLine Pair, long LastLine);

/// <summary>Reads the rows of a file in any <see cref="FileFormat"/>, in one pass and with bounded memory.</summary>
/// <param name="path">The file's name, or - for standard input.</param>
/// <param name="warn">Shows a message to the user.</param>
internal sealed class ImportReader(Stream input, string path, ImportOptions options, Action<string> warn)
{
    /// <summary>JSON needs up to six characters for a byte.</summary>
    private const int MaxRowBytes = 7 * RequestLimits.MaxEntryBytes;

    private const int BufferSize = 64 << 10;
    private const int MaxHeaderLine = 20;

    /// <summary>Stands for bytes that are not UTF-8. U+FFFD alone would not do, because a file may contain it.</summary>
    private const string InvalidBytes = "\uFFFD\uFFFF";

    private static readonly Encoding _utf8 = Encoding.GetEncoding(
        "utf-8",
        EncoderFallback.ExceptionFallback,
        new DecoderReplacementFallback(InvalidBytes)
    );

    private readonly char[] _delimiters = options.Delimiter is { } given ? [given] : [',', ';', '\t', '|'];
    private readonly HashSet<string> _warnings = [];
    private CsvMalformedReason? _quotingError;
    private long _line;

    /// <summary>Returns the rows from <see cref="ImportOptions.FirstLine"/> on.</summary>
    /// <param name="duplicates">Also gets the keys of earlier lines, so that a resumed import misses none.</param>
    /// <exception cref="CommandException">A line is bad, or the options don't fit the file.</exception>
    public async IAsyncEnumerable<ImportRow> ReadAsync(
        DuplicateFinder duplicates,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        using var decoder = new StreamReader(input, _utf8, bufferSize: BufferSize, leaveOpen: true);
        var buffer = new char[BufferSize];
        // A read from standard input can't be cancelled, so only the wait for it is.
        var length = await decoder.ReadBlockAsync(buffer, cancellation).AsTask().WaitAsync(cancellation);
        var head = new string(buffer, 0, length);
        var firstLines = head.Split(["\r\n", "\r", "\n"], StringSplitOptions.None);
        // This is all that the reader of a pipe sees of a command that has failed at its start.
        var firstLine = Array.Find(firstLines, line => line.Length > 0)
            ?? throw new CommandException(ExitCode.Failed, "the input is empty");
        var format = ChooseFormat(firstLine);
        // A terminal and the decoder of UTF-16 replace invalid input with U+FFFD.
        var isTranscoded = decoder.CurrentEncoding is not UTF8Encoding || (path == "-" && !Console.IsInputRedirected);
        var invalidText = Encoding.UTF8.GetBytes(isTranscoded ? "\uFFFD" : InvalidBytes);
        if (PairParser.IsHeader(firstLine) && input.CanSeek && !isTranscoded && !EndsWithMarker())
            throw new TruncatedExportException();
        var table = format is FileFormat.Csv or FileFormat.Tsv ? new TableParser(options, WarnOnce) : null;
        var titleLines = table is { NeedsHeader: true } ? CountTitleLines([.. firstLines.Take(MaxHeaderLine)]) : 0;
        // A terminal reports the end of its input only once.
        using var text = new LineEndReader(new StringReader(head), length < BufferSize ? TextReader.Null : decoder);
        var firstRow = firstLines.Skip(titleLines).First(line => line.Length > 0);
        using var records = CsvReader.Create(text, ReaderOptions(format, firstRow));
        var pairs = new PairParser(format, options.IsHex, WarnOnce);
        var lastLine = 0L;
        while (await MoveNextAsync(records, lastLine, cancellation))
        {
            _line = records.LineNumber;
            lastLine = _line + CountLineBreaks(records.RawRecord);
            if (lastLine <= titleLines)
            {
                WarnOnce($"skipping what is above the header in line {titleLines + 1}");
                continue;
            }

            var isSkipped = lastLine < options.FirstLine && table is not { NeedsHeader: true };
            KeyValueLine pair;
            try
            {
                CheckRecord(records.RawRecord, invalidText);
                if (text.EndsWithStrayReturn(lastLine))
                    throw new FormatException("a carriage return inside a line needs a quoted field of CSV, or JSON");
                // A last line without a line break may have only a part of its value.
                var mayBeCut = pairs.IsInExport && lastLine > text.LineBreaks;
                if (mayBeCut && !Ascii.Equals(records.RawRecord, PairParser.EndMarker))
                    throw new TruncatedExportException();
                var parsed = format switch
                {
                    _ when table is not null => table.Parse(records),
                    FileFormat.Jsonl => JsonLines.Parse(records.RawRecord, options.KeyFields),
                    _ => pairs.Parse(records.RawRecord),
                };
                if (parsed is null)
                    continue;
                pair = PrefixAndCheck(parsed.Value);
            }
            catch (FormatException) when (isSkipped)
            {
                // --from-line is also the way past a bad line.
                continue;
            }
            catch (FormatException e)
            {
                var lines = _line == lastLine ? $"line {_line}" : $"lines {_line} to {lastLine}";
                throw new CommandException(ExitCode.Failed, $"{lines}: {e.Message}");
            }

            duplicates.Add(pair.Key, _line, isImported: !isSkipped);
            if (!isSkipped)
                yield return new ImportRow(pair, lastLine);
        }

        if (pairs.IsInExport)
            throw new TruncatedExportException();
    }

    /// <summary>Looks at the end of a file, so that a truncated export is refused before a row is stored.</summary>
    private bool EndsWithMarker()
    {
        var position = input.Position;
        var tail = new byte[Math.Min(input.Length, BufferSize)];
        input.Seek(-tail.Length, SeekOrigin.End);
        input.ReadExactly(tail);
        input.Position = position;
        return Encoding.UTF8.GetString(tail).TrimEnd().EndsWith(PairParser.EndMarker, StringComparison.Ordinal);
    }

    private void WarnOnce(string message)
    {
        if (_warnings.Add(message))
            warn($"line {_line}: {message}");
    }

    /// <returns>Null for lines of a key and a value, which may or may not be escaped.</returns>
    private FileFormat? ChooseFormat(string firstLine)
    {
        var format = options.Format ?? DetectFormat(firstLine);
        var isTable = format is FileFormat.Csv or FileFormat.Tsv;
        var hasFields = isTable || format == FileFormat.Jsonl;
        if (firstLine.Contains('\0') && format != FileFormat.Pairs)
            throw new CommandException(
                ExitCode.Failed,
                "line 1: the file is not text in UTF-8; unpack it first, or convert it with iconv"
            );
        if (options.DescribesTable && !isTable)
            throw BadUsage("--columns, --delimiter and --allow-short-rows are only for CSV and TSV");
        if (options.KeyFields.Length > 0 && !hasFields)
            throw BadUsage("--key-field is only for CSV, TSV and JSON lines");
        if (options.IsHex && format is not (null or FileFormat.Escaped))
            throw BadUsage("--hex is only for the escaped format");
        return format;
    }

    private static CommandException BadUsage(string message) => new(ExitCode.BadUsage, message);

    private FileFormat? DetectFormat(string firstLine)
    {
        var hasFields = options.KeyFields.Length > 0 || options.DescribesTable;
        if (PairParser.IsHeader(firstLine) || (firstLine.Contains('\t') && !hasFields))
            return null;
        return Path.GetExtension(path).ToLowerInvariant() switch
        {
            ".csv" => FileFormat.Csv,
            ".jsonl" or ".ndjson" or ".json" => FileFormat.Jsonl,
            _ when !options.DescribesTable && firstLine.TrimStart().StartsWith('{') => FileFormat.Jsonl,
            _ => hasFields ? FileFormat.Csv : null,
        };
    }

    /// <summary>Counts the comments, and the narrower lines, above the first line that names the key fields.</summary>
    private int CountTitleLines(string[] lines)
    {
        var header = Array.FindIndex(lines, line => _delimiters.Any(delimiter => NamesKeyFields(line, delimiter)));
        var isTitle = lines.Take(header).All(line => line.StartsWith('#') || Width(line) < Width(lines[header]));
        return header > 0 && isTitle && !IsDelimiterHint(lines[0]) ? header : 0;

        int Width(string line) => line.Split(_delimiters, StringSplitOptions.RemoveEmptyEntries).Length;
    }

    private static bool IsDelimiterHint(string line) => line.StartsWith("sep=", StringComparison.OrdinalIgnoreCase);

    private bool NamesKeyFields(string line, char delimiter) =>
        !options
            .KeyFields.Except(
                line.Split(delimiter).Select(name => name.Trim(' ', '"')),
                StringComparer.OrdinalIgnoreCase
            )
            .Any();

    /// <summary>Returns the only delimiter that fits the first row. A wrong guess would store wrong fields.</summary>
    /// <returns>Null if the line names the delimiter, as Excel's <c>sep=;</c> does.</returns>
    private char? DetectDelimiter(string row, string unquoted)
    {
        if (IsDelimiterHint(row))
            return null;
        if (row.Contains('\t') && options.Format is null && !path.EndsWith(".csv", StringComparison.OrdinalIgnoreCase))
            return '\t';
        var candidates = _delimiters.Where(unquoted.Contains).ToList();
        if (candidates.Count > 1)
            candidates = [.. candidates.Where(Fits)];
        else if (candidates.Count == 0 || options.Columns is [_])
            return ',';
        return candidates is [var only] ? only : throw BadUsage("the delimiter is ambiguous; give it with --delimiter");

        bool Fits(char delimiter) =>
            options.Columns is { } columns
                ? unquoted.Split(delimiter).Length == columns.Length
                : NamesKeyFields(row, delimiter);
    }

    private CsvReaderOptions ReaderOptions(FileFormat? format, string firstRow)
    {
        var isCsv = format == FileFormat.Csv;
        var unquoted = string.Concat(firstRow.Split('"').Where((_, index) => index % 2 == 0));
        var delimiter = options.Delimiter ?? (isCsv ? DetectDelimiter(firstRow, unquoted) : '\t');
        var laterFields = unquoted.Split(delimiter ?? ',')[1..];
        return new()
        {
            Mode = isCsv ? CsvMode.Rfc4180 : CsvMode.NoEscape,
            Separator = delimiter,
            TrimWhitespace = isCsv && laterFields.Length > 0 && laterFields.All(field => field.StartsWith(' ')),
            HasHeader = false,
            TrackLineNumbers = true,
            MaxRecordSize = MaxRowBytes,
            OnMalformedRecord = record => _quotingError = record.Reason,
        };
    }

    private async ValueTask<bool> MoveNextAsync(CsvReader records, long lastLine, CancellationToken cancellation)
    {
        cancellation.ThrowIfCancellationRequested();
        _quotingError = null;
        try
        {
            return await records.ReadAsync(cancellation).AsTask().WaitAsync(cancellation);
        }
        catch (CsvFormatException e)
        {
            throw new CommandException(
                ExitCode.Failed,
                $"line {Math.Max(e.LineNumber, lastLine + 1)}: the row is longer than {MaxRowBytes >> 20} MiB, "
                    + "or a quote is not closed"
            );
        }
    }

    private void CheckRecord(ReadOnlySpan<byte> record, byte[] invalidText)
    {
        if (record.IndexOf(invalidText) >= 0)
            throw new FormatException(
                "the text is not UTF-8; unpack or convert it (iconv -f WINDOWS-1252 -t UTF-8), "
                    + @"or write bytes as \xNN with --format escaped"
            );
        // A quote inside a field, as in 5" disk, is text. But only a record's first error is reported, so one of
        // several lines could hide an open quote that has swallowed other rows.
        if (_quotingError is null || (_quotingError == CsvMalformedReason.StrayQuote && CountLineBreaks(record) == 0))
            return;
        throw new FormatException(
            "a quoted field must end with a quote, and quotes inside it must be doubled; "
                + "for tab-separated text whose quotes are ordinary characters, add --format tsv"
        );
    }

    private KeyValueLine PrefixAndCheck(KeyValueLine pair)
    {
        if (pair.Key.Length == 0)
            throw new FormatException("the key is empty");
        if (pair.Ttl is not null && options.IsTransactional)
            throw new FormatException("transactional keys have no time to live");
        byte[] key = [.. options.Prefix, .. pair.Key];
        if (RequestLimits.CheckEntry(key, pair.Value.Length) is { } error)
            throw new FormatException(error);
        if (options is { IsTransactional: true, IsForced: false } && StoredTable.DirectWriteError(key) is { } refusal)
            throw new FormatException(refusal);
        return pair with { Key = key };
    }

    private static int CountLineBreaks(ReadOnlySpan<byte> text) =>
        text.Count((byte)'\n') + text.Count((byte)'\r') - text.Count("\r\n"u8);
}

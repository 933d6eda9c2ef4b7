using System.Buffers;
using System.IO.Pipelines;
using System.Runtime.CompilerServices;
using System.Text;
using System.Text.Unicode;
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

    private const int BufferBytes = 64 << 10;
    private const string DecodedGzipMagic = "\u001F\uFFFD";

    /// <summary>Whether invalid input arrives as U+FFFD, as it does from a terminal and from UTF-16.</summary>
    private bool _isTranscoded;

    private CsvMalformedReason? _quotingError;

    /// <summary>Returns the rows from <see cref="ImportOptions.FirstLine"/> on.</summary>
    /// <param name="duplicates">Also gets the keys of earlier lines, so that a resumed import misses none.</param>
    /// <exception cref="CommandException">A line is bad, or the options don't fit the file.</exception>
    public async IAsyncEnumerable<ImportRow> ReadAsync(
        DuplicateFinder duplicates,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        var pipe = PipeReader.Create(input, new StreamPipeReaderOptions(bufferSize: BufferBytes, leaveOpen: true));
        // A read from standard input can't be cancelled, so only the wait for it is.
        var firstLine = await PeekLineAsync(pipe, cancellation).WaitAsync(cancellation);
        // This is all that the reader of a pipe sees of a command that has failed at its start.
        if (firstLine.Length == 0)
            throw new CommandException(ExitCode.Failed, "the input is empty");
        var format = ChooseFormat(firstLine);
        if (PairParser.IsHeader(firstLine) && input.CanSeek && !_isTranscoded && !EndsWithMarker())
            throw new TruncatedExportException();
        // The parser's offsets are those of UTF-8.
        await using var lineEnds = _isTranscoded ? null : new LineEndStream(pipe.AsStream());
        using var records = CsvReader.Create(lineEnds ?? pipe.AsStream(), ReaderOptions(format, firstLine));
        var table = format is FileFormat.Csv or FileFormat.Tsv ? new TableParser(options, warn) : null;
        var pairs = new PairParser(format, options.IsHex, warn);
        var lastLine = 0L;
        while (await MoveNextAsync(records, lastLine, cancellation))
        {
            var line = records.LineNumber;
            lastLine = line + CountLineBreaks(records.RawRecord);
            var isSkipped = lastLine < options.FirstLine && table is not { NeedsHeader: true };
            KeyValueLine pair;
            try
            {
                CheckRecord(records.RawRecord);
                var end = records.ByteOffset + records.RawRecord.Length;
                if (lineEnds?.IsStrayReturn(end) == true)
                    throw new FormatException("a carriage return inside a line needs a quoted field of CSV, or JSON");
                // A last line without a line break may have only a part of its value.
                if (
                    end == lineEnds?.Position
                    && pairs.IsInExport
                    && !Ascii.Equals(records.RawRecord, PairParser.EndMarker)
                )
                    throw new TruncatedExportException();
                var parsed = format switch
                {
                    _ when table is not null => table.Parse(records),
                    FileFormat.Jsonl => JsonLines.Parse(records.RawRecord, options.KeyFields),
                    _ => pairs.Parse(records.RawRecord, line),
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
                var lines = line == lastLine ? $"line {line}" : $"lines {line} to {lastLine}";
                throw new CommandException(ExitCode.Failed, $"{lines}: {e.Message}");
            }

            duplicates.Add(pair.Key, line, isImported: !isSkipped);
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
        var tail = new byte[Math.Min(input.Length, BufferBytes)];
        input.Seek(-tail.Length, SeekOrigin.End);
        input.ReadExactly(tail);
        input.Position = position;
        return Encoding.UTF8.GetString(tail).TrimEnd().EndsWith(PairParser.EndMarker, StringComparison.Ordinal);
    }

    /// <summary>Returns the beginning of the first line that isn't empty, without consuming it.</summary>
    private async Task<string> PeekLineAsync(PipeReader pipe, CancellationToken cancellation)
    {
        while (true)
        {
            var read = await pipe.ReadAsync(cancellation);
            using var decoder = new StreamReader(new MemoryStream(read.Buffer.ToArray()));
            var lines = (await decoder.ReadToEndAsync(cancellation)).TrimStart('\r', '\n').Split(['\r', '\n'], 2);
            if (lines.Length > 1 || read.IsCompleted || read.Buffer.Length >= BufferBytes)
            {
                var isTyped = path == "-" && !Console.IsInputRedirected;
                _isTranscoded = isTyped || decoder.CurrentEncoding is not UTF8Encoding;
                pipe.AdvanceTo(read.Buffer.Start);
                return lines[0];
            }

            pipe.AdvanceTo(read.Buffer.Start, read.Buffer.End);
        }
    }

    /// <returns>Null for lines of a key and a value, which may or may not be escaped.</returns>
    private FileFormat? ChooseFormat(string firstLine)
    {
        var format = options.Format ?? DetectFormat(firstLine);
        var isTable = format is FileFormat.Csv or FileFormat.Tsv;
        var hasFields = isTable || format == FileFormat.Jsonl;
        var isBinary = firstLine.Contains('\0') || firstLine.StartsWith(DecodedGzipMagic, StringComparison.Ordinal);
        if (isBinary && format != FileFormat.Pairs)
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
        var hasTab = firstLine.Contains('\t');
        var hasFields = options.KeyFields.Length > 0 || options.DescribesTable;
        if (PairParser.IsHeader(firstLine) || (hasTab && !hasFields))
            return null;
        return Path.GetExtension(path).ToLowerInvariant() switch
        {
            ".csv" => FileFormat.Csv,
            ".jsonl" or ".ndjson" or ".json" => FileFormat.Jsonl,
            _ when !options.DescribesTable && firstLine.TrimStart().StartsWith('{') => FileFormat.Jsonl,
            _ when hasTab => FileFormat.Tsv,
            _ => hasFields ? FileFormat.Csv : null,
        };
    }

    /// <summary>Returns the only delimiter that fits the first line. A wrong guess would store wrong fields.</summary>
    /// <returns>Null if the line names the delimiter, as Excel's <c>sep=;</c> does.</returns>
    private char? DetectDelimiter(string firstLine)
    {
        if (firstLine.StartsWith("sep=", StringComparison.OrdinalIgnoreCase))
            return null;
        var unquoted = string.Concat(firstLine.Split('"').Where((_, index) => index % 2 == 0));
        var candidates = ",;\t|".Where(unquoted.Contains).ToList();
        if (candidates.Count > 1)
            candidates = [.. candidates.Where(Fits)];
        else if (candidates.Count == 0 || options.Columns is [_])
            return ',';
        return candidates is [var only] ? only : throw BadUsage("the delimiter is ambiguous; give it with --delimiter");

        bool Fits(char delimiter) =>
            options.Columns is { } columns
                ? unquoted.Split(delimiter).Length == columns.Length
                : !options.KeyFields.Except(firstLine.Split(delimiter).Select(name => name.Trim('"'))).Any();
    }

    private CsvReaderOptions ReaderOptions(FileFormat? format, string firstLine) =>
        new()
        {
            Mode = format == FileFormat.Csv ? CsvMode.Rfc4180 : CsvMode.NoEscape,
            Separator = options.Delimiter ?? (format == FileFormat.Csv ? DetectDelimiter(firstLine) : '\t'),
            HasHeader = false,
            SkipEmptyLines = true,
            TrackLineNumbers = true,
            MaxRecordSize = MaxRowBytes,
            OnMalformedRecord = record => _quotingError = record.Reason,
        };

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

    private void CheckRecord(ReadOnlySpan<byte> record)
    {
        if (!Utf8.IsValid(record) || (_isTranscoded && record.IndexOf("\uFFFD"u8) >= 0))
            throw new FormatException(
                "the text is not UTF-8; convert it (iconv -f WINDOWS-1252 -t UTF-8), "
                    + @"or write bytes as \xNN with --format escaped"
            );
        // A quote inside a field, as in 5" disk, is text. But only a record's first error is reported, so one of
        // several lines could hide an open quote that has swallowed other rows.
        if (_quotingError is null || (_quotingError == CsvMalformedReason.StrayQuote && CountLineBreaks(record) == 0))
            return;
        throw new FormatException("a quoted field must end with a quote, and quotes inside it must be doubled");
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

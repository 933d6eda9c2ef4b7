using System.Buffers;
using System.Text;
using System.Text.Json;
using CsvHelper;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Transfer;

/// <summary>Turns the rows of CSV or TSV into JSON objects. All fields are strings, so that 007 stays 007.</summary>
internal sealed class TableParser(ImportOptions options, Action<string> warn)
{
    private readonly ArrayBufferWriter<byte> _value = new();
    private string[] _names = [];
    private int[] _keyColumns = [];
    private byte[] _header = [];

    public bool NeedsHeader => _names.Length == 0 && options.Columns is null;

    /// <returns>Null for a header or an empty row.</returns>
    /// <exception cref="FormatException">The row has too many or too few fields.</exception>
    /// <exception cref="CommandException">The key fields are not among the columns.</exception>
    public KeyValueLine? Parse(CsvReader row)
    {
        // Spreadsheets save their empty rows as delimiters.
        if (Enumerable.Range(0, row.FieldCount).All(i => row.GetSpan(i).Trim((byte)' ').IsEmpty))
            return null;
        if (_names.Length == 0)
        {
            _names = MakeUnique(options.Columns ?? row.Current.ToArray());
            _keyColumns = FindKeyColumns();
            _header = options.Columns is { } columns
                ? Encoding.UTF8.GetBytes(string.Join(row.Separator, columns))
                : [.. row.RawRecord];
            if (options.Columns is null)
                return null;
        }

        // Concatenated files repeat the header, and perhaps the byte order mark.
        if (row.RawRecord.TrimStart(Encoding.UTF8.Preamble).SequenceEqual(_header))
        {
            // In a list with one column, it may well be a key.
            warn($"a row equals the header, and is {(_names.Length > 1 ? "skipped" : "stored")}");
            if (_names.Length > 1)
                return null;
        }

        if (options.Format == FileFormat.Tsv && row.RawRecord.IndexOf("\t\""u8) >= 0)
            warn("--format tsv stores quotes as they are; leave it out if a spreadsheet has added them");
        if (row.FieldCount > _names.Length)
            throw new FormatException($"expected {_names.Length} fields, found {row.FieldCount}");
        if (row.FieldCount < _names.Length && !options.AllowsShortRows)
            throw new FormatException(
                $"expected {_names.Length} fields, found {row.FieldCount}; --allow-short-rows accepts such rows"
            );
        _value.ResetWrittenCount();
        using (var json = new Utf8JsonWriter(_value, Output.JsonOptions))
        {
            json.WriteStartObject();
            for (var i = 0; i < row.FieldCount; i++)
                json.WriteString(_names[i], row.GetSpan(i));
            json.WriteEndObject();
        }

        var key = RowKey.Join(Array.ConvertAll(_keyColumns, i => i < row.FieldCount ? row.GetString(i) : ""));
        return new KeyValueLine(key, _value.WrittenSpan.ToArray());
    }

    /// <summary>Appends the column's number to a name that is empty or repeated.</summary>
    private string[] MakeUnique(string[] header)
    {
        var names = header.ToArray();
        var taken = header.ToHashSet();
        var seen = new HashSet<string> { "" };
        for (var i = 0; i < names.Length; i++)
        {
            if (seen.Add(names[i]))
                continue;
            while (taken.Contains(names[i]))
                names[i] += $"_{i + 1}";
            taken.Add(names[i]);
            warn($"column {i + 1} has an empty or repeated name, and is stored as \"{names[i]}\"");
        }

        return names;
    }

    private int[] FindKeyColumns()
    {
        var missing = options.KeyFields.FirstOrDefault(name => RowKey.FindField(name, _names) is null);
        var advice = ". If that is not the header, remove the lines above it; a file without a header needs --columns";
        if (missing is not null || options.KeyFields.Length == 0)
            throw new CommandException(
                ExitCode.BadUsage,
                RowKey.DescribeMissingField(missing, _names) + (options.Columns is null ? advice : "")
            );
        return Array.ConvertAll(options.KeyFields, name => Array.IndexOf(_names, RowKey.FindField(name, _names)));
    }
}

using System.Buffers;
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

    public bool NeedsHeader => _names.Length == 0 && options.Columns is null;

    /// <returns>Null for the header.</returns>
    /// <exception cref="FormatException">The row has too many or too few fields.</exception>
    /// <exception cref="CommandException">The key fields are not among the columns.</exception>
    public KeyValueLine? Parse(CsvReader row)
    {
        if (_names.Length == 0)
        {
            _names = MakeUnique(options.Columns ?? row.Current.ToArray());
            _keyColumns = FindKeyColumns();
            if (options.Columns is null)
                return null;
        }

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
        var missing = options.KeyFields.Except(_names).FirstOrDefault();
        if (missing is not null || options.KeyFields.Length == 0)
            throw new CommandException(
                ExitCode.BadUsage,
                RowKey.DescribeMissingField(missing, _names)
                    + (options.Columns is null ? " (a file without a header needs --columns)" : "")
            );
        return Array.ConvertAll(options.KeyFields, name => Array.IndexOf(_names, name));
    }
}

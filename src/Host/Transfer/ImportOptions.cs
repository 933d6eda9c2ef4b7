namespace TiKvActors.Host.Transfer;

/// <summary>The formats that <c>import</c> reads.</summary>
internal enum FileFormat
{
    Csv,

    /// <summary>Fields between tabs. A quote is an ordinary character.</summary>
    Tsv,
    Jsonl,

    /// <summary>A key, a tab and a value, which are stored byte for byte.</summary>
    Pairs,

    /// <summary>The format of <see cref="KeyValueLine"/>.</summary>
    Escaped,
}

/// <summary>What the user has said about a file to import.</summary>
internal sealed record ImportOptions
{
    /// <summary>Null to choose by the file's name and first line.</summary>
    public FileFormat? Format { get; init; }

    public string[] KeyFields { get; init; } = [];

    public byte[] Prefix { get; init; } = [];

    /// <summary>The names of a table's fields; null if its first row has them.</summary>
    public string[]? Columns { get; init; }

    /// <summary>Null to detect it.</summary>
    public char? Delimiter { get; init; }

    public bool AllowsShortRows { get; init; }

    public bool IsHex { get; init; }

    public bool IsTransactional { get; init; }

    /// <summary>Whether rows may have the keys of the .NET client's tables.</summary>
    public bool IsForced { get; init; }

    /// <summary>The first line to import, counted from 1.</summary>
    public long FirstLine { get; init; } = 1;

    public bool DescribesTable => Columns is not null || Delimiter is not null || AllowsShortRows;
}

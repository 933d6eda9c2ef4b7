using System.Runtime.CompilerServices;
using System.Text;
using TiKvActors.Client.Reads;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client.Tables;

/// <summary>Returns the first pair of a range, in a snapshot or a backup; null if the range is empty.</summary>
internal delegate Task<Pair?> FirstPairReader(KeyRange range, CancellationToken cancellation);

/// <summary>A table as tools see it, which don't have its class.</summary>
/// <param name="Definition">Null if it is damaged, or from a newer client.</param>
/// <param name="Defect">Why no program can use the table; null if one can.</param>
internal sealed record StoredTable(string Name, TableDefinition? Definition, string? Defect)
{
    private const string Prefix = "table:";

    /// <summary>The keys of all tables.</summary>
    public static KeyRange AllKeys { get; } = KeyRange.Prefix((TikvBytes)$"{(char)TupleEncoding.StringCode}{Prefix}");

    /// <summary>The table's state, in a few words.</summary>
    public string State =>
        Definition switch
        {
            { IsDropping: true } => "being dropped",
            { FormerIndexes: not null } => "needs MigrateAsync",
            { IsLost: true } => "definition lost",
            { Defect: null } => "in use",
            _ => "definition unreadable",
        };

    /// <summary>Returns the name of the table that a key belongs to; null if there is none.</summary>
    public static string? NameOf(ReadOnlySpan<byte> key)
    {
        if (!key.StartsWith(AllKeys.Start.Span))
            return null;
        // The name ends with the first zero byte that 0xFF doesn't escape.
        for (var length = 1; length <= key.Length; length++)
        {
            if (key[length - 1] == 0 && key[length..] is not [0xFF, ..])
                return TupleEncoding.TryDecode(key[..length]) is [string part] ? part[Prefix.Length..] : null;
        }

        return null;
    }

    /// <summary>Escapes a name, or a message that has one, so that it cannot control a terminal.</summary>
    public static string Escape(string text) => KeyText.Escape(Encoding.UTF8.GetBytes(text));

    /// <summary>Returns why tools change a key only if they are forced; null if it belongs to no table.</summary>
    public static string? DirectWriteError(ReadOnlySpan<byte> key) =>
        NameOf(key) is { } name
            ? $"the key belongs to table {Escape(name)}, whose indexes and references a direct write can break. "
                + "Change it through the table in a program, or force it (tkv: --force) and then verify the indexes"
            : null;

    public static FirstPairReader ReaderOf(IKeyReader reader) =>
        async (range, cancellation) =>
        {
            var scan = reader.ScanAsync(range, new ScanOptions { Limit = 1 }, cancellation);
            return await scan.ToListAsync(cancellation).ConfigureAwait(false) is [var first] ? first : null;
        };

    /// <summary>Returns the tables that have keys in a range. It reads one key of each, and none outside it.</summary>
    public static async IAsyncEnumerable<StoredTable> ListAsync(
        FirstPairReader readFirst,
        KeyRange range,
        [EnumeratorCancellation] CancellationToken cancellation = default
    )
    {
        var start = range.Start.Span.SequenceCompareTo(AllKeys.Start.Span) > 0 ? range.Start : AllKeys.Start;
        var end = RegionKeys.CompareEnds(range.End.Span, AllKeys.End.Span) < 0 ? range.End : AllKeys.End;
        var rest = new KeyRange(start, end);
        while (rest.Start.Span.SequenceCompareTo(rest.End.Span) < 0)
        {
            if (await readFirst(rest, cancellation).ConfigureAwait(false) is not { } first)
                yield break;
            rest = ContinuationToken.RestAfter(rest, first.Key);
            if (NameOf(first.Key) is not { } name)
                continue;
            yield return Parse(name, first);
            rest = new KeyRange(TableKeys.RangeOf(name).End, end);
        }
    }

    /// <returns>Null if the table has no keys.</returns>
    public static async Task<StoredTable?> FindAsync(IKeyReader reader, string name, CancellationToken cancellation) =>
        await ReaderOf(reader)(TableKeys.RangeOf(name), cancellation).ConfigureAwait(false) is { } first
            ? Parse(name, first)
            : null;

    /// <param name="first">The first pair of the table, which should be its definition.</param>
    public static StoredTable Parse(string name, Pair first)
    {
        try
        {
            var definition = TableDefinition.OfFirstPair(name, first);
            return new StoredTable(name, definition, definition.Defect);
        }
        catch (UnreadableValueException e)
        {
            return new StoredTable(name, Definition: null, e.Message);
        }
    }
}

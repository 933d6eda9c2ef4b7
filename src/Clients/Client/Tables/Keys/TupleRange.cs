using TiKvActors.Client.Tables;

namespace TiKvActors.Client;

/// <summary>
/// Selects the keys of a table, or the values of an index, by their leading elements, and optionally by the next one:
/// <c>new("dragons") { From = monday }</c>. A null element is outside any bounds. Immutable.
/// <para>
/// A number of another type, or a Guid's text, is converted if that is exact. For any other value of the wrong type,
/// the query throws an <see cref="InvalidRequestException"/>.
/// </para>
/// </summary>
public sealed class TupleRange
{
    private readonly TuplePart?[] _leading;

    /// <summary>Selects the tuples that begin with these elements, or equal them.</summary>
    public TupleRange(params TuplePart?[]? leading) => _leading = leading is null ? [null] : [.. leading];

    /// <summary>Selects everything.</summary>
    public static TupleRange All { get; } = new();

    /// <summary>The lowest value of the next element, even if that is descending. Null: no limit.</summary>
    public TuplePart? From { get; init; }

    /// <summary>The exclusive upper bound of the next element. Null: no limit.</summary>
    public TuplePart? Before { get; init; }

    /// <summary>The text with which the next element begins. Case matters. Null: no condition.</summary>
    public string? StartsWith { get; init; }

    internal bool HasLeading => _leading.Length > 0;

    internal bool HasBounds => (From?.Source ?? Before?.Source ?? StartsWith) is not null;

    /// <summary>Returns the stored keys that the range selects.</summary>
    /// <param name="partition">The encoded partition of an index, which its type lacks; otherwise empty.</param>
    internal KeyRange KeysIn(TableSection section, TupleType type, TupleKey partition)
    {
        var leading = TupleKey.FromParts([.. _leading.Select((part, i) => type.Convert(i, part?.Source))]);
        var prefix = section.KeyOf(partition.Concat(leading));
        var start = (TikvBytes)prefix;
        var end = KeyRange.Prefix(prefix).End;
        if (!HasBounds)
            return new KeyRange(start, end);

        // A null element is a zero byte.
        start = (byte[])[.. start.Span, 1];
        var next = type.ElementAt(_leading.Length);
        if (KeyOf(next.IsDescending ? Before : From) is { } first)
            start = next.IsDescending ? KeyRange.Prefix(first).End : first;
        if (KeyOf(next.IsDescending ? From : Before) is { } last)
            end = next.IsDescending ? KeyRange.Prefix(last).End : last;
        if (StartsWith is not null)
        {
            if (next.ToString() != "string")
                throw new InvalidRequestException($"StartsWith needs a string, but {type.Subject} has a {next} there");
            TikvBytes terminated = prefix.Append(StartsWith);
            var texts = KeyRange.Prefix(terminated.Memory[..^1]);
            start = IsBelow(start, texts.Start) ? texts.Start : start;
            end = IsBelow(end, texts.End) ? end : texts.End;
        }

        return new KeyRange(start, IsBelow(start, end) ? end : start);

        TupleKey? KeyOf(TuplePart? bound) =>
            next.Convert(bound?.Source, type.Subject) is { } part ? prefix.Concat(TupleKey.FromParts([part])) : null;
    }

    private static bool IsBelow(TikvBytes a, TikvBytes b) => a.Span.SequenceCompareTo(b.Span) < 0;
}

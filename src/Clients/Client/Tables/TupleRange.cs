namespace TiKvActors.Client;

/// <summary>
/// Selects the keys of a table, or the values of an index, by their leading elements, and optionally by the next one:
/// <c>new("dragons") { From = monday }</c>. A bound must be of the element's kind, so compare a double with 1.0, not
/// with 1. A null element is outside any bounds. Immutable.
/// </summary>
public sealed class TupleRange
{
    /// <summary>Selects the tuples that begin with these elements, or equal them.</summary>
    public TupleRange(params TuplePart?[]? leading) => Leading = new TupleKey(leading);

    /// <summary>Selects everything.</summary>
    public static TupleRange All { get; } = new();

    /// <summary>The lowest value of the next element. Null: no limit.</summary>
    public TuplePart? From { get; init; }

    /// <summary>The exclusive upper bound of the next element. Null: no limit.</summary>
    public TuplePart? Before { get; init; }

    /// <summary>The text with which the next element begins. Case matters. Null: no condition.</summary>
    public string? StartsWith { get; init; }

    internal TupleKey Leading { get; private init; }

    internal bool HasBounds => (From?.Value ?? Before?.Value ?? StartsWith) is not null;

    /// <summary>Selects the tuples that begin with the elements of a tuple, or equal it.</summary>
    public static implicit operator TupleRange(TupleKey leading) => new() { Leading = leading };

    /// <param name="prefix">The stored form of the leading elements.</param>
    internal KeyRange KeysAt(TupleKey prefix)
    {
        // A null element is a zero byte, and no element begins with 0xFF.
        TikvBytes start = prefix;
        var end = KeyRange.Prefix(prefix).End;
        if (HasBounds)
            start = (byte[])[.. start.Span, 1];
        if (From?.Value is not null)
            start = prefix.Append(From);
        if (Before?.Value is not null)
            end = prefix.Append(Before);
        if (StartsWith is not null)
        {
            TikvBytes terminated = prefix.Append(StartsWith);
            var texts = KeyRange.Prefix(terminated.Memory[..^1]);
            start = IsBelow(start, texts.Start) ? texts.Start : start;
            end = IsBelow(end, texts.End) ? end : texts.End;
        }

        return new KeyRange(start, IsBelow(start, end) ? end : start);
    }

    private static bool IsBelow(TikvBytes a, TikvBytes b) => a.Span.SequenceCompareTo(b.Span) < 0;
}

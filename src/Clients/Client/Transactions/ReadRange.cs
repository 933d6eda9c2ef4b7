using Google.Protobuf;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client.Transactions;

/// <summary>A range of request keys that a transaction has read.</summary>
/// <param name="End">The exclusive end; empty means no limit.</param>
internal readonly record struct ReadRange(ByteString Start, ByteString End)
{
    public bool IsOneKey => KeyRanges.IsOneKey(Start, End);

    public static ReadRange Of(ByteString key) => new(key, KeyRanges.After(key));

    public bool Contains(ByteString key) => RegionKeys.Contains(Start.Span, End.Span, key.Span);

    /// <summary>Returns the words that follow "the range" in an error.</summary>
    public string Describe(KeySpace keys)
    {
        var start = ToUserBound(Start, keys);
        var end = ToUserBound(End, keys);
        if (
            start is [.. var prefix, 0]
            && TupleText.Recognize(prefix) is { } tuple
            && end.SequenceEqual([.. prefix, (byte)0xFF])
        )
            return $"of {tuple}";
        return $"from {(start.IsEmpty ? "the first key" : KeyText.Brief(start))} "
            + $"to {(end.IsEmpty ? "the last key" : KeyText.Brief(end))}";
    }

    /// <returns>Empty if the bound is no limit.</returns>
    private static ReadOnlySpan<byte> ToUserBound(ByteString bound, KeySpace keys) =>
        keys.Contains(bound) ? keys.ToUserKey(bound).Span : [];
}

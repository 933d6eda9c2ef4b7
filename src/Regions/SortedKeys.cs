using Google.Protobuf;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Regions;

/// <summary>Searches a request's keys in logarithmic time.</summary>
/// <param name="keys">Region keys in ascending order.</param>
internal readonly struct SortedKeys(IReadOnlyList<ByteString> keys)
{
    public bool Contains(ByteString key) => FirstFrom(key) == key;

    /// <param name="end">Exclusive; empty: no upper bound.</param>
    public bool AnyIn(ByteString start, ByteString end) =>
        FirstFrom(start) is { } first && (end.IsEmpty || KeyRanges.Compare(first, end) < 0);

    private ByteString? FirstFrom(ByteString start)
    {
        var index = KeyRanges.LowerBound(keys, start.Span);
        return index < keys.Count ? keys[index] : null;
    }
}

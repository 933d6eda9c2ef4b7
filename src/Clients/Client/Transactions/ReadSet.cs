using Google.Protobuf;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client.Transactions;

/// <summary>
/// The request keys that a transaction has read from its snapshot, including those that it has found absent. A set that
/// outgrows its limits contains all keys, which can only cause more conflicts. One caller at a time.
/// </summary>
internal sealed class ReadSet(int maxKeys)
{
    /// <summary>Limits the time of <see cref="Contains"/>, which looks at each range.</summary>
    private const int MaxRanges = 1024;

    private readonly HashSet<ByteString> _keys = [];
    private readonly List<ReadRange> _ranges = [];

    private bool HasOverflowed => _keys.Count > maxKeys || _ranges.Count > MaxRanges;

    public void Add(ByteString key)
    {
        if (!HasOverflowed)
            _keys.Add(key);
    }

    public void Add(ReadRange range)
    {
        if (!HasOverflowed)
            _ranges.Add(range);
    }

    public bool Contains(ByteString key) =>
        HasOverflowed
        || _keys.Contains(key)
        || _ranges.Exists(range => RegionKeys.Contains(range.Start.Span, range.End.Span, key.Span));

    public void Clear()
    {
        _keys.Clear();
        _ranges.Clear();
    }
}

/// <summary>
/// The keys of a scan: all of its range, unless it has stopped early. A scan that runs may still return any of them.
/// </summary>
internal sealed class ReadRange(ByteString start, ByteString end)
{
    public ByteString Start { get; private set; } = start;

    /// <summary>The exclusive end; empty means no limit.</summary>
    public ByteString End { get; private set; } = end;

    /// <summary>Removes the keys after the last one that the scan has returned.</summary>
    public void StopAt(ByteString last, bool isReverse)
    {
        if (isReverse)
            Start = last;
        else
            End = ByteString.CopyFrom([.. last.Span, 0]);
    }
}

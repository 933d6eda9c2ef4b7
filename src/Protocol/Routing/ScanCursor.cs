using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Protocol.Routing;

/// <summary>
/// The position of a scan over several regions. The scan moves forward from the start of its range, or in reverse from
/// the end. Both are request keys.
/// </summary>
internal sealed class ScanCursor
{
    private readonly bool _reverse;
    private ByteString _start;
    private ByteString _end;

    /// <param name="end">The exclusive end of the range; empty for the end of all keys.</param>
    public ScanCursor(ByteString start, ByteString end, bool reverse)
    {
        _start = start;
        _end = end;
        _reverse = reverse;
        IsDone = IsEmptyRange;
    }

    public bool IsDone { get; private set; }

    /// <summary>
    /// Where the scan continues: the first key of the remaining range, or its exclusive end in a reverse scan.
    /// </summary>
    public ByteString Position => _reverse ? _end : _start;

    public ValueTask<CachedRegion> LocateAsync(RegionRouter router, Call call) =>
        _reverse ? router.LocateBelowAsync(call, _end) : router.LocateAsync(call, _start);

    /// <summary>
    /// Limits a request to the remaining range within one region. In a reverse scan, start_key is the exclusive upper
    /// bound and end_key the inclusive lower one.
    /// </summary>
    public TRequest NextPage<TRequest>(CachedRegion region, TRequest request)
        where TRequest : IScanRequest
    {
        var start = _start.Span.SequenceCompareTo(region.Start.Span) >= 0 ? _start : region.Start;
        var end = RegionKeys.CompareEnds(_end.Span, region.End.Span) <= 0 ? _end : region.End;
        (request.StartKey, request.EndKey, request.Reverse) = _reverse ? (end, start, true) : (start, end, false);
        return request;
    }

    /// <summary>
    /// Moves the position behind a page. If the page has fewer pairs than requested, the region is exhausted.
    /// </summary>
    public void Advance(CachedRegion region, IScanResponse response, uint limit)
    {
        if (response.Rows.Count >= limit)
            MoveTo(_reverse ? response.Rows[^1].Key : KeyRanges.After(response.Rows[^1].Key));
        else if (PositionAfter(region) is { } next)
            MoveTo(next);
        else
            IsDone = true;
    }

    /// <summary>Returns where the scan continues after a region; null if it ends there.</summary>
    public ByteString? PositionAfter(CachedRegion region)
    {
        var edge = _reverse ? region.Start : region.End;
        var isInside = _reverse
            ? edge.Span.SequenceCompareTo(_start.Span) > 0
            : RegionKeys.CompareEnds(edge.Span, _end.Span) < 0;
        return !edge.IsEmpty && isInside ? edge : null;
    }

    private bool IsEmptyRange => !_end.IsEmpty && _start.Span.SequenceCompareTo(_end.Span) >= 0;

    private void MoveTo(ByteString key)
    {
        if (_reverse)
            _end = key;
        else
            _start = key;
        IsDone = IsEmptyRange;
    }
}

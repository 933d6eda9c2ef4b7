using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Protocol.Routing;

/// <summary>
/// The position of a scan over several regions. The scan moves forward from the start of its range, or in reverse from
/// the end. Both are request keys.
/// </summary>
/// <param name="end">The exclusive end of the range; empty for the end of all keys.</param>
internal sealed class ScanCursor(ByteString start, ByteString end, bool reverse)
{
    private ByteString _start = start;
    private ByteString _end = end;

    public bool IsDone { get; private set; } = KeyRanges.IsBelow(end, start);

    /// <summary>
    /// Where the scan continues: the first key of the remaining range, or its exclusive end in a reverse scan.
    /// </summary>
    public ByteString Position => reverse ? _end : _start;

    public ValueTask<CachedRegion> LocateAsync(RegionRouter router, Call call) =>
        reverse ? router.LocateBelowAsync(call, _end) : router.LocateAsync(call, _start);

    /// <summary>
    /// Limits a request to the remaining range within one region. In a reverse scan, start_key is the exclusive upper
    /// bound and end_key the inclusive lower one.
    /// </summary>
    public TRequest NextPage<TRequest>(CachedRegion region, TRequest request)
        where TRequest : IScanRequest
    {
        var lower = KeyRanges.MaxStart(_start, region.Start);
        var upper = KeyRanges.MinEnd(_end, region.End);
        (request.StartKey, request.EndKey) = reverse ? (upper, lower) : (lower, upper);
        request.Reverse = reverse;
        return request;
    }

    /// <summary>
    /// Moves the position behind a page. If the page has fewer pairs than requested, the region is exhausted.
    /// </summary>
    public void Advance(CachedRegion region, IScanResponse response, uint limit)
    {
        if (response.Rows.Count >= limit)
            MoveTo(reverse ? response.Rows[^1].Key : KeyRanges.After(response.Rows[^1].Key));
        else if (PositionAfter(region) is { } next)
            MoveTo(next);
        else
            IsDone = true;
    }

    /// <summary>Returns where the scan continues after a region; null if it ends there.</summary>
    public ByteString? PositionAfter(CachedRegion region)
    {
        var edge = reverse ? region.Start : region.End;
        var isInside = reverse
            ? edge.Span.SequenceCompareTo(_start.Span) > 0
            : RegionKeys.CompareEnds(edge.Span, _end.Span) < 0;
        return !edge.IsEmpty && isInside ? edge : null;
    }

    private void MoveTo(ByteString key)
    {
        if (reverse)
            _end = key;
        else
            _start = key;
        IsDone = KeyRanges.IsBelow(_end, _start);
    }
}

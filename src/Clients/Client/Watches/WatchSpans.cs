using Google.Protobuf;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client.Watches;

/// <summary>
/// A part of a watch's range, in request keys, which has one subscription at a time. Its progress survives splits and
/// merges.
/// </summary>
internal sealed class WatchSpan(ByteString start, ByteString end)
{
    public ByteString Start => start;

    public ByteString End { get; set; } = end;

    /// <summary>All changes up to this timestamp were received.</summary>
    public ulong ResolvedTs { get; set; }

    /// <summary>The timestamp of the last range deletion that was received.</summary>
    public ulong RangeDeletionTs { get; set; }

    /// <summary>Whether the next raw rows follow a gap.</summary>
    public bool NeedsReset { get; set; }

    public WatchSpanState State { get; set; }

    /// <summary>The number of subscriptions that have ended since the last one that became live.</summary>
    public int Failures { get; set; }

    /// <summary>What has blocked the span since its last progress.</summary>
    public string? Blocker { get; set; }
}

internal enum WatchSpanState
{
    Unsubscribed,

    /// <summary>The store has not responded yet.</summary>
    Requested,
    CatchingUp,
    Live,

    /// <summary>Other spans have taken its keys over.</summary>
    Gone,
}

/// <summary>Divides the ranges of a watch into spans that follow the region boundaries.</summary>
internal sealed class WatchSpans
{
    private readonly Dictionary<ByteString, WatchSpan> _byStart = [];
    private readonly Queue<WatchSpan> _idle = [];

    public Dictionary<ByteString, WatchSpan>.ValueCollection All => _byStart.Values;

    /// <summary>Replaces all spans.</summary>
    public void Reset(IEnumerable<(ByteString Start, ByteString End)> ranges, ulong resolvedTs)
    {
        foreach (var span in All)
            span.State = WatchSpanState.Gone;
        _byStart.Clear();
        foreach (var (start, end) in ranges)
            Release(_byStart[start] = new WatchSpan(start, end) { ResolvedTs = resolvedTs });
    }

    /// <summary>Returns a span that needs a subscription, once; null if none.</summary>
    public WatchSpan? TakeIdle()
    {
        while (_idle.TryDequeue(out var span))
        {
            if (span.State != WatchSpanState.Gone)
                return span;
        }

        return null;
    }

    /// <summary>Records that a span needs a new subscription.</summary>
    public void Release(WatchSpan span)
    {
        span.State = WatchSpanState.Unsubscribed;
        _idle.Enqueue(span);
    }

    /// <summary>
    /// Cuts a span at the end of its region, or lets it take over the following spans there that have no subscription.
    /// </summary>
    public void Fit(WatchSpan span, ByteString regionEnd)
    {
        if (RegionKeys.CompareEnds(span.End.Span, regionEnd.Span) > 0)
        {
            var rest = new WatchSpan(regionEnd, span.End)
            {
                ResolvedTs = span.ResolvedTs,
                RangeDeletionTs = span.RangeDeletionTs,
            };
            rest.NeedsReset = span.NeedsReset;
            span.End = regionEnd;
            Release(_byStart[regionEnd] = rest);
        }

        // Going back before a range deletion would lose the history.
        while (
            !span.End.IsEmpty
            && _byStart.GetValueOrDefault(span.End) is { State: WatchSpanState.Unsubscribed } next
            && RegionKeys.CompareEnds(next.End.Span, regionEnd.Span) <= 0
            && Math.Max(span.RangeDeletionTs, next.RangeDeletionTs) <= Math.Min(span.ResolvedTs, next.ResolvedTs)
        )
        {
            _byStart.Remove(next.Start);
            next.State = WatchSpanState.Gone;
            span.End = next.End;
            span.ResolvedTs = Math.Min(span.ResolvedTs, next.ResolvedTs);
            span.RangeDeletionTs = Math.Max(span.RangeDeletionTs, next.RangeDeletionTs);
            span.NeedsReset |= next.NeedsReset;
        }
    }
}

using TiKvActors.Protocol.Cdcpb;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;
using ExtraOp = TiKvActors.Protocol.Kvrpcpb.ExtraOp;
using Row = TiKvActors.Protocol.Cdcpb.Event.Types.Row;

namespace TiKvActors.Client.Watches;

/// <summary>
/// Turns the events of many subscriptions into the updates of one watch (docs/internals/feeds.md). The caller
/// subscribes for the idle <see cref="Spans"/>, passes their events on, and takes the updates. Deterministic; does no
/// I/O; not thread-safe.
/// </summary>
internal sealed class WatchState
{
    private readonly WatchedKeys _keys;
    private readonly WatchOptions _options;
    private readonly ulong _clusterId;
    private readonly CommitOrderSorter _order;
    private readonly DeliveredKeys _deliveredKeys;

    /// <summary>The changes that need not wait for a resolved timestamp.</summary>
    private List<KeyChange> _changes = [];

    /// <summary>Everything up to here was delivered.</summary>
    private ChangePosition _position;
    private WatchCursor? _cursor;
    private bool _hasBegun;
    private bool _owesMark;
    private bool _hasProgressed;

    public WatchState(WatchedKeys keys, WatchOptions options, ulong clusterId)
    {
        _keys = keys;
        _options = options;
        _clusterId = clusterId;
        _order = new CommitOrderSorter(options.MaxBufferBytes);
        _deliveredKeys = new DeliveredKeys(options.MaxBufferBytes);
        _hasBegun = options.From is not null || options is { Raw: true, CurrentValues: true };
        _owesMark = options.Raw;
        if (options.From is { } from)
            MoveTo(ChangePosition.Of(from));
        Spans.Reset(keys.Ranges, options.From is null ? 0 : _position.Checkpoint);
    }

    public WatchSpans Spans { get; } = new();

    /// <summary>Grows when all spans are replaced. The caller then ends their subscriptions.</summary>
    public int Pass { get; private set; }

    /// <summary>The number of subscriptions that stores have accepted.</summary>
    public long Accepted { get; private set; }

    /// <summary>
    /// True if the caller has to get a timestamp from PD, and call <see cref="Begin"/> before it forwards further
    /// events. A watch without a cursor subscribes first: then all commits above that timestamp come as live events,
    /// and no store has to scan for them.
    /// </summary>
    public bool NeedsTimestamp => !_hasBegun && !_options.Raw && IsLive;

    private bool IsLive => Spans.All.All(span => span.State == WatchSpanState.Live);

    /// <returns>The first progress mark.</returns>
    public WatchUpdate Begin(ulong timestamp)
    {
        _hasBegun = true;
        foreach (var span in Spans.All)
            span.ResolvedTs = timestamp;
        return MarkAt(timestamp);
    }

    /// <summary>
    /// Fits a span to the region of its first key, and returns the request for it, without the ids of request and
    /// window.
    /// </summary>
    /// <param name="readIndex">A read index of the region. With it, raw values never go back to older ones.</param>
    public ChangeDataRequest Subscribe(WatchSpan span, Region region, ulong readIndex)
    {
        Spans.Fit(span, _keys.Space.FromRegionKey(region.EndKey));
        span.State = WatchSpanState.Requested;
        return new ChangeDataRequest
        {
            Header = new Header { ClusterId = _clusterId },
            RegionId = region.Id,
            RegionEpoch = region.RegionEpoch,
            CheckpointTs = span.ResolvedTs,
            StartKey = _keys.Space.ToRegionKey(span.Start),
            EndKey = _keys.Space.ToRegionKey(span.End),
            ExtraOp = _options.PreviousValues ? ExtraOp.ReadOldValue : ExtraOp.Noop,
            KvApi = _options.Raw ? ChangeDataRequest.Types.KvAPI.RawKv : ChangeDataRequest.Types.KvAPI.TiDb,
            Options = new SubscriptionOptions
            {
                MinAppliedIndex = readIndex,
                SkipsCatchUp = !_hasBegun,
                KeysOnly = _options.KeysOnly,
                IsPrompt = _options.Ordered,
                UntilTs = _order.Ceiling?.CommitTs ?? 0,
                KnownRangeDeletionTs = span.RangeDeletionTs,
            },
        };
    }

    /// <exception cref="TikvException">The watch can't continue.</exception>
    public void Receive(WatchSpan span, Event received)
    {
        if (span.State == WatchSpanState.Gone)
            return;
        switch (received.EventCase)
        {
            case Event.EventOneofCase.Entries:
                Receive(span, received.Entries.Entries_);
                break;
            case Event.EventOneofCase.ResolvedTs when received.ResolvedTs > span.ResolvedTs:
                span.ResolvedTs = received.ResolvedTs;
                span.Blocker = null;
                break;
            case Event.EventOneofCase.LongTxn when received.LongTxn.TxnInfo is [var blocker, ..]:
                span.Blocker = blocker.Primary.IsEmpty
                    ? $"the restore, bulk load or flashback {blocker.StartTs}, "
                        + $"which has closed region {received.RegionId}"
                    : $"transaction {blocker.StartTs} with primary key "
                        + $"{KeyText.Brief(_keys.UserKeyOf(blocker.Primary).Span)}, "
                        + $"which has locks in region {received.RegionId}";
                break;
            case Event.EventOneofCase.Error:
                Fail(span, $"region {received.RegionId}: {Explain(received.Error)}");
                break;
        }
    }

    /// <summary>Records that a span's subscription has ended, or could not begin.</summary>
    public void Fail(WatchSpan span, string waitingFor)
    {
        if (span.State == WatchSpanState.Gone)
            return;
        span.NeedsReset |= _options.Raw && _hasBegun && span.State is WatchSpanState.CatchingUp or WatchSpanState.Live;
        _owesMark |= span.NeedsReset;
        span.Blocker = waitingFor;
        span.Failures++;
        Spans.Release(span);
    }

    public List<WatchUpdate> TakeUpdates()
    {
        var updates = new List<WatchUpdate>();
        if (_changes.Count > 0)
        {
            updates.Add(new WatchUpdate(UpdateKind.Changes, _changes, _cursor) { IsPartial = _owesMark });
            _changes = [];
        }

        if (_owesMark && IsLive)
        {
            _hasBegun = true;
            _hasProgressed = true;
            _owesMark = false;
            updates.Add(new WatchUpdate(UpdateKind.Progress, [], null));
        }

        if (_hasBegun && !_options.Raw)
            Advance(Spans.All.Min(span => span.ResolvedTs), updates);
        return updates;
    }

    /// <summary>
    /// Returns what the watch waits for, if it has made no progress since the last call; otherwise null.
    /// </summary>
    public WatchUpdate? CheckProgress()
    {
        var isWaiting = !_hasProgressed && (!_options.Raw || _owesMark);
        _hasProgressed = false;
        if (!isWaiting)
            return null;
        var last = Spans.All.MinBy(span => (span.State == WatchSpanState.Live, span.ResolvedTs, span.Blocker is null))!;
        var keys = _keys.UserKeyOf(last.Start) is { IsEmpty: false } first
            ? $"the keys from {KeyText.Brief(first.Span)}"
            : "the first keys";
        var waitingFor = last.Blocker
            ?? last.State switch
            {
                WatchSpanState.Unsubscribed => $"the leader of {keys}",
                WatchSpanState.Live => $"a safe timestamp of {keys}, which needs PD and most of their replicas",
                _ => $"a store to read the past changes of {keys}",
            };
        return new WatchUpdate(UpdateKind.Waiting, [], _cursor) { WaitingFor = waitingFor };
    }

    private void Receive(WatchSpan span, IEnumerable<Row> rows)
    {
        if (span.State == WatchSpanState.Requested)
        {
            if (span.NeedsReset)
                _changes.Add(
                    new KeyChange(ChangeKind.Reset, _keys.UserKeyOf(span.Start), default)
                    {
                        EndKey = _keys.UserKeyOf(span.End),
                    }
                );
            span.State = WatchSpanState.CatchingUp;
            span.NeedsReset = false;
            span.Blocker = null;
            Accepted++;
        }

        foreach (var row in rows)
        {
            if (row.Type == Event.Types.LogType.Initialized)
            {
                span.State = WatchSpanState.Live;
                span.Failures = 0;
            }
            else if (_hasBegun)
                Receive(span, row);
        }
    }

    private void Receive(WatchSpan span, Row row)
    {
        if (row.OpType == Row.Types.OpType.DeleteRange)
            span.RangeDeletionTs = row.CommitTs;
        if (!_options.Raw && !ChangePosition.Of(row).IsAfter(_position))
            return;
        if (_options.Ordered)
            _order.Add(row);
        else if (_options.Raw || _deliveredKeys.TryAdd(row))
            _changes.Add(_keys.ToChange(row));
    }

    private void Advance(ulong resolvedTs, List<WatchUpdate> updates)
    {
        var before = _position;
        while (_order.TakeTransaction(resolvedTs) is { } transaction)
        {
            var (rows, end) = transaction;
            MoveTo(end);
            updates.Add(
                new WatchUpdate(UpdateKind.Changes, rows.ConvertAll(_keys.ToChange), _cursor)
                {
                    IsPartial = end.Key is not null,
                }
            );
        }

        if (_order.Ceiling is { } ceiling && resolvedTs >= ceiling.CommitTs)
        {
            MoveTo(ceiling);
            _order.BeginNextPass(resolvedTs);
            Spans.Reset(_keys.Ranges, ceiling.Checkpoint);
            Pass++;
        }
        else if (new ChangePosition(resolvedTs).IsAfter(before))
        {
            _deliveredKeys.ForgetUpTo(resolvedTs);
            updates.Add(MarkAt(resolvedTs));
        }
    }

    private WatchUpdate MarkAt(ulong timestamp)
    {
        MoveTo(new ChangePosition(timestamp));
        return new WatchUpdate(UpdateKind.Progress, [], _cursor);
    }

    private void MoveTo(ChangePosition position)
    {
        _position = position;
        _hasProgressed = true;
        if (position.Key is null)
            _cursor = new WatchCursor(
                _clusterId,
                position.CommitTs,
                position.StartTs == ulong.MaxValue ? 0 : position.StartTs
            );
    }

    private string Explain(Error error) =>
        error switch
        {
            { HistoryLost.Length: > 0 } => throw HistoryLostException.After(_position.CommitTs, error.HistoryLost),
            _ when Protocol.Errors.PermissionDenied.Is(error.Refusal) => throw new PermissionDeniedException(
                $"the watch was refused: {error.Refusal}"
            ),
            { Refusal.Length: > 0 } => throw new InvalidRequestException($"the watch was refused: {error.Refusal}"),
            { ServerIsBusy: { } busy } => busy.Reason,
            { Congested: not null } => "the watcher has fallen behind, and catches up",
            _ => "its range or its leader has changed",
        };
}

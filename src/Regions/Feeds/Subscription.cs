using Google.Protobuf;
using TiKvActors.Protocol.Cdcpb;
using TiKvActors.Protocol.Kvrpcpb;
using Row = TiKvActors.Protocol.Cdcpb.Event.Types.Row;
using TxnInfo = TiKvActors.Protocol.Cdcpb.TxnInfo;

namespace TiKvActors.Regions.Feeds;

/// <summary>
/// One client's subscription to a range of region keys within one region.
/// <code>
///   waiting for its turn ──► catching up (new rows are held back) ──► live ──► ended
/// </code>
/// </summary>
internal sealed class Subscription(
    ChangeDataRequest request,
    RegionFeed feed,
    FlowControlWindow window,
    ByteString start,
    ByteString end
) : IKeyRange
{
    private const int BytesPerWeight = 512;

    /// <summary>A scan needs about a second for this many.</summary>
    private const int ManyVersions = 1_000_000;

    private CatchUpScan? _scan;

    /// <summary>The rows that arrived during the scan. Null if there were too many.</summary>
    private List<Row>? _held = [];
    private long _heldBytes;

    /// <summary>The resolved timestamp that the scan's snapshot covers.</summary>
    private ulong _resolvedAtScan;
    private ulong _resolved = request.CheckpointTs;

    /// <summary>The applied index of the subscription's snapshot. Later entries reach it as live rows.</summary>
    private ulong _begunAt = ulong.MaxValue;

    public RegionFeed Feed => feed;

    public FeedUser User => window.User;

    /// <summary>A subscription with long keys counts as several.</summary>
    public int Weight { get; } = 1 + (request.CalculateSize() / BytesPerWeight);

    /// <summary>The client needs no further changes up to this timestamp.</summary>
    public ulong ResolvedTs => _resolved;

    public ByteString Start => start;

    public ByteString End => end;

    public (ulong RegionId, ulong RequestId) Id => (request.RegionId, request.RequestId);

    public SubscriptionOptions Options { get; } = request.Options ?? new SubscriptionOptions();

    public ulong CheckpointTs => request.CheckpointTs;

    public bool IsRaw => request.KvApi == ChangeDataRequest.Types.KvAPI.RawKv;

    /// <summary>False for TiKV's clients, which know no range deletions.</summary>
    public bool TakesRanges => request.Options is not null;

    public EventRowOptions RowOptions => new(!Options.KeysOnly, request.ExtraOp == ExtraOp.ReadOldValue);

    public bool HasBegun => _begunAt != ulong.MaxValue;

    public bool IsLive => HasBegun && _scan is null && !HasEnded;

    public bool HasEnded { get; private set; }

    /// <summary>
    /// True if the subscription has ended because too much was written while its scan passed old versions. The next one
    /// would end the same way.
    /// </summary>
    public bool IsOutrun { get; private set; }

    public bool Wants(ulong commitTs) =>
        commitTs > request.CheckpointTs && (Options.UntilTs == 0 || commitTs <= Options.UntilTs);

    public bool Lacks(AppliedBatch batch) => !HasEnded && batch.AppliedIndex > _begunAt;

    /// <param name="scan">Null if there is nothing to catch up on.</param>
    public void Begin(ulong appliedIndex, CatchUpScan? scan)
    {
        _begunAt = appliedIndex;
        _scan = scan;
        _resolvedAtScan = feed.ResolvedTs;
        if (scan is null)
            GoLive();
    }

    public void ReadSlice(long unixMilliseconds)
    {
        if (_scan is not null && !_scan.ReadSlice(row => window.Add(this, row), unixMilliseconds))
            GoLive();
    }

    /// <summary>Sends a live row, or buffers it until the scan has ended.</summary>
    public void Add(Row row)
    {
        if (_scan is null)
        {
            if (window.IsCongested)
                Stop(FeedErrors.Congested(request.RegionId));
            else
                window.Add(this, row);
        }
        else if (window.IsCongested)
        {
            TakeHeld();
        }
        else if (_held is not null)
        {
            var bytes = FlowControlWindow.MemoryOf(row);
            _held.Add(row);
            _heldBytes += bytes;
            window.Count(bytes);
        }
    }

    /// <summary>Sends a resolved timestamp, if it has advanced. All rows that it covers must have been added.</summary>
    public void Resolve(ulong timestamp)
    {
        if (IsLive && !IsRaw && timestamp > _resolved && !window.IsCongested)
            window.Add(Id, new Event { ResolvedTs = _resolved = timestamp });
    }

    public void NameBlocker(TxnInfo blocker)
    {
        if (IsLive && !IsRaw && window.IsDrained)
            window.Add(Id, new Event { LongTxn = new() { TxnInfo = { blocker } } });
    }

    /// <param name="error">Follows the events that are queued. Null if the client has ended the subscription.</param>
    public void Stop(Error? error)
    {
        if (HasEnded)
            return;
        HasEnded = true;
        EndScan();
        if (error is not null)
            window.Add(Id, new Event { Error = error });
        window.Remove(this);
        feed.NoteEnd();
    }

    private void GoLive()
    {
        IsOutrun = _held is null && _scan?.SkippedVersions >= ManyVersions;
        var held = EndScan();
        window.Add(this, new Row { Type = Event.Types.LogType.Initialized });
        // The client gets the timestamp that the scan covers, so that a later subscription can resume from there.
        if (!IsRaw && _resolvedAtScan > _resolved)
            window.Add(Id, new Event { ResolvedTs = _resolved = _resolvedAtScan });
        if (held is null)
            Stop(FeedErrors.Congested(request.RegionId));
        else
            held.ForEach(row => window.Add(this, row));
    }

    private List<Row>? EndScan()
    {
        _scan?.Dispose();
        _scan = null;
        return TakeHeld();
    }

    private List<Row>? TakeHeld()
    {
        var held = _held;
        window.Count(-_heldBytes);
        _held = null;
        _heldBytes = 0;
        return held;
    }
}

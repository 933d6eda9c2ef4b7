using TiKvActors.Protocol;

namespace TiKvActors.Placement;

/// <param name="Window">How far ahead of the clock one journal event allows timestamps to be issued.</param>
/// <param name="Lease">
/// How long an incarnation may issue timestamps after it has sent an event that the journal accepted. The lease is
/// longer while the journal is slow.
/// </param>
/// <param name="DriftBound">
/// The maximum difference in rate between the monotonic clocks of two machines, as a fraction.
/// </param>
/// <param name="MaxWaiting">
/// The maximum number of requests that wait for the journal. Further requests are refused.
/// </param>
internal sealed record TimestampOracleConfig(
    TimeSpan Window,
    TimeSpan Lease,
    double DriftBound = 0.1,
    int MaxWaiting = 65_536
);

/// <summary>
/// The timestamp oracle (TSO). Issues timestamps that increase strictly, in real time, across all incarnations of PD
/// (docs/internals/adr/0004-timestamps.md). Timestamps are issued only from a window that is already durable, so no two
/// incarnations issue the same ones. The event that extends the window also renews a lease, which expires before a
/// successor starts to issue. The caller passes in its clocks and the cluster's wall-clock time (Unix milliseconds,
/// which may jump). After every input it calls <see cref="Prepare"/>, then <see cref="TakeResponses"/> with the time
/// read again, then <see cref="ExtendWindow"/>. See the Percolator paper, section 2.3. Compare PD's pkg/tso/tso.go.
/// </summary>
internal sealed class TimestampOracle<TCaller>(TimestampOracleConfig config)
{
    /// <summary>
    /// How many milliseconds a window extends beyond the last timestamp if the clock is behind that timestamp. Small,
    /// because after a restart timestamps start at the end of the window.
    /// </summary>
    public const long Reserve = 100;

    /// <summary>
    /// A lease lasts for this many writes to the journal: its own, that of its renewal, and one as a margin.
    /// </summary>
    private const int WritesPerLease = 3;

    /// <summary>The longest lease, in configured leases. It bounds the wait of a successor.</summary>
    private const int MaxLeaseFactor = 3;

    /// <summary>A lease is at least this fraction of the previous one, because one fast write may be luck.</summary>
    private const double LeaseDecay = 0.75;

    private readonly long _window = (long)config.Window.TotalMilliseconds;
    private readonly Queue<(TCaller Caller, uint Count)> _waiting = [];
    private List<TimestampBatch> _prepared = [];

    /// <summary>
    /// The lowest timestamp that may be issued next. Invariant: it is above every timestamp that any incarnation has
    /// issued.
    /// </summary>
    private long _next;

    /// <summary>The end of the durable window, exclusive, in milliseconds.</summary>
    private long _windowEnd;

    /// <summary>The window end that is being persisted, and when its event was sent.</summary>
    private (long End, LeaseClockReading Sent)? _extension;

    /// <summary>When the event of the durable window was sent; null before the first one.</summary>
    private LeaseClockReading? _leaseStart;

    /// <summary>The length of the lease that began at <see cref="_leaseStart"/>.</summary>
    private TimeSpan _lease;

    /// <summary>Whether the last write would have needed more than the configured lease.</summary>
    private bool _wasSlow;

    /// <summary>
    /// How far the time returned by <see cref="TimeAt"/> is ahead of the monotonic clock, in milliseconds. Never
    /// decreases.
    /// </summary>
    private long _offset = long.MinValue / 2;

    /// <summary>Whether timestamps were issued since the last call of <see cref="ExtendWindow"/>.</summary>
    private bool _inUse;

    /// <param name="Last">The highest of <paramref name="Count"/> consecutive timestamps.</param>
    public readonly record struct TimestampBatch(TCaller Caller, uint Count, long Last);

    /// <inheritdoc cref="_next"/>
    public long Next => _next;

    /// <summary>The lease to persist with the result of <see cref="ExtendWindow"/>.</summary>
    public TimeSpan NextLease { get; private set; } = config.Lease;

    /// <summary>The time from which <see cref="Prepare"/> issues timestamps.</summary>
    public TimeSpan ServesFrom { get; private set; } = TimeSpan.MaxValue;

    /// <summary>
    /// Returns the time that timestamps follow. This is the wall clock, unless it moved backwards. In that case the
    /// time continues at the rate of the monotonic clock, because locks and old versions expire by it. After a restart
    /// the time can be up to one window behind the next timestamp; timestamps then advance only by their counter until
    /// the time has caught up.
    /// </summary>
    /// <returns>Unix milliseconds.</returns>
    public long TimeAt(TimeSpan now, long wall)
    {
        var monotonic = (long)now.TotalMilliseconds;
        _offset = Math.Max(_offset, Math.Max(Clamp(wall), TimestampLayout.Physical(_next) - _window) - monotonic);
        return monotonic + _offset;
    }

    /// <summary>
    /// Starts to issue timestamps once the predecessor's lease has expired. Called when the incarnation's start is
    /// durable and was the last event in the journal.
    /// </summary>
    /// <param name="persistedEnd">The end of the last window in the journal; 0 if none.</param>
    /// <param name="predecessorsLease">
    /// The lease of the last window in the journal; zero if the incarnation that held it has released it.
    /// </param>
    /// <param name="storedBy">A time at which all events before the incarnation's start were durable.</param>
    public void Start(long persistedEnd, TimeSpan predecessorsLease, TimeSpan storedBy)
    {
        _windowEnd = persistedEnd;
        _next = TimestampLayout.Compose(persistedEnd, 0);
        ServesFrom = storedBy + (predecessorsLease * (1 + config.DriftBound));
    }

    /// <summary>
    /// Makes all further timestamps higher than <paramref name="timestamp"/>, which may be beyond the window.
    /// </summary>
    public void SkipPast(long timestamp) => _next = Math.Max(_next, timestamp + 1);

    /// <summary>Stops issuing timestamps. Must be called before the incarnation's release is sent.</summary>
    /// <returns>The callers whose requests are dropped.</returns>
    public IReadOnlyList<TCaller> End()
    {
        ServesFrom = TimeSpan.MaxValue;
        var waiting = _waiting.Select(w => w.Caller).ToList();
        _waiting.Clear();
        return waiting;
    }

    /// <param name="count">1 to <see cref="TimestampLayout.LogicalCount"/>.</param>
    /// <returns>False if too many requests are waiting already.</returns>
    public bool TryEnqueue(TCaller caller, uint count)
    {
        if (_waiting.Count >= config.MaxWaiting)
            return false;
        _waiting.Enqueue((caller, count));
        return true;
    }

    /// <summary>Reports that the window end returned by <see cref="ExtendWindow"/> is durable.</summary>
    public void WindowExtended(TimeSpan now)
    {
        var (end, sent) = _extension ?? throw new InvalidOperationException("no window was being extended");
        _extension = null;
        _windowEnd = end;
        _leaseStart = sent;
        _lease = NextLease;

        // One slow write may be an outage of this node, whose successor would then have to wait for a long lease.
        var needed = (now - sent.Monotonic) * WritesPerLease;
        var wanted = Math.Max(_wasSlow ? needed.Ticks : 0, (_lease * LeaseDecay).Ticks);
        _wasSlow = needed > config.Lease;
        NextLease = TimeSpan.FromTicks(Math.Clamp(wanted, config.Lease.Ticks, config.Lease.Ticks * MaxLeaseFactor));
    }

    /// <param name="now">Read after the requests had arrived.</param>
    public void Prepare(LeaseClockReading now, long wall)
    {
        while (
            MayIssue(now)
            && _waiting.TryPeek(out var request)
            && Find(request.Count, TimeAt(now.Monotonic, wall)) is { } first
        )
        {
            _waiting.Dequeue();
            _next = first + request.Count;
            _prepared.Add(new TimestampBatch(request.Caller, request.Count, _next - 1));
        }
    }

    /// <param name="now">
    /// Read after <see cref="Prepare"/>. If the lease has expired by then, the prepared timestamps are discarded and
    /// the requests are queued again.
    /// </param>
    public IReadOnlyList<TimestampBatch> TakeResponses(LeaseClockReading now)
    {
        if (_prepared.Count == 0)
            return [];
        var prepared = _prepared;
        _prepared = [];
        _inUse = true;
        if (MayIssue(now))
            return prepared;
        foreach (var response in prepared)
            _waiting.Enqueue((response.Caller, response.Count));
        return [];
    }

    /// <summary>
    /// Decides whether to extend the window. Only one extension is in progress at a time; it serves all waiting
    /// requests. The event must be fenced: the journal may accept it only if no newer incarnation has started.
    /// </summary>
    /// <param name="now">Read before the event is sent.</param>
    /// <returns>The end of the window to persist; null if there is nothing to do.</returns>
    public long? ExtendWindow(LeaseClockReading now, long wall)
    {
        var time = TimeAt(now.Monotonic, wall);
        var wanted = now.Monotonic >= ServesFrom && (_waiting.Count > 0 || (_inUse && IsDue(now, time)));
        _inUse = false;
        if (_extension is not null || !wanted)
            return null;
        var end = Math.Max(_windowEnd, Math.Max(time + _window, TimestampLayout.Physical(_next) + Reserve));
        _extension = (end, now);
        // A successor waits only for the last lease in the journal, so the current one must not outlast the next.
        if (_leaseStart is { } start && start.Monotonic + _lease > now.Monotonic + NextLease)
            _lease = now.Monotonic + NextLease - start.Monotonic;
        return end;
    }

    /// <summary>
    /// Returns whether half of the shortest lease, the window or the reserve is used up. Renewing them this early keeps
    /// requests from waiting for the journal.
    /// </summary>
    private bool IsDue(LeaseClockReading now, long time) =>
        LeaseAge(now) >= config.Lease / 2
        || _windowEnd < time + (_window / 2)
        || _windowEnd < TimestampLayout.Physical(_next) + (Reserve / 2);

    private bool MayIssue(LeaseClockReading now) => now.Monotonic >= ServesFrom && LeaseAge(now) < _lease;

    private TimeSpan LeaseAge(LeaseClockReading now) => _leaseStart is { } start ? now.Since(start) : TimeSpan.MaxValue;

    /// <summary>
    /// Returns the first of <paramref name="count"/> consecutive timestamps, or null if the window has no space for
    /// them. The timestamps follow the time. If the time is behind the last timestamp, they continue from that
    /// timestamp: the counter grows, and moves on to the next millisecond when it overflows. If the time has overtaken
    /// the window, because the journal is slow, they use its last <see cref="Reserve"/> milliseconds.
    /// </summary>
    private long? Find(uint count, long time)
    {
        var first = Math.Max(_next, TimestampLayout.Compose(Math.Min(time, _windowEnd - Reserve), 0));
        if (TimestampLayout.Logical(first) + count > TimestampLayout.LogicalCount)
            first = TimestampLayout.Compose(TimestampLayout.Physical(first) + 1, 0);
        return first + count <= TimestampLayout.Compose(_windowEnd, 0) ? first : null;
    }

    private static long Clamp(long wall) => Math.Clamp(wall, 0, TimestampLayout.PhysicalCount / 2);
}

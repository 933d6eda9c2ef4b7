using Google.Protobuf;
using TiKvActors.Coprocessor.Jobs;
using TiKvActors.Coprocessor.Types;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Coprocessorpb;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Reads;

/// <summary>
/// Scans ranges for TiDB, and passes their pairs to a <see cref="CoprocessorHandler"/>. It works in slices of a few
/// milliseconds, between which the reader serves other scans.
/// </summary>
internal sealed class CoprocessorRead : SnapshotRead
{
    /// <summary>A page ends when its job uses this much memory, besides that of its plan.</summary>
    private const int PageBytes = 4 << 20;

    /// <summary>
    /// A page with this many pairs ends before a lock or when its time is up, so that they need not be read again.
    /// </summary>
    private const int PairsWorthKeeping = 1024;

    private const int KeysBetweenClockReadings = 16;
    private const int ReservationBytes = 4 << 10;

    /// <summary>The memory of a parsed and compiled plan, for each byte of it.</summary>
    private const int PlanExpansion = 16;

    /// <summary>The limit for the objects of a parsed plan: an IN list of about 130,000 constants.</summary>
    private const int MaxPlanObjectBytes = 64 << 20;

    /// <summary>
    /// Scans share the readers evenly. Without this limit, many long scans would all miss their deadlines together.
    /// </summary>
    private static readonly TimeSpan _pageTime = TimeSpan.FromSeconds(2);

    private readonly Request _request;
    private readonly long _nonce;
    private readonly int _keyspaceBytes;

    /// <summary>The smallest range around all ranges, in region keys; null if none.</summary>
    private readonly (ByteString Start, ByteString End)? _bounds;

    /// <summary>
    /// The ranges in region keys, in the order of the scan. The current one shrinks at the end of a slice.
    /// </summary>
    private readonly List<(ByteString Start, ByteString End)> _ranges;
    private readonly ScanDetailV2 _scanned = new();
    private readonly Response _response = new();
    private readonly BucketPlanner _buckets;
    private DateTimeOffset _startedAt;
    private CoprocessorHandler? _handler;
    private RowGuard? _guard;
    private int _current;
    private int _largestRowBytes;
    private byte[] _keyBuffer = [];
    private long _handlerBytes;
    private long _reservedBytes;
    private TimeSpan _elapsed;
    private TimeSpan? _firstSliceAt;
    private bool _isPageTimeUp;

    /// <param name="nonce">A random number that makes the UUIDs of this request unique.</param>
    public CoprocessorRead(Request request, TimeSpan deadline, RequestScope scope, long nonce)
        : base(request, request.StartTs, deadline, scope)
    {
        _request = request;
        _nonce = nonce;
        // Two buckets fit into the memory that another tenant always leaves.
        _buckets = new BucketPlanner(Math.Min(scope.MaxMemoryBytes / 20, scope.MaxResponseBytes / 2));
        _keyspaceBytes = request.Context.ApiVersion == APIVersion.V2 ? KeyspaceKeys.PrefixBytes : 0;
        var keys = new TxnKeyValidator(request.Context, scope.Mode);
        _ranges = [.. RangesOf(request).SelectMany(r => keys.RegionRangesOf(r.Start, r.End))];
        _bounds =
            _ranges.Count == 0
                ? null
                : _ranges.Aggregate(
                    (a, b) =>
                        (
                            KeyRanges.Compare(a.Start, b.Start) < 0 ? a.Start : b.Start,
                            RegionKeys.CompareEnds(a.End.Span, b.End.Span) > 0 ? a.End : b.End
                        )
                );
    }

    private enum Outcome
    {
        Continue,
        SliceIsOver,
        ScanIsOver,

        /// <summary>The response has an error, or there is no memory for it.</summary>
        Failed,
    }

    /// <summary>Set by the store: the memory that the rows of all its plans share.</summary>
    public RowMemory? RowMemory { get; set; }

    public override bool IsScan => true;

    public override bool IsBackground => _request.Tp != CoprocessorHandler.DagType;

    private RowBudget Budget => _guard!.Budget;

    /// <summary>
    /// Checks the keyspace of each range. Bounds come from constants in SQL, and so may be longer than any key.
    /// </summary>
    public static string? Check(Request request, TxnKeyValidator keys) =>
        request.StartTs == 0
            ? "the request has no start_ts"
            : RangesOf(request)
                .Select(range => keys.CheckKeyspace(range.Start, range.End))
                .FirstOrDefault(refusal => refusal is not null);

    /// <returns>Why the plan can't be parsed into so many bytes of objects; null if it can.</returns>
    public static string? CheckPlanSize(Request request, long maxObjectBytes)
    {
        try
        {
            var fits = CoprocessorHandler.MeasurePlan(request.Tp, request.Data, maxObjectBytes) <= maxObjectBytes;
            return fits ? null : RequestLimits.TooManyElements(maxObjectBytes);
        }
        catch (UnsupportedRequestException e)
        {
            return e.Message;
        }
    }

    public override ByteString? PickKey(Random random) => _bounds?.Start;

    public override bool MayReadAny(SortedKeys keys) => _bounds is { } bounds && keys.AnyIn(bounds.Start, bounds.End);

    public override Error? CheckKeys(Region region) =>
        _bounds is not (var start, var end)
            ? null
            : CheckKey(region, start)
                ?? (KeyRanges.ContainsAsEnd(region, end) ? null : RegionErrors.KeyNotInRegion(end, region));

    protected override void Read(IDataSnapshot snapshot, PeerView peer, MonotonicClock clock)
    {
        var began = clock.Now;
        _firstSliceAt ??= began;
        _isPageTimeUp = began - _firstSliceAt >= _pageTime;
        _guard ??= new RowGuard(RowMemory, KeyspaceKeys.IdOfRegionKey(peer.Region.StartKey.Span), () =>
            IsCanceled || clock.Now >= Deadline
        );
        try
        {
            var outcome =
                _handler is null && !TryStart(clock)
                    ? Outcome.Failed
                    : RunSlice(snapshot, peer, () => clock.Now - began >= SliceTime);
            _elapsed += clock.Now - began;
            HasNextSlice = outcome == Outcome.SliceIsOver;
            if (HasNextSlice)
                return;
            if (outcome != Outcome.Failed && !_buckets.IsDividing)
                _response.Data = _handler!.Finish(_elapsed);
        }
        catch (SqlException e)
        {
            _response.Data = CoprocessorHandler.ResultOf(e);
        }
        catch (UnsupportedRequestException e)
        {
            _response.OtherError = e.Message;
        }
        catch (OperationCanceledException)
        {
            Fail(RegionErrors.DeadlineExceeded());
            return;
        }
        finally
        {
            _handler?.ForgetRow();
            _guard.EndSlice();
        }

        // This replaces the error of a row, too: the statement may end before it reaches that bucket.
        if (_buckets.IsDividing)
        {
            Fail(_buckets.ToError(Context.BucketsVersion, clock.UnixMilliseconds));
            return;
        }

        var time = new TimeDetailV2 { ProcessWallTimeNs = (ulong)_elapsed.TotalNanoseconds };
        _response.ExecDetailsV2 = new ExecDetailsV2 { ScanDetailV2 = _scanned, TimeDetailV2 = time };
        Scope.Respond(_response);
    }

    private static IEnumerable<Protocol.Coprocessorpb.KeyRange> RangesOf(Request request) =>
        request.Ranges.Where(range => range.End.IsEmpty || KeyRanges.Compare(range.Start, range.End) < 0);

    private bool TryStart(MonotonicClock clock)
    {
        var objectBytes = CoprocessorHandler.MeasurePlan(_request.Tp, _request.Data, MaxPlanObjectBytes);
        if (objectBytes > MaxPlanObjectBytes)
            throw new UnsupportedRequestException(Protocol.RequestLimits.TooManyElements(MaxPlanObjectBytes));
        var planBytes = Math.Max(objectBytes, (long)PlanExpansion * _request.Data.Length);
        if (!Scope.TryReserveRow(int.CreateSaturating(planBytes)))
            return false;
        _startedAt = DateTimeOffset.FromUnixTimeMilliseconds(clock.UnixMilliseconds);
        _handler = CreateHandler();
        if (_handler.IsDescending)
            _ranges.Reverse();
        // The estimate includes the compiled plan, and is usually enough for it.
        _reservedBytes = Math.Min(Budget.KeptBytes, planBytes - objectBytes);
        return TryReserve(_handler.MemoryBytes);
    }

    private CoprocessorHandler CreateHandler()
    {
        // Each region and bucket draws its own samples.
        var seed = _request.StartTs.GetHashCode() ^ (_bounds?.Start.GetHashCode() ?? 0);
        return CoprocessorHandler.Create(_request.Tp, _request.Data, seed, _startedAt, _nonce, Budget);
    }

    private Outcome RunSlice(IDataSnapshot snapshot, PeerView peer, Func<bool> isTimeUp)
    {
        using var points = new MvccReader(snapshot);
        while (_current < _ranges.Count)
        {
            var (start, end) = _ranges[_current];
            var outcome = IsOneKey(start, end) ? Get(points, start) : Scan(snapshot, peer, isTimeUp);
            if (outcome is Outcome.Failed or Outcome.SliceIsOver)
                return outcome;
            _current = outcome == Outcome.ScanIsOver ? _ranges.Count : _current + 1;
            if (isTimeUp())
                return Outcome.SliceIsOver;
        }

        while (!_buckets.IsDividing && Drain())
        {
            if (!TryReserve(_handler!.MemoryBytes))
                return Outcome.Failed;
            if (isTimeUp())
                return Outcome.SliceIsOver;
        }

        return Outcome.ScanIsOver;
    }

    private bool Drain()
    {
        Budget.BeginRow(_largestRowBytes);
        return _handler!.Drain();
    }

    /// <summary>
    /// Recognizes the rows that TiDB has found in an index. A get is much cheaper than a scan of one key.
    /// </summary>
    private bool IsOneKey(ByteString start, ByteString end)
    {
        if (_handler!.KeyBytes <= 0 || start.IsEmpty || start.Length != end.Length)
            return false;
        var key = Decode(start.Span);
        return key.Length == _keyspaceBytes + _handler.KeyBytes
            && KeyRanges.EndOfPrefix(key.Span).SequenceEqual(Decode(end.Span).Span);
    }

    private Outcome Get(MvccReader reader, ByteString key)
    {
        _scanned.TotalVersions++;
        var row = reader.Read(key.Span, View);
        return row is { Value: null, Error: null } ? Outcome.Continue : Take(key.Span, row);
    }

    private Outcome Scan(IDataSnapshot snapshot, PeerView peer, Func<bool> isTimeUp)
    {
        var (start, end) = _ranges[_current];
        var expected = Math.Min(
            _handler!.ExpectedPairs,
            _request.PagingSize == 0 ? ulong.MaxValue : _request.PagingSize + 1
        );
        using var scanner = new SnapshotScanner(
            snapshot,
            View,
            start.Span,
            end.Span,
            _handler.IsDescending,
            !_handler.NeedsValues,
            !Context.NotFillCache,
            uint.CreateSaturating(expected),
            peer.Cleared,
            peer.AppliedIndex
        );
        while (true)
        {
            var step = scanner.MoveNext(maxKeys: 1);
            if (step == ScanStopReason.End)
                break;
            _scanned.TotalVersions++;
            var outcome = step == ScanStopReason.Row ? Take(scanner.Key, scanner.Row) : Outcome.Continue;
            if (outcome != Outcome.Continue)
                return outcome;
            var readsClock =
                scanner.KeysPassed % KeysBetweenClockReadings == 0 || Budget.IsRowCostly || _buckets.IsDividing;
            if (!readsClock || !isTimeUp())
                continue;
            _ranges[_current] = _handler.IsDescending
                ? (start, ByteString.CopyFrom(scanner.Key))
                : (ByteString.CopyFrom(MvccKeys.EndOf(scanner.Key)), end);
            return Outcome.SliceIsOver;
        }

        return Outcome.Continue;
    }

    private Outcome Take(ReadOnlySpan<byte> regionKey, MvccGetResult row)
    {
        var key = Decode(regionKey);
        if (
            _request.PagingSize > 0
            && (
                (ulong)_handler!.ResultRows >= _request.PagingSize
                || _reservedBytes - Budget.KeptBytes >= PageBytes
                || ((row.Error is not null || _isPageTimeUp) && _scanned.ProcessedVersions >= PairsWorthKeeping)
            )
        )
        {
            // This key begins the next page.
            _response.Range = _handler.IsDescending
                ? new() { Start = ByteString.CopyFrom([.. key.Span, 0]), End = _request.Ranges[^1].End }
                : new() { Start = _request.Ranges[0].Start, End = ByteString.CopyFrom(key.Span) };
            return Outcome.ScanIsOver;
        }

        var tableKey = key[_keyspaceBytes..];
        if (_request.PagingSize == 0 && _buckets.Advance(tableKey.Span, _handlerBytes))
        {
            if (_buckets.IsFull || _isPageTimeUp)
                return Outcome.ScanIsOver;
            _handler = CreateHandler();
            _handlerBytes = _handler.MemoryBytes;
        }

        if (row.Error is { } error)
        {
            if (_buckets.IsDividing)
                return Outcome.Continue;
            // TiDB recognizes a conflict by these two words, and retries the statement with a new timestamp.
            _response.Locked = error.Locked;
            _response.OtherError = error.Locked is null ? $"write conflict: {error.Retryable}" : "";
            return Outcome.Failed;
        }

        _scanned.ProcessedVersions++;
        Budget.BeginRow(row.Value!.Length);
        _largestRowBytes = Math.Max(_largestRowBytes, row.Value.Length);
        var wantsMore = _handler!.Add(tableKey, row.Value.Memory);
        if (!TryReserve(_handler.MemoryBytes))
            return Outcome.Failed;
        if (wantsMore)
            return Outcome.Continue;
        return Outcome.ScanIsOver;
    }

    /// <returns>The client's key, which is valid until the next call.</returns>
    private ReadOnlyMemory<byte> Decode(ReadOnlySpan<byte> regionKey)
    {
        if (_keyBuffer.Length < regionKey.Length)
            _keyBuffer = new byte[2 * regionKey.Length];
        return Memcomparable.Decode(regionKey, _keyBuffer);
    }

    private bool TryReserve(long totalBytes)
    {
        _handlerBytes = totalBytes;
        var more = totalBytes - _reservedBytes;
        if (more < ReservationBytes)
            return true;
        _reservedBytes = totalBytes;
        return Scope.TryReserveRow((int)more);
    }
}

using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions;
using TiKvActors.Regions.Transactions.Commands;
using TiKvActors.Regions.Transactions.Reads;
using TiKvActors.Storage.Mvcc;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Client.Tests;

/// <summary>
/// Executes transactional requests with the stores' own commands. All regions share their rows and their highest read
/// timestamp. No request waits for a lock: the client asks again.
/// </summary>
internal sealed partial class FakeCluster
{
    private readonly TestRegion _rows = new();
    private ulong _maxTs;

    /// <summary>Makes one-phase and async commits fall back to two phases.</summary>
    public bool TwoPhasesOnly { get; set; }

    /// <summary>Whether stores send responses of any size, as those of TiKV do.</summary>
    public bool IgnoresResponseLimits { get; set; }

    /// <summary>False if stores ignore mappings and the fences of scans, as those of cluster version 2 do.</summary>
    public bool MapsKeys { get; set; } = true;

    /// <summary>False if stores ignore the conditions of prewrites, as those of cluster version 3 do.</summary>
    public bool ChecksConditions { get; set; } = true;

    /// <summary>The size of the responses to batch gets and scans so far.</summary>
    public long SentBytes { get; set; }

    public int LockCount
    {
        get
        {
            lock (_lock)
                return _rows.State.Lock.All.Length;
        }
    }

    public ByteString TxnKey(string userKey) => _txnKeys.ToRequestKey(userKey.B());

    public void SplitTxn(string userKey) => Split(_txnKeys.ToRegionKey(TxnKey(userKey)));

    /// <summary>Returns the last value whose lock has been committed.</summary>
    public string? TxnValue(string userKey)
    {
        lock (_lock)
            return Read(TxnKey(userKey), ulong.MaxValue, new Context { IsolationLevel = IsolationLevel.Rc })
                ?.Value.ToStringUtf8();
    }

    /// <summary>Writes a value in a transaction of another client, which is committed immediately.</summary>
    public void PutTxn(string userKey, string value)
    {
        lock (_lock)
        {
            var key = TxnKey(userKey);
            // The last one-phase commit may have taken the next timestamp.
            _lastTimestamp += 3;
            var startTs = (ulong)_lastTimestamp - 1;
            var put = new Mutation
            {
                Op = Op.Put,
                Key = key,
                Value = ByteString.CopyFromUtf8(value),
            };
            Decide(
                new Region(),
                new PrewriteRequest
                {
                    Mutations = { put },
                    PrimaryLock = key,
                    StartVersion = startTs,
                    LockTtl = 1,
                }
            );
            var commit = new CommitRequest
            {
                Keys = { key },
                StartVersion = startTs,
                CommitVersion = startTs + 1,
            };
            Assert.Null(((CommitResponse)Decide(new Region(), commit)).Error);
        }
    }

    public List<ulong> CommitTimestampsBetween(ulong first, ulong last)
    {
        lock (_lock)
        {
            var all = _rows.State.Write.All.ToArray().Select(row => MvccKeys.TimestampOf(row.Key.Span));
            return [.. all.Where(timestamp => first < timestamp && timestamp < last).Distinct()];
        }
    }

    /// <summary>Makes one-phase and async commits choose timestamps above this one.</summary>
    public void NoteRead(ulong timestamp)
    {
        lock (_lock)
            _maxTs = Math.Max(_maxTs, timestamp);
    }

    /// <summary>Removes the pessimistic locks that are only in memory, as if their leaders had died.</summary>
    public void LoseMemoryLocks()
    {
        lock (_lock)
        {
            using var reader = _rows.Read();
            foreach (
                var (key, _) in reader
                    .ReadLocks(ByteString.Empty, ByteString.Empty)
                    .Where(l => l.Lock.Kind == LockKind.Pessimistic)
            )
                _rows.State = _rows.State with { Lock = _rows.State.Lock.Without(key) };
        }
    }

    private static IEnumerable<ByteString> TransactionalKeysOf(IRegionRequest request) =>
        request switch
        {
            GetRequest r => [r.Key],
            BatchGetRequest r => r.Keys,
            ScanRequest { Reverse: false } r => [r.StartKey],
            ScanLockRequest r => [r.StartKey],
            CheckReadsRequest r => r.Ranges.Select(range => range.StartKey),
            PrewriteRequest r => r.Mutations.Select(m => m.Key).Concat(r.ValidatedReads?.Keys ?? []),
            CommitRequest r => r.Keys,
            BatchRollbackRequest r => r.Keys,
            PessimisticLockRequest r => r.Mutations.Select(m => m.Key),
            LockAvailableRequest r => [r.StartKey],
            PessimisticRollbackRequest r => r.Keys,
            TxnHeartBeatRequest r => [r.PrimaryLock],
            CheckTxnStatusRequest r => [r.PrimaryKey],
            CheckSecondaryLocksRequest r => r.Keys,
            ResolveLockRequest r => r.Keys,
            _ => [],
        };

    private IRegionResponse ExecuteTransactional(Region region, IRegionRequest request) =>
        request switch
        {
            GetRequest { Mapping: not null } r when MapsKeys => Read(region, scope => new KvGet(
                r,
                TimeSpan.MaxValue,
                scope
            )),
            GetRequest r => Get(r),
            BatchGetRequest r => Limit(
                r,
                new BatchGetResponse { Pairs = { r.Keys.Select(k => Read(k, r.Version, r.Context)).OfType<KvPair>() } }
            ),
            // Every second region is like those of TiKV, which don't count.
            ScanRequest { CountLimit: > 0 } r when region.Id % 2 == 1 => Read(region, scope => new KvCount(
                r,
                TimeSpan.MaxValue,
                scope
            )),
            ScanRequest r when MapsKeys && KvLatestScan.AppliesTo(r) => Limit(
                r,
                Read(region, scope => new KvLatestScan(
                    r,
                    TimeSpan.MaxValue,
                    scope with
                    {
                        MaxResponseBytes = (int)r.Context.MaxResponseBytes,
                    }
                ))
            ),
            ScanRequest { Mapping: not null } r when MapsKeys => Limit(
                r,
                Read(region, scope => new KvScan(r, TimeSpan.MaxValue, scope))
            ),
            ScanRequest r => Limit(r, Scan(region, r)),
            ScanLockRequest r => Read(region, scope => new KvScanLock(r, TimeSpan.MaxValue, scope)),
            CheckReadsRequest r => Read(region, scope => new CheckReads(r, TimeSpan.MaxValue, scope)),
            _ => Decide(region, request),
        };

    /// <summary>Refuses a response that is larger than its request allows, as a store's port does.</summary>
    private IRegionResponse Limit(IRegionRequest request, IRegionResponse response)
    {
        var bytes = response.CalculateSize();
        if (!IgnoresResponseLimits && request.Context.MaxResponseBytes is > 0 and var max && bytes > max)
            return Failed(request, Protocol.Errors.RegionErrors.ResponseTooLarge($"it exceeds {max} bytes"));
        SentBytes += bytes;
        return response;
    }

    private IRegionResponse Read(Region region, Func<RequestScope, ReadRequest> create)
    {
        var reply = new Reply();
        var read = create(new RequestScope(reply, ApiVersion, int.MaxValue, IRegionEventListener.None));
        Assert.Null(read.CheckKeys(region));
        if (read.FenceTs != ulong.MaxValue)
            _maxTs = Math.Max(_maxTs, read.FenceTs);
        while (reply.Response is null)
            read.Execute(
                new DataStateSnapshot(_rows.State),
                new PeerView(region),
                new MonotonicClock(TimeProvider.System)
            );
        return (IRegionResponse)reply.Response;
    }

    private GetResponse Get(GetRequest r)
    {
        _maxTs = Math.Max(_maxTs, r.FenceTs);
        return Read(r.Key, r.Version, r.Context) switch
        {
            null => new GetResponse { NotFound = true },
            { Error: { } error } => new GetResponse { Error = error },
            var pair => new GetResponse { Value = pair.Value },
        };
    }

    private ScanResponse Scan(Region region, ScanRequest r)
    {
        var (start, end) = r.Reverse ? (r.EndKey, r.StartKey) : (r.StartKey, r.EndKey);
        CheckRange(_txnKeys, region, start, end);
        using var scanner = new SnapshotScanner(
            new DataStateSnapshot(_rows.State),
            ViewAt(r.Version, r.Context),
            _txnKeys.ToRegionKey(start).Span,
            _txnKeys.ToRegionKey(end).Span,
            r.Reverse,
            r.KeyOnly
        );
        var response = new ScanResponse();
        while (response.Pairs.Count < r.Limit && scanner.MoveNext() == ScanStopReason.Row)
            response.Pairs.Add(ToPair(ByteString.CopyFrom(Memcomparable.Decode(scanner.Key)), scanner.Row));
        return response;
    }

    private KvPair? Read(ByteString key, ulong version, Context context)
    {
        using var reader = _rows.Read();
        var row = reader.Read(RegionKeys.FromTxnKey(key).Span, ViewAt(version, context));
        return row is { Error: null, Value: null } ? null : ToPair(key, row);
    }

    private static KvPair ToPair(ByteString key, MvccGetResult row) =>
        new()
        {
            Key = key,
            Error = row.Error,
            Value = row.Value ?? ByteString.Empty,
        };

    private ReadView ViewAt(ulong version, Context context)
    {
        if (version != ulong.MaxValue)
            _maxTs = Math.Max(_maxTs, version);
        return new ReadView(version, context);
    }

    private IRegionResponse Decide(Region region, IRegionRequest request)
    {
        _rows.SetRange(region);
        _rows.HighestReadTs = TwoPhasesOnly && request is PrewriteRequest ? null : _maxTs;
        if (!ChecksConditions && request is PrewriteRequest prewrite)
            Assert.All(prewrite.Mutations, mutation => Assert.Null(mutation.Condition));
        var (decision, _, refusal) = _rows.Execute(request);
        Assert.Null(refusal);
        _maxTs = _rows.HighestReadTs ?? _maxTs;
        return (IRegionResponse)(
            decision is TxnDecision.WaitForLock wait ? wait.Refusal : ((TxnDecision.Respond)decision!).Response
        );
    }

    private sealed class Reply : IResponder
    {
        public IMessage? Response { get; private set; }

        public void Respond(IMessage response) => Response = response;
    }
}

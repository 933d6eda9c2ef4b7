using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Routing;
using Region = TiKvActors.Protocol.Metapb.Region;
using TxnAction = TiKvActors.Protocol.Kvrpcpb.Action;

namespace TiKvActors.Client.Tests;

/// <summary>A simple Percolator: locks, committed writes, rollbacks, and one maximum read timestamp for all regions.</summary>
internal sealed partial class FakeCluster
{
    private readonly SortedDictionary<ByteString, Held> _locks = new(ByteStringOrder.Instance);
    private readonly SortedDictionary<ByteString, List<Write>> _writes = new(ByteStringOrder.Instance);
    private ulong _maxTs;

    /// <summary>Makes one-phase and async commits fall back to two phases.</summary>
    public bool TwoPhasesOnly { get; set; }

    public int LockCount
    {
        get { lock (_lock) return _locks.Count; }
    }

    public ByteString TxnKey(string userKey) => _txnKeys.ToRequestKey(userKey.B());

    public void SplitTxn(string userKey) => Split(_txnKeys.ToRegionKey(TxnKey(userKey)));

    /// <summary>Returns the last committed value.</summary>
    public string? TxnValue(string userKey)
    {
        lock (_lock)
            return Latest(TxnKey(userKey), ulong.MaxValue)?.ToStringUtf8();
    }

    /// <summary>Writes a value in a transaction of another client, which is committed at once.</summary>
    public void PutTxn(string userKey, string value)
    {
        lock (_lock)
            Writes(TxnKey(userKey)).Add(
                new Write((ulong)++_lastTimestamp, (ulong)++_lastTimestamp, Op.Put, ByteString.CopyFromUtf8(value)));
    }

    /// <summary>Removes the pessimistic locks that are only in memory, as if their leaders had died.</summary>
    public void LoseMemoryLocks()
    {
        lock (_lock)
        {
            foreach (var key in _locks.Where(l => l.Value.Info.LockType == Op.PessimisticLock).Select(l => l.Key).ToList())
                _locks.Remove(key);
        }
    }

    private static IEnumerable<ByteString> TransactionalKeysOf(IRegionRequest request) => request switch
    {
        GetRequest r => [r.Key],
        BatchGetRequest r => r.Keys,
        ScanRequest { Reverse: false } r => [r.StartKey],
        PrewriteRequest r => r.Mutations.Select(m => m.Key),
        CommitRequest r => r.Keys,
        BatchRollbackRequest r => r.Keys,
        PessimisticLockRequest r => r.Mutations.Select(m => m.Key),
        PessimisticRollbackRequest r => r.Keys,
        TxnHeartBeatRequest r => [r.PrimaryLock],
        CheckTxnStatusRequest r => [r.PrimaryKey],
        CheckSecondaryLocksRequest r => r.Keys,
        ResolveLockRequest r => r.Keys,
        _ => [],
    };

    private IRegionResponse ExecuteTransactional(Region region, IRegionRequest request) => request switch
    {
        GetRequest r => Get(r),
        BatchGetRequest r => new BatchGetResponse { Pairs = { r.Keys.Select(k => Read(k, r.Version, r.Context)).OfType<KvPair>() } },
        ScanRequest r => Scan(region, r),
        PrewriteRequest r => Prewrite(r),
        CommitRequest r => new CommitResponse { Error = FirstError(r.Keys, key => Commit(key, r.StartVersion, r.CommitVersion)) },
        BatchRollbackRequest r => new BatchRollbackResponse { Error = FirstError(r.Keys, key => RollBack(key, r.StartVersion)) },
        PessimisticLockRequest r => PessimisticLock(r),
        PessimisticRollbackRequest r => PessimisticRollback(region, r),
        TxnHeartBeatRequest r => HeartBeat(r),
        CheckTxnStatusRequest r => CheckStatus(r),
        CheckSecondaryLocksRequest r => CheckSecondaries(r),
        ResolveLockRequest r => Resolve(region, r),
        _ => throw new NotSupportedException(request.Descriptor.FullName),
    };

    private GetResponse Get(GetRequest r) => Read(r.Key, r.Version, r.Context) switch
    {
        null => new GetResponse { NotFound = true },
        { Error: { } error } => new GetResponse { Error = error },
        var pair => new GetResponse { Value = pair.Value },
    };

    private ScanResponse Scan(Region region, ScanRequest r)
    {
        var (start, end) = r.Reverse ? (r.EndKey, r.StartKey) : (r.StartKey, r.EndKey);
        CheckRange(_txnKeys, region, start, end);
        var keys = _writes.Keys.Union(_locks.Keys).Where(k => RegionKeys.Contains(start.Span, end.Span, k.Span))
            .Order(ByteStringOrder.Instance).ToList();
        if (r.Reverse)
            keys.Reverse();
        var pairs = keys.Select(k => Read(k, r.Version, r.Context)).OfType<KvPair>().Take((int)r.Limit).ToList();
        foreach (var pair in pairs.Where(_ => r.KeyOnly))
            pair.Value = ByteString.Empty;
        return new ScanResponse { Pairs = { pairs } };
    }

    private KvPair? Read(ByteString key, ulong version, Context context)
    {
        if (version != ulong.MaxValue)
            _maxTs = Math.Max(_maxTs, version);
        if (context.IsolationLevel == IsolationLevel.Si && _locks.TryGetValue(key, out var held)
            && held.Info.LockType is Op.Put or Op.Del && held.Info.LockVersion <= version && held.Info.MinCommitTs <= version
            && !context.ResolvedLocks.Contains(held.Info.LockVersion))
        {
            if (!context.CommittedLocks.Contains(held.Info.LockVersion))
                return new KvPair { Key = key, Error = new KeyError { Locked = held.Info } };
            return held.Info.LockType == Op.Del ? null : new KvPair { Key = key, Value = held.Value };
        }
        return Latest(key, version) is { } value ? new KvPair { Key = key, Value = value } : null;
    }

    private ByteString? Latest(ByteString key, ulong version)
    {
        var last = Writes(key).Where(w => w.Op is Op.Put or Op.Del && w.CommitTs <= version).MaxBy(w => w.CommitTs);
        return last?.Op == Op.Put ? last.Value : null;
    }

    private PrewriteResponse Prewrite(PrewriteRequest r)
    {
        Assert.True(r.PessimisticActions.Count == 0 || r.PessimisticActions.Count == r.Mutations.Count);
        if (TimeSpan.FromMilliseconds(r.LockTtl) > RequestLimits.MaxLockTtl)
            return new PrewriteResponse { Errors = { new KeyError { Abort = $"lock TTL of {r.LockTtl} ms" } } };
        var done = r.Mutations.Select(m => Own(m.Key, r.StartVersion)).FirstOrDefault(w => w is { Op: not Op.Rollback });
        if (done is not null)
            return Answer(done.CommitTs);
        var errors = r.Mutations.Select((m, i) => Check(r, m, i)).OfType<KeyError>().ToList();
        if (errors.Count > 0)
            return new PrewriteResponse { Errors = { errors } };
        var commitTs = new[] { _maxTs + 1, r.StartVersion + 1, r.ForUpdateTs + 1, r.MinCommitTs }.Max();
        var isShort = (r.TryOnePc || r.UseAsyncCommit) && !TwoPhasesOnly && (r.MaxCommitTs == 0 || commitTs <= r.MaxCommitTs);
        foreach (var mutation in r.Mutations.Where(m => m.Op != Op.CheckNotExists))
        {
            _locks[mutation.Key] = new Held(
                new LockInfo
                {
                    Key = mutation.Key,
                    PrimaryLock = r.PrimaryLock,
                    LockVersion = r.StartVersion,
                    LockTtl = r.LockTtl,
                    TxnSize = r.TxnSize,
                    LockType = mutation.Op == Op.Insert ? Op.Put : mutation.Op,
                    UseAsyncCommit = r.UseAsyncCommit && isShort,
                    MinCommitTs = isShort ? commitTs : r.MinCommitTs,
                    LockForUpdateTs = r.ForUpdateTs,
                    Secondaries = { r.Secondaries },
                },
                mutation.Value);
            if (r.TryOnePc && isShort)
                Commit(mutation.Key, r.StartVersion, commitTs);
        }
        return isShort ? Answer(commitTs) : new PrewriteResponse();

        PrewriteResponse Answer(ulong at) =>
            r.TryOnePc ? new PrewriteResponse { OnePcCommitTs = at } : new PrewriteResponse { MinCommitTs = r.UseAsyncCommit ? at : 0 };
    }

    private KeyError? Check(PrewriteRequest r, Mutation mutation, int index)
    {
        if (Own(mutation.Key, r.StartVersion) is not null)
            return Conflict(mutation.Key, r.StartVersion, 0, WriteConflict.Types.Reason.SelfRolledBack);
        var held = _locks.GetValueOrDefault(mutation.Key)?.Info;
        // A missing pessimistic lock matters only if another transaction has written the key meanwhile.
        if (held is null && r.ForUpdateTs > 0 && Writes(mutation.Key).All(w => w.CommitTs < r.StartVersion))
            return null;
        if (held is not null && held.LockVersion != r.StartVersion)
            return new KeyError { Locked = held };
        if (r.PessimisticActions.ElementAtOrDefault(index) == PrewriteRequest.Types.PessimisticAction.DoPessimisticCheck)
            return held is null || r.ForUpdateTsConstraints.Any(c => c.Index == index && c.ExpectedForUpdateTs != held.LockForUpdateTs)
                ? new KeyError { Abort = "PessimisticLockNotFound" } : null;
        if (held is not null)
            return null;
        if (Writes(mutation.Key).Where(w => w.Op != Op.Rollback).MaxBy(w => w.CommitTs) is { } last && last.CommitTs > r.StartVersion)
            return Conflict(mutation.Key, r.StartVersion, last.CommitTs, WriteConflict.Types.Reason.Optimistic);
        if (Latest(mutation.Key, ulong.MaxValue) is null)
            return null;
        if (mutation.Assertion == Assertion.NotExist && r.AssertionLevel != AssertionLevel.Off)
            return new KeyError { AssertionFailed = new AssertionFailed { Key = mutation.Key } };
        return mutation.Op is Op.Insert or Op.CheckNotExists
            ? new KeyError { AlreadyExist = new AlreadyExist { Key = mutation.Key } }
            : null;
    }

    private KeyError? Commit(ByteString key, ulong startTs, ulong commitTs)
    {
        if (!_locks.TryGetValue(key, out var held) || held.Info.LockVersion != startTs)
            return Own(key, startTs) is { Op: not Op.Rollback }
                ? null : new KeyError { TxnLockNotFound = new TxnLockNotFound { Key = key } };
        if (commitTs < held.Info.MinCommitTs)
            return new KeyError { CommitTsExpired = new CommitTsExpired { Key = key, MinCommitTs = held.Info.MinCommitTs } };
        Assert.NotEqual(Op.PessimisticLock, held.Info.LockType);
        _locks.Remove(key);
        Writes(key).Add(new Write(startTs, commitTs, held.Info.LockType, held.Value));
        return null;
    }

    private KeyError? RollBack(ByteString key, ulong startTs)
    {
        if (Own(key, startTs) is { } own)
            return own.Op == Op.Rollback ? null : new KeyError { Abort = $"committed at {own.CommitTs}" };
        if (_locks.TryGetValue(key, out var held) && held.Info.LockVersion == startTs)
            _locks.Remove(key);
        Writes(key).Add(new Write(startTs, startTs, Op.Rollback, ByteString.Empty));
        return null;
    }

    /// <summary>Requests do not wait for locks here. The client asks again.</summary>
    private PessimisticLockResponse PessimisticLock(PessimisticLockRequest r)
    {
        var response = new PessimisticLockResponse();
        var isForced = r.WakeUpMode == PessimisticLockWakeUpMode.WakeUpModeForceLock;
        Assert.True(!isForced || r.Mutations.Count == 1);
        var conflictTs = 0ul;
        foreach (var key in r.Mutations.Select(m => m.Key))
        {
            // Stores of TiKV report only the first error.
            if (response.Errors.Count > 0)
                return response;
            if (_locks.TryGetValue(key, out var held) && held.Info.LockVersion != r.StartVersion)
                response.Errors.Add(new KeyError { Locked = held.Info });
            else if (held is { Info.LockType: not Op.PessimisticLock })
                response.Errors.Add(new KeyError { Abort = "it is prewritten already" });
            else if (Own(key, r.StartVersion) is not null)
                response.Errors.Add(new KeyError { Abort = "PessimisticLockRolledBack" });
            else if (Writes(key).Where(w => w.CommitTs > r.ForUpdateTs).MaxBy(w => w.CommitTs) is not { } newer)
                continue;
            else if (isForced)
                conflictTs = newer.CommitTs;
            else
                response.Errors.Add(Conflict(key, r.StartVersion, newer.CommitTs, WriteConflict.Types.Reason.PessimisticRetry));
        }
        if (response.Errors.Count > 0)
            return response;
        foreach (var key in r.Mutations.Select(m => m.Key))
        {
            _locks[key] = new Held(
                new LockInfo
                {
                    Key = key,
                    PrimaryLock = r.PrimaryLock,
                    LockVersion = r.StartVersion,
                    LockTtl = r.LockTtl,
                    LockType = Op.PessimisticLock,
                    LockForUpdateTs = Math.Max(r.ForUpdateTs, conflictTs),
                },
                ByteString.Empty);
            var value = Latest(key, ulong.MaxValue);
            if (isForced)
            {
                response.Results.Add(new PessimisticLockKeyResult
                {
                    Value = value ?? ByteString.Empty,
                    Existence = value is not null,
                    LockedWithConflictTs = conflictTs,
                });
                continue;
            }

            response.Values.Add(value ?? ByteString.Empty);
            response.NotFounds.Add(value is null);
        }
        return response;
    }

    private PessimisticRollbackResponse PessimisticRollback(Region region, PessimisticRollbackRequest r)
    {
        foreach (var key in r.Keys.Count > 0 ? [.. r.Keys] : LockedKeys(region))
            if (_locks.TryGetValue(key, out var held) && held.Info.LockType == Op.PessimisticLock
                && held.Info.LockVersion == r.StartVersion && held.Info.LockForUpdateTs <= r.ForUpdateTs)
                _locks.Remove(key);
        return new PessimisticRollbackResponse();
    }

    private TxnHeartBeatResponse HeartBeat(TxnHeartBeatRequest r)
    {
        if (!_locks.TryGetValue(r.PrimaryLock, out var held) || held.Info.LockVersion != r.StartVersion)
            return new TxnHeartBeatResponse { Error = new KeyError { TxnNotFound = new TxnNotFound { StartTs = r.StartVersion } } };
        held.Info.LockTtl = Math.Max(held.Info.LockTtl, r.AdviseLockTtl);
        return new TxnHeartBeatResponse { LockTtl = held.Info.LockTtl };
    }

    private CheckTxnStatusResponse CheckStatus(CheckTxnStatusRequest r)
    {
        if (_locks.TryGetValue(r.PrimaryKey, out var held) && held.Info.LockVersion == r.LockTs)
            return CheckLocked(r, held.Info);
        if (Own(r.PrimaryKey, r.LockTs) is { } own)
            return new CheckTxnStatusResponse { CommitVersion = own.Op == Op.Rollback ? 0 : own.CommitTs };
        if (!r.RollbackIfNotExist)
            return new CheckTxnStatusResponse { Error = new KeyError { TxnNotFound = new TxnNotFound { StartTs = r.LockTs } } };
        if (r.ResolvingPessimisticLock)
            return new CheckTxnStatusResponse { Action = TxnAction.LockNotExistDoNothing };
        RollBack(r.PrimaryKey, r.LockTs);
        return new CheckTxnStatusResponse { Action = TxnAction.LockNotExistRollback };
    }

    private CheckTxnStatusResponse CheckLocked(CheckTxnStatusRequest r, LockInfo held)
    {
        if (r.VerifyIsPrimary && held.PrimaryLock != r.PrimaryKey)
            return new CheckTxnStatusResponse { Error = new KeyError { PrimaryMismatch = new PrimaryMismatch { LockInfo = held } } };
        if (held.UseAsyncCommit && !r.ForceSyncCommit)
            return new CheckTxnStatusResponse { LockTtl = held.LockTtl, LockInfo = held };
        if ((r.LockTs >> TimestampLayout.LogicalBits) + held.LockTtl < r.CurrentTs >> TimestampLayout.LogicalBits)
        {
            if (r.ResolvingPessimisticLock && held.LockType == Op.PessimisticLock)
            {
                _locks.Remove(r.PrimaryKey);
                return new CheckTxnStatusResponse { Action = TxnAction.TtlexpirePessimisticRollback };
            }
            RollBack(r.PrimaryKey, r.LockTs);
            return new CheckTxnStatusResponse { Action = TxnAction.TtlexpireRollback };
        }
        if (held.MinCommitTs == 0)
            return new CheckTxnStatusResponse { LockTtl = held.LockTtl, LockInfo = held };
        held.MinCommitTs = Math.Max(held.MinCommitTs, r.CallerStartTs + 1);
        return new CheckTxnStatusResponse { LockTtl = held.LockTtl, LockInfo = held, Action = TxnAction.MinCommitTspushed };
    }

    private CheckSecondaryLocksResponse CheckSecondaries(CheckSecondaryLocksRequest r)
    {
        var response = new CheckSecondaryLocksResponse();
        foreach (var key in r.Keys)
        {
            if (_locks.TryGetValue(key, out var held) && held.Info.LockVersion == r.StartVersion
                && held.Info.LockType != Op.PessimisticLock)
            {
                response.Locks.Add(held.Info);
                continue;
            }
            response.Locks.Clear();
            if (Own(key, r.StartVersion) is { Op: not Op.Rollback } committed)
                response.CommitTs = committed.CommitTs;
            else
                RollBack(key, r.StartVersion);
            break;
        }
        return response;
    }

    private ResolveLockResponse Resolve(Region region, ResolveLockRequest r)
    {
        var keys = r.Keys.Count > 0 ? [.. r.Keys] : LockedKeys(region);
        foreach (var key in keys.Where(k => _locks.TryGetValue(k, out var held) && held.Info.LockVersion == r.StartVersion))
            Assert.Null(r.CommitVersion > 0 ? Commit(key, r.StartVersion, r.CommitVersion) : RollBack(key, r.StartVersion));
        return new ResolveLockResponse();
    }

    private List<ByteString> LockedKeys(Region region) =>
        [.. _locks.Keys.Where(k => RegionKeys.Contains(region.StartKey.Span, region.EndKey.Span, _txnKeys.ToRegionKey(k).Span))];

    private static KeyError? FirstError(IEnumerable<ByteString> keys, Func<ByteString, KeyError?> act) =>
        keys.Select(act).FirstOrDefault(error => error is not null);

    private static KeyError Conflict(ByteString key, ulong startTs, ulong commitTs, WriteConflict.Types.Reason reason) =>
        new() { Conflict = new WriteConflict { Key = key, StartTs = startTs, ConflictCommitTs = commitTs, Reason = reason } };

    private Write? Own(ByteString key, ulong startTs) => Writes(key).Find(w => w.StartTs == startTs);

    private List<Write> Writes(ByteString key) => _writes.TryGetValue(key, out var known) ? known : _writes[key] = [];

    private sealed record Held(LockInfo Info, ByteString Value);

    /// <param name="CommitTs">The commit timestamp; the start timestamp for a rollback.</param>
    private sealed record Write(ulong StartTs, ulong CommitTs, Op Op, ByteString Value);
}

using Google.Protobuf;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Mvcc;
using Reason = TiKvActors.Protocol.Kvrpcpb.WriteConflict.Types.Reason;

namespace TiKvActors.Regions.Transactions.Commands;

/// <summary>
/// Locks keys before they are written, and reads their values if the client asks for them. If another transaction holds
/// a lock, the request waits. When that lock is released, or if the key has a newer version than the client knows, the
/// client has to send the request again with a newer timestamp. With
/// <see cref="PessimisticLockWakeUpMode.WakeUpModeForceLock"/> it gets the lock in both cases, and is told of the newer
/// version. Compare TiKV's src/storage/txn/actions/acquire_pessimistic_lock.rs.
/// </summary>
internal sealed class PessimisticLock : TxnCommand
{
    private readonly PessimisticLockRequest _request;

    /// <summary>The keys in the order of the request, which is also the order of the response.</summary>
    private readonly ByteString[] _requestKeys;
    private readonly ByteString[] _keys;

    /// <summary>
    /// The key for which the request has waited, and the start timestamp of the transaction that had locked it.
    /// </summary>
    private (ByteString Key, ulong StartTs)? _awaited;

    public PessimisticLock(PessimisticLockRequest request)
    {
        _request = request;
        _requestKeys = new ByteString[request.Mutations.Count];
        var reads = request.ReturnValues || request.CheckExistence;
        for (var i = 0; i < _requestKeys.Length; i++)
        {
            _requestKeys[i] = RegionKeys.FromTxnKey(request.Mutations[i].Key);
            reads |= request.Mutations[i].Assertion == Assertion.NotExist;
        }

        _keys = RequestKeys.Sorted(_requestKeys);
        ReadTs = reads ? request.ForUpdateTs : 0;
    }

    public override IReadOnlyList<ByteString> Keys => _keys;

    public override ulong ReadTs { get; }

    private bool IsForced => _request.WakeUpMode == PessimisticLockWakeUpMode.WakeUpModeForceLock;

    public override TxnDecision Decide(MvccReader reader, Region region)
    {
        if (_awaited is { } awaited && reader.ReadLock(awaited.Key.Span) is null)
        {
            var (key, holder) = awaited;
            var commitTs = reader.FindTransaction(key.Span, holder).CommitTs;
            return new TxnDecision.Respond(
                Fail(KeyErrors.Released(key, _request.StartVersion, holder, commitTs, _request.PrimaryLock))
            );
        }
        var writes = new TxnWriteBatch();
        var results = new Result[_requestKeys.Length];
        for (var i = 0; i < _requestKeys.Length; i++)
        {
            var key = _requestKeys[i];
            var found = reader.ReadLock(key.Span);
            if (found is not null && found.StartTs != _request.StartVersion)
                return Wait(reader, i, found);
            if (found is null && _request.StartVersion < region.GcSafePoint)
                return new TxnDecision.Respond(
                    Fail(KeyErrors.BelowSafePoint(_request.StartVersion, region.GcSafePoint))
                );
            var mustNotExist = _request.Mutations[i].Assertion == Assertion.NotExist;
            var result = found is null
                ? Lock(reader, writes, key, mustNotExist)
                : LockAgain(reader, writes, key, found, mustNotExist);
            if (result.Error is not null)
                return new TxnDecision.Respond(Fail(result.Error));
            results[i] = result;
        }

        // Values are read last, so that a request that waits or fails holds no memory for them.
        var response = new PessimisticLockResponse();
        for (var i = 0; i < results.Length; i++)
        {
            var value = ReadValue(reader, _requestKeys[i], results[i]);
            if (!value.IsEmpty && Scope?.TryReserveRow(value.Length) == false)
                return new TxnDecision.Respond(new PessimisticLockResponse());
            Add(response, results[i], value);
        }

        return new TxnDecision.Respond(response, writes);
    }

    /// <summary>Decides as if the commit of the key's lock were already applied.</summary>
    /// <returns>Null unless the request gets its lock.</returns>
    public TxnDecision.Respond? DecideAfter(Commit commit, MvccReader reader, Region region)
    {
        if (!IsForced || _requestKeys is not [var key] || _request.StartVersion < region.GcSafePoint)
            return null;
        if (commit.FindDecidedWrite(reader, key) is not { } pending || pending.Write.StartTs == _request.StartVersion)
            return null;

        var writes = new TxnWriteBatch();
        var result = Lock(reader, writes, key, _request.Mutations[0].Assertion == Assertion.NotExist, pending);
        var value = ReadValue(reader, key, result);
        // Only the request itself can reserve memory for a large response.
        if (writes.IsEmpty || value.Length > RequestScope.UnreservedBytes)
            return null;
        var response = new PessimisticLockResponse();
        Add(response, result, value);
        return new TxnDecision.Respond(response, writes);
    }

    /// <summary>
    /// Waits for the first lock. The refusal names further locks of other transactions, so that the client can resolve
    /// them together if those transactions are dead.
    /// </summary>
    private TxnDecision Wait(MvccReader reader, int first, LockRecord found)
    {
        var key = _requestKeys[first];
        var refusal = Fail(KeyErrors.Locked(key, found));
        var bytes = 0;
        for (var i = first + 1; i < _requestKeys.Length && bytes < KeyErrors.MaxLockedBytes; i++)
        {
            if (reader.ReadLock(_requestKeys[i].Span) is not { } held || held.StartTs == _request.StartVersion)
                continue;
            refusal.Errors.Add(KeyErrors.Locked(_requestKeys[i], held));
            bytes += refusal.Errors[^1].CalculateSize();
        }

        if (_request.WaitTimeout < 0)
            return new TxnDecision.Respond(refusal);
        TimeSpan? timeout =
            _request.WaitTimeout == 0 ? null : TimeSpan.FromMilliseconds(Math.Min(_request.WaitTimeout, int.MaxValue));
        var then = IsForced ? this : new PessimisticLock(_request) { _awaited = (key, found.StartTs) };
        return new TxnDecision.WaitForLock(key, _request.StartVersion, found, refusal, timeout, then);
    }

    /// <param name="pending">The key's newest record, a put or a delete, if the reader doesn't have it yet.</param>
    private Result Lock(
        MvccReader reader,
        TxnWriteBatch writes,
        ByteString key,
        bool mustNotExist,
        CommittedWrite? pending = null
    )
    {
        var newest = pending ?? reader.SeekWrite(key.Span, ulong.MaxValue);
        var conflict = newest?.CommitTs > _request.ForUpdateTs ? newest : null;
        if (conflict is not null && !IsForced)
            return Conflict(key, conflict.Value);
        if (newest?.CommitTs >= _request.StartVersion)
        {
            // A request that arrives after the end of its transaction must not leave a lock.
            var own = reader.FindTransaction(key.Span, _request.StartVersion);
            if (own.Status == TxnRecordStatus.Committed)
                return Conflict(key, newest.Value);
            if (own.Status == TxnRecordStatus.RolledBack)
                return Result.Fail(KeyErrors.Abort(key, _request.StartVersion, ErrorTexts.PessimisticLockRolledBack));
        }

        var put = newest switch
        {
            null => null,
            _ when ReadTs == 0 && conflict is null => null,
            { Write.Kind: var kind } when pending is not null => kind == WriteKind.Put ? pending : null,
            { CommitTs: var commitTs } => reader.FindPut(key.Span, commitTs, ulong.MaxValue),
        };
        // After a conflict the client has to read again, whether it expected the key to exist or not.
        if (put is not null && mustNotExist)
            return conflict is { } newer ? Conflict(key, newer) : Result.Fail(KeyErrors.AlreadyExists(key));
        if (put is null && _request.LockOnlyIfExists)
            return conflict is { } newer ? Conflict(key, newer) : new Result();

        writes.PutLock(
            key,
            new LockRecord
            {
                Kind = LockKind.Pessimistic,
                Primary = _request.PrimaryLock,
                StartTs = _request.StartVersion,
                TtlMs = _request.LockTtl,
                ForUpdateTs = Math.Max(_request.ForUpdateTs, conflict?.CommitTs ?? 0),
                MinCommitTs = _request.MinCommitTs,
                LastChange = newest is { } write ? reader.LastChangeAfter(key.Span, write) : LastChange.None,
                IsLockedWithConflict = conflict is not null,
            },
            isNew: true
        );
        return new Result(put, conflict?.CommitTs ?? 0);
    }

    /// <summary>
    /// Handles a key that the transaction has already locked: the request was retried, or another statement locks the
    /// key at a later timestamp.
    /// </summary>
    private Result LockAgain(
        MvccReader reader,
        TxnWriteBatch writes,
        ByteString key,
        LockRecord found,
        bool mustNotExist
    )
    {
        if (found.Kind != LockKind.Pessimistic)
            return Result.Fail(
                KeyErrors.Abort(
                    key,
                    _request.StartVersion,
                    "the key is already prewritten, so it cannot get a pessimistic lock"
                )
            );
        var conflictTs = IsForced && _request.ForUpdateTs < found.ForUpdateTs ? found.ForUpdateTs : 0;
        var forUpdateTs = Math.Max(_request.ForUpdateTs, conflictTs);
        var put = ReadTs != 0 || conflictTs != 0 ? reader.FindPut(key.Span, forUpdateTs, forUpdateTs) : null;
        if (put is { } existing && mustNotExist)
            return existing.CommitTs > _request.ForUpdateTs
                ? Conflict(key, existing)
                : Result.Fail(KeyErrors.AlreadyExists(key));
        if (forUpdateTs > found.ForUpdateTs)
        {
            writes.PutLock(
                key,
                found with
                {
                    Primary = _request.PrimaryLock,
                    ForUpdateTs = forUpdateTs,
                    TtlMs = Math.Max(found.TtlMs, _request.LockTtl),
                    MinCommitTs = Math.Max(found.MinCommitTs, _request.MinCommitTs),
                }
            );
        }

        return new Result(put, conflictTs);
    }

    private ByteString ReadValue(MvccReader reader, ByteString key, Result result) =>
        result.Put is { } put && (_request.ReturnValues || result.ConflictTs != 0)
            ? reader.ReadValue(key.Span, put.Write)
            : ByteString.Empty;

    private Result Conflict(ByteString key, CommittedWrite found) =>
        Result.Fail(
            KeyErrors.Conflict(key, _request.StartVersion, found, _request.PrimaryLock, Reason.PessimisticRetry)
        );

    private PessimisticLockResponse Fail(KeyError error)
    {
        var response = new PessimisticLockResponse { Errors = { error } };
        if (IsForced)
            response.Results.Add(new PessimisticLockKeyResult { Type = PessimisticLockKeyResultType.LockResultFailed });
        return response;
    }

    private void Add(PessimisticLockResponse response, Result result, ByteString value)
    {
        if (IsForced)
        {
            response.Results.Add(
                new PessimisticLockKeyResult
                {
                    Type =
                        result.ConflictTs == 0
                            ? PessimisticLockKeyResultType.LockResultNormal
                            : PessimisticLockKeyResultType.LockResultLockedWithConflict,
                    Existence = result.Exists,
                    Value = value,
                    LockedWithConflictTs = result.ConflictTs,
                }
            );
            return;
        }

        if (_request.ReturnValues)
            response.Values.Add(value);
        if (_request.ReturnValues || _request.CheckExistence)
            response.NotFounds.Add(!result.Exists);
    }

    /// <param name="ConflictTs">
    /// The commit timestamp of a newer version in spite of which the key was locked; 0 if none.
    /// </param>
    private readonly record struct Result(CommittedWrite? Put, ulong ConflictTs)
    {
        public KeyError? Error { get; private init; }

        public bool Exists => Put is not null;

        public static Result Fail(KeyError error) => new() { Error = error };
    }
}

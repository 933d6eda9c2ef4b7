using Google.Protobuf;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Storage.Mvcc;
using PessimisticAction = TiKvActors.Protocol.Kvrpcpb.PrewriteRequest.Types.PessimisticAction;
using Reason = TiKvActors.Protocol.Kvrpcpb.WriteConflict.Types.Reason;

namespace TiKvActors.Regions.Transactions.Commands;

internal enum PrewriteOutcome
{
    CanLock,

    /// <summary>The mutation was only a check: there is nothing to write.</summary>
    Passed,

    /// <summary>An earlier attempt has prewritten the key, and its lock is still there.</summary>
    Prewritten,

    /// <summary>An earlier attempt has committed the key, and with it the whole transaction.</summary>
    Committed,

    /// <summary>
    /// Another transaction has locked the key. The remaining keys are checked anyway, so that the client learns of all
    /// locks in one response.
    /// </summary>
    Locked,

    /// <summary>
    /// An assertion or a condition failed. This is reported only if no other key fails for another reason, of which it
    /// may be a consequence.
    /// </summary>
    AssertionFailed,
    Refused,
}

/// <param name="Lock">The lock to write, or the one that an earlier attempt has prewritten.</param>
internal readonly record struct PrewriteCheckResult(
    PrewriteOutcome Outcome,
    KeyError? Error = null,
    LockRecord? Lock = null,
    bool ReplacesLock = false,
    ulong CommitTs = 0
);

/// <summary>
/// Checks whether a transaction may write a key. An optimistic transaction may if the key has no record since its
/// start. A pessimistic transaction has locked its keys before, and they were checked then; keys that it did not lock
/// are protected by its locks on other keys. Compare TiKV's src/storage/txn/actions/prewrite.rs.
/// </summary>
internal sealed class PrewriteChecks(PrewriteRequest request, MvccReader reader, ByteString[] sortedKeys)
{
    /// <summary>
    /// With at least this many keys, one seek first checks whether the range between them has any write records. When
    /// data is loaded in bulk it has none, which saves a search for each key.
    /// </summary>
    private const int ManyKeys = 12;

    private readonly ulong _startTs = request.StartVersion;
    private readonly bool _isPessimistic = request.ForUpdateTs != 0;
    private bool? _isRangeUnwritten;

    /// <summary>The for_update_ts that the client expects in locks, by the index of their mutation.</summary>
    private readonly ILookup<int, ulong>? _constraints =
        request.ForUpdateTsConstraints.Count == 0
            ? null
            : request.ForUpdateTsConstraints.ToLookup(c => (int)c.Index, c => c.ExpectedForUpdateTs);

    private bool IsRangeUnwritten =>
        _isRangeUnwritten ??=
            sortedKeys.Length > ManyKeys && !reader.AnyWrites(sortedKeys[0].Span, sortedKeys[^1].Span);

    public PrewriteCheckResult Check(int index, ByteString key)
    {
        var mutation = request.Mutations[index];
        var found = reader.ReadLock(key.Span);
        if (found is not null && CheckLock(index, key, found) is { } finding)
            return finding;

        var isProtected = found is not null && MustBeLocked(index);
        var asserts =
            mutation.Assertion != Assertion.None
            && (
                isProtected
                    ? request.AssertionLevel == AssertionLevel.Strict
                    : request.AssertionLevel != AssertionLevel.Off
            );
        var needsValue = asserts || mutation.Condition is not null;
        var newest =
            (!needsValue && (isProtected || IsUnwritten(mutation, key))) || IsRangeUnwritten
                ? null
                : reader.SeekWrite(key.Span, ulong.MaxValue);
        if (!isProtected && CheckNewest(index, key, newest) is { } refused)
            return refused;
        if (needsValue && CheckValue(mutation, key, newest, asserts) is { } failed)
            return CheckDecided(key) ?? new PrewriteCheckResult(PrewriteOutcome.AssertionFailed, failed);
        if (mutation.Op == Op.CheckNotExists)
            return new PrewriteCheckResult(PrewriteOutcome.Passed);

        LastChange lastChange;
        if (mutation.Op != Op.Lock)
            lastChange = LastChange.Unknown;
        else if (isProtected)
            lastChange = found!.LastChange;
        else if (newest is { } write)
            lastChange = reader.LastChangeAfter(key.Span, write);
        else
            lastChange = LastChange.None;
        return new PrewriteCheckResult(
            PrewriteOutcome.CanLock,
            Lock: NewLock(mutation, found, lastChange, newest?.CommitTs ?? 0),
            ReplacesLock: found is not null
        );
    }

    /// <summary>
    /// Whether the search for write records can be skipped: the key is known to have none since the transaction's
    /// start, and older records matter only to mutations that depend on the key's value.
    /// </summary>
    private bool IsUnwritten(Mutation mutation, ByteString key) =>
        mutation.Op is Op.Put or Op.Del && reader.RecentWriteFilter?.HasNoneSince(key.Span, _startTs) == true;

    /// <returns>Null if it is the transaction's own pessimistic lock, which is replaced.</returns>
    private PrewriteCheckResult? CheckLock(int index, ByteString key, LockRecord found)
    {
        if (found.StartTs != _startTs)
        {
            return UnlessCommitted(
                key,
                MustBeLocked(index)
                    ? LostLock(key, $"transaction {found.StartTs} holds the lock now")
                    : Locked(key, found)
            );
        }

        if (found.Kind != LockKind.Pessimistic)
            return new PrewriteCheckResult(PrewriteOutcome.Prewritten, Lock: found);
        if (!_isPessimistic)
            return Refused(
                KeyErrors.Abort(key, _startTs, "an optimistic prewrite found the transaction's own pessimistic lock")
            );
        foreach (var expected in _constraints?[index] ?? [])
        {
            // The client expects a lock that was taken in spite of a conflict. The one found may be another,
            // set by a request that arrived late.
            if (expected != found.ForUpdateTs)
            {
                return UnlessCommitted(
                    key,
                    LostLock(key, $"the lock has for_update_ts {found.ForUpdateTs}, not {expected}")
                );
            }
        }

        return null;
    }

    private PrewriteCheckResult? CheckNewest(int index, ByteString key, CommittedWrite? newest)
    {
        if (newest is not { } found)
            return null;
        if (found.CommitTs >= _startTs && CheckNewer(index, key, found) is { } refused)
            return refused;
        // If the key had to be locked first, the lock request has checked whether it exists.
        if (request.Mutations[index].Op is not (Op.Insert or Op.CheckNotExists) || MustBeLocked(index))
            return null;
        return reader.FindPut(key.Span, found.CommitTs, ulong.MaxValue) is null
            ? null
            : Refused(KeyErrors.AlreadyExists(key));
    }

    /// <summary>
    /// Handles a record that is as new as the transaction's start: another transaction wrote the key, or this one was
    /// decided.
    /// </summary>
    private PrewriteCheckResult? CheckNewer(int index, ByteString key, CommittedWrite found)
    {
        if (CheckDecided(key) is { } decided)
            return decided;
        if (!_isPessimistic)
            return found.CommitTs > _startTs && !request.SkipConstraintCheck
                ? Conflict(key, found, Reason.Optimistic)
                : null;
        return ActionOf(index) switch
        {
            PessimisticAction.DoPessimisticCheck => LostLock(key, $"the key was written at {found.CommitTs}"),
            PessimisticAction.DoConstraintCheck when found.CommitTs > _startTs => Conflict(
                key,
                found,
                Reason.LazyUniquenessCheck
            ),
            // Only a first attempt can be sure that the locks that protect this key still exist.
            _ when request.Context?.IsRetryRequest == true => CheckUnlocked(key, found),
            _ => null,
        };
    }

    /// <summary>
    /// Returns a result if the key's records show that the transaction is committed or rolled back, else null.
    /// </summary>
    private PrewriteCheckResult? CheckDecided(ByteString key)
    {
        var own = reader.FindTransaction(key.Span, _startTs);
        if (own.Status == TxnRecordStatus.Committed)
            return new PrewriteCheckResult(PrewriteOutcome.Committed, CommitTs: own.CommitTs);
        if (own.Status != TxnRecordStatus.RolledBack)
            return null;
        var rollback = new CommittedWrite(_startTs, WriteRecord.Rollback(_startTs, isProtected: false));
        return Conflict(key, rollback, Reason.SelfRolledBack);
    }

    private PrewriteCheckResult? CheckUnlocked(ByteString key, CommittedWrite newest)
    {
        for (
            CommittedWrite? found = newest;
            found is { CommitTs: var commitTs, Write: var write } && commitTs > request.ForUpdateTs;
            found = reader.SeekWrite(key.Span, commitTs - 1)
        )
        {
            // A rollback needs no lock, so its record doesn't show that the lock was lost.
            if (write.Kind != WriteKind.Rollback)
                return LostLock(key, $"the key was written at {commitTs}, after for_update_ts {request.ForUpdateTs}");
        }

        return null;
    }

    /// <summary>Checks the mutation's assertion and its condition against the key's latest value.</summary>
    private KeyError? CheckValue(Mutation mutation, ByteString key, CommittedWrite? newest, bool asserts)
    {
        var last = newest is { Write.ChangesData: false } change
            ? reader.FindPut(key.Span, change.CommitTs, ulong.MaxValue)
            : newest;
        if (last?.Write.IsNewestFor(ulong.MaxValue) == false)
            last = null;
        var exists = last?.Write.Kind == WriteKind.Put;
        if (asserts && exists != (mutation.Assertion == Assertion.Exist))
            return KeyErrors.AssertionFailed(key, _startTs, mutation.Assertion, last);
        if (mutation.Condition is not { } condition)
            return null;
        ByteString? value = null;
        if (exists)
            value = condition.IgnoresValue ? ByteString.Empty : reader.ReadValue(key.Span, last!.Value.Write);
        return condition.HoldsFor(value) ? null : new KeyError { FailedCondition = mutation.Key };
    }

    /// <param name="newestTs">
    /// The commit timestamp of the key's newest record; 0 if it isn't known to be above the transaction's start. If it
    /// is above, as it can be on a key that a pessimistic transaction has not locked, the transaction has to commit
    /// above it: that record's <see cref="LastChange"/> could make readers skip a commit below it.
    /// </param>
    private LockRecord NewLock(Mutation mutation, LockRecord? replaced, LastChange lastChange, ulong newestTs) =>
        new()
        {
            Kind = mutation.Op switch
            {
                Op.Put or Op.Insert => LockKind.Put,
                Op.Del => LockKind.Delete,
                _ => LockKind.Lock,
            },
            Primary = request.PrimaryLock,
            StartTs = _startTs,
            TtlMs = Math.Max(request.LockTtl, replaced?.TtlMs ?? 0),
            ShortValue =
                mutation.Op is Op.Put or Op.Insert && mutation.Value.Length <= WriteRecord.MaxShortValueBytes
                    ? mutation.Value
                    : null,
            ForUpdateTs = Math.Max(request.ForUpdateTs, replaced?.ForUpdateTs ?? 0),
            TxnSize = request.TxnSize,
            MinCommitTs = Math.Max(
                Math.Max(request.MinCommitTs, replaced?.MinCommitTs ?? 0),
                newestTs > _startTs ? newestTs + 1 : 0
            ),
            LastChange = lastChange,
        };

    private bool MustBeLocked(int index) => ActionOf(index) == PessimisticAction.DoPessimisticCheck;

    private PessimisticAction ActionOf(int index) =>
        _isPessimistic && request.PessimisticActions.Count > 0
            ? request.PessimisticActions[index]
            : PessimisticAction.SkipPessimisticCheck;

    /// <summary>
    /// Replaces the result if the transaction is already committed: the conflicting lock or record may be newer than
    /// its commit.
    /// </summary>
    private PrewriteCheckResult UnlessCommitted(ByteString key, PrewriteCheckResult finding)
    {
        var own = reader.FindTransaction(key.Span, _startTs);
        return own.Status == TxnRecordStatus.Committed
            ? new PrewriteCheckResult(PrewriteOutcome.Committed, CommitTs: own.CommitTs)
            : finding;
    }

    private PrewriteCheckResult Locked(ByteString key, LockRecord found)
    {
        var error = KeyErrors.Locked(key, found);
        // A pessimistic transaction already holds the locks that matter, so another one without them has no claim to
        // this key. A TTL of 0 makes the client resolve its lock immediately.
        if (_isPessimistic)
            error.Locked.LockTtl = 0;
        return new PrewriteCheckResult(PrewriteOutcome.Locked, error);
    }

    private PrewriteCheckResult LostLock(ByteString key, string cause) =>
        Refused(KeyErrors.Abort(key, _startTs, $"{ErrorTexts.PessimisticLockNotFound}: {cause}"));

    private PrewriteCheckResult Conflict(ByteString key, CommittedWrite found, Reason reason) =>
        Refused(KeyErrors.Conflict(key, _startTs, found, request.PrimaryLock, reason));

    private static PrewriteCheckResult Refused(KeyError error) => new(PrewriteOutcome.Refused, error);
}

using Google.Protobuf;
using Google.Protobuf.Collections;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Regions.Transactions.Commands;

/// <summary>
/// Checks requests for errors that don't depend on the stored data. Every check returns null, or a sentence that names
/// the input and the limit.
/// </summary>
/// <param name="checkEntry">Checks a key, and the length of its value.</param>
internal readonly struct RequestChecks(Func<ByteString, long, string?> checkEntry)
{
    public string? Check(IRegionRequest message) =>
        message switch
        {
            PrewriteRequest m => Check(m),
            CommitRequest m => CheckStart(m.StartVersion)
                ?? CheckCommit(m.StartVersion, m.CommitVersion)
                ?? CheckKeys(m.Keys),
            BatchRollbackRequest m => CheckStart(m.StartVersion) ?? CheckKeys(m.Keys),
            CleanupRequest m => CheckStart(m.StartVersion) ?? checkEntry(m.Key, 0),
            PessimisticLockRequest m => Check(m),
            LockAvailableRequest m => Check(m),
            PessimisticRollbackRequest m => CheckStart(m.StartVersion) ?? CheckEach(m.Keys),
            TxnHeartBeatRequest m => CheckStart(m.StartVersion)
                ?? checkEntry(m.PrimaryLock, 0)
                ?? CheckTtl(m.AdviseLockTtl),
            CheckTxnStatusRequest m => CheckStart(m.LockTs) ?? checkEntry(m.PrimaryKey, 0),
            CheckSecondaryLocksRequest m => CheckStart(m.StartVersion) ?? CheckKeys(m.Keys),
            ResolveLockRequest m => Check(m),
            PrepareFlashbackToVersionRequest m => CheckStart(m.StartTs) ?? CheckVersion(m.Version, m.StartTs),
            FlashbackToVersionRequest m => CheckStart(m.StartTs)
                ?? CheckCommit(m.StartTs, m.CommitTs)
                ?? CheckVersion(m.Version, m.StartTs),
            GCRequest m => m.SafePoint is not 0 and not ulong.MaxValue
                ? null
                : $"safe point {m.SafePoint} is not a valid timestamp",
            _ => null,
        };

    private string? Check(PrewriteRequest request)
    {
        if (CheckLock(request.StartVersion, request.MinCommitTs, request.LockTtl, request.PrimaryLock) is { } reason)
            return reason;
        if (request.ForUpdateTs == ulong.MaxValue)
            return $"for_update_ts {request.ForUpdateTs} is not a valid timestamp";
        if (request.Mutations.Count == 0)
            return "no mutations: a prewrite needs at least one";
        // Further actions are ignored: client-rust sends those of the whole transaction with each part of it.
        var actions = request.PessimisticActions.Count;
        if (request.ForUpdateTs != 0 && actions > 0 && actions < request.Mutations.Count)
            return $"{actions} pessimistic actions for {request.Mutations.Count} mutations: "
                + "send none, or one for each mutation";
        foreach (var constraint in request.ForUpdateTsConstraints)
        {
            if (constraint.Index >= request.Mutations.Count)
                return $"a for_update_ts constraint has index {constraint.Index}, "
                    + $"but the number of mutations is {request.Mutations.Count}";
        }

        // A resolver must be able to ask for each secondary, or the lock would stop GC permanently.
        return CheckEach(request.Secondaries)
            ?? CheckSecondariesSize(request)
            ?? CheckValidatedReads(request)
            ?? CheckMutations(request)
            ?? CheckSize(request.Mutations, request.PrimaryLock);
    }

    private string? CheckValidatedReads(PrewriteRequest request)
    {
        if (request.ValidatedReads is not { } reads)
            return null;
        if (request.TryOnePc || request.UseAsyncCommit)
            return "validated_reads cannot be combined with try_one_pc or use_async_commit";
        if (reads.MinCommitTs <= Math.Max(reads.Version, request.StartVersion))
            return $"min_commit_ts {reads.MinCommitTs} of the validated reads is not after their snapshot";
        if (reads.Keys.Count > RequestLimits.MaxValidatedReads)
            return $"{reads.Keys.Count} validated reads, the limit is {RequestLimits.MaxValidatedReads}";
        for (var i = 1; i < reads.Keys.Count; i++)
        {
            if (KeyRanges.Compare(reads.Keys[i - 1], reads.Keys[i]) >= 0)
                return "the keys of the validated reads are not ascending";
        }

        return CheckEach(reads.Keys);
    }

    /// <summary>Every request that meets the primary lock of an async commit reads its secondaries.</summary>
    private static string? CheckSecondariesSize(PrewriteRequest request)
    {
        var bytes = request.UseAsyncCommit ? request.Secondaries.Sum(key => key.Length) : 0;
        return bytes <= RequestLimits.MaxSecondariesBytes
            ? null
            : $"the keys of an async commit have {bytes} bytes, the limit is {RequestLimits.MaxSecondariesBytes}: "
                + "commit the transaction in two phases";
    }

    private static string? CheckSize(RepeatedField<Mutation> mutations, ByteString primary)
    {
        // The first copy of the primary key fits into the entry's overhead.
        var bytes = (mutations.Count - 1L) * primary.Length;
        foreach (var mutation in mutations)
            bytes += mutation.Key.Length + mutation.Value.Length;
        return bytes <= RequestLimits.MaxEntryBytes
            ? null
            : $"entry too large: the mutations have {bytes} bytes with the primary key in each lock, "
                + $"the limit is {RequestLimits.MaxEntryBytes}";
    }

    private string? CheckMutations(PrewriteRequest request)
    {
        var hasPrimary = false;
        foreach (var mutation in request.Mutations)
        {
            if (checkEntry(mutation.Key, mutation.Value.Length) is { } reason)
                return reason;
            if (mutation.Op is not (Op.Put or Op.Del or Op.Lock or Op.Insert or Op.CheckNotExists))
                return $"key {KeyText.Brief(mutation.Key.Span)}: {mutation.Op} cannot be prewritten";
            if (mutation.Op == Op.CheckNotExists && request.ForUpdateTs != 0)
                return $"key {KeyText.Brief(mutation.Key.Span)}: "
                    + $"a pessimistic transaction cannot prewrite {mutation.Op}";
            hasPrimary |= mutation.Key.Equals(request.PrimaryLock);
        }

        // A one-phase commit needs all keys in one request.
        return hasPrimary || request is { TryOnePc: false, ValidatedReads: null }
            ? null
            : $"the primary {KeyText.Brief(request.PrimaryLock.Span)} is not among the mutations";
    }

    private string? Check(PessimisticLockRequest request)
    {
        if (CheckLock(request.StartVersion, request.MinCommitTs, request.LockTtl, request.PrimaryLock) is { } reason)
            return reason;
        if (request.ForUpdateTs is 0 or ulong.MaxValue)
            return $"for_update_ts {request.ForUpdateTs} is not a valid timestamp";
        if (request.Mutations.Count == 0)
            return "the request has no keys to lock";
        if (request.Mutations.Count > 1 && request.WakeUpMode == PessimisticLockWakeUpMode.WakeUpModeForceLock)
            return $"the request has {request.Mutations.Count} keys, "
                + "but WakeUpModeForceLock can lock only one key at a time";
        if (request.LockOnlyIfExists && !request.ReturnValues)
            return "lock_only_if_exists needs return_values";
        foreach (var mutation in request.Mutations)
        {
            if (mutation.Op != Op.PessimisticLock)
                return $"key {KeyText.Brief(mutation.Key.Span)}: {mutation.Op} is not a pessimistic lock";
            if (checkEntry(mutation.Key, 0) is { } wrong)
                return wrong;
        }

        return CheckSize(request.Mutations, request.PrimaryLock);
    }

    private string? Check(LockAvailableRequest request)
    {
        if (request.ForUpdateTs is 0 or ulong.MaxValue)
            return $"for_update_ts {request.ForUpdateTs} is not a valid timestamp";
        if (request.Limit == 0)
            return "the limit is 0: request at least one key";
        return CheckStart(request.StartVersion)
            ?? CheckTtl(request.LockTtl)
            ?? (request.PrimaryLock.IsEmpty ? null : checkEntry(request.PrimaryLock, 0));
    }

    private string? Check(ResolveLockRequest request)
    {
        if (request.StartVersion != 0 || request.Keys.Count > 0)
            return CheckStart(request.StartVersion)
                ?? CheckOutcome(request.StartVersion, request.CommitVersion)
                ?? CheckEach(request.Keys);
        foreach (var transaction in request.TxnInfos)
        {
            if ((CheckStart(transaction.Txn) ?? CheckOutcome(transaction.Txn, transaction.Status)) is { } reason)
                return reason;
        }

        return request.TxnInfos.Count > 0 ? null : "the request names no transaction whose locks it should resolve";
    }

    private static string? CheckOutcome(ulong startTs, ulong commitTs) =>
        commitTs == 0 ? null : CheckCommit(startTs, commitTs);

    private static string? CheckStart(ulong startTs) =>
        startTs is not 0 and not ulong.MaxValue ? null : $"start timestamp {startTs} is not a valid timestamp";

    private static string? CheckCommit(ulong startTs, ulong commitTs) =>
        commitTs > startTs && commitTs != ulong.MaxValue
            ? null
            : $"invalid transaction tso: the commit timestamp {commitTs} must be above the start timestamp {startTs}";

    private static string? CheckVersion(ulong version, ulong startTs) =>
        version < startTs ? null : $"version {version} must be below the flashback's start timestamp {startTs}";

    private static string? CheckTtl(ulong milliseconds) =>
        milliseconds <= RequestLimits.MaxLockTtl.TotalMilliseconds
            ? null
            : $"lock TTL of {milliseconds} ms is too long: the limit is {RequestLimits.MaxLockTtl.TotalHours} hours";

    private string? CheckLock(ulong startTs, ulong minCommitTs, ulong ttl, ByteString primary) =>
        CheckStart(startTs)
        ?? (minCommitTs == ulong.MaxValue ? $"min_commit_ts {minCommitTs} is not a valid timestamp" : null)
        ?? CheckTtl(ttl)
        ?? (primary.IsEmpty ? "the request has no primary key" : checkEntry(primary, 0));

    private string? CheckKeys(RepeatedField<ByteString> keys) =>
        keys.Count == 0 ? "the request has no keys" : CheckEach(keys);

    private string? CheckEach(RepeatedField<ByteString> keys)
    {
        foreach (var key in keys)
        {
            if (checkEntry(key, 0) is { } reason)
                return reason;
        }

        return null;
    }
}

using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Commands;

/// <summary>
/// The first phase of a two-phase commit (Percolator paper, section 2.2): writes locks that carry the new values. Two
/// faster protocols need no second phase. An async commit is committed as soon as all its locks are set, at the highest
/// of their minimum commit timestamps. A one-phase commit, whose keys are all in this request, writes no locks at all.
/// If neither is possible, the command falls back to two phases and responds with timestamps of 0. A one-phase commit
/// can also validate reads: see docs/internals/serializable.md. Compare TiKV's src/storage/txn/commands/prewrite.rs.
/// </summary>
internal sealed class Prewrite : TxnCommand
{
    private readonly PrewriteRequest _request;

    /// <summary>The keys in the order of the mutations.</summary>
    private readonly ByteString[] _mutationKeys;
    private readonly ByteString[] _keys;

    public Prewrite(PrewriteRequest request)
    {
        _request = request;
        _mutationKeys = new ByteString[request.Mutations.Count];
        for (var i = 0; i < _mutationKeys.Length; i++)
        {
            var mutation = request.Mutations[i];
            _mutationKeys[i] = RegionKeys.FromTxnKey(mutation.Key);
            if (mutation.Op is Op.Insert or Op.CheckNotExists)
                ReadTs = request.StartVersion;
        }

        _keys = RequestKeys.Sorted(_mutationKeys);
        if (request.ValidatedReads is not { } reads)
            return;
        ReadKeys = [.. reads.Keys.Select(RegionKeys.FromTxnKey)];
        // No later change of these keys may commit below this transaction. The commit timestamp itself would be too
        // high: a chain of such commits would then overtake PD.
        ReadTs = reads.MinCommitTs - 1;
    }

    public override IReadOnlyList<ByteString> Keys => _keys;

    public override IReadOnlyList<ByteString> ReadKeys { get; } = [];

    public override ulong ReadTs { get; }

    public override TxnDecision Decide(MvccReader reader, Region region)
    {
        var checks = new PrewriteChecks(_request, reader, _keys);
        var plan = new Plan(_request);
        List<KeyError>? locked = null;
        var lockedBytes = 0;
        KeyError? failedAssertion = null;
        for (var i = 0; i < _mutationKeys.Length; i++)
        {
            var found = checks.Check(i, _mutationKeys[i]);
            switch (found.Outcome)
            {
                case PrewriteOutcome.CanLock when _request.StartVersion < region.GcSafePoint:
                    return Refuse(KeyErrors.BelowSafePoint(_request.StartVersion, region.GcSafePoint));
                case PrewriteOutcome.CanLock:
                    plan.Locks.Add(
                        new PlannedLock(_mutationKeys[i], _request.Mutations[i], found.Lock!, found.ReplacesLock)
                    );
                    break;
                case PrewriteOutcome.Prewritten:
                    plan.AddPrewritten(found.Lock!);
                    break;
                case PrewriteOutcome.Committed:
                    return plan.Committed(found.CommitTs);
                case PrewriteOutcome.Refused:
                    return Refuse(found.Error!);
                case PrewriteOutcome.Locked when lockedBytes < KeyErrors.MaxLockedBytes:
                    (locked ??= []).Add(found.Error!);
                    lockedBytes += found.Error!.CalculateSize();
                    break;
                case PrewriteOutcome.AssertionFailed:
                    failedAssertion ??= found.Error;
                    break;
            }
        }

        if (failedAssertion is not null)
            return Refuse(failedAssertion);
        if (locked is not null)
            return new TxnDecision.Respond(new PrewriteResponse { Errors = { locked } });
        if (ReadKeys.Any(key => MayHaveChanged(key, reader, region)))
            plan.FallBack();
        return plan.Decide();
    }

    /// <summary>
    /// Returns whether a key that the transaction has read may differ at its commit. The client's check between two
    /// phases then finds out, and waits for a lock if need be.
    /// </summary>
    private bool MayHaveChanged(ByteString key, MvccReader reader, Region region)
    {
        var version = _request.ValidatedReads.Version;
        if (version < region.GcSafePoint || RangeDeletionHistory.AnyAfter(region, version, key, KeyRanges.After(key)))
            return true;
        if (reader.ReadLock(key.Span) is { Kind: LockKind.Put or LockKind.Delete })
            return true;
        return reader.RecentWriteFilter?.HasNoneSince(key.Span, version) != true
            && reader.SeekWrite(key.Span, ulong.MaxValue)?.CommitTs > version;
    }

    private static bool TriesOnePhase(PrewriteRequest request) =>
        request.TryOnePc || request.ValidatedReads is not null;

    private static TxnDecision.Respond Refuse(KeyError error) => new(new PrewriteResponse { Errors = { error } });

    /// <param name="Lock">The lock as a two-phase commit writes it.</param>
    /// <param name="ReplacesLock">The key has a pessimistic lock of the same transaction.</param>
    private readonly record struct PlannedLock(ByteString Key, Mutation Mutation, LockRecord Lock, bool ReplacesLock);

    /// <summary>
    /// Decides what to write when no key conflicts: a one-phase commit, an async commit, or the first of two phases.
    /// </summary>
    private sealed class Plan(PrewriteRequest request)
    {
        private readonly bool _triesOnePhase = TriesOnePhase(request);
        private bool _isOnePhase = TriesOnePhase(request);
        private bool _isAsync = request.UseAsyncCommit;
        private ulong _minCommitTs = Math.Max(request.StartVersion, request.ForUpdateTs) + 1;

        public List<PlannedLock> Locks { get; } = new(request.Mutations.Count);

        /// <summary>
        /// Takes account of a key that an earlier attempt has prewritten, which limits how this one can commit.
        /// </summary>
        public void AddPrewritten(LockRecord prewritten)
        {
            _isOnePhase = false;
            _isAsync &= prewritten.UseAsyncCommit;
            _minCommitTs = Math.Max(_minCommitTs, prewritten.MinCommitTs);
        }

        public void FallBack() => _isOnePhase = false;

        /// <summary>Answers a request whose transaction is already committed by an earlier attempt.</summary>
        public TxnDecision.Respond Committed(ulong commitTs) =>
            new(
                new PrewriteResponse
                {
                    MinCommitTs = request.UseAsyncCommit ? commitTs : 0,
                    OnePcCommitTs = _triesOnePhase ? commitTs : 0,
                }
            );

        public TxnDecision Decide()
        {
            if (!_isOnePhase && !_isAsync)
                return TwoPhases();
            foreach (var planned in Locks)
                _minCommitTs = Math.Max(_minCommitTs, planned.Lock.MinCommitTs);
            return Locks.Count == 0 ? Respond(null, _minCommitTs) : new TxnDecision.CommitAboveReads(ChooseCommitTs);
        }

        private TxnDecision.Respond ChooseCommitTs(ulong? highestReadTs)
        {
            if (highestReadTs is not { } readTs)
                return TwoPhases();
            var commitTs = Math.Max(_minCommitTs, readTs + 1);
            if (commitTs == ulong.MaxValue || (request.MaxCommitTs != 0 && commitTs > request.MaxCommitTs))
                return TwoPhases();
            // A later change of a key that was read could still commit below this timestamp.
            if (request.ValidatedReads is not null && commitTs > readTs + 1)
                return TwoPhases();
            return Respond(_isOnePhase ? OnePhase(commitTs) : AsyncCommit(commitTs), commitTs);
        }

        private TxnDecision.Respond Respond(TxnWriteBatch? writes, ulong commitTs)
        {
            var response = new PrewriteResponse();
            if (_isOnePhase)
                response.OnePcCommitTs = commitTs;
            else
                response.MinCommitTs = commitTs;
            return new TxnDecision.Respond(response, writes, AsyncCommitTs: writes is null ? 0 : commitTs);
        }

        private TxnDecision.Respond TwoPhases()
        {
            var writes = new TxnWriteBatch();
            foreach (var planned in Locks)
            {
                PutLongValue(writes, planned);
                writes.PutLock(planned.Key, planned.Lock);
            }

            return new TxnDecision.Respond(new PrewriteResponse(), writes);
        }

        private TxnWriteBatch AsyncCommit(ulong minCommitTs)
        {
            var writes = new TxnWriteBatch();
            foreach (var planned in Locks)
            {
                PutLongValue(writes, planned);
                writes.PutLock(
                    planned.Key,
                    planned.Lock with
                    {
                        MinCommitTs = minCommitTs,
                        UseAsyncCommit = true,
                        Secondaries = planned.Mutation.Key.Equals(request.PrimaryLock) ? request.Secondaries : [],
                    }
                );
            }

            return writes;
        }

        private TxnWriteBatch OnePhase(ulong commitTs)
        {
            var writes = new TxnWriteBatch();
            foreach (var planned in Locks)
            {
                PutLongValue(writes, planned);
                writes.PutWrite(planned.Key, commitTs, CommitAction.RecordOf(planned.Lock, commitTs));
                if (planned.ReplacesLock)
                    writes.DeleteLock(planned.Key);
            }

            return writes;
        }

        private void PutLongValue(TxnWriteBatch writes, PlannedLock planned)
        {
            if (planned.Lock is { Kind: LockKind.Put, ShortValue: null })
                writes.PutValue(planned.Key, request.StartVersion, planned.Mutation.Value);
        }
    }
}

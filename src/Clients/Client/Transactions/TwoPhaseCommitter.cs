using System.Runtime.ExceptionServices;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transactions;

/// <summary>
/// Commits one transaction with the cheapest protocol that applies:
/// <code>
/// one phase      all keys in one request: the store commits them when it is asked to prewrite them
/// async commit   up to 256 keys: committed once all are prewritten, because every lock leads to all others
/// two phases     committed once the primary's lock is committed; reads are checked in between
/// </code>
/// One phase can also check a few point reads of its region. The other locks are committed in the background. Call
/// <see cref="RunAsync"/> only once. See the Percolator paper (Peng and Dabek, 2010), section 2.2. Compare client-go's
/// txnkv/transaction/2pc.go.
/// </summary>
internal sealed class TwoPhaseCommitter
{
    private const int MaxAsyncCommitKeys = 256;
    private const int MaxAsyncCommitKeyBytes = 4096;

    /// <summary>One phase takes the keys of this many requests, because it saves two of the three writes of each.</summary>
    private const int OnePhaseBatches = 32;

    /// <summary>A check of more keys than this may outlast a short lock.</summary>
    private const int ManyReads = 10_000;

    /// <summary>The estimated size of a mutation in a request, in addition to its key and value.</summary>
    private const int MutationOverheadBytes = 32;

    /// <summary>
    /// How far a commit timestamp chosen by a store may be ahead of PD's time. Stores choose commit timestamps above
    /// every read that they have served, and a client with a wrong timestamp may have read far in the future. Above
    /// this limit, the client gets the commit timestamp from PD. Otherwise, the next snapshots would not contain the
    /// commit.
    /// </summary>
    private static readonly ulong _maxCommitTsLead = (ulong)TimestampLayout.Compose(2000, 0);

    private readonly TxnContext _context;
    private readonly ulong _startTs;
    private readonly ulong _deadline;
    private readonly List<BufferedKey> _keys;
    private readonly List<BatchKey> _items;

    /// <summary>The highest timestamp of the transaction's pessimistic locks; 0 in an optimistic transaction.</summary>
    private readonly ulong _forUpdateTs;
    private readonly long _bytes;
    private readonly ByteString _primary;

    /// <summary>Null unless the transaction must validate its reads of keys that it doesn't prewrite.</summary>
    private readonly ReadSetValidator? _check;
    private readonly Action<ByteString> _onWait;
    private readonly bool _hasFewKeys;
    private readonly bool _fitsAsyncCommit;
    private readonly bool _fitsOnePhase;

    /// <summary>True if the prewrite itself may commit the transaction, at a timestamp that a store chooses.</summary>
    private readonly bool _mayCommitInPrewrite;
    private readonly Lock _gate = new();
    private bool _triedOnePhase;
    private bool _needsSecondPhase;
    private bool _hasPrewritten;
    private ulong _onePhaseCommitTs;
    private ulong _minCommitTs;
    private ulong _maxCommitTs;

    /// <summary>The pessimistic lock that has made a prewrite fail; null if none.</summary>
    private LockInfo? _yieldedTo;

    /// <summary>The start timestamp of the first pessimistic transaction that a prewrite has met.</summary>
    private ulong? _firstOwner;

    /// <param name="minCommitTs">
    /// A timestamp above all commits that happened before this commit began. 0: the committer gets one from PD.
    /// </param>
    /// <param name="keys">The keys to write, lock or check; at least one.</param>
    /// <param name="deadline">The commit timestamp must be below this one.</param>
    /// <param name="onWait">Called with a key whose pessimistic lock the transaction has to wait for.</param>
    public TwoPhaseCommitter(
        TxnContext context,
        ulong startTs,
        ulong minCommitTs,
        List<BufferedKey> keys,
        ByteString primary,
        ulong deadline,
        ReadSetValidator? check,
        Action<ByteString> onWait
    )
    {
        _context = context;
        _startTs = startTs;
        _minCommitTs = minCommitTs;
        _keys = keys;
        _primary = primary;
        _deadline = deadline;
        _check = check;
        _onWait = onWait;
        _items = new List<BatchKey>(keys.Count);
        var keyBytes = 0L;
        foreach (var own in keys)
        {
            var item = new BatchKey(
                _items.Count,
                own.RequestKey,
                own.RequestKey.Length
                    + own.Value.Length
                    + (own.Condition?.Expected.Value.Length ?? 0)
                    + MutationOverheadBytes
            );
            _items.Add(item);
            _bytes += item.Bytes;
            keyBytes += own.RequestKey.Length;
            _forUpdateTs = Math.Max(_forUpdateTs, own.Taken?.ForUpdateTs ?? 0);
        }

        _hasFewKeys = keys.Count <= MaxAsyncCommitKeys && keyBytes <= MaxAsyncCommitKeyBytes;
        _fitsAsyncCommit = _hasFewKeys && check is null;
        _fitsOnePhase = FitsOnePhase();
        _mayCommitInPrewrite = _fitsAsyncCommit || _fitsOnePhase;
    }

    /// <summary>The commit honors its lease; null if there is none.</summary>
    public ITransactionLayer? Layer { get; init; }

    /// <inheritdoc cref="TransactionOptions.YieldsToLocks"/>
    public bool YieldsToLocks { get; init; }

    /// <inheritdoc cref="TransactionOptions.MayUseDiskReserve"/>
    public bool MayUseDiskReserve { get; init; }

    private bool IsPessimistic => _forUpdateTs != 0;

    private IEnumerable<ByteString> AllKeys => _keys.Select(own => own.RequestKey);

    private IEnumerable<ByteString> Secondaries => AllKeys.Where(key => key != _primary);

    private bool IsPrimary(BatchKey item) => item.RequestKey == _primary;

    private bool IsLarge =>
        _bytes > _context.Options.MaxBatchBytes
        || _items.Count > _context.Options.MaxBatchRequests
        || _check?.Keys > ManyReads;

    /// <summary>ForUpdateTs matters, too: the version that was locked may be one above PD's last timestamp.</summary>
    private ulong LowestCommitTs => Math.Max(_minCommitTs, Math.Max(_startTs, _forUpdateTs) + 1);

    /// <summary>
    /// True if readers must wait for the locks, as for those of an async commit, instead of pushing the commit above
    /// their timestamps. A push would cost another check.
    /// </summary>
    private bool RefusesPushes => _check is not null && !IsLarge;

    /// <returns>The commit timestamp.</returns>
    public async Task<ulong> RunAsync(CancellationToken cancellation)
    {
        using var heartBeat = !IsPessimistic && IsLarge ? new HeartBeat(_context, _primary, _startTs) : null;
        var prewrite = _context.Start(
            new CallDescription("commit of", Count: _keys.Count),
            _mayCommitInPrewrite ? RetrySafety.IdempotentWrite : RetrySafety.Read,
            cancellation,
            Timeout
        );
        try
        {
            // The stores choose the commit timestamp. It must be above every commit that this transaction may have
            // seen.
            if (_mayCommitInPrewrite && _minCommitTs == 0)
                _minCommitTs = await _context.TimestampAsync(prewrite).ConfigureAwait(false) + 1;
            var deadline = await CheckDeadlineAsync(_minCommitTs, cancellation).ConfigureAwait(false);
            if (_mayCommitInPrewrite)
                _maxCommitTs = Math.Min(_minCommitTs + _maxCommitTsLead, deadline - 1);
            // Write the primary lock first. A client that finds another lock of this transaction looks for the primary
            // lock. If there is none, the client finally rolls the transaction back.
            var isPrimaryFirst = heartBeat is not null && _items.Count > 1 && !_fitsOnePhase;
            if (isPrimaryFirst)
                await _context
                    .Batches.RunAsync(prewrite, _items.FindAll(IsPrimary), PrewriteAsync)
                    .ConfigureAwait(false);
            await _context
                .Batches.RunAsync(
                    prewrite,
                    isPrimaryFirst ? _items.FindAll(item => !IsPrimary(item)) : _items,
                    PrewriteAsync,
                    maxKeys: _fitsOnePhase ? _items.Count : null
                )
                .ConfigureAwait(false);
        }
        catch (Exception e)
        {
            return await RecoverFromFailureAsync(prewrite, e).ConfigureAwait(false);
        }

        if (_onePhaseCommitTs > 0)
            return _onePhaseCommitTs;
        if (_fitsAsyncCommit && !_needsSecondPhase)
            return CommitLocksInBackground(_minCommitTs, AllKeys);
        return await CommitPrimaryAsync(cancellation).ConfigureAwait(false);
    }

    /// <summary>
    /// The timeout of a step: the call timeout, plus the same time again for every 10,000 keys and for every 8 MiB.
    /// </summary>
    private TimeSpan Timeout => _context.Options.CallTimeout * (1 + _items.Count / 10_000 + _bytes / (8 << 20));

    /// <summary>Returns whether one request to one region seems to hold all writes, and the reads to check.</summary>
    private bool FitsOnePhase() =>
        _bytes <= _context.Options.MaxBatchBytes
        && _items.Count <= (long)OnePhaseBatches * _context.Options.MaxBatchRequests
        && _check is null or { HasFewPointReads: true }
        && _context.Router.Cache.Find(_primary) is { } region
        && _check?.IsWithin(region) != false
        && AllKeys.All(region.Contains);

    private async Task<IReadOnlyList<BatchKey>> PrewriteAsync(
        Call call,
        CachedRegion region,
        IReadOnlyList<BatchKey> batch
    )
    {
        var isWhole = _mayCommitInPrewrite && batch.Count == _items.Count && _check?.IsWithin(region) != false;
        if (_triedOnePhase && !isWhole && call.MayHaveHappened)
            throw call.Refused("the region of its keys was split in the meantime");
        _triedOnePhase |= isWhole;
        var response = await _context
            .Router.TryAsync<PrewriteResponse>(call, region, () => Prewrite(batch, isWhole))
            .ConfigureAwait(false);
        if (response is null)
            return batch;
        if (response.Errors.Count == 0)
        {
            RecordPrewrite(response, isWhole);
            return [];
        }

        var met = KeyErrorConverter.LocksIn(response.Errors, call, _context.Keys);
        if (await _context.Locks.ClearAsync(call, met).ConfigureAwait(false) is { } inTheWay)
        {
            CheckMayWait(inTheWay, mayHoldLocks: batch.Count < _items.Count);
            await call.PauseAsync(BackoffKind.Contention).ConfigureAwait(false);
        }

        return batch;
    }

    /// <summary>
    /// Prevents deadlocks: a transaction with prewritten locks waits only for the prewritten locks of older ones. See
    /// docs/internals/lock-waits.md.
    /// </summary>
    /// <exception cref="WriteConflictException">This transaction has to roll back.</exception>
    private void CheckMayWait(LockInfo met, bool mayHoldLocks)
    {
        if (met.LockType == Op.PessimisticLock)
        {
            if (YieldsToLocks)
                throw KeyErrorConverter.ConflictWithLock(met, _context.Keys);
            _onWait(met.Key);
            // A key that passes from owner to owner may never be free, and has probably been written.
            _firstOwner ??= met.LockVersion;
            if (!mayHoldLocks && met.LockVersion == _firstOwner)
                return;
            _yieldedTo = met;
            throw KeyErrorConverter.ConflictWithLock(met, _context.Keys);
        }

        // Even without locks a wait would be useless, because the commit of a younger transaction is a conflict.
        if (met.LockVersion > _startTs)
            throw KeyErrorConverter.ConflictWithLock(met, _context.Keys);
    }

    private PrewriteRequest Prewrite(IReadOnlyList<BatchKey> batch, bool isWhole)
    {
        var request = new PrewriteRequest
        {
            AssertionLevel = AssertionLevel.Fast,
            PrimaryLock = _primary,
            StartVersion = _startTs,
            LockTtl = _context.LockTtl(
                _startTs,
                !IsPessimistic && !IsLarge ? _context.Options.ShortLockTtl : _context.Options.LockTtl
            ),
            TxnSize = (ulong)_keys.Count,
            MinCommitTs = RefusesPushes ? 0 : LowestCommitTs,
            MaxCommitTs = _maxCommitTs,
            TryOnePc = isWhole && _check is null,
            ValidatedReads = isWhole ? _check?.ForOnePhase(LowestCommitTs) : null,
            UseAsyncCommit = _fitsAsyncCommit && !isWhole,
            ForUpdateTs = _forUpdateTs,
            Context = _context.Router.NewContext(),
        };
        if (MayUseDiskReserve)
            request.Context.DiskFullOpt = DiskFullOpt.AllowedOnAlmostFull;
        for (var i = 0; i < batch.Count; i++)
        {
            var own = _keys[batch[i].Index];
            request.Mutations.Add(own.ToMutation());
            if (request.UseAsyncCommit && own.RequestKey == _primary)
                request.Secondaries.Add(Secondaries);
            if (own.Taken is not { } taken)
                continue;
            request.PessimisticActions.Add(PrewriteRequest.Types.PessimisticAction.DoPessimisticCheck);
            request.ForUpdateTsConstraints.Add(
                new PrewriteRequest.Types.ForUpdateTSConstraint
                {
                    Index = (uint)i,
                    ExpectedForUpdateTs = taken.ForUpdateTs,
                }
            );
        }

        return request;
    }

    private void RecordPrewrite(PrewriteResponse response, bool isWhole)
    {
        lock (_gate)
        {
            if (isWhole)
                _onePhaseCommitTs = response.OnePcCommitTs;
            _hasPrewritten = true;
            _needsSecondPhase |= response.MinCommitTs == 0;
            _minCommitTs = Math.Max(_minCommitTs, response.MinCommitTs);
        }
    }

    private async Task<ulong> CommitPrimaryAsync(CancellationToken cancellation)
    {
        var call = _context.Start(
            new CallDescription("commit of", Count: _keys.Count),
            RetrySafety.IdempotentWrite,
            cancellation,
            _context.Options.CallTimeout * (1 + (_check?.Keys ?? 0) / 1_000_000)
        );
        try
        {
            while (true)
            {
                var commitTs = await ChooseCommitTsAsync(call).ConfigureAwait(false);
                await CheckDeadlineAsync(commitTs, cancellation).ConfigureAwait(false);
                if (_check is not null)
                    await _check.RunAsync(call.ForAuxiliaryRequests(), commitTs).ConfigureAwait(false);
                var (response, sent) = await SendCommitAsync(call, commitTs).ConfigureAwait(false);
                if (response.Error is null)
                    return CommitLocksInBackground(Math.Max(commitTs, response.CommitVersion), AllKeys.Except(sent));
                // CommitTsExpired means that a later read has already bypassed the lock. Retry with a later commit
                // timestamp.
                if (response.Error.CommitTsExpired is null)
                    throw KeyErrorConverter.ToException(response.Error, call, _context.Keys);
            }
        }
        catch (Exception e)
        {
            return await RecoverFromFailureAsync(call, e).ConfigureAwait(false);
        }
    }

    private async Task<ulong> ChooseCommitTsAsync(Call call)
    {
        while (true)
        {
            var issued = await _context.TimestampAsync(call).ConfigureAwait(false);
            // A store may have chosen a later timestamp before another store fell back to two phases. Its locks cannot
            // be committed at an earlier one.
            if (_check is null)
                return Math.Max(issued, _minCommitTs);
            // A check needs a timestamp that PD has issued. Below a later one, others could still commit afterwards.
            if (issued >= LowestCommitTs)
                return issued;
            await call.PauseAsync(BackoffKind.Contention).ConfigureAwait(false);
            call.ThrowIfEnded();
        }
    }

    /// <summary>
    /// Commits the primary key. In a small transaction, the other keys of its region go with it, which saves a write.
    /// </summary>
    private async Task<(CommitResponse Response, List<ByteString> Keys)> SendCommitAsync(Call call, ulong commitTs)
    {
        while (true)
        {
            var region = await _context.Router.LocateAsync(call, _primary).ConfigureAwait(false);
            List<ByteString> keys = _hasFewKeys && !IsLarge ? [.. AllKeys.Where(region.Contains)] : [_primary];
            var response = await _context
                .Router.TryAsync<CommitResponse>(call, region, () => new CommitRequest
                    {
                        Keys = { keys },
                        PrimaryKey = _primary,
                        CommitRole = CommitRole.Primary,
                        StartVersion = _startTs,
                        CommitVersion = commitTs,
                        StopsPushes = _check is not null,
                    })
                .ConfigureAwait(false);
            if (response is not null)
                return (response, keys);
        }
    }

    /// <summary>Throws unless the transaction may commit at a timestamp.</summary>
    /// <returns>The first timestamp that needs another check.</returns>
    private async ValueTask<ulong> CheckDeadlineAsync(ulong commitTs, CancellationToken cancellation)
    {
        if (commitTs >= _deadline)
            throw new CommitTooLateException(
                $"the transaction had to commit before timestamp {_deadline}, but PD has reached {commitTs}"
            );
        if (Layer is null)
            return _deadline;
        await Layer.ExtendLeaseAsync(commitTs, cancellation).ConfigureAwait(false);
        return Math.Min(_deadline, Layer.LeaseEnd);
    }

    /// <summary>Called once the transaction is committed. Commits the remaining locks in the background.</summary>
    private ulong CommitLocksInBackground(ulong commitTs, IEnumerable<ByteString> locked)
    {
        _context.Locks.NoteOwnCommit(_startTs, _primary, commitTs);
        var keys = BatchKey.Of(locked);
        if (keys.Count > 0)
            _context.Background.Run(() =>
                _context.SendAllAsync(StartBackgroundCall("commit of secondary locks"), keys, batch => new CommitRequest
                {
                    Keys = { batch },
                    PrimaryKey = _primary,
                    CommitRole = CommitRole.Secondary,
                    StartVersion = _startTs,
                    CommitVersion = commitTs,
                })
            );
        return commitTs;
    }

    /// <summary>
    /// Handles the failure of a step. If a response was lost that may have committed the transaction, its records in
    /// the cluster tell the outcome. If they leave it open, the transaction is rolled back, so that late requests have
    /// no effect. Throws unless the transaction is committed.
    /// </summary>
    /// <returns>The commit timestamp, if the transaction is committed after all.</returns>
    private async Task<ulong> RecoverFromFailureAsync(Call step, Exception failure)
    {
        if (!step.MayHaveHappened)
        {
            // A prewrite that was refused outright has left no locks. Rolling it back would only put load on a
            // contended key.
            var wasRefused = _mayCommitInPrewrite || (_hasFewKeys && failure is WriteConflictException);
            if (_hasPrewritten || IsPessimistic || !wasRefused)
                RollBack();
            // An immediate retry would only meet the same lock again.
            if (failure is WriteConflictException && _yieldedTo is { } held)
                await _context.Locks.WaitForReleaseAsync(step.ForAuxiliaryRequests(), held).ConfigureAwait(false);
            ExceptionDispatchInfo.Throw(failure);
        }

        var status = await DecideAsync(failure).ConfigureAwait(false);
        if (status.State == TxnState.Committed)
            return CommitLocksInBackground(status.CommitTs, AllKeys);
        RollBack();
        step.Cancellation.ThrowIfCancellationRequested();
        if (failure is not UndeterminedException)
            ExceptionDispatchInfo.Throw(failure);
        throw new TxnRetryableException(
            "the transaction was rolled back, because a response to its commit was lost: run it again. "
                + $"The first error was: {failure.Message}"
        );
    }

    /// <summary>
    /// Determines the outcome, even if the commit is cancelled: its caller treats a cancellation as a rollback.
    /// </summary>
    private async Task<TxnStatus> DecideAsync(Exception failure)
    {
        var call = _context.Start(
            "looking up the outcome of a commit",
            RetrySafety.Read,
            CancellationToken.None,
            _context.Options.AttemptTimeout
        );
        try
        {
            return await _context.Locks.DecideAsync(call, _primary, _startTs).ConfigureAwait(false);
        }
        catch (Exception e) when (e is TikvException or ObjectDisposedException)
        {
            var primary = _context.Keys.ToUserKey(_primary).ToArray();
            throw new CommitUndeterminedException(
                $"transaction {_startTs} with the primary key {KeyText.Brief(primary)} may have committed: "
                    + $"find out its outcome before you run it again. Its commit was not answered, and {e.Message}",
                _startTs,
                primary,
                failure
            );
        }
    }

    private void RollBack()
    {
        if (IsPessimistic)
            _context.Locks.NoteOwnRollback(_startTs, _primary);
        _context.Background.Run(() =>
            _context.SendAllAsync(
                StartBackgroundCall("rollback"),
                BatchKey.Of(AllKeys),
                batch => new BatchRollbackRequest { StartVersion = _startTs, Keys = { batch } }
            )
        );
    }

    private Call StartBackgroundCall(string what) =>
        _context.Start(what, RetrySafety.Read, CancellationToken.None, Timeout);
}

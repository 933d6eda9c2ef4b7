using System.Collections.Concurrent;
using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Protocol.Routing;

/// <summary>Sends the requests by which locks are resolved. Thread-safe.</summary>
internal interface ILockResolverClient
{
    /// <summary>Sends a request to the region of a key, and retries it until it is answered.</summary>
    Task<T> SendAsync<T>(ByteString key, Func<IRegionRequest> build)
        where T : class, IRegionResponse;

    /// <summary>Sends requests about keys, grouped by region, and retries each request until it succeeds.</summary>
    /// <param name="build">Creates a request for some of the keys.</param>
    /// <param name="take">
    /// Processes a response and the number of keys that it is about. May be called by several threads concurrently.
    /// </param>
    /// <exception cref="Exception">A response has a <see cref="KeyError"/>.</exception>
    Task SendAllAsync(
        IEnumerable<ByteString> keys,
        Func<IEnumerable<ByteString>, IRegionRequest> build,
        Action<IRegionResponse, int>? take = null
    );

    Exception ToException(KeyError error);
}

/// <summary>
/// Resolves locks by the status of their transactions. Each lock names the primary key of its transaction, and the lock
/// or record of that key decides about all its locks. If the primary lock has expired, the transaction is rolled back.
/// Thread-safe. Compare client-go's txnkv/txnlock/lock_resolver.go.
/// </summary>
/// <param name="resolveLater">
/// Called with all locks of an async commit when its secondary locks have decided it. Null: only the pessimistic locks
/// that were found are removed, and no other ones of their transactions. A transaction that is alive may have left them
/// behind.
/// </param>
internal sealed class TransactionResolver(Action<IReadOnlyList<LockInfo>, TxnStatus>? resolveLater = null)
{
    /// <summary>
    /// The number of keys from which a transaction is large. In a region with a lock of such a transaction, all its
    /// locks are resolved, and not only those that were found. That takes a scan of the region's locks, which passes
    /// all that were recently removed.
    /// </summary>
    private const ulong LargeTransaction = 512;

    /// <summary>
    /// The number of transactions that are checked concurrently. Each check costs a write to the log, and stores
    /// combine the writes of many checks.
    /// </summary>
    private const int TransactionsAtATime = 32;

    private readonly TxnStatusCache _decided = new();

    public static async Task ForEachAsync<TKey>(
        IEnumerable<IGrouping<TKey, LockInfo>> transactions,
        Func<IGrouping<TKey, LockInfo>, Task> resolve
    )
    {
        foreach (var some in transactions.Chunk(TransactionsAtATime))
            await Task.WhenAll(some.Select(resolve)).ConfigureAwait(false);
    }

    /// <summary>
    /// Records a commit of this client, whose next transaction may encounter its locks before they are gone.
    /// </summary>
    public void NoteOwnCommit(ulong startTs, ByteString primary, ulong commitTs) =>
        _decided.Add(startTs, primary, TxnStatus.Committed(commitTs) with { IsOwn = true });

    /// <summary>Like <see cref="NoteOwnCommit"/>, for a transaction that will never commit.</summary>
    public void NoteOwnRollback(ulong startTs, ByteString primary) =>
        _decided.Add(startTs, primary, TxnStatus.RolledBack with { IsOwn = true });

    /// <summary>Removes the locks of decided transactions.</summary>
    /// <param name="now">A timestamp. Transactions whose locks have expired by then are rolled back.</param>
    /// <returns>The locks that could not be removed, because their transactions are alive.</returns>
    public async Task<IReadOnlyCollection<LockInfo>> ClearAsync(
        ILockResolverClient requests,
        IReadOnlyList<LockInfo> locks,
        ulong now
    )
    {
        var alive = new ConcurrentQueue<LockInfo>();
        // Check pessimistic and prewritten locks of a transaction separately: that a pessimistic lock can be removed
        // says nothing about the prewritten ones.
        await ForEachAsync(
                locks.GroupBy(l => (l.LockVersion, l.PrimaryLock, l.LockType == Op.PessimisticLock)),
                async ofOne =>
                {
                    var status = await StatusAsync(requests, ofOne.First(), callerStartTs: 0, now)
                        .ConfigureAwait(false);
                    if (status.IsDecided)
                        await ResolveAsync(requests, [.. ofOne], status).ConfigureAwait(false);
                    else
                        ofOne.ToList().ForEach(alive.Enqueue);
                }
            )
            .ConfigureAwait(false);
        return alive;
    }

    /// <summary>Returns the state of the transaction that holds a lock.</summary>
    /// <param name="callerStartTs">The timestamp of the read that found the lock; 0 for a write.</param>
    public async Task<TxnStatus> StatusAsync(ILockResolverClient requests, LockInfo met, ulong callerStartTs, ulong now)
    {
        if (_decided.Find(met.LockVersion, met.PrimaryLock) is { } known)
            return known;
        // A write must wait for a valid primary lock. A read asks the store nevertheless, because the lock may not
        // concern it.
        if (callerStartTs == 0 && met.Key == met.PrimaryLock && !HasExpired(met, now))
            return new TxnStatus(TxnState.Open);
        return await CheckAsync(requests, met, callerStartTs, now, rollBackIfMissing: false).ConfigureAwait(false);
    }

    /// <param name="rollBackIfMissing">
    /// True: a transaction without primary lock or record is rolled back, even if the lock has not expired.
    /// </param>
    public async Task<TxnStatus> CheckAsync(
        ILockResolverClient requests,
        LockInfo met,
        ulong callerStartTs,
        ulong now,
        bool rollBackIfMissing
    )
    {
        var isPessimistic = met.LockType == Op.PessimisticLock;
        var forceSyncCommit = false;
        while (true)
        {
            var response = await requests
                .SendAsync<CheckTxnStatusResponse>(met.PrimaryLock, () => new CheckTxnStatusRequest
                    {
                        PrimaryKey = met.PrimaryLock,
                        LockTs = met.LockVersion,
                        CallerStartTs = callerStartTs,
                        CurrentTs = now,
                        RollbackIfNotExist = rollBackIfMissing,
                        ForceSyncCommit = forceSyncCommit,
                        ResolvingPessimisticLock = isPessimistic,
                        VerifyIsPrimary = true,
                    })
                .ConfigureAwait(false);
            switch (response.Error)
            {
                case { TxnNotFound: not null } when !rollBackIfMissing:
                    // The primary lock may not have been written yet.
                    if (!HasExpired(met, now))
                        return new TxnStatus(TxnState.Open);
                    rollBackIfMissing = true;
                    continue;
                case { PrimaryMismatch: not null } when isPessimistic:
                    // The transaction has chosen another primary key since it took this lock. It will notice that the
                    // lock is gone.
                    return TxnStatus.RolledBack with { IsForStaleLock = true };
                case { PrimaryMismatch: not null } when !met.Key.IsEmpty:
                    // No correct client prewrites locks that name different primary keys. Nothing else would ever
                    // remove this one.
                    return HasExpired(met, now)
                        ? TxnStatus.RolledBack with
                        {
                            IsForStaleLock = true,
                        }
                        : new TxnStatus(TxnState.Open);
                case { } error:
                    throw requests.ToException(error);
            }

            if (response is { LockTtl: > 0, LockInfo: { UseAsyncCommit: true } primary } && HasExpired(primary, now))
            {
                if (await CheckSecondariesAsync(requests, primary).ConfigureAwait(false) is { } decided)
                    return decided;
                forceSyncCommit = true;
                continue;
            }
            return Read(response, met);
        }
    }

    /// <param name="locks">Locks of a single transaction. Either all of them are pessimistic, or none.</param>
    public Task ResolveAsync(ILockResolverClient requests, IReadOnlyList<LockInfo> locks, TxnStatus status)
    {
        var first = locks[0];
        var isPessimistic = first.LockType == Op.PessimisticLock;
        // Pessimistic locks do not tell the size of their transaction.
        var isWhole =
            !status.IsForStaleLock && (isPessimistic ? resolveLater is not null : first.TxnSize >= LargeTransaction);
        // Only a faulty client's transaction has no valid commit timestamp. Its locks must not stay forever.
        var commitTs = status.CommitTs > first.LockVersion && status.CommitTs != ulong.MaxValue ? status.CommitTs : 0;
        return requests.SendAllAsync(locks.Select(l => l.Key), share => isPessimistic
                ? new PessimisticRollbackRequest
                {
                    StartVersion = first.LockVersion,
                    ForUpdateTs = isWhole ? ulong.MaxValue : locks.Max(l => l.LockForUpdateTs),
                    Keys = { isWhole ? [] : share },
                }
                : new ResolveLockRequest
                {
                    StartVersion = first.LockVersion,
                    CommitVersion = commitTs,
                    Keys = { isWhole ? [] : share },
                });
    }

    private TxnStatus Read(CheckTxnStatusResponse response, LockInfo met)
    {
        if (response.LockTtl > 0)
            return new TxnStatus(
                response.Action == Kvrpcpb.Action.MinCommitTspushed ? TxnState.CommitsAfterRead : TxnState.Open
            );
        var status = response.CommitVersion > 0 ? TxnStatus.Committed(response.CommitVersion) : TxnStatus.RolledBack;
        // Remember only what applies to all locks of the transaction. The rollback of a pessimistic lock leaves no
        // record and says nothing about the others. The same is true if a caller has named the primary key, and not a
        // lock: it may be the wrong key.
        if (
            status.State == TxnState.Committed
            || (
                !met.Key.IsEmpty
                && response.Action
                    is not (Kvrpcpb.Action.TtlexpirePessimisticRollback or Kvrpcpb.Action.LockNotExistDoNothing)
            )
        )
            _decided.Add(met.LockVersion, met.PrimaryLock, status);
        return status;
    }

    /// <summary>Determines whether an async commit is committed: it is, once all its locks exist.</summary>
    /// <returns>
    /// The outcome. Null if the transaction fell back to two phases, so that only its primary lock decides.
    /// </returns>
    private async Task<TxnStatus?> CheckSecondariesAsync(ILockResolverClient requests, LockInfo primary)
    {
        var gate = new Lock();
        var isRolledBack = false;
        var isTwoPhase = false;
        var committedAt = 0ul;
        var minCommitTs = primary.MinCommitTs;
        await requests
            .SendAllAsync(
                primary.Secondaries,
                share => new CheckSecondaryLocksRequest { Keys = { share }, StartVersion = primary.LockVersion },
                (reply, keys) =>
                {
                    var response = (CheckSecondaryLocksResponse)reply;
                    lock (gate)
                    {
                        isTwoPhase |= response.Locks.Any(l => !l.UseAsyncCommit);
                        isRolledBack |= response.CommitTs == 0 && response.Locks.Count < keys;
                        committedAt = Math.Max(committedAt, response.CommitTs);
                        minCommitTs = response.Locks.Select(l => l.MinCommitTs).Append(minCommitTs).Max();
                    }
                }
            )
            .ConfigureAwait(false);
        if (isTwoPhase && committedAt == 0 && !isRolledBack)
            return null;
        TxnStatus status;
        if (committedAt > 0)
            status = TxnStatus.Committed(committedAt);
        else if (isRolledBack)
            status = TxnStatus.RolledBack;
        else
            status = TxnStatus.Committed(minCommitTs);
        _decided.Add(primary.LockVersion, primary.PrimaryLock, status);
        resolveLater?.Invoke(
            [
                .. primary
                    .Secondaries.Append(primary.Key)
                    .Select(key => new LockInfo
                    {
                        Key = key,
                        LockVersion = primary.LockVersion,
                        TxnSize = 1,
                    }),
            ],
            status
        );
        return status;
    }

    public static bool HasExpired(LockInfo held, ulong now) =>
        now == ulong.MaxValue
        || TimestampLayout.Physical((long)held.LockVersion) + (long)held.LockTtl
            < (long)(now >> TimestampLayout.LogicalBits);
}

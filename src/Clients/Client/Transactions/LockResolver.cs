using System.Collections.Concurrent;
using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transactions;

/// <summary>
/// Resolves the locks of other transactions that reads and writes have found. If such a transaction is still alive, the
/// caller has to wait. Thread-safe.
/// </summary>
internal sealed class LockResolver
{
    private const int LocksPerScan = 256;

    private readonly TxnContext _context;
    private readonly TransactionResolver _transactions;
    private readonly ConcurrentDictionary<ulong, byte> _resolving = new();

    public LockResolver(TxnContext context)
    {
        _context = context;
        _transactions = new TransactionResolver(ResolveInBackground);
    }

    /// <summary>
    /// Handles the locks that a read has found. The caller can then retry, with the updated <paramref name="passed"/>.
    /// Compare client-go's txnkv/txnlock/lock_resolver.go.
    /// </summary>
    public async Task ResolveForReadAsync(Call call, IReadOnlyList<LockInfo> locks, ulong readTs, BypassedLocks passed)
    {
        LockInfo? inTheWay = null;
        var requests = new Requests(_context, call);
        var now = await _context.ApproximateNowAsync(call.ForAuxiliaryRequests()).ConfigureAwait(false);
        await TransactionResolver
            .ForEachAsync(locks.GroupBy(l => l.LockVersion), async ofOne =>
            {
                var status = await _transactions
                    .StatusAsync(requests, ofOne.First(), readTs, now)
                    .ConfigureAwait(false);
                if (status.State == TxnState.Open)
                {
                    inTheWay = ofOne.First();
                    return;
                }

                passed.Add(ofOne.Key, status, readTs);
                if (status is { IsDecided: true, IsOwn: false })
                    ResolveInBackground([.. ofOne], status);
            })
            .ConfigureAwait(false);
        NoteLock(call, inTheWay ?? locks[0]);
        if (inTheWay is not null)
            await call.PauseAsync(BackoffKind.Contention).ConfigureAwait(false);
    }

    /// <inheritdoc cref="TransactionResolver.NoteOwnCommit"/>
    public void NoteOwnCommit(ulong startTs, ByteString primary, ulong commitTs) =>
        _transactions.NoteOwnCommit(startTs, primary, commitTs);

    /// <inheritdoc cref="TransactionResolver.NoteOwnRollback"/>
    public void NoteOwnRollback(ulong startTs, ByteString primary) => _transactions.NoteOwnRollback(startTs, primary);

    /// <summary>Handles the locks that a write has found: removes the locks of decided transactions.</summary>
    /// <returns>A lock that could not be removed; null if none.</returns>
    public async Task<LockInfo?> ClearAsync(Call call, IReadOnlyList<LockInfo> locks)
    {
        var now = await _context.ApproximateNowAsync(call.ForAuxiliaryRequests()).ConfigureAwait(false);
        var inTheWay = (
            await _transactions.ClearAsync(new Requests(_context, call), locks, now).ConfigureAwait(false)
        ).FirstOrDefault();
        NoteLock(call, inTheWay ?? locks[0]);
        return inTheWay;
    }

    /// <summary>
    /// Handles the locks that a search for available keys has found. Removes the locks of decided transactions, and
    /// adds running transactions to <paramref name="skipped"/>. Waits if a transaction may still commit a put at or
    /// before <paramref name="readTs"/>.
    /// </summary>
    public async Task ResolveOrSkipAsync(Call call, IReadOnlyList<LockInfo> locks, ulong readTs, BypassedLocks skipped)
    {
        NoteLock(call, locks[0]);
        var now = await _context.ApproximateNowAsync(call.ForAuxiliaryRequests()).ConfigureAwait(false);
        var puts = new List<LockInfo>();
        foreach (
            var alive in await _transactions.ClearAsync(new Requests(_context, call), locks, now).ConfigureAwait(false)
        )
        {
            if (alive.LockType == Op.Put)
                puts.Add(alive);
            else
                skipped.Add(alive.LockVersion, new TxnStatus(TxnState.Open), readTs);
        }

        if (puts.Count > 0)
            await ResolveForReadAsync(call, puts, readTs, skipped).ConfigureAwait(false);
    }

    /// <summary>Waits until a transaction no longer locks a key. Removes the lock if it expires.</summary>
    public async Task WaitForReleaseAsync(Call call, LockInfo met)
    {
        NoteLock(call, met);
        while (true)
        {
            await call.PauseAsync(BackoffKind.Contention).ConfigureAwait(false);
            // The transaction's status would not tell: the release of a pessimistic lock leaves no record.
            var left = await FindAsync(call, met.LockVersion, met.Key, KeyRanges.After(met.Key)).ConfigureAwait(false);
            if (left.Count == 0 || await ClearAsync(call, left).ConfigureAwait(false) is null)
                return;
        }
    }

    /// <summary>Returns the locks that one transaction has in a range of request keys.</summary>
    public async Task<List<LockInfo>> FindAsync(Call call, ulong startTs, ByteString start, ByteString end)
    {
        var found = new List<LockInfo>();
        await _context.Router.WalkAsync(call.ForAuxiliaryRequests, start, end, ScanAsync).ConfigureAwait(false);
        return found;

        async Task<ByteString?> ScanAsync(Call step, CachedRegion region, ByteString from, ByteString to)
        {
            var page = await _context
                .Router.TryAsync<ScanLockResponse>(step, region, () => new ScanLockRequest
                    {
                        StartKey = from,
                        EndKey = to,
                        MaxVersion = startTs,
                        Limit = LocksPerScan,
                    })
                .ConfigureAwait(false);
            if (page is null)
                return null;
            if (page.Error is { } error)
                throw KeyErrorConverter.ToException(error, step, _context.Keys);
            found.AddRange(page.Locks.Where(held => held.LockVersion == startTs));
            return page.Locks.Count < LocksPerScan ? to : KeyRanges.After(page.Locks[^1].Key);
        }
    }

    /// <summary>
    /// Removes locks. Their transactions are rolled back unless they are committed, even if they are alive.
    /// </summary>
    public Task AbortAsync(Call call, IReadOnlyList<LockInfo> locks) =>
        _transactions.ClearAsync(new Requests(_context, call), locks, now: ulong.MaxValue);

    /// <summary>
    /// Records a lock as the reason of a failed attempt. If the call's time is over before the next attempt is
    /// answered, its exception names the lock.
    /// </summary>
    public void NoteLock(Call call, LockInfo met) =>
        call.Failed(FailureKind.Locked, KeyErrorConverter.Describe(met, _context.Keys));

    /// <summary>
    /// Determines whether a transaction is committed. If its records and locks leave that open, rolls it back.
    /// </summary>
    /// <exception cref="UndeterminedException">
    /// The transaction began so long ago that its records may have been removed by GC.
    /// </exception>
    public async Task<TxnStatus> DecideAsync(Call call, ByteString primary, ulong startTs)
    {
        var asked = new LockInfo { PrimaryLock = primary, LockVersion = startTs };
        var status = await _transactions
            .CheckAsync(new Requests(_context, call), asked, 0, now: ulong.MaxValue, rollBackIfMissing: true)
            .ConfigureAwait(false);
        // GC removes the record of a committed transaction once other transactions have written the key. A missing
        // record then proves nothing.
        if (
            status.State != TxnState.Committed
            && _context.SafePoints.MayBeCollected(startTs)
            && startTs < await _context.GcSafePointAsync(call).ConfigureAwait(false)
        )
            throw new UndeterminedException(
                $"the transaction that began at {startTs} is older than the GC safe point, "
                    + "so its outcome may no longer be stored: read its keys"
            );
        return status;
    }

    /// <param name="locks">Locks of a single transaction.</param>
    private void ResolveInBackground(IReadOnlyList<LockInfo> locks, TxnStatus status)
    {
        var startTs = locks[0].LockVersion;
        if (!_resolving.TryAdd(startTs, 0))
            return;
        _context.Background.Run(async () =>
        {
            var call = _context.Start("resolving locks", RetrySafety.Read, CancellationToken.None);
            try
            {
                await _transactions.ResolveAsync(new Requests(_context, call), locks, status).ConfigureAwait(false);
            }
            finally
            {
                _resolving.TryRemove(startTs, out _);
            }
        });
    }

    /// <summary>Sends requests within the deadline of a call.</summary>
    private sealed class Requests(TxnContext context, Call call) : ILockResolverClient
    {
        public Task<T> SendAsync<T>(ByteString key, Func<IRegionRequest> build)
            where T : class, IRegionResponse =>
            context.Router.SendAsync<T>(call.ForAuxiliaryRequests(), key, () => InModeOf(key, build()));

        public Task SendAllAsync(
            IEnumerable<ByteString> keys,
            Func<IEnumerable<ByteString>, IRegionRequest> build,
            Action<IRegionResponse, int>? take
        ) =>
            context.SendAllAsync(
                call.ForAuxiliaryRequests(),
                BatchKey.Of(keys),
                some => InModeOf(some.First(), build(some)),
                take
            );

        public Exception ToException(KeyError error) => KeyErrorConverter.ToException(error, call, context.Keys);

        /// <summary>A backup encounters locks inside and outside keyspaces, whichever keys its client has.</summary>
        private IRegionRequest InModeOf(ByteString key, IRegionRequest request)
        {
            if (!KeyspaceKeys.Contains(key.Span))
                request.Context ??= new Context { ApiVersion = APIVersion.V1 };
            else if (context.IsOutsideOfKeyspaces)
                request.Context ??= new Context { ApiVersion = APIVersion.V2 };
            return request;
        }
    }
}

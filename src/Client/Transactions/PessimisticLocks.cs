using System.Collections.Concurrent;
using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Routing;
using Reason = TiKvActors.Protocol.Kvrpcpb.WriteConflict.Types.Reason;

namespace TiKvActors.Client.Transactions;

/// <summary>The locks that a pessimistic transaction takes before it commits. One caller at a time.</summary>
internal sealed class PessimisticLocks : IDisposable
{
    /// <summary>How long a store lets a request wait for a lock. The client then checks whether the lock's owner is still alive.</summary>
    private static readonly TimeSpan StoreWait = TimeSpan.FromSeconds(1);

    /// <summary>
    /// Like <see cref="StoreWait"/>, but before the first check. It is short, because the lock of a dead client is not released by waiting.
    /// </summary>
    private static readonly TimeSpan FirstStoreWait = TimeSpan.FromMilliseconds(20);

    private readonly TxnCluster _cluster;
    private readonly ulong _startTs;

    /// <summary>The keys that may be locked. The thread that closes the client reads them, too.</summary>
    private readonly ConcurrentQueue<ByteString> _requested = new();
    private CancellationTokenRegistration _releaseOnClose;
    private HeartBeat? _heartBeat;

    /// <summary>The last release of locks. It completes when the locks are free.</summary>
    private Task _released = Task.CompletedTask;

    public PessimisticLocks(TxnCluster cluster, ulong startTs) => (_cluster, _startTs, ForUpdateTs) = (cluster, startTs, startTs);

    /// <summary>The first locked key; null if there is none.</summary>
    public ByteString? Primary { get; private set; }

    /// <summary>The transaction has seen everything that others wrote to its locked keys up to this timestamp.</summary>
    public ulong ForUpdateTs { get; private set; }

    /// <param name="keys">The keys to lock, without those that the transaction has locked already.</param>
    /// <param name="wait">How long to wait for the locks of other transactions. 0: not at all. Null: as long as the call may last.</param>
    /// <param name="latest">
    /// True: locks the latest version of each key. False: if a key was written after the transaction's snapshot, there is a conflict.
    /// </param>
    /// <returns>The lock of each key, in the order of the keys.</returns>
    public async Task<TakenLock[]> TakeAsync(IReadOnlyList<ByteString> keys, TimeSpan? wait, bool latest, CancellationToken cancellation)
    {
        var call = _cluster.Start(
            new Operation("locking", Count: keys.Count), CallKind.Read, cancellation, wait + _cluster.Options.CallTimeout);
        await ReleasedAsync(call).ConfigureAwait(false);
        var isFirst = Primary is null;
        Primary ??= keys[0];
        foreach (var key in keys)
            _requested.Enqueue(key);
        if (isFirst)
        {
            _heartBeat = new HeartBeat(_cluster, Primary, _startTs);
            _releaseOnClose = _cluster.Closing.Register(() => Release(_requested.Distinct(), ulong.MaxValue));
        }

        var statement = new Statement(this, call, keys, wait, latest);
        try
        {
            while (!await statement.TryAsync().ConfigureAwait(false))
            {
                if (!latest)
                    throw statement.Conflict!;
                statement.ForUpdateTs = await _cluster.TimestampAsync(call).ConfigureAwait(false);
            }
        }
        catch
        {
            // If the answer for a forced lock was lost, the timestamp of the lock is unknown, so release it whatever its timestamp is.
            Release(keys, statement.IsForced ? ulong.MaxValue : statement.ForUpdateTs);
            if (isFirst)
            {
                Primary = null;
                Dispose();
            }
            throw;
        }
        ForUpdateTs = Math.Max(ForUpdateTs, statement.ForUpdateTs);
        return statement.Taken;
    }

    /// <summary>Releases locks in the background.</summary>
    public void Release(IEnumerable<ByteString> keys, ulong forUpdateTs) => _cluster.Background.Run(() => _released = _cluster.SendAllAsync(
        _cluster.Start(new Operation("release of locks"), CallKind.Read, CancellationToken.None),
        ShareItem.Of(keys),
        share => new PessimisticRollbackRequest { StartVersion = _startTs, ForUpdateTs = forUpdateTs, Keys = { share } }));

    /// <summary>
    /// Waits for the last release. If it were late, it would also remove a new lock that this transaction has taken on the same key.
    /// </summary>
    private async Task ReleasedAsync(Call call)
    {
        if (_released.IsCompleted)
            return;
        using var attempt = call.StartAttempt(call.Remaining);
        await _released.WaitAsync(attempt.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        call.ThrowIfEnded();
    }

    /// <summary>Stops the heartbeats. From now on, closing the client does not release the locks.</summary>
    public void Dispose()
    {
        _releaseOnClose.Dispose();
        _requested.Clear();
        _heartBeat?.Dispose();
        _heartBeat = null;
    }

    /// <summary>Locks the keys of one call, all as of the same timestamp.</summary>
    private sealed class Statement(PessimisticLocks locks, Call call, IReadOnlyList<ByteString> keys, TimeSpan? wait, bool latest)
    {
        private readonly TxnCluster _cluster = locks._cluster;
        private readonly long _begin = locks._cluster.Time.GetTimestamp();

        /// <summary>
        /// The timestamp as of which the keys are locked. It starts as the snapshot's, because usually no other transaction has
        /// written since.
        /// </summary>
        public ulong ForUpdateTs { get; set; } = locks._startTs;

        /// <summary>
        /// True if a request that has waited for a key gets the lock even if the key was written in the meantime, together with the new
        /// value. Otherwise, every commit would wake all waiting transactions one after the other, only to let them start again. Stores
        /// support this for single keys only.
        /// </summary>
        public bool IsForced { get; } = latest && keys.Count == 1;

        public TakenLock[] Taken { get; } = new TakenLock[keys.Count];

        /// <summary>The conflict that made the last attempt fail; null if there was none.</summary>
        public Exception? Conflict { get; private set; }

        /// <summary>True if a running transaction has locked one of the keys.</summary>
        private bool _isBlocked;

        /// <returns>False if a key was written after <see cref="ForUpdateTs"/>.</returns>
        public async Task<bool> TryAsync()
        {
            Conflict = null;
            await _cluster.Shares.RunAsync(call, ShareItem.Of(keys), LockAsync).ConfigureAwait(false);
            return Conflict is null;
        }

        private async Task<IReadOnlyList<ShareItem>> LockAsync(Call part, CachedRegion region, IReadOnlyList<ShareItem> share)
        {
            var asked = _cluster.Time.GetTimestamp();
            var storeWait = _isBlocked ? StoreWait : FirstStoreWait;
            if (RemainingWait < storeWait)
                storeWait = RemainingWait;
            var response = await _cluster.Router.TryAsync<PessimisticLockResponse>(part, region, () => Request(share, storeWait))
                .ConfigureAwait(false);
            if (response is null)
                return share;
            if (response.Errors.Count == 0)
            {
                RecordLocks(response, share);
                return [];
            }

            if (response.Errors.FirstOrDefault(e => e.Conflict is { Reason: Reason.PessimisticRetry }) is { } conflict)
            {
                if (conflict.Conflict.ConflictCommitTs <= ForUpdateTs)
                {
                    // The key was released, and this transaction has seen its latest version: try again.
                    _cluster.Locks.NoteLock(part, new LockInfo { Key = conflict.Conflict.Key, LockVersion = conflict.Conflict.ConflictTs });
                    return share;
                }

                Conflict = KeyErrors.ToException(conflict, part, _cluster.Keys);
                return [];
            }

            var met = KeyErrors.LocksIn(response.Errors, part, _cluster.Keys);
            if (await _cluster.Locks.ClearAsync(part, met).ConfigureAwait(false) is not { } inTheWay)
                return share;
            _isBlocked = true;
            if (RemainingWait == TimeSpan.Zero)
                throw new LockTimeoutException(
                    $"{KeyErrors.Describe(inTheWay, _cluster.Keys)}, which did not release it within {wait!.Value.TotalSeconds:0.###} s: "
                        + "try again, or wait longer");
            // A request that has waited at the store is repeated at once, to keep its place in the queue. If the store answered quickly,
            // pause first, to avoid flooding it.
            if (_cluster.Time.GetElapsedTime(asked) < storeWait / 2)
                await part.PauseAsync(BackoffKind.Contention).ConfigureAwait(false);
            return share;
        }

        private void RecordLocks(PessimisticLockResponse response, IReadOnlyList<ShareItem> share)
        {
            if (IsForced)
            {
                var result = response.Results[0];
                ForUpdateTs = Math.Max(ForUpdateTs, result.LockedWithConflictTs);
                Taken[0] = new TakenLock(result.Existence ? result.Value : null, ForUpdateTs);
                return;
            }

            for (var i = 0; i < share.Count; i++)
                Taken[share[i].Index] = new TakenLock(response.NotFounds[i] ? null : response.Values[i]);
        }

        private TimeSpan RemainingWait
        {
            get
            {
                var left = wait - _cluster.Time.GetElapsedTime(_begin) ?? TimeSpan.MaxValue;
                return left > TimeSpan.Zero ? left : TimeSpan.Zero;
            }
        }

        private PessimisticLockRequest Request(IReadOnlyList<ShareItem> share, TimeSpan storeWait) => new()
        {
            Mutations = { share.Select(i => new Mutation { Op = Op.PessimisticLock, Key = i.RequestKey }) },
            PrimaryLock = locks.Primary,
            StartVersion = locks._startTs,
            LockTtl = _cluster.LockTtl(locks._startTs, _cluster.Options.LockTtl),
            ForUpdateTs = ForUpdateTs,
            WaitTimeout = storeWait == TimeSpan.Zero ? -1 : (long)Math.Max(1, storeWait.TotalMilliseconds),
            ReturnValues = true,
            WakeUpMode = IsForced ? PessimisticLockWakeUpMode.WakeUpModeForceLock : PessimisticLockWakeUpMode.WakeUpModeNormal,
        };
    }
}

/// <summary>A pessimistic lock that a transaction has taken.</summary>
/// <param name="Value">The value of the key; null if the key is absent.</param>
/// <param name="ForcedAt">
/// The timestamp of a lock that was taken in spite of newer writes; otherwise 0. The transaction relies on a lock with exactly this
/// timestamp. A delayed request may have taken a lock with another one, after even newer writes.
/// </param>
internal readonly record struct TakenLock(ByteString? Value, ulong ForcedAt = 0);

using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;
using Reason = TiKvActors.Protocol.Kvrpcpb.WriteConflict.Types.Reason;

namespace TiKvActors.Client.Transactions;

/// <param name="MustBeUnchanged">
/// True: a write after the transaction's snapshot is a conflict. False: the latest version is locked.
/// </param>
internal readonly record struct KeyToLock(ByteString Key, bool MustBeUnchanged);

/// <param name="Value">The key's value; null if the key is absent.</param>
/// <param name="ForUpdateTs">
/// The timestamp as of which the value was read. The commit needs a lock with exactly this timestamp. A delayed request
/// may have taken a lock with another one, after newer writes.
/// </param>
internal sealed record AcquiredLock(ByteString? Value, ulong ForUpdateTs);

/// <summary>Takes the pessimistic locks of one call. If it fails, it may have taken some of them.</summary>
/// <param name="readTs">The timestamp of the transaction's snapshot.</param>
/// <param name="wait">
/// How long to wait for the locks of other transactions. 0: not at all. Null: as long as the call may last.
/// </param>
/// <param name="loadsValues">False: an existing key's value may be empty.</param>
/// <param name="onWait">Called with a key whose pessimistic lock the transaction has to wait for.</param>
internal sealed class PessimisticLockCall(
    TxnContext context,
    Call call,
    ulong startTs,
    ulong readTs,
    ByteString primary,
    IReadOnlyList<KeyToLock> wanted,
    TimeSpan? wait,
    bool loadsValues,
    Action<ByteString> onWait
)
{
    /// <summary>
    /// How long a store lets a request wait for a lock. The client then checks whether the lock's owner is still alive.
    /// </summary>
    private static readonly TimeSpan StoreWait = TimeSpan.FromSeconds(1);

    /// <summary>
    /// Like <see cref="StoreWait"/>, but before the first check. It is short, because the lock of a dead client is not
    /// released by waiting.
    /// </summary>
    private static readonly TimeSpan FirstStoreWait = TimeSpan.FromMilliseconds(20);

    private readonly long _begin = context.Time.GetTimestamp();
    private readonly AcquiredLock[] _taken = new AcquiredLock[wanted.Count];

    /// <summary>
    /// True if a request that has waited for a key gets the lock even if the key was written meanwhile, together with
    /// the new value. Otherwise, every commit would wake all waiting transactions sequentially, only to let them start
    /// again. Stores support this for single keys only.
    /// </summary>
    private bool _isForced;

    /// <summary>The timestamp as of which the present attempt locks its keys.</summary>
    private ulong _forUpdateTs;

    /// <summary>The conflict that made the last attempt fail; null if none.</summary>
    private Exception? _conflict;

    /// <summary>True if a running transaction has locked one of the keys.</summary>
    private bool _isBlocked;

    /// <returns>The lock of each key, in the order of the keys.</returns>
    public async Task<AcquiredLock[]> RunAsync()
    {
        var items = BatchKey.Of(wanted.Select(one => one.Key));
        // Usually, no other transaction has written any of the keys since the snapshot.
        if (await TryAsync(items, readTs).ConfigureAwait(false))
            return _taken;
        var unchanged = items.Where(item => wanted[item.Index].MustBeUnchanged).ToList();
        var latest = items.Where(item => !wanted[item.Index].MustBeUnchanged).ToList();
        if (latest.Count == 0 || !await TryAsync(unchanged, readTs).ConfigureAwait(false))
            throw _conflict!;
        await LockLatestAsync([.. latest.OrderBy(item => item.RequestKey, ByteStringComparer.Instance)])
            .ConfigureAwait(false);
        return _taken;
    }

    /// <summary>
    /// Locks the latest versions. Several hot keys may never be free at the same time, so a batch that fails is halved,
    /// until each hot key waits in its own queue.
    /// </summary>
    /// <param name="items">In key order, so that two such calls don't deadlock.</param>
    private async Task LockLatestAsync(List<BatchKey> items)
    {
        do
        {
            var now = await context.TimestampAsync(call).ConfigureAwait(false);
            if (await TryAsync(items, now).ConfigureAwait(false))
                return;
        } while (items.Count == 1);

        var half = items.Count / 2;
        await LockLatestAsync(items[..half]).ConfigureAwait(false);
        await LockLatestAsync(items[half..]).ConfigureAwait(false);
    }

    /// <returns>False if a key was written after <paramref name="forUpdateTs"/>.</returns>
    private async Task<bool> TryAsync(IReadOnlyList<BatchKey> items, ulong forUpdateTs)
    {
        _forUpdateTs = forUpdateTs;
        _isForced = items is [var only] && !wanted[only.Index].MustBeUnchanged;
        _conflict = null;
        await context.Batches.RunAsync(call, items, LockAsync, hasLargeResponses: true).ConfigureAwait(false);
        return _conflict is null;
    }

    private async Task<IReadOnlyList<BatchKey>> LockAsync(Call part, CachedRegion region, IReadOnlyList<BatchKey> batch)
    {
        var asked = context.Time.GetTimestamp();
        var storeWait = _isBlocked ? StoreWait : FirstStoreWait;
        if (RemainingWait < storeWait)
            storeWait = RemainingWait;
        var response = await context
            .Router.TryAsync<PessimisticLockResponse>(
                part,
                region,
                () => Request(batch, storeWait),
                isDivisible: batch.Count > 1
            )
            .ConfigureAwait(false);
        if (response is null)
            return batch;
        if (response.Errors.Count == 0)
        {
            RecordLocks(response, batch);
            return [];
        }

        if (response.Errors.FirstOrDefault(e => e.Conflict is { Reason: Reason.PessimisticRetry }) is { } conflict)
        {
            if (conflict.Conflict.ConflictCommitTs <= _forUpdateTs)
            {
                // The key was released, and this transaction has seen its latest version: retry.
                context.Locks.NoteLock(
                    part,
                    new LockInfo { Key = conflict.Conflict.Key, LockVersion = conflict.Conflict.ConflictTs }
                );
                return batch;
            }

            _conflict = KeyErrorConverter.ToException(conflict, part, context.Keys);
            return [];
        }

        var met = KeyErrorConverter.LocksIn(response.Errors, part, context.Keys);
        if (await context.Locks.ClearAsync(part, met).ConfigureAwait(false) is not { } inTheWay)
            return batch;
        _isBlocked = true;
        if (RemainingWait == TimeSpan.Zero)
            throw new LockTimeoutException(
                $"{KeyErrorConverter.Describe(inTheWay, context.Keys)}, "
                    + $"which did not release it within {wait!.Value.TotalSeconds:0.###} s: try again, or wait longer"
            );
        if (inTheWay.LockType == Op.PessimisticLock)
            onWait(inTheWay.Key);
        // A request that has waited at the store is retried immediately, to keep its place in the queue. If the store
        // answered quickly, back off first, to avoid flooding it.
        if (context.Time.GetElapsedTime(asked) < storeWait / 2)
            await part.PauseAsync(BackoffKind.Contention).ConfigureAwait(false);
        return batch;
    }

    private void RecordLocks(PessimisticLockResponse response, IReadOnlyList<BatchKey> batch)
    {
        if (_isForced)
        {
            var result = response.Results[0];
            _forUpdateTs = Math.Max(_forUpdateTs, result.LockedWithConflictTs);
            _taken[batch[0].Index] = new AcquiredLock(result.Existence ? result.Value : null, _forUpdateTs);
            return;
        }

        for (var i = 0; i < batch.Count; i++)
        {
            var value = loadsValues ? response.Values[i] : ByteString.Empty;
            _taken[batch[i].Index] = new AcquiredLock(response.NotFounds[i] ? null : value, _forUpdateTs);
        }
    }

    private TimeSpan RemainingWait
    {
        get
        {
            var left = wait - context.Time.GetElapsedTime(_begin) ?? TimeSpan.MaxValue;
            return left > TimeSpan.Zero ? left : TimeSpan.Zero;
        }
    }

    private PessimisticLockRequest Request(IReadOnlyList<BatchKey> batch, TimeSpan storeWait) =>
        new()
        {
            Mutations = { batch.Select(i => new Mutation { Op = Op.PessimisticLock, Key = i.RequestKey }) },
            PrimaryLock = primary,
            StartVersion = startTs,
            LockTtl = context.LockTtl(startTs, context.Options.LockTtl),
            ForUpdateTs = _forUpdateTs,
            WaitTimeout = storeWait == TimeSpan.Zero ? -1 : (long)Math.Max(1, storeWait.TotalMilliseconds),
            WaitTimeoutAfterNewOwner = (uint)Math.Min(StoreWait.TotalMilliseconds, RemainingWait.TotalMilliseconds),
            IsFirstLock = wanted is [var only] && only.Key == primary,
            ReturnValues = loadsValues,
            CheckExistence = !loadsValues,
            WakeUpMode = _isForced
                ? PessimisticLockWakeUpMode.WakeUpModeForceLock
                : PessimisticLockWakeUpMode.WakeUpModeNormal,
        };
}

using Medallion.Threading;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Client.Locks;

/// <summary>The handle of a reader that may become the writer. The upgrade gives it a new fencing token.</summary>
internal sealed class UpgradeableHandle(DistributedLockStore key, LeaseGrant grant)
    : TikvLockHandle(key, grant),
        IDistributedLockUpgradeableHandle
{
    public async ValueTask<bool> TryUpgradeToWriteLockAsync(TimeSpan timeout, CancellationToken cancellationToken)
    {
        if (!IsHeld)
            throw new LockLostException(Key.Name);
        if (Holder.Mode == LockMode.Exclusive)
            return true;
        if (await Key.UpgradeAsync(Holder.Id, timeout, cancellationToken).ConfigureAwait(false) is not { } upgraded)
            return false;
        Extend(upgraded);
        return IsHeld ? true : throw new LockLostException(Key.Name);
    }

    public async ValueTask UpgradeToWriteLockAsync(TimeSpan? timeout, CancellationToken cancellationToken)
    {
        if (
            !await TryUpgradeToWriteLockAsync(timeout ?? Timeout.InfiniteTimeSpan, cancellationToken)
                .ConfigureAwait(false)
        )
            throw Key.TimedOut(timeout);
    }

    public bool TryUpgradeToWriteLock(TimeSpan timeout, CancellationToken cancellationToken) =>
        SyncOverAsync.Wait(TryUpgradeToWriteLockAsync(timeout, cancellationToken));

    public void UpgradeToWriteLock(TimeSpan? timeout, CancellationToken cancellationToken) =>
        SyncOverAsync.Wait(UpgradeToWriteLockAsync(timeout, cancellationToken));
}

using Medallion.Threading;

namespace TiKvActors.Client.Locks;

/// <summary>Presents the three modes of one lock as DistributedLock's reader-writer lock. Thread-safe.</summary>
internal sealed class ReaderWriterLock(DistributedLockStore key) : IDistributedUpgradeableReaderWriterLock
{
    private readonly IDistributedLock _read = new TikvLock(key, LockMode.Shared, int.MaxValue);
    private readonly IDistributedLock _write = new TikvLock(key, LockMode.Exclusive, 1);
    private readonly IDistributedLock _upgradeable = new TikvLock(key, LockMode.Upgradeable, int.MaxValue);

    public string Name => key.Name;

    public IDistributedSynchronizationHandle? TryAcquireReadLock(
        TimeSpan timeout,
        CancellationToken cancellationToken
    ) => _read.TryAcquire(timeout, cancellationToken);

    public ValueTask<IDistributedSynchronizationHandle?> TryAcquireReadLockAsync(
        TimeSpan timeout,
        CancellationToken cancellationToken
    ) => _read.TryAcquireAsync(timeout, cancellationToken);

    public IDistributedSynchronizationHandle AcquireReadLock(TimeSpan? timeout, CancellationToken cancellationToken) =>
        _read.Acquire(timeout, cancellationToken);

    public ValueTask<IDistributedSynchronizationHandle> AcquireReadLockAsync(
        TimeSpan? timeout,
        CancellationToken cancellationToken
    ) => _read.AcquireAsync(timeout, cancellationToken);

    public IDistributedSynchronizationHandle? TryAcquireWriteLock(
        TimeSpan timeout,
        CancellationToken cancellationToken
    ) => _write.TryAcquire(timeout, cancellationToken);

    public ValueTask<IDistributedSynchronizationHandle?> TryAcquireWriteLockAsync(
        TimeSpan timeout,
        CancellationToken cancellationToken
    ) => _write.TryAcquireAsync(timeout, cancellationToken);

    public IDistributedSynchronizationHandle AcquireWriteLock(TimeSpan? timeout, CancellationToken cancellationToken) =>
        _write.Acquire(timeout, cancellationToken);

    public ValueTask<IDistributedSynchronizationHandle> AcquireWriteLockAsync(
        TimeSpan? timeout,
        CancellationToken cancellationToken
    ) => _write.AcquireAsync(timeout, cancellationToken);

    public IDistributedLockUpgradeableHandle? TryAcquireUpgradeableReadLock(
        TimeSpan timeout,
        CancellationToken cancellationToken
    ) => (UpgradeableHandle?)_upgradeable.TryAcquire(timeout, cancellationToken);

    public async ValueTask<IDistributedLockUpgradeableHandle?> TryAcquireUpgradeableReadLockAsync(
        TimeSpan timeout,
        CancellationToken cancellationToken
    ) => (UpgradeableHandle?)await _upgradeable.TryAcquireAsync(timeout, cancellationToken).ConfigureAwait(false);

    public IDistributedLockUpgradeableHandle AcquireUpgradeableReadLock(
        TimeSpan? timeout,
        CancellationToken cancellationToken
    ) => (UpgradeableHandle)_upgradeable.Acquire(timeout, cancellationToken);

    public async ValueTask<IDistributedLockUpgradeableHandle> AcquireUpgradeableReadLockAsync(
        TimeSpan? timeout,
        CancellationToken cancellationToken
    ) => (UpgradeableHandle)await _upgradeable.AcquireAsync(timeout, cancellationToken).ConfigureAwait(false);
}

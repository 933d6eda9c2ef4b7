using Medallion.Threading;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Client.Locks;

/// <summary>
/// A named mutex or semaphore. It is not reentrant, and waiters are not served in order. Thread-safe.
/// </summary>
public sealed class TikvLock : IDistributedLock, IDistributedSemaphore
{
    private readonly DistributedLockStore _key;
    private readonly LockMode _mode;

    internal TikvLock(DistributedLockStore key, LockMode mode, int maxCount)
    {
        _key = key;
        _mode = mode;
        MaxCount = maxCount;
    }

    /// <summary>The name of the lock.</summary>
    public string Name => _key.Name;

    /// <summary>The maximum number of holders; 1 for a mutex.</summary>
    public int MaxCount { get; }

    /// <summary>
    /// Acquires the lock, unless others hold it until the timeout. Also waits while the cluster is unavailable.
    /// </summary>
    /// <param name="timeout">
    /// How long to start new attempts. The default is one attempt. Each may take the client's call timeout.
    /// </param>
    /// <returns>The handle, whose disposal releases the lock; null if others hold the lock.</returns>
    /// <exception cref="TikvException">The last attempt failed.</exception>
    public async ValueTask<TikvLockHandle?> TryAcquireAsync(
        TimeSpan timeout = default,
        CancellationToken cancellationToken = default
    )
    {
        if (await _key.AcquireAsync(_mode, MaxCount, timeout, cancellationToken).ConfigureAwait(false) is not { } grant)
            return null;
        return _mode == LockMode.Upgradeable ? new UpgradeableHandle(_key, grant) : new TikvLockHandle(_key, grant);
    }

    /// <summary>Acquires the lock. Waits while others hold it, or while the cluster is unavailable.</summary>
    /// <param name="timeout">How long to start new attempts. Null: no limit.</param>
    /// <returns>The handle, whose disposal releases the lock.</returns>
    /// <exception cref="TimeoutException">Others have held the lock until the timeout.</exception>
    /// <exception cref="TikvException">The last attempt failed.</exception>
    public async ValueTask<TikvLockHandle> AcquireAsync(
        TimeSpan? timeout = null,
        CancellationToken cancellationToken = default
    ) =>
        await TryAcquireAsync(timeout ?? Timeout.InfiniteTimeSpan, cancellationToken).ConfigureAwait(false)
        ?? throw _key.TimedOut(timeout);

    /// <inheritdoc cref="TryAcquireAsync"/>
    public TikvLockHandle? TryAcquire(TimeSpan timeout = default, CancellationToken cancellationToken = default) =>
        SyncOverAsync.Wait(TryAcquireAsync(timeout, cancellationToken));

    /// <inheritdoc cref="AcquireAsync"/>
    public TikvLockHandle Acquire(TimeSpan? timeout = null, CancellationToken cancellationToken = default) =>
        SyncOverAsync.Wait(AcquireAsync(timeout, cancellationToken));

    IDistributedSynchronizationHandle? IDistributedLock.TryAcquire(
        TimeSpan timeout,
        CancellationToken cancellationToken
    ) => TryAcquire(timeout, cancellationToken);

    async ValueTask<IDistributedSynchronizationHandle?> IDistributedLock.TryAcquireAsync(
        TimeSpan timeout,
        CancellationToken cancellationToken
    ) => await TryAcquireAsync(timeout, cancellationToken).ConfigureAwait(false);

    IDistributedSynchronizationHandle IDistributedLock.Acquire(
        TimeSpan? timeout,
        CancellationToken cancellationToken
    ) => Acquire(timeout, cancellationToken);

    async ValueTask<IDistributedSynchronizationHandle> IDistributedLock.AcquireAsync(
        TimeSpan? timeout,
        CancellationToken cancellationToken
    ) => await AcquireAsync(timeout, cancellationToken).ConfigureAwait(false);

    IDistributedSynchronizationHandle? IDistributedSemaphore.TryAcquire(
        TimeSpan timeout,
        CancellationToken cancellationToken
    ) => TryAcquire(timeout, cancellationToken);

    async ValueTask<IDistributedSynchronizationHandle?> IDistributedSemaphore.TryAcquireAsync(
        TimeSpan timeout,
        CancellationToken cancellationToken
    ) => await TryAcquireAsync(timeout, cancellationToken).ConfigureAwait(false);

    IDistributedSynchronizationHandle IDistributedSemaphore.Acquire(
        TimeSpan? timeout,
        CancellationToken cancellationToken
    ) => Acquire(timeout, cancellationToken);

    async ValueTask<IDistributedSynchronizationHandle> IDistributedSemaphore.AcquireAsync(
        TimeSpan? timeout,
        CancellationToken cancellationToken
    ) => await AcquireAsync(timeout, cancellationToken).ConfigureAwait(false);
}

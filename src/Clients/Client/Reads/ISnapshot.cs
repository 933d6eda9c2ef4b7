namespace TiKvActors.Client;

/// <summary>
/// A read-only view of the transactional keys at one timestamp: it contains everything that was committed up to then,
/// and nothing else. If a read finds a lock, it waits as long as the lock's transaction may still commit at or before
/// the snapshot's timestamp. Thread-safe.
/// <para>
/// GC keeps the versions that a snapshot needs as long as it is read periodically
/// (<see cref="TikvClientOptions.MaxSnapshotIdleTime"/>). Dispose of the snapshot to release them earlier.
/// </para>
/// <para>
/// A read throws a <see cref="SnapshotTooOldException"/> if GC may have removed versions that it needs, and a
/// <see cref="LockTimeoutException"/> if the transaction for which it waits does not finish in time.
/// </para>
/// </summary>
public interface ISnapshot : ITransactionalReader, IDisposable
{
    /// <summary>
    /// The timestamp to which the snapshot belongs, from PD. 2^64-1 for reads that return the latest committed values.
    /// </summary>
    ulong Timestamp { get; }
}

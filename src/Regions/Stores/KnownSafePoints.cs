namespace TiKvActors.Regions.Stores;

/// <summary>
/// The safe points as PD has last reported them to this store. They never decrease. Reads are thread-safe.
/// </summary>
internal sealed class KnownSafePoints
{
    private ulong _txn;
    private ulong _gc;

    /// <summary>The transaction safe point. No transaction starts or reads below it any more.</summary>
    public ulong Txn => Volatile.Read(ref _txn);

    /// <summary>
    /// The GC safe point. No older lock is left, and versions that no read at or above it needs may be removed.
    /// </summary>
    public ulong Gc => Volatile.Read(ref _gc);

    /// <summary>Updates the safe points. Must not be called by two threads concurrently.</summary>
    public void Learn(ulong txn, ulong gc)
    {
        Volatile.Write(ref _txn, Math.Max(_txn, txn));
        Volatile.Write(ref _gc, Math.Max(_gc, gc));
    }
}

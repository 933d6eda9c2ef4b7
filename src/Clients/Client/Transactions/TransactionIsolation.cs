namespace TiKvActors.Client;

/// <summary>How a transaction is protected from others that run concurrently.</summary>
public enum TransactionIsolation
{
    /// <summary>
    /// The commit fails if another transaction has written a key that this one writes or locks. What this one has only
    /// read may have changed by then, so two transactions can each break a rule that both have checked (write skew).
    /// </summary>
    Snapshot,

    /// <summary>
    /// The commit also fails if another transaction has put or deleted a key that this one has read, found absent, or
    /// passed in a scan. So the transaction has the same effect as if it had run alone. This is the default. TiKV
    /// cannot validate reads, so a transaction that writes there must also write or lock each key that it reads.
    /// </summary>
    Serializable,
}

namespace TiKvActors.Client;

/// <summary>The options of a transaction.</summary>
public sealed record TransactionOptions
{
    /// <summary>
    /// The options of the library's own transactions, which write or lock each key on which they depend. Their scans
    /// pass keys that other writers change all the time, so validation would only make them starve.
    /// </summary>
    internal static TransactionOptions Internal { get; } =
        new() { Isolation = TransactionIsolation.Snapshot, IgnoresAmbientTransaction = true };

    /// <summary>
    /// True (pessimistic): each write locks its key immediately and waits for the locks of other transactions.
    /// Conflicts then show at the write and not at the commit. This is better if many transactions write the same keys.
    /// False (optimistic): the client sends no writes before the commit. Only a retry may lock contended keys earlier.
    /// </summary>
    public bool Pessimistic { get; init; }

    /// <summary>The isolation level. Null: the client's (<see cref="TikvClientOptions.Isolation"/>).</summary>
    public TransactionIsolation? Isolation { get; init; }

    /// <summary>
    /// The timestamp of the snapshot, from PD. Null: now. A transaction with a given timestamp can neither write nor
    /// lock. Stores identify transactions by this timestamp, so they would mistake two writers that share it for one.
    /// </summary>
    public ulong? StartTimestamp { get; init; }

    /// <summary>True if the transaction is no part of the application's work in a <c>TransactionScope</c>.</summary>
    internal bool IgnoresAmbientTransaction { get; init; }

    /// <summary>True if an optimistic commit that meets a pessimistic lock reports a conflict at once.</summary>
    internal bool YieldsToLocks { get; init; }

    /// <summary>
    /// True if the writes were decided before the transaction began. Its first timestamp is then above every commit on
    /// which they may depend, so its own commit needs no second one.
    /// </summary>
    internal bool IsPrepared { get; init; }

    /// <summary>True if a full disk accepts the transaction's puts, as it accepts deletions.</summary>
    internal bool MayUseDiskReserve { get; init; }
}

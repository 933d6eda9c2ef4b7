namespace TiKvActors.Client.Transactions;

/// <summary>
/// What the parts of one <see cref="Transaction"/> share. They use the buffer and the read set only under the lock of
/// the lifetime.
/// </summary>
internal sealed record TransactionState(
    TxnContext Context,
    TransactionLifetime Lifetime,
    TransactionSnapshot Snapshot,
    WriteBuffer Writes,
    bool IsPessimistic,
    bool IsSerializable
);

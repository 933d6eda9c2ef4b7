namespace TiKvActors.Client.Transactions;

/// <summary>The state that a layer above transactions keeps in one of them, and its part in the commit.</summary>
internal interface ITransactionLayer
{
    /// <summary>The layer's writes are correct for commit timestamps below this one.</summary>
    ulong LeaseEnd { get; }

    /// <summary>Moves <see cref="LeaseEnd"/> above a timestamp, unless it is there already.</summary>
    /// <exception cref="TxnRetryableException">The layer's writes are outdated.</exception>
    Task ExtendLeaseAsync(ulong commitTs, CancellationToken cancellation);

    /// <summary>Returns the error in the layer's terms if the key is one of its own; otherwise unchanged.</summary>
    KeyExistsException Explain(KeyExistsException error);

    /// <summary>Maps each key that was written only because another key has changed to that other key.</summary>
    Dictionary<TikvBytes, TikvBytes> FindOrigins();

    /// <summary>Called when the transaction has committed these writes.</summary>
    void NoteCommit(WriteBuffer writes);

    /// <summary>Called when a conflict ends the transaction.</summary>
    void NoteConflict(WriteConflictException conflict);
}

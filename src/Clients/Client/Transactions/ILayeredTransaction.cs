using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Transactions;

/// <summary>A reader that belongs to a <see cref="TikvClient"/>, and not a fake or a wrapper.</summary>
internal interface IClientReader : ITransactionalReader, IBoundedReader
{
    ReaderHandle ITransactionalReader.Handle => new(this);

    new ITikvSerializer Serializer { get; }

    TxnContext Context { get; }

    /// <summary>The transaction to which the reads belong; null if none.</summary>
    ILayeredTransaction? Transaction => null;

    /// <summary>This reader, if it is a snapshot; otherwise null.</summary>
    ISnapshot? AsSnapshot => null;

    /// <summary>
    /// Reads a key, and asks the store for the key that its row names. A transaction may have written that one, so it
    /// doesn't return the value, but keeps it for its next read of the key.
    /// </summary>
    Task<MappedValue> GetMappedAsync(TikvBytes key, KeyMapping? mapping, CancellationToken cancellation);

    /// <summary>Like <see cref="GetMappedAsync"/>, for a scan.</summary>
    IAsyncEnumerable<MappedPair> ScanMappedAsync(
        KeyRange range,
        ScanOptions? options,
        KeyMapping? mapping,
        CancellationToken cancellation
    ) => ScanAsync(range.Start, range.End, options, cancellation).Select(pair => new MappedPair(pair));
}

/// <summary>What a layer above transactions needs of one, beyond its public calls.</summary>
internal interface ILayeredTransaction : ITransaction, IClientReader
{
    bool IsPessimistic { get; }

    /// <summary>Gets the request key of each get, under the transaction's lock; null if nothing does.</summary>
    Action<ByteString>? OnGet { set; }

    /// <summary>Returns the transaction's layer. From now on, a repeated read needs no request.</summary>
    T GetLayer<T>(Func<ILayeredTransaction, T> create)
        where T : ITransactionLayer;

    /// <summary>Counts a call of the layer as running, so that no commit or savepoint can divide it.</summary>
    TransactionLifetime.RunningCall StartCall();

    /// <summary>Returns the snapshot, which no longer moves. Reads from it are not validated.</summary>
    Task<ISnapshot> FixSnapshotAsync(CancellationToken cancellationToken);

    /// <summary>
    /// Reads keys at once, up to a size limit and without validation. From now on, a repeated read needs no request.
    /// </summary>
    Task PrefetchAsync(IEnumerable<ByteString> requestKeys, CancellationToken cancellationToken);

    /// <summary>Gives the commit a deadline, as <see cref="ITransaction.CommitBeforeAsync"/> does.</summary>
    void LimitCommit(ulong deadline);

    /// <inheritdoc cref="WriteBuffer.CheckLimits"/>
    void CheckLimits(int keys, long bytes);

    /// <summary>Writes distinct keys: all of them, or none. This call or the commit checks their conditions.</summary>
    Task WriteAllAsync(IEnumerable<KeyWrite> writes, CancellationToken cancellationToken);

    /// <summary>Makes the commit validate a range that the transaction has read, at any isolation level.</summary>
    void RequireUnchanged(KeyRange range);

    /// <summary>Rolls the transaction back because of an error, and returns that error.</summary>
    Exception Fail(Exception failure);
}

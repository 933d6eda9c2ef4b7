namespace TiKvActors.Client.Transactions;

/// <inheritdoc cref="ITransaction.WithoutValidation"/>
internal sealed class UnvalidatedReader(Transaction transaction, TxnContext context)
    : ITransactionalReader,
        IClientReader
{
    public TxnContext Context => context;

    public ILayeredTransaction Transaction => transaction;

    public ITikvSerializer Serializer => transaction.Serializer;

    public Task<byte[]?> GetAsync(TikvBytes key, CancellationToken cancellationToken) =>
        transaction.GetAsync(key, isValidated: false, cancellationToken);

    public Task<IReadOnlyList<byte[]?>> BatchGetAsync(
        IReadOnlyList<TikvBytes> keys,
        CancellationToken cancellationToken
    ) => transaction.BatchGetAsync(keys, maxBytes: null, isValidated: false, cancellationToken);

    Task<IReadOnlyList<byte[]?>> IBoundedReader.BatchGetFirstAsync(
        IReadOnlyList<TikvBytes> keys,
        CancellationToken cancellationToken
    ) => transaction.BatchGetAsync(keys, BatchGet.FirstBytes, isValidated: false, cancellationToken);

    public IAsyncEnumerable<Pair> ScanAsync(
        TikvBytes start,
        TikvBytes end,
        ScanOptions? options,
        CancellationToken cancellationToken
    ) => transaction.ScanAsync(new KeyRange(start, end), options, isValidated: false, cancellationToken);

    public Task<long> CountAsync(KeyRange range, int? limit, CancellationToken cancellationToken) =>
        transaction.CountAsync(range, limit, isValidated: false, cancellationToken);
}

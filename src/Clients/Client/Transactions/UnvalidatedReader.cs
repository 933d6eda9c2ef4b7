using TiKvActors.Protocol.Kvrpcpb;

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
        GetMappedAsync(key, mapping: null, cancellationToken);

    public Task<byte[]?> GetMappedAsync(TikvBytes key, KeyMapping? mapping, CancellationToken cancellation) =>
        transaction.GetAsync(key, mapping, isValidated: false, cancellation);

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
    ) => ScanMappedAsync(new KeyRange(start, end), options, mapping: null, cancellationToken);

    public IAsyncEnumerable<Pair> ScanMappedAsync(
        KeyRange range,
        ScanOptions? options,
        KeyMapping? mapping,
        CancellationToken cancellation
    ) => transaction.ScanAsync(range, options, mapping, isValidated: false, cancellation);

    public Task<long> CountAsync(KeyRange range, int? limit, CancellationToken cancellationToken) =>
        transaction.CountAsync(range, limit, isValidated: false, cancellationToken);
}

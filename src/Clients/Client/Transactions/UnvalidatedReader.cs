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

    public async Task<byte[]?> GetAsync(TikvBytes key, CancellationToken cancellationToken) =>
        (await GetMappedAsync(key, mapping: null, cancellationToken).ConfigureAwait(false)).Value?.ToByteArray();

    public Task<MappedValue> GetMappedAsync(TikvBytes key, KeyMapping? mapping, CancellationToken cancellation) =>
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
    ) => transaction.ScanAsync(new KeyRange(start, end), options, mapping: null, isValidated: false, cancellationToken);

    public IAsyncEnumerable<MappedPair> ScanMappedAsync(
        KeyRange range,
        ScanOptions? options,
        KeyMapping? mapping,
        CancellationToken cancellation
    ) =>
        transaction
            .ScanAsync(range, options, mapping, isValidated: false, cancellation)
            .Select(pair => new MappedPair(pair));

    public Task<long> CountAsync(KeyRange range, int? limit, CancellationToken cancellationToken) =>
        transaction.CountAsync(range, limit, isValidated: false, cancellationToken);
}

using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using TiKvActors.Client.Transactions;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tables;

/// <summary>
/// The keys as one read of a table sees them. A query reads entries and then records, and both steps must see the same
/// state: one snapshot, and only those writes of its transaction that were called before it.
/// </summary>
internal sealed class TableReader(IClientReader source, TableSchema table) : IBoundedReader, IDisposable
{
    private IClientReader _source = source;
    private ISnapshot? _ownSnapshot;
    private TableTransaction? _transaction;

    /// <summary>Lets stores send the records with their entries; null if they are not wanted.</summary>
    private KeyMapping? _mapping;

    /// <summary>Holds back later writes until the first read has its place among the transaction's calls.</summary>
    private IDisposable? _head;

    /// <summary>The original values of the records that later writes have changed; null if none.</summary>
    private volatile ConcurrentDictionary<TikvBytes, byte[]>? _originals;

    public ITikvSerializer Serializer => _source.Serializer;

    /// <summary>The index that is queried, as it is stored; null for a read of records.</summary>
    public IndexSchema? Index { get; private set; }

    /// <summary>Null unless the table's records expire.</summary>
    public Expiry? Expiry { get; private set; }

    /// <summary>Null in a transaction, and for a read of the latest records.</summary>
    public ISnapshot? Snapshot => _source.AsSnapshot;

    /// <summary>Returns a record, unless it has expired.</summary>
    public Row? Visible(Row? row) => Expiry?.Covers(row) == true ? null : row;

    /// <param name="index">The index that must be ready; null for a read of records.</param>
    public static async ValueTask<TableReader> OpenAsync(
        ITransactionalReader source,
        TableSchema table,
        IndexSchema? index,
        CancellationToken cancellation
    )
    {
        var reader = new TableReader(ReaderHandle.Open(source), table);
        try
        {
            await reader.PrepareAsync(index, cancellation).ConfigureAwait(false);
            return reader;
        }
        catch
        {
            reader.Dispose();
            throw;
        }
    }

    public Task<MappedValue> GetAsync(TikvBytes key, CancellationToken cancellationToken) =>
        LeaveQueue(_source.GetMappedAsync(key, _mapping, cancellationToken));

    public Task<long> CountAsync(KeyRange range, int? limit, CancellationToken cancellationToken) =>
        LeaveQueue(_source.CountAsync(range, limit, cancellationToken));

    public Task<IReadOnlyList<byte[]?>> BatchGetAsync(
        IReadOnlyList<TikvBytes> keys,
        CancellationToken cancellationToken
    ) => WithOriginalsAsync(keys, _source.BatchGetAsync(keys, cancellationToken));

    public Task<IReadOnlyList<byte[]?>> BatchGetFirstAsync(
        IReadOnlyList<TikvBytes> keys,
        CancellationToken cancellationToken
    ) => WithOriginalsAsync(keys, _source.BatchGetFirstAsync(keys, cancellationToken));

    public async IAsyncEnumerable<MappedPair> ScanAsync(
        KeyRange range,
        ScanOptions? options,
        [EnumeratorCancellation] CancellationToken cancellationToken
    )
    {
        if (options is { KeysOnly: true })
            throw new InvalidRequestException("a table or an index returns records: don't set KeysOnly");
        await EnsureSnapshotAsync(cancellationToken).ConfigureAwait(false);
        var scan = _source.ScanMappedAsync(range, options, _mapping, cancellationToken).ConfigureAwait(false);
        await using var pairs = scan.GetAsyncEnumerator();
        while (await LeaveQueue(pairs.MoveNextAsync()))
            yield return pairs.Current;
    }

    /// <summary>Returns the rows of as many of the first records or entries as a batch should hold.</summary>
    /// <inheritdoc cref="IndexSchema.LoadMatchingAsync" path="/returns|/exception"/>
    public async ValueTask<List<Row?>> LoadFirstAsync(List<MappedPair> found, CancellationToken cancellation)
    {
        if (Index is not { } index)
            return found.ConvertAll(record => table.ReadIfRecord(record.Pair, Serializer));
        // A record that the transaction has locked may be newer than the copies in its snapshot.
        if (_transaction is not { Transaction.IsPessimistic: true })
        {
            var attached = found
                .Select(entry => index.ReadAttached(entry, Serializer))
                .TakeWhile(row => row is not null)
                .ToList();
            if (attached.Count > 0)
                return attached;
        }

        return await index
            .LoadMatchingAsync(
                this,
                found.ConvertAll(entry => entry.Pair),
                () => FixSnapshotAsync(cancellation),
                cancellation
            )
            .ConfigureAwait(false);
    }

    public void ShowExpired() => Expiry = null;

    public void SkipRecords() => _mapping = null;

    public void Dispose()
    {
        _head?.Dispose();
        _ownSnapshot?.Dispose();
        _transaction?.Replacing -= KeepOriginal;
    }

    private async ValueTask PrepareAsync(IndexSchema? index, CancellationToken cancellation)
    {
        var catalog = TableCatalog.Of(_source);
        var transaction = _source.Transaction;
        using var running = transaction?.StartCall();
        if (transaction is not null)
        {
            _transaction = TableTransaction.Of(transaction);
            _head = await _transaction.EnterAsync(cancellation).ConfigureAwait(false);
        }

        var lease = await catalog.CheckReaderAsync(table, Snapshot, cancellation).ConfigureAwait(false);
        var hasExpiry = table.HasExpiry || lease is { Definition.HasExpiry: true };
        if (index is not null || hasExpiry)
            await EnsureSnapshotAsync(cancellation).ConfigureAwait(false);
        if (index is not null && _transaction is not null)
        {
            _transaction.Replacing += KeepOriginal;
            Index = await _transaction.CheckReadyAsync(index, cancellation).ConfigureAwait(false);
        }
        else if (index is not null)
        {
            var found = await catalog.MapForQueryAsync(index, Snapshot!, cancellation).ConfigureAwait(false);
            Index = found?.Map.RequireReady(index) ?? index;
        }

        _mapping = Index?.MappingIn(_source.Context);
        if (hasExpiry)
        {
            var snapshot = await FixSnapshotAsync(cancellation).ConfigureAwait(false);
            Expiry = await catalog.FindExpiryAsync(table, snapshot, cancellation).ConfigureAwait(false);
        }
    }

    private async ValueTask EnsureSnapshotAsync(CancellationToken cancellation)
    {
        if (_transaction is not null || Snapshot is not null)
            return;
        _ownSnapshot = await TableCatalog.Of(_source).Client.SnapshotAsync(cancellation).ConfigureAwait(false);
        _source = ReaderHandle.Open(_ownSnapshot);
    }

    private Task<ISnapshot> FixSnapshotAsync(CancellationToken cancellation) =>
        _transaction?.Transaction.FixSnapshotAsync(cancellation) ?? Task.FromResult(Snapshot!);

    private async Task<IReadOnlyList<byte[]?>> WithOriginalsAsync(
        IReadOnlyList<TikvBytes> keys,
        Task<IReadOnlyList<byte[]?>> reading
    )
    {
        var values = await LeaveQueue(reading).ConfigureAwait(false);
        return _originals is null
            ? values
            : [.. keys.Zip(values, (key, now) => _originals.GetValueOrDefault(key) ?? now)];
    }

    private void KeepOriginal(TikvBytes key, byte[] value)
    {
        _originals ??= [];
        _originals.TryAdd(key, value);
    }

    private TCall LeaveQueue<TCall>(TCall started)
    {
        _head?.Dispose();
        return started;
    }
}

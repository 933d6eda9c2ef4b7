using System.Runtime.CompilerServices;
using TiKvActors.Client.Tables;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client;

/// <summary>What the deletion of a parent does if it has children.</summary>
public enum OnDelete
{
    /// <summary>It throws a <see cref="ReferenceViolationException"/>.</summary>
    Refuse,

    /// <summary>It deletes them too, within the transaction's size limits.</summary>
    Cascade,
}

/// <summary>
/// Stores records of one type in transactional keys, and keeps their indexes and references right. The object is only a
/// declaration, and works with any client. Declare all indexes and references first; then it is thread-safe.
/// <para>
/// The functions must depend only on stored members of the record. A write that throws leaves no part of its change.
/// A reader is a transaction, a snapshot, or <see cref="ITikvClient.Transactions"/>, and reads fail as its own do.
/// </para>
/// </summary>
public sealed class TikvTable<T>
    where T : class
{
    private readonly TableSchema _schema;
    private readonly Func<T, TupleKey> _keyOf;

    /// <summary>Declares a table. Its first write creates it.</summary>
    /// <param name="name">Identifies the table in its keyspace. It cannot contain a dot.</param>
    /// <param name="key">Returns the primary key, without nulls and without the partition. Never change it.</param>
    /// <param name="partition">
    /// Returns the partition, such as a tenant, whose records and entries are stored together. Each key and each query
    /// that you pass then begins with the partition, and values are unique within it. Null: no partitions.
    /// </param>
    public TikvTable(string name, Func<T, TupleKey> key, Func<T, TuplePart>? partition = null)
    {
        ArgumentNullException.ThrowIfNull(key);
        _schema = new(name, partition is not null, (reader, pair) =>
            TikvExtensions.ToObject<T>(reader, pair.Key, pair.Value)
        );
        _keyOf = partition is null ? key : record => new TupleKey(partition(record)).Concat(key(record));
    }

    /// <summary>The table's name.</summary>
    public string Name => _schema.Name;

    private TableKeys Keys => _schema.Keys;

    /// <summary>Returns a record's primary key. It begins with the partition, if there is one.</summary>
    public TupleKey KeyOf(T record) => _keyOf(record ?? throw new ArgumentNullException(nameof(record)));

    /// <summary>Declares an index. If the table exists, it needs <see cref="TikvIndex{T}.BuildAsync"/>.</summary>
    /// <exception cref="InvalidOperationException">The table is in use already.</exception>
    public TikvIndex<T> Index(string name, Func<T, TupleKey> value) => Index(name, One(value));

    /// <summary>Declares an index with any number of values for a record.</summary>
    /// <inheritdoc cref="Index(string, Func{T, TupleKey})" path="/exception"/>
    public TikvIndex<T> Index(string name, Func<T, IEnumerable<TupleKey>> values) =>
        new(new IndexSchema(_schema, name, Untyped(values)));

    /// <summary>Declares an index in which no two records have the same value, unless it contains a null.</summary>
    /// <inheritdoc cref="Index(string, Func{T, TupleKey})" path="/exception"/>
    public TikvUniqueIndex<T> UniqueIndex(string name, Func<T, TupleKey> value) => UniqueIndex(name, One(value));

    /// <summary>Declares a unique index with any number of values for a record.</summary>
    /// <inheritdoc cref="Index(string, Func{T, TupleKey})" path="/exception"/>
    public TikvUniqueIndex<T> UniqueIndex(string name, Func<T, IEnumerable<TupleKey>> values) =>
        new(new IndexSchema(_schema, name, Untyped(values)) { IsUnique = true });

    /// <summary>Declares that a record needs its parent, at any isolation level. TiKV doesn't support this.</summary>
    /// <param name="parentKey">Returns the parent's key, with its partition. A key with a null names no parent.</param>
    /// <returns>The index of the children by their parents' keys.</returns>
    /// <exception cref="InvalidOperationException">One of the tables is in use already.</exception>
    public TikvIndex<T> Reference<TParent>(
        string name,
        TikvTable<TParent> parent,
        Func<T, TupleKey> parentKey,
        OnDelete onDelete = OnDelete.Refuse
    )
        where TParent : class
    {
        ArgumentNullException.ThrowIfNull(parent);
        var cascades = onDelete == OnDelete.Cascade;
        return new(
            new IndexSchema(_schema, name, Untyped(One(parentKey))) { Parent = parent._schema, Cascades = cascades }
        );
    }

    /// <summary>Reads a record. Returns null if it is absent.</summary>
    public async Task<T?> GetAsync(IKeyReader reader, TupleKey key, CancellationToken cancellationToken = default)
    {
        using var view = await OpenAsync(reader, cancellationToken).ConfigureAwait(false);
        return await view.GetObjectAsync<T>(Keys.RecordKeyOf(key), cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Reads records, in the order of the keys. Returns null for those that are absent.</summary>
    public async Task<IReadOnlyList<T?>> BatchGetAsync(
        IKeyReader reader,
        IEnumerable<TupleKey> keys,
        CancellationToken cancellationToken = default
    )
    {
        var storedKeys = keys.Select(Keys.RecordKeyOf).ToList();
        using var view = await OpenAsync(reader, cancellationToken).ConfigureAwait(false);
        return await view.BatchGetObjectsAsync<T>(storedKeys, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Reads and locks a record, like SELECT ... FOR UPDATE in SQL.</summary>
    /// <inheritdoc cref="ITransaction.LockAsync(TikvBytes, TimeSpan?, CancellationToken)"/>
    public async Task<T?> LockAsync(
        ITransaction transaction,
        TupleKey key,
        TimeSpan? wait = null,
        CancellationToken cancellationToken = default
    )
    {
        using var turn = await OpenAsync(transaction, cancellationToken).ConfigureAwait(false);
        return await transaction
            .LockObjectAsync<T>(Keys.RecordKeyOf(key), wait, cancellationToken)
            .ConfigureAwait(false);
    }

    /// <summary>Returns records in the order of their keys.</summary>
    /// <param name="range">Null: all records, of all partitions.</param>
    public async IAsyncEnumerable<T> ScanAsync(
        IKeyReader reader,
        TupleRange? range = null,
        ScanOptions? options = null,
        [EnumeratorCancellation] CancellationToken cancellationToken = default
    )
    {
        var keys = Keys.RangeAround(TableKeys.Records, range);
        options?.Check(keys.Start.Span, keys.End.Span);
        using var view = await OpenAsync(reader, cancellationToken).ConfigureAwait(false);
        var pairs = Keys.SpansPartitions(range)
            ? view.ScanAsync(keys, (options ?? new()) with { Limit = null }, cancellationToken)
                .Where(pair => Keys.PartsOf(TableKeys.Records, pair.Key) is not null)
            : view.ScanAsync(keys, options, cancellationToken);
        if (options?.Limit is { } limit)
            pairs = pairs.Take(limit);
        await foreach (var pair in pairs.ConfigureAwait(false))
            yield return (T)_schema.Deserialize(reader, pair);
    }

    /// <summary>Returns a page of records, in the order of their keys.</summary>
    /// <inheritdoc cref="TikvExtensions.ScanPageAsync"/>
    public async Task<Page<T>> PageAsync(
        IKeyReader reader,
        TupleRange? range = null,
        string? continuationToken = null,
        ScanOptions? options = null,
        CancellationToken cancellationToken = default
    )
    {
        using var view = await OpenAsync(reader, cancellationToken).ConfigureAwait(false);
        var keys = Keys.RangeOf(TableKeys.Records, range);
        var page = await view.ScanPageAsync(keys, continuationToken, options, cancellationToken).ConfigureAwait(false);
        return new Page<T>(
            page.Items.Select(pair => (T)_schema.Deserialize(view, pair)).ToList(),
            page.ContinuationToken
        );
    }

    /// <summary>Counts records in the stores. The time grows with their number.</summary>
    /// <inheritdoc cref="IKeyReader.CountAsync"/>
    public async Task<long> CountAsync(
        IKeyReader reader,
        TupleRange? range = null,
        int? limit = null,
        CancellationToken cancellationToken = default
    )
    {
        using var view = await OpenAsync(reader, cancellationToken).ConfigureAwait(false);
        return await view.CountAsync(Keys.RangeOf(TableKeys.Records, range), limit, cancellationToken)
            .ConfigureAwait(false);
    }

    /// <summary>Adds a record whose key must be absent.</summary>
    /// <exception cref="DuplicateValueException">Either this call or the commit throws this.</exception>
    /// <exception cref="ReferenceViolationException">A parent is absent.</exception>
    /// <exception cref="TableDefinitionException">The table has an index that this program doesn't declare.</exception>
    /// <exception cref="InvalidRequestException">The key has a null, or a key or the record is too long.</exception>
    public Task InsertAsync(ITransaction transaction, T record, CancellationToken cancellationToken = default) =>
        StoreAsync(transaction, record, Op.Insert, cancellationToken);

    /// <summary>Adds a record, or replaces the one with its key.</summary>
    /// <inheritdoc cref="InsertAsync" path="/exception"/>
    public Task PutAsync(ITransaction transaction, T record, CancellationToken cancellationToken = default) =>
        StoreAsync(transaction, record, Op.Put, cancellationToken);

    /// <summary>Deletes a record, and the children of cascading references. An absent record is not an error.</summary>
    /// <exception cref="ReferenceViolationException">Another reference has children.</exception>
    /// <exception cref="TxnTooLargeException">There are too many children: delete some of them first.</exception>
    /// <exception cref="TableDefinitionException">This program doesn't declare an index or a reference.</exception>
    public async Task DeleteAsync(
        ITransaction transaction,
        TupleKey key,
        CancellationToken cancellationToken = default
    ) =>
        await TableTransaction
            .Of(transaction)
            .WriteAsync(plan => plan.DeleteAsync(_schema, key), cancellationToken)
            .ConfigureAwait(false);

    /// <summary>
    /// Removes an index or a reference while the table is in use, so that programs need not declare it any more. This
    /// takes at least six seconds. After a failure, call it again.
    /// </summary>
    /// <param name="name">The index's name, or <c>child.name</c> for a reference from another table.</param>
    /// <returns>False if there was no such index.</returns>
    public Task<bool> DropIndexAsync(
        ITransactionClient transactions,
        string name,
        IProgress<IndexReport>? progress = null,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentNullException.ThrowIfNull(name);
        var names = name.Contains('.') ? name.Split('.', 2) : [Name, name];
        return new IndexJob(TableCatalog.Of(transactions), names[0], names[1], progress, cancellationToken).DropAsync();
    }

    /// <summary>Follows the changes of records. The options cannot ask for raw keys, or for keys only.</summary>
    /// <param name="range">Null: all records, of all partitions.</param>
    /// <inheritdoc cref="ITikvClient.WatchAsync" path="/exception"/>
    public async IAsyncEnumerable<TableUpdate<T>> WatchAsync(
        ITikvClient client,
        TupleRange? range = null,
        WatchOptions? options = null,
        [EnumeratorCancellation] CancellationToken cancellationToken = default
    )
    {
        if (options is { Raw: true } or { KeysOnly: true })
            throw new InvalidRequestException("the watch of a table returns records: don't set Raw or KeysOnly");
        var keys = Keys.RangeAround(TableKeys.Records, range);
        await foreach (var update in client.WatchAsync(keys, options, cancellationToken).ConfigureAwait(false))
        {
            var changes = update.Changes.Select(ToRecordChange).OfType<RecordChange<T>>().ToList();
            yield return new(update.Kind, changes, update.Cursor)
            {
                IsPartial = update.IsPartial,
                WaitingFor = update.WaitingFor,
            };
        }

        RecordChange<T>? ToRecordChange(KeyChange change)
        {
            if (change.Kind == ChangeKind.DeleteRange)
                throw HistoryLostException.After(change.CommitTimestamp, "a range of the table's keys was deleted");
            if (Keys.Parse(TableKeys.Records, change.Key) is not { } key)
                return null;
            var record = change.Kind == ChangeKind.Put ? Read(change.Value) : null;
            return new RecordChange<T>(key, record, Read(change.PreviousValue), change.CommitTimestamp);

            T? Read(TikvBytes? value) => TikvExtensions.ToObject<T>(client.Transactions, change.Key, value?.ToArray());
        }
    }

    private static Func<T, IEnumerable<TupleKey>> One(Func<T, TupleKey> value)
    {
        ArgumentNullException.ThrowIfNull(value);
        return record => [value(record)];
    }

    private static Func<object, IEnumerable<TupleKey>> Untyped(Func<T, IEnumerable<TupleKey>> values)
    {
        ArgumentNullException.ThrowIfNull(values);
        return record => values((T)record);
    }

    private ValueTask<TableReader> OpenAsync(IKeyReader reader, CancellationToken cancellation) =>
        TableReader.OpenAsync(reader, _schema, index: null, cancellation);

    private async Task StoreAsync(ITransaction transaction, T record, Op op, CancellationToken cancellation)
    {
        var tables = TableTransaction.Of(transaction);
        var given = new Row(KeyOf(record), record, transaction.Serializer.Serialize(record));
        if (given.Key == default || given.Key.Decode().Contains(null))
            throw new InvalidRequestException($"the key {given.Key} of table {Name} is empty or contains a null");
        // Later writes compute the entries to delete from the stored record, so it must have the same ones.
        var copy = (T)_schema.Deserialize(transaction, new Pair(Keys.RecordKeyOf(given.Key).ToArray(), given.Value));
        var row = new Row(KeyOf(copy), copy, given.Value);
        var unstable = _schema.Indexes.Find(index => !index.ValuesOf(row).ToHashSet().SetEquals(index.ValuesOf(given)));
        if (row.Key != given.Key || unstable is not null)
            throw new InvalidOperationException(
                $"the function of {unstable?.ToString() ?? $"table {Name}"} has another result for the stored copy of "
                    + $"record {given.Key}: it must depend only on members that are stored"
            );
        await tables.WriteAsync(plan => plan.StoreAsync(_schema, row, op), cancellation).ConfigureAwait(false);
    }
}

using System.Security.Cryptography;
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
/// Stores records of one type in transactional keys, and maintains their indexes and references. The object is only a
/// declaration, and works with any client. Declare its indexes, references and migrations first; then it is
/// thread-safe.
/// <para>
/// The functions must depend only on stored members of the record. A write that throws leaves no part of its change.
/// Any call throws a <see cref="TableDefinitionException"/> if the class would misread or lose what is stored, and an
/// <see cref="UnreadableValueException"/> for a record that doesn't match its key.
/// </para>
/// </summary>
/// <typeparam name="T">The class of the records.</typeparam>
/// <typeparam name="TKey">
/// A number, string, Guid, bool, enum, date, time or byte array, a <see cref="Descending{T}"/> of one, or a value tuple
/// of them. The values of indexes have the same types.
/// </typeparam>
public sealed class TikvTable<T, TKey>
    where T : class
    where TKey : notnull
{
    private readonly TableSchema<T, TKey> _schema;
    private readonly TableQuery<T> _query;

    /// <summary>Declares a table. Its first write creates it.</summary>
    /// <param name="name">Identifies the table in its keyspace. It cannot contain a dot.</param>
    /// <param name="key">Returns the primary key, without nulls. A record's key never changes.</param>
    /// <param name="isPartitioned">
    /// If true, the key's first element is a partition, such as a tenant. Its records and entries are stored together,
    /// and values are unique within it.
    /// </param>
    /// <exception cref="ArgumentException">A key cannot have this type.</exception>
    public TikvTable(string name, Func<T, TKey> key, bool isPartitioned = false)
        : this(new TableSchema<T, TKey>(name, key, isPartitioned)) { }

    internal TikvTable(TableSchema<T, TKey> schema)
    {
        _schema = schema;
        _query = new(schema, index: null, partition: default);
        if (schema.Keys.IsPartitioned && schema.KeyType.Elements.Length < 2)
            throw new ArgumentException(
                $"table {Name} is partitioned, so its key is a tuple that begins with the partition"
            );
    }

    /// <summary>The table's name.</summary>
    public string Name => _schema.Name;

    internal TableSchema Schema => _schema;

    /// <summary>Returns a record's primary key.</summary>
    public TKey KeyOf(T record) => _schema.KeyFunction(record ?? throw new ArgumentNullException(nameof(record)));

    /// <summary>Declares an index. If the table exists, it needs <see cref="TikvIndex{T}.BuildAsync"/>.</summary>
    /// <param name="name">Identifies the index in its table. It cannot contain a dot.</param>
    /// <param name="value">Returns the value by which a record is found.</param>
    /// <param name="isCovering">
    /// If true, each entry holds a copy of its record, so a query needn't fetch the records. Each change of a record
    /// then rewrites its copies.
    /// </param>
    /// <exception cref="InvalidOperationException">The table is in use already.</exception>
    /// <exception cref="ArgumentException">A value cannot have this type.</exception>
    public TikvIndex<T> Index<TValue>(string name, Func<T, TValue> value, bool isCovering = false) =>
        DeclareIndex<TValue>(name, One(value), isCovering);

    /// <summary>Declares an index with any number of values for a record.</summary>
    /// <inheritdoc cref="Index" path="/*[not(self::summary)]"/>
    public TikvIndex<T> MultiIndex<TValue>(
        string name,
        Func<T, IEnumerable<TValue>?> values,
        bool isCovering = false
    ) => DeclareIndex<TValue>(name, Many(values), isCovering);

    /// <summary>Declares an index in which no two records have the same value, unless it contains a null.</summary>
    /// <inheritdoc cref="Index" path="/*[not(self::summary)]"/>
    public TikvUniqueIndex<T, TValue> UniqueIndex<TValue>(
        string name,
        Func<T, TValue> value,
        bool isCovering = false
    ) => DeclareUnique<TValue>(name, One(value), isCovering);

    /// <summary>Declares a unique index with any number of values for a record.</summary>
    /// <inheritdoc cref="Index" path="/*[not(self::summary)]"/>
    public TikvUniqueIndex<T, TValue> UniqueMultiIndex<TValue>(
        string name,
        Func<T, IEnumerable<TValue>?> values,
        bool isCovering = false
    ) => DeclareUnique<TValue>(name, Many(values), isCovering);

    /// <summary>Declares that a record needs its parent, at any isolation level. TiKV doesn't support this.</summary>
    /// <param name="parentKey">Returns the parent's key; null if there is no parent.</param>
    /// <returns>The index of the children by their parents' keys. It spans all partitions.</returns>
    /// <exception cref="InvalidOperationException">One of the tables is in use already.</exception>
    public TikvIndex<T> Reference<TParent, TParentKey>(
        string name,
        TikvTable<TParent, TParentKey> parent,
        Func<T, TParentKey?> parentKey,
        OnDelete onDelete = OnDelete.Refuse
    )
        where TParent : class
        where TParentKey : notnull => DeclareReference(name, parent, One(parentKey), onDelete);

    /// <summary>Declares a reference whose function returns a nullable value type.</summary>
    /// <returns>The index of the children by their parents' keys. It spans all partitions.</returns>
    /// <exception cref="InvalidOperationException">One of the tables is in use already.</exception>
    public TikvIndex<T> Reference<TParent, TParentKey>(
        string name,
        TikvTable<TParent, TParentKey> parent,
        Func<T, TParentKey?> parentKey,
        OnDelete onDelete = OnDelete.Refuse
    )
        where TParent : class
        where TParentKey : struct => DeclareReference(name, parent, One(parentKey), onDelete);

    /// <summary>
    /// Declares that a record needs several parents, as an order's lines name products. A cascade deletes it with any
    /// of them.
    /// </summary>
    /// <returns>The index of the children by their parents' keys. It spans all partitions.</returns>
    /// <exception cref="InvalidOperationException">One of the tables is in use already.</exception>
    public TikvIndex<T> MultiReference<TParent, TParentKey>(
        string name,
        TikvTable<TParent, TParentKey> parent,
        Func<T, IEnumerable<TParentKey>?> parentKeys,
        OnDelete onDelete = OnDelete.Refuse
    )
        where TParent : class
        where TParentKey : notnull => DeclareReference(name, parent, Many(parentKeys), onDelete);

    /// <summary>
    /// Declares when records expire. From then on, reads and writes treat them as deleted. Each client that writes the
    /// table frees their space in the background, for which an existing table needs
    /// <see cref="TikvIndex{T}.BuildAsync"/>.
    /// </summary>
    /// <param name="expires">Returns the time. Null, or a time before the year 1900: never.</param>
    /// <returns>The index <c>expiry</c>, by UTC time. It spans all partitions.</returns>
    /// <exception cref="InvalidOperationException">The table is in use already.</exception>
    public TikvIndex<T> Expiry(Func<T, DateTimeOffset?> expires)
    {
        ArgumentNullException.ThrowIfNull(expires);
        return Expiry(record => expires(record)?.UtcDateTime);
    }

    /// <summary>
    /// Declares when records expire. A write that sets or changes a time of unspecified kind throws an
    /// <see cref="InvalidRequestException"/>, unless the year is 9999. A stored one counts as UTC.
    /// </summary>
    /// <inheritdoc cref="Expiry(Func{T, DateTimeOffset?})" path="/*[not(self::summary)]"/>
    public TikvIndex<T> Expiry(Func<T, DateTime?> expires)
    {
        ArgumentNullException.ThrowIfNull(expires);
        // Records that are older than their member have its default, or a time computed from that.
        var times = Many<DateTime>(record => expires(record) is { Year: >= 1900 } time ? [time] : []);
        var index = Declare(new IndexSchema(_schema, "expiry", typeof(DateTime), times, isExpiry: true));
        return new(index, partition: default);
    }

    /// <summary>
    /// Declares how older records become those of the class. The program can run beside older ones, until
    /// <see cref="MigrateAsync"/> activates the migration.
    /// </summary>
    /// <param name="number">
    /// 1 for the table's first migration, and one more for each further one. After <see cref="RewriteAsync"/>, a
    /// program needs only the newest number, without its steps.
    /// </param>
    /// <exception cref="InvalidOperationException">The table is in use already.</exception>
    public TableMigration Migration(int number) => _schema.AddMigration(number);

    /// <summary>Reads a record. Returns null if it is absent.</summary>
    public async Task<T?> GetAsync(
        ITransactionalReader reader,
        TKey key,
        CancellationToken cancellationToken = default
    ) => (T?)(await _query.GetAsync(reader, _schema.Encode(key), cancellationToken).ConfigureAwait(false))?.Record;

    /// <summary>
    /// Reads a record with the version that <see cref="ReplaceAsync"/> needs. Returns null if it is absent.
    /// </summary>
    public async Task<Versioned<T>?> GetVersionedAsync(
        ITransactionalReader reader,
        TKey key,
        CancellationToken cancellationToken = default
    )
    {
        var row = await _query.GetAsync(reader, _schema.Encode(key), cancellationToken).ConfigureAwait(false);
        return row is null ? null : new((T)row.Record, VersionOf(row.Value));
    }

    /// <summary>Reads records, in the order of the keys. Returns null for those that are absent.</summary>
    public Task<IReadOnlyList<T?>> BatchGetAsync(
        ITransactionalReader reader,
        IEnumerable<TKey> keys,
        CancellationToken cancellationToken = default
    ) => _query.BatchGetAsync(reader, [.. keys.Select(_schema.Encode)], cancellationToken);

    /// <summary>Reads and locks a record, like SELECT ... FOR UPDATE in SQL.</summary>
    /// <inheritdoc cref="ITransaction.LockAsync(TikvBytes, TimeSpan?, CancellationToken)"/>
    public Task<T?> LockAsync(
        ITransaction transaction,
        TKey key,
        TimeSpan? wait = null,
        CancellationToken cancellationToken = default
    ) => _query.LockAsync(transaction, _schema.Encode(key), wait, cancellationToken);

    /// <summary>Returns records in the order of their keys.</summary>
    /// <param name="range">Null: all records, of all partitions.</param>
    public IAsyncEnumerable<T> ScanAsync(
        ITransactionalReader reader,
        TupleRange? range = null,
        ScanOptions? options = null,
        CancellationToken cancellationToken = default
    ) => _query.ScanAsync(reader, range, options, cancellationToken);

    /// <summary>Returns a page of records, in the order of their keys.</summary>
    /// <inheritdoc cref="TikvExtensions.ScanPageAsync"/>
    public Task<Page<T>> PageAsync(
        ITransactionalReader reader,
        TupleRange? range = null,
        string? continuationToken = null,
        ScanOptions? options = null,
        CancellationToken cancellationToken = default
    ) => _query.PageAsync(reader, range, continuationToken, options, cancellationToken);

    /// <summary>Counts records in the stores. The time grows with their number.</summary>
    /// <inheritdoc cref="IKeyReader.CountAsync"/>
    public Task<long> CountAsync(
        ITransactionalReader reader,
        TupleRange? range = null,
        int? limit = null,
        CancellationToken cancellationToken = default
    ) => _query.CountAsync(reader, range, limit, cancellationToken);

    /// <summary>Adds a record whose key must be absent.</summary>
    /// <exception cref="DuplicateValueException">Either this call or the commit throws this.</exception>
    /// <exception cref="ReferenceViolationException">A parent is absent.</exception>
    /// <exception cref="TableDefinitionException">
    /// The program declares an index differently than it is stored, or relies on one that is not built.
    /// </exception>
    /// <exception cref="InvalidRequestException">The key has a null, or a key or the record is too long.</exception>
    public Task InsertAsync(ITransaction transaction, T record, CancellationToken cancellationToken = default) =>
        BatchInsertAsync(transaction, [record], cancellationToken);

    /// <summary>Adds records whose keys must be absent. One request reads all their parents.</summary>
    /// <inheritdoc cref="InsertAsync" path="/exception"/>
    public Task BatchInsertAsync(
        ITransaction transaction,
        IEnumerable<T> records,
        CancellationToken cancellationToken = default
    ) => StoreAsync(transaction, records, Op.Insert, checkOld: null, cancellationToken);

    /// <summary>
    /// Adds a record, or replaces the one with its key. Stored members that the class lacks are kept.
    /// </summary>
    /// <inheritdoc cref="InsertAsync" path="/exception"/>
    public Task PutAsync(ITransaction transaction, T record, CancellationToken cancellationToken = default) =>
        BatchPutAsync(transaction, [record], cancellationToken);

    /// <summary>Puts records, with the requests of a single one. Of several with one key, the last is stored.</summary>
    /// <inheritdoc cref="InsertAsync" path="/exception"/>
    public Task BatchPutAsync(
        ITransaction transaction,
        IEnumerable<T> records,
        CancellationToken cancellationToken = default
    ) => StoreAsync(transaction, records, Op.Put, checkOld: null, cancellationToken);

    /// <summary>Puts a record, if the stored one still has the version from <see cref="GetVersionedAsync"/>.</summary>
    /// <returns>The new version.</returns>
    /// <exception cref="VersionConflictException">The record has another version, or is absent.</exception>
    /// <inheritdoc cref="InsertAsync" path="/exception"/>
    public async Task<string> ReplaceAsync(
        ITransaction transaction,
        T record,
        string version,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentNullException.ThrowIfNull(version);
        var values = await StoreAsync(transaction, [record], Op.Put, CheckVersion, cancellationToken)
            .ConfigureAwait(false);
        return VersionOf(values[0]);

        void CheckVersion(Row? old)
        {
            if (old is null || VersionOf(old.Value) != version)
                throw new VersionConflictException(
                    $"the record of table {Name} was {(old is null ? "deleted" : "changed")} since version {version}"
                );
        }
    }

    /// <summary>Deletes a record, and the children of cascading references. An absent record is not an error.</summary>
    /// <exception cref="ReferenceViolationException">Another reference has children.</exception>
    /// <exception cref="TxnTooLargeException">There are too many children: delete some of them first.</exception>
    /// <exception cref="TableDefinitionException">This program doesn't declare an index or a reference.</exception>
    public Task DeleteAsync(ITransaction transaction, TKey key, CancellationToken cancellationToken = default) =>
        BatchDeleteAsync(transaction, [key], cancellationToken);

    /// <summary>Deletes records, and the children of cascading references. Absent records are not an error.</summary>
    /// <inheritdoc cref="DeleteAsync" path="/exception"/>
    public async Task BatchDeleteAsync(
        ITransaction transaction,
        IEnumerable<TKey> keys,
        CancellationToken cancellationToken = default
    )
    {
        var encoded = keys.Select(_schema.Encode).Distinct().ToList();
        await TableTransaction
            .Of(transaction)
            .DeleteAsync(_schema, encoded, rows: null, isCleared: null, cancellationToken)
            .ConfigureAwait(false);
    }

    /// <summary>
    /// Deletes all records in small transactions, with the children of cascading references, however many they are.
    /// The table keeps its indexes, and stays in use: records that are added meanwhile may remain.
    /// </summary>
    /// <param name="progress">Gets a report after each batch.</param>
    /// <exception cref="ReferenceViolationException">
    /// A record has children that stay. Records before it are deleted already.
    /// </exception>
    public Task<TableReport> ClearAsync(
        ITransactionClient transactions,
        IProgress<TableReport>? progress = null,
        CancellationToken cancellationToken = default
    ) => new DeletionJob(new(transactions, Name, progress, cancellationToken)).ClearAsync(_schema, partition: null);

    /// <summary>Deletes the records of one partition, as <see cref="ClearAsync"/> does.</summary>
    /// <exception cref="InvalidRequestException">The table has no partitions, or they have another type.</exception>
    /// <inheritdoc cref="ClearAsync" path="/exception"/>
    public Task<TableReport> DeletePartitionAsync(
        ITransactionClient transactions,
        TuplePart partition,
        IProgress<TableReport>? progress = null,
        CancellationToken cancellationToken = default
    )
    {
        if (!_schema.Keys.IsPartitioned)
            throw new InvalidRequestException($"table {Name} has no partitions");
        var encoded = _schema.EncodePartition(partition);
        return new DeletionJob(new(transactions, Name, progress, cancellationToken)).ClearAsync(_schema, encoded);
    }

    /// <summary>
    /// Activates the migrations that this program declares, while the table is in use. Programs without them are
    /// refused from then on, so deploy first. The call first checks all records, and builds the indexes whose entries
    /// change. If that fails, the table stays as it was. It resumes an unfinished call, and returns at once if nothing
    /// is left to do. It also adopts a table whose definition was deleted, or is older than 1.0.0-rc.2.
    /// </summary>
    /// <param name="progress">Gets a report after each transaction. A record counts once for each pass.</param>
    /// <exception cref="UnreadableValueException">A migration fails for a record, or changes its key.</exception>
    /// <exception cref="IndexBuildException">The new values have duplicates or orphans.</exception>
    public Task<TableReport> MigrateAsync(
        ITransactionClient transactions,
        IProgress<TableReport>? progress = null,
        CancellationToken cancellationToken = default
    ) => new MigrationJob(new(transactions, Name, progress, cancellationToken), _schema).MigrateAsync();

    /// <summary>
    /// Stores all older records, of all partitions, in the form of the newest migration, while the table is in use.
    /// Reads then no longer convert them, and programs can drop the steps. It resumes an unfinished call.
    /// </summary>
    /// <param name="progress">Gets a report after each transaction.</param>
    /// <exception cref="TableDefinitionException">
    /// The migration is not active: see <see cref="MigrateAsync"/>.
    /// </exception>
    public Task<TableReport> RewriteAsync(
        ITransactionClient transactions,
        IProgress<TableReport>? progress = null,
        CancellationToken cancellationToken = default
    ) => new MigrationJob(new(transactions, Name, progress, cancellationToken), _schema).RewriteAsync();

    /// <summary>
    /// Removes an index or a reference while the table is in use, so that programs need not declare it any more. This
    /// takes at least six seconds. After a failure, call it again.
    /// </summary>
    /// <param name="name">The index's name, or <c>child.name</c> for a reference from another table.</param>
    /// <returns>False if there was no such index.</returns>
    public Task<bool> DropIndexAsync(
        ITransactionClient transactions,
        string name,
        IProgress<TableReport>? progress = null,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentNullException.ThrowIfNull(name);
        return name.Split('.', 2) is [var child, var reference]
            ? IndexChange.DropAsync(new(transactions, child, progress, cancellationToken), reference, parent: Name)
            : IndexChange.DropAsync(new(transactions, Name, progress, cancellationToken), name, parent: null);
    }

    /// <summary>Follows the changes of records. The options cannot ask for raw keys, or for keys only.</summary>
    /// <param name="range">Null: all records, of all partitions.</param>
    /// <inheritdoc cref="ITikvClient.WatchAsync" path="/exception"/>
    public IAsyncEnumerable<TableUpdate<T>> WatchAsync(
        ITikvClient client,
        TupleRange? range = null,
        WatchOptions? options = null,
        CancellationToken cancellationToken = default
    ) => new TableWatch<T>(_schema, client).RunAsync(range, options, cancellationToken);

    private static Func<object, object?[]> One<TValue>(Func<T, TValue> value)
    {
        ArgumentNullException.ThrowIfNull(value);
        return record => [value((T)record)];
    }

    private static Func<object, object?[]> Many<TValue>(Func<T, IEnumerable<TValue>?> values)
    {
        ArgumentNullException.ThrowIfNull(values);
        return record => values((T)record)?.Cast<object?>().ToArray() ?? [];
    }

    private static string VersionOf(byte[] value) => Convert.ToHexStringLower(SHA256.HashData(value).AsSpan(..16));

    private IndexSchema Declare(IndexSchema index)
    {
        _schema.Add(index);
        return index;
    }

    private TikvIndex<T> DeclareIndex<TValue>(string name, Func<object, object?[]> values, bool isCovering) =>
        new(Declare(new(_schema, name, typeof(TValue), values) { IsCovering = isCovering }), partition: default);

    private TikvUniqueIndex<T, TValue> DeclareUnique<TValue>(
        string name,
        Func<object, object?[]> values,
        bool isCovering
    ) =>
        new(
            Declare(new(_schema, name, typeof(TValue), values) { IsUnique = true, IsCovering = isCovering }),
            partition: default
        );

    private TikvIndex<T> DeclareReference<TParent, TParentKey>(
        string name,
        TikvTable<TParent, TParentKey> parent,
        Func<object, object?[]> parentKeys,
        OnDelete onDelete
    )
        where TParent : class
        where TParentKey : notnull
    {
        ArgumentNullException.ThrowIfNull(parent);
        var reference = new IndexSchema(_schema, name, typeof(TParentKey), parentKeys, parent._schema)
        {
            Cascades = onDelete == OnDelete.Cascade,
        };
        return new(Declare(reference), partition: default);
    }

    /// <inheritdoc cref="WritePlan.StoreAsync"/>
    private async Task<List<byte[]>> StoreAsync(
        ITransaction transaction,
        IEnumerable<T> records,
        Op op,
        Action<Row?>? checkOld,
        CancellationToken cancellation
    )
    {
        var tables = TableTransaction.Of(transaction);
        var rows = records.Select(ToRow).ToList();
        if (op == Op.Put && rows.Count > 1)
            rows = [.. Enumerable.Reverse(rows).DistinctBy(row => row.Key)];
        List<byte[]> values = [];
        await tables
            .WriteAsync(
                async plan => values = await plan.StoreAsync(_schema, rows, op, checkOld).ConfigureAwait(false),
                cancellation
            )
            .ConfigureAwait(false);
        return values;

        Row ToRow(T record) =>
            _schema.ToRow(record ?? throw new ArgumentNullException(nameof(record)), transaction.Serializer);
    }
}

using TiKvActors.Client.Tables;

namespace TiKvActors.Client;

/// <summary>
/// Finds the records of a <see cref="TikvTable{T, TKey}"/> by their values. A query returns a record once for each of
/// its values in the range, in the order of the values and then of the keys. It is complete for its snapshot and the
/// transaction's earlier writes, or throws an <see cref="IndexNotReadyException"/>. An entry that doesn't match its
/// record is an <see cref="UnreadableValueException"/>. Thread-safe.
/// </summary>
public class TikvIndex<T>
    where T : class
{
    internal TikvIndex(IndexSchema schema, TupleKey partition)
    {
        Schema = schema;
        Query = new(schema.Table, schema, partition);
    }

    /// <summary>The index's name.</summary>
    public string Name => Schema.Name;

    internal IndexSchema Schema { get; }

    internal TableQuery<T> Query { get; }

    /// <summary>
    /// Returns the index of one partition. The indexes of a partitioned table can be queried only so.
    /// </summary>
    /// <exception cref="InvalidRequestException">The index has no partitions, or they have another type.</exception>
    public virtual TikvIndex<T> In(TuplePart partition) => new(Schema, Encode(partition));

    /// <summary>
    /// Tells this function from those that the index had before, which count as version 1 unless they say otherwise. In
    /// a rolling deployment, declare the older version too, under the same name. It stays in force until
    /// <see cref="BuildAsync"/> has built this one.
    /// </summary>
    /// <returns>This declaration.</returns>
    /// <exception cref="InvalidOperationException">The table is in use already.</exception>
    public virtual TikvIndex<T> Version(int number)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(number, 1);
        Schema.Table.ThrowIfInUse($"the version of {Schema}");
        Schema.Version = number;
        return this;
    }

    /// <summary>
    /// Lets the index have no effect until <see cref="BuildAsync"/> has built it, so that the program can run beside
    /// older ones. Otherwise a write that a unique index or a reference would govern is refused until then.
    /// </summary>
    /// <inheritdoc cref="Version" path="/*[not(self::summary)]"/>
    public virtual TikvIndex<T> Pending()
    {
        Schema.Table.ThrowIfInUse($"Pending() of {Schema}");
        Schema.IsPending = true;
        return this;
    }

    /// <summary>
    /// Returns whether queries can use the index. Of two versions, one is ready in each snapshot or transaction.
    /// </summary>
    public Task<bool> IsReadyAsync(ITransactionalReader reader, CancellationToken cancellationToken = default) =>
        Query.IsReadyAsync(reader, cancellationToken);

    /// <summary>Returns the records with a value in a range.</summary>
    /// <param name="range">Null: all values.</param>
    public IAsyncEnumerable<T> ScanAsync(
        ITransactionalReader reader,
        TupleRange? range = null,
        ScanOptions? options = null,
        CancellationToken cancellationToken = default
    ) => Query.ScanAsync(reader, range, options, cancellationToken);

    /// <summary>Returns a page of the records with a value in a range. Any reader can continue, at any time.</summary>
    /// <inheritdoc cref="TikvExtensions.ScanPageAsync"/>
    public Task<Page<T>> PageAsync(
        ITransactionalReader reader,
        TupleRange? range = null,
        string? continuationToken = null,
        ScanOptions? options = null,
        CancellationToken cancellationToken = default
    ) => Query.PageAsync(reader, range, continuationToken, options, cancellationToken);

    /// <summary>Counts the entries of a range in the stores. The time grows with their number.</summary>
    /// <inheritdoc cref="IKeyReader.CountAsync"/>
    public Task<long> CountAsync(
        ITransactionalReader reader,
        TupleRange? range = null,
        int? limit = null,
        CancellationToken cancellationToken = default
    ) => Query.CountAsync(reader, range, limit, cancellationToken);

    /// <summary>
    /// Adds the index to an existing table while that is in use, in small transactions. If its function has changed, it
    /// is built beside the old one, which a failure leaves in force. Programs that don't declare both can no longer
    /// write the table, so deploy first. The call takes at least six seconds, unless the index is ready. It resumes an
    /// unfinished build, and may run in several processes at once.
    /// </summary>
    /// <param name="progress">Gets a report after each transaction.</param>
    /// <exception cref="IndexBuildException">The table has duplicates, orphans or overlong values.</exception>
    /// <exception cref="IndexNotReadyException">The index was dropped during the call.</exception>
    /// <exception cref="InvalidOperationException">The function fails for a record, or has two results.</exception>
    /// <exception cref="TableDefinitionException">One of the table's migrations is not active yet.</exception>
    public Task<TableReport> BuildAsync(
        ITransactionClient transactions,
        IProgress<TableReport>? progress = null,
        CancellationToken cancellationToken = default
    ) => NewJob(transactions, progress, cancellationToken).BuildAsync(Schema);

    /// <summary>
    /// Compares the index with all records while the table is in use. They can differ if someone has written the
    /// table's keys directly. An outdated copy counts as a missing entry.
    /// </summary>
    /// <param name="repair">
    /// Adds missing entries and deletes stale ones. For a changed function, it builds the index anew.
    /// </param>
    /// <param name="progress">Gets a report after each transaction.</param>
    /// <exception cref="IndexNotReadyException">The index is not built.</exception>
    /// <exception cref="IndexBuildException">A repair has left violations. Correct them, and repair again.</exception>
    public Task<TableReport> VerifyAsync(
        ITransactionClient transactions,
        bool repair = false,
        IProgress<TableReport>? progress = null,
        CancellationToken cancellationToken = default
    ) => NewJob(transactions, progress, cancellationToken).VerifyAsync(Schema, repair);

    private protected TupleKey Encode(TuplePart partition) =>
        Schema.Section.IsPartitioned
            ? Schema.Table.EncodePartition(partition)
            : throw new InvalidRequestException($"{Schema} has no partitions: query it without In");

    private IndexChange NewJob(
        ITransactionClient client,
        IProgress<TableReport>? progress,
        CancellationToken cancellation
    ) => new(new TableJob(client, Schema.Table.Name, progress, cancellation), Schema.Table);
}

/// <summary>An index in which each value without a null belongs to one record. Thread-safe.</summary>
public sealed class TikvUniqueIndex<T, TValue> : TikvIndex<T>
    where T : class
{
    internal TikvUniqueIndex(IndexSchema schema, TupleKey partition)
        : base(schema, partition) { }

    /// <inheritdoc/>
    public override TikvUniqueIndex<T, TValue> In(TuplePart partition) => new(Schema, Encode(partition));

    /// <inheritdoc/>
    public override TikvUniqueIndex<T, TValue> Version(int number)
    {
        base.Version(number);
        return this;
    }

    /// <inheritdoc/>
    public override TikvUniqueIndex<T, TValue> Pending()
    {
        base.Pending();
        return this;
    }

    /// <summary>Returns the record with a value; null if there is none, or if the value contains a null.</summary>
    public Task<T?> GetAsync(
        ITransactionalReader reader,
        TValue value,
        CancellationToken cancellationToken = default
    ) => Query.FindAsync(reader, Schema.Type.Encode(value), cancellationToken);
}

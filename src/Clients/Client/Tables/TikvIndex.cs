using System.Runtime.CompilerServices;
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
    /// <summary>The encoded partition that <see cref="In"/> has chosen; otherwise empty.</summary>
    private readonly List<object?> _partition;

    internal TikvIndex(IndexSchema schema, List<object?> partition)
    {
        Schema = schema;
        _partition = partition;
    }

    /// <summary>The index's name.</summary>
    public string Name => Schema.Name;

    private protected IndexSchema Schema { get; }

    /// <exception cref="InvalidRequestException">The query names no partition, although it has to.</exception>
    private protected List<object?> Partition =>
        Schema.Section.IsPartitioned && _partition.Count == 0
            ? throw new InvalidRequestException(
                $"table {Schema.Table.Name} is partitioned: query {Schema} with In(partition)"
            )
            : _partition;

    /// <summary>
    /// Returns the index of one partition. The indexes of a partitioned table can be queried only so.
    /// </summary>
    /// <exception cref="InvalidRequestException">The index has no partitions, or they have another type.</exception>
    public virtual TikvIndex<T> In(TuplePart partition) => new(Schema, Encode(partition));

    /// <summary>Returns the records with a value in a range.</summary>
    /// <param name="range">Null: all values.</param>
    public async IAsyncEnumerable<T> ScanAsync(
        ITransactionalReader reader,
        TupleRange? range = null,
        ScanOptions? options = null,
        [EnumeratorCancellation] CancellationToken cancellationToken = default
    )
    {
        using var view = await OpenAsync(reader, cancellationToken).ConfigureAwait(false);
        var scan = view.ScanAsync(KeysOf(range), options, cancellationToken).ConfigureAwait(false);
        await using var cursor = scan.GetAsyncEnumerator();
        var count = RecordBatches.FirstCount;
        while (true)
        {
            var entries = new List<Pair>();
            while (entries.Count < count && await cursor.MoveNextAsync())
                entries.Add(cursor.Current);
            if (entries.Count == 0)
                yield break;
            var rows = await view.LoadAsync(Schema, entries, cancellationToken).ConfigureAwait(false);
            foreach (var row in rows)
                yield return (T)row.Record;
            count = RecordBatches.CountAfter(rows);
        }
    }

    /// <summary>Returns a page of the records with a value in a range. Any reader can continue, at any time.</summary>
    /// <inheritdoc cref="TikvExtensions.ScanPageAsync"/>
    public async Task<Page<T>> PageAsync(
        ITransactionalReader reader,
        TupleRange? range = null,
        string? continuationToken = null,
        ScanOptions? options = null,
        CancellationToken cancellationToken = default
    )
    {
        using var view = await OpenAsync(reader, cancellationToken).ConfigureAwait(false);
        var entries = await view.ScanPageAsync(KeysOf(range), continuationToken, options, cancellationToken)
            .ConfigureAwait(false);
        var rows = await view.LoadAsync(Schema, entries.Items, cancellationToken).ConfigureAwait(false);
        return new Page<T>(rows.ConvertAll(row => (T)row.Record), entries.ContinuationToken);
    }

    /// <summary>Counts the entries of a range in the stores. The time grows with their number.</summary>
    /// <inheritdoc cref="IKeyReader.CountAsync"/>
    public async Task<long> CountAsync(
        ITransactionalReader reader,
        TupleRange? range = null,
        int? limit = null,
        CancellationToken cancellationToken = default
    )
    {
        using var view = await OpenAsync(reader, cancellationToken).ConfigureAwait(false);
        return await view.CountAsync(KeysOf(range), limit, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>
    /// Adds the index to an existing table while that is in use, in small transactions. Programs that don't declare the
    /// index can no longer write the table, so deploy first. The call takes at least six seconds, unless the index is
    /// ready. It resumes an unfinished build, and may run in several processes at once.
    /// </summary>
    /// <param name="progress">Gets a report after each transaction.</param>
    /// <exception cref="IndexBuildException">The table has duplicates, orphans or overlong values.</exception>
    /// <exception cref="IndexNotReadyException">The index is being dropped.</exception>
    /// <exception cref="InvalidOperationException">The function fails for a record, or has two results.</exception>
    /// <exception cref="TableDefinitionException">One of the table's migrations is not active yet.</exception>
    public Task<TableReport> BuildAsync(
        ITransactionClient transactions,
        IProgress<TableReport>? progress = null,
        CancellationToken cancellationToken = default
    ) => NewJob(transactions, progress, cancellationToken).BuildAsync(Schema);

    /// <summary>
    /// Compares the index with all records while the table is in use. They can differ if the index's function has
    /// changed, or if someone has written the table's keys directly. An outdated copy counts as a missing entry.
    /// </summary>
    /// <param name="repair">Adds missing entries and deletes stale ones. All programs need the same function.</param>
    /// <param name="progress">Gets a report after each transaction.</param>
    /// <exception cref="IndexNotReadyException">The index is not built.</exception>
    /// <exception cref="IndexBuildException">A repair has left violations. Correct them, and repair again.</exception>
    public Task<TableReport> VerifyAsync(
        ITransactionClient transactions,
        bool repair = false,
        IProgress<TableReport>? progress = null,
        CancellationToken cancellationToken = default
    ) => NewJob(transactions, progress, cancellationToken).VerifyAsync(Schema, repair);

    /// <summary>Reads the records of entries that the transaction has scanned.</summary>
    internal async Task<List<Row>> LoadAsync(
        ITransaction transaction,
        IReadOnlyList<Pair> entries,
        CancellationToken cancellation
    )
    {
        using var view = await OpenAsync(transaction, cancellation).ConfigureAwait(false);
        return await view.LoadAsync(Schema, entries, cancellation).ConfigureAwait(false);
    }

    private protected ValueTask<TableReader> OpenAsync(ITransactionalReader reader, CancellationToken cancellation) =>
        TableReader.OpenAsync(reader, Schema.Table, Schema, cancellation);

    private protected List<object?> Encode(TuplePart partition) =>
        Schema.Section.IsPartitioned
            ? [Schema.Table.EncodePartition(partition)]
            : throw new InvalidRequestException($"{Schema} has no partitions: query it without In");

    /// <summary>Returns the stored keys of the entries in a range.</summary>
    internal KeyRange KeysOf(TupleRange? range) =>
        (range ?? TupleRange.All).KeysIn(Schema.Section, Schema.Type, Partition);

    private IndexJob NewJob(
        ITransactionClient client,
        IProgress<TableReport>? progress,
        CancellationToken cancellation
    ) => new(new TableJob(client, Schema.Table.Name, progress, cancellation), Name);
}

/// <summary>An index in which each value without a null belongs to one record. Thread-safe.</summary>
public sealed class TikvUniqueIndex<T, TValue> : TikvIndex<T>
    where T : class
{
    internal TikvUniqueIndex(IndexSchema schema, List<object?> partition)
        : base(schema, partition) { }

    /// <inheritdoc/>
    public override TikvUniqueIndex<T, TValue> In(TuplePart partition) => new(Schema, Encode(partition));

    /// <summary>Returns the record with a value; null if there is none, or if the value contains a null.</summary>
    public async Task<T?> GetAsync(
        ITransactionalReader reader,
        TValue value,
        CancellationToken cancellationToken = default
    )
    {
        TikvBytes key = Schema.Section.KeyOf([.. Partition, .. Schema.Type.Encode(value)]);
        if (ReaderHandle.Open(reader) is { Transaction: null, AsSnapshot: null } client)
        {
            var latest = await LatestLookup.TryAsync(client, Schema, key, cancellationToken).ConfigureAwait(false);
            if (latest.IsCertain)
                return (T?)latest.Row?.Record;
        }

        using var view = await OpenAsync(reader, cancellationToken).ConfigureAwait(false);
        if (await view.GetAsync(key, cancellationToken).ConfigureAwait(false) is not { } entry)
            return null;
        var rows = await view.LoadAsync(Schema, [new Pair(key.ToArray(), entry)], cancellationToken)
            .ConfigureAwait(false);
        return (T?)rows.SingleOrDefault()?.Record;
    }
}

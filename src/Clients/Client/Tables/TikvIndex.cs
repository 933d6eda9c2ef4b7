using System.Runtime.CompilerServices;
using TiKvActors.Client.Tables;

namespace TiKvActors.Client;

/// <summary>
/// Finds the records of a <see cref="TikvTable{T}"/> by their values. A query returns a record once for each of its
/// values in the range, in the order of the values and then of the keys. It is complete for its snapshot and the
/// transaction's earlier writes, or throws an <see cref="IndexNotReadyException"/>. Thread-safe.
/// </summary>
public class TikvIndex<T>
    where T : class
{
    internal TikvIndex(IndexSchema schema)
    {
        schema.Table.Add(schema);
        Schema = schema;
    }

    /// <summary>The index's name.</summary>
    public string Name => Schema.Name;

    private protected IndexSchema Schema { get; }

    /// <summary>Returns the records with a value in a range.</summary>
    /// <param name="range">Null: all values.</param>
    public async IAsyncEnumerable<T> ScanAsync(
        IKeyReader reader,
        TupleRange? range = null,
        ScanOptions? options = null,
        [EnumeratorCancellation] CancellationToken cancellationToken = default
    )
    {
        using var view = await OpenAsync(reader, cancellationToken).ConfigureAwait(false);
        await foreach (
            var row in Schema.ScanAsync(view, KeysOf(range), options, cancellationToken).ConfigureAwait(false)
        )
            yield return (T)row.Record;
    }

    /// <summary>Returns a page of the records with a value in a range. Any reader can continue, at any time.</summary>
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
        var entries = await view.ScanPageAsync(KeysOf(range), continuationToken, options, cancellationToken)
            .ConfigureAwait(false);
        var rows = await Schema.LoadAsync(view, entries.Items, cancellationToken).ConfigureAwait(false);
        return new Page<T>(rows.Select(row => row?.Record).OfType<T>().ToList(), entries.ContinuationToken);
    }

    /// <summary>Counts the entries of a range in the stores. The time grows with their number.</summary>
    /// <inheritdoc cref="IKeyReader.CountAsync"/>
    public async Task<long> CountAsync(
        IKeyReader reader,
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
    public Task<IndexReport> BuildAsync(
        ITransactionClient transactions,
        IProgress<IndexReport>? progress = null,
        CancellationToken cancellationToken = default
    ) => NewJob(transactions, progress, cancellationToken).BuildAsync(Schema);

    /// <summary>
    /// Compares the index with all records while the table is in use. They can differ if the index's function has
    /// changed, or if someone has written the table's keys directly.
    /// </summary>
    /// <param name="repair">Adds missing entries and deletes stale ones. All programs need the same function.</param>
    /// <param name="progress">Gets a report after each transaction.</param>
    /// <exception cref="IndexNotReadyException">The index is not built.</exception>
    /// <exception cref="IndexBuildException">A repair has left violations. Correct them, and repair again.</exception>
    public Task<IndexReport> VerifyAsync(
        ITransactionClient transactions,
        bool repair = false,
        IProgress<IndexReport>? progress = null,
        CancellationToken cancellationToken = default
    ) => NewJob(transactions, progress, cancellationToken).VerifyAsync(Schema, repair);

    private protected ValueTask<TableReader> OpenAsync(IKeyReader reader, CancellationToken cancellation) =>
        TableReader.OpenAsync(reader, Schema.Table, Schema, cancellation);

    private KeyRange KeysOf(TupleRange? range) => Schema.Table.Keys.RangeOf(Schema.Section, range);

    private IndexJob NewJob(
        ITransactionClient client,
        IProgress<IndexReport>? progress,
        CancellationToken cancellation
    ) => new(TableCatalog.Of(client), Schema.Table.Name, Name, progress, cancellation);
}

/// <summary>An index in which each value without a null belongs to one record. Thread-safe.</summary>
public sealed class TikvUniqueIndex<T> : TikvIndex<T>
    where T : class
{
    internal TikvUniqueIndex(IndexSchema schema)
        : base(schema) { }

    /// <summary>Returns the record with a value; null if there is none, or if the value contains a null.</summary>
    public async Task<T?> GetAsync(IKeyReader reader, TupleKey value, CancellationToken cancellationToken = default)
    {
        TikvBytes key = Schema.Table.Keys.WholeKeyOf(Schema.Section, value);
        using var view = await OpenAsync(reader, cancellationToken).ConfigureAwait(false);
        if (await view.GetAsync(key, cancellationToken).ConfigureAwait(false) is not { } entry)
            return null;
        var rows = await Schema
            .LoadAsync(view, [new Pair(key.ToArray(), entry)], cancellationToken)
            .ConfigureAwait(false);
        return (T?)rows[0]?.Record;
    }
}

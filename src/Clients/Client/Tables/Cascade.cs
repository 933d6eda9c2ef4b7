using TiKvActors.Client.Transactions;

namespace TiKvActors.Client.Tables;

/// <summary>Adds one deletion to a plan, with all that the references to its records demand.</summary>
/// <param name="isCleared">
/// Returns whether a record is to be deleted anyway, so that it needn't keep its parent.
/// </param>
internal sealed class Cascade(
    WritePlan plan,
    Func<TableSchema, TupleKey, bool>? isCleared,
    CancellationToken cancellation
)
{
    private const int EntriesPerRequest = 256;

    private readonly ILayeredTransaction _transaction = plan.Tables.Transaction;

    /// <summary>The deleted records whose children have yet to be found.</summary>
    private readonly Queue<(IndexSchema Reference, TupleKey Parent)> _cascading = [];

    /// <summary>These come last, because a cascade may delete their children.</summary>
    private readonly Queue<(IndexSchema Reference, TupleKey Parent)> _refusing = [];

    /// <param name="rows">The records, if the caller has read them.</param>
    /// <exception cref="ReferenceViolationException">A child would lose its parent.</exception>
    public async Task DeleteAsync(TableSchema table, List<TupleKey> keys, List<Row>? rows = null)
    {
        await RemoveAsync(table, keys, rows).ConfigureAwait(false);
        while (_cascading.Count + _refusing.Count > 0)
            await VisitChildrenAsync(_cascading.Count > 0 ? _cascading : _refusing).ConfigureAwait(false);
    }

    private async Task RemoveAsync(TableSchema table, List<TupleKey> keys, List<Row>? rows)
    {
        foreach (var reference in await plan.RemoveAsync(table, keys, rows).ConfigureAwait(false))
        {
            // The children of a table that is cleared may go first, as in a cascade.
            var goesFirst = reference.Cascades || (isCleared is not null && reference.Table == table);
            keys.ForEach(key => (goesFirst ? _cascading : _refusing).Enqueue((reference, key)));
        }
    }

    private async Task VisitChildrenAsync(Queue<(IndexSchema Reference, TupleKey Parent)> parents)
    {
        var count = Math.Min(parents.Count, _transaction.Context.Options.MaxParallelShares);
        var searches = Enumerable.Range(0, count).Select(_ => parents.Dequeue()).ToList();
        var scans = searches.ConvertAll(s => ScanChildrenAsync(s.Reference, s.Parent).GetAsyncEnumerator(cancellation));
        try
        {
            // Most scans have a single page, so they share their round trips.
            var found = await Task.WhenAll(scans.Select(scan => scan.MoveNextAsync().AsTask())).ConfigureAwait(false);
            foreach (var ((reference, parent), scan, hasChildren) in searches.Zip(scans, found))
            {
                for (var hasNext = hasChildren; hasNext; hasNext = await scan.MoveNextAsync().ConfigureAwait(false))
                    await VisitAsync(reference, parent, scan.Current).ConfigureAwait(false);
            }
        }
        finally
        {
            foreach (var scan in scans)
                await scan.DisposeAsync().ConfigureAwait(false);
        }
    }

    private async Task VisitAsync(IndexSchema reference, TupleKey parent, List<Row> children)
    {
        children.RemoveAll(child => plan.Writes(reference.Table, child.Key));
        var staying = reference.Cascades
            ? null
            : children.Find(child => isCleared?.Invoke(reference.Table, child.Key) != true);
        if (staying is not null)
            throw new ReferenceViolationException(
                $"record {parent} of table {reference.Parent!.Name} cannot be deleted, because {staying.Key} names it "
                    + $"in {reference}: delete its children first, or declare the reference with OnDelete.Cascade",
                reference.Table.Name,
                reference.Name,
                parent
            );
        if (children.Count > 0)
            await RemoveAsync(reference.Table, children.ConvertAll(child => child.Key), children).ConfigureAwait(false);
    }

    private async IAsyncEnumerable<List<Row>> ScanChildrenAsync(IndexSchema reference, TupleKey parent)
    {
        var range = KeyRange.Prefix(reference.Section.KeyOf(parent));
        plan.RequireUnchanged(range);
        plan.Tables.NoteDeletedParent(reference.Parent!, parent);
        var scan = _transaction.ScanAsync(range, options: null, cancellation);
        await foreach (var chunk in scan.Chunk(EntriesPerRequest).ConfigureAwait(false))
        {
            for (var entries = chunk; entries.Length > 0; )
            {
                var rows = await LoadFirstAsync(reference, entries).ConfigureAwait(false);
                yield return [.. rows.OfType<Row>()];
                entries = entries[rows.Count..];
            }
        }
    }

    private async Task<List<Row?>> LoadFirstAsync(IndexSchema reference, Pair[] entries)
    {
        var catalog = plan.Tables.Catalog;
        var table = reference.Table;
        var lease = catalog.FindRecent(table.Name)
            ?? await catalog.ReadLatestAsync(table.Name, cancellation).ConfigureAwait(false);
        if (lease is null or { Definition.IsDropping: true })
            return [.. new Row?[entries.Length]];
        await catalog.CheckReaderAsync(table, snapshot: null, cancellation).ConfigureAwait(false);
        if (lease.Definition.Indexes.GetValueOrDefault(reference.Name) is { IsComplete: true })
            return await reference
                .LoadMatchingAsync(
                    _transaction,
                    entries,
                    () => _transaction.FixSnapshotAsync(cancellation),
                    cancellation
                )
                .ConfigureAwait(false);
        return await reference.LoadFirstAsync(_transaction, entries, cancellation).ConfigureAwait(false);
    }
}

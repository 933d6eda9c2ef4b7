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
    private readonly Queue<Search> _cascading = [];

    /// <summary>These come last, because a cascade may delete their children.</summary>
    private readonly Queue<Search> _refusing = [];

    /// <param name="rows">The records, if the caller has read them.</param>
    /// <exception cref="ReferenceViolationException">A child would lose its parent.</exception>
    public async Task DeleteAsync(TableSchema table, List<TupleKey> keys, List<Row>? rows)
    {
        await RemoveAsync(table, keys, rows).ConfigureAwait(false);
        while (_cascading.Count + _refusing.Count > 0)
            await VisitChildrenAsync(_cascading.Count > 0 ? _cascading : _refusing).ConfigureAwait(false);
    }

    private async Task RemoveAsync(TableSchema table, List<TupleKey> keys, List<Row>? rows)
    {
        var definition = await plan.RemoveAsync(table, keys, rows).ConfigureAwait(false);
        if (definition.Children.Count + table.Children.Count == 0)
            return;
        var references = await ChildReferences
            .FindAsync(plan.Tables.Catalog, table, definition, cancellation)
            .ConfigureAwait(false);
        foreach (var (reference, map) in references.Unbuilt)
            await plan
                .Tables.RefuseUnbuiltAsync(reference, map, isCorrection: true, cancellation)
                .ConfigureAwait(false);
        foreach (var reference in references.Stored)
        {
            // The children of a table that is cleared may go first, as in a cascade.
            var goesFirst =
                reference.Schema is { } own && (own.Cascades || (isCleared is not null && own.Table == table));
            keys.ForEach(key => (goesFirst ? _cascading : _refusing).Enqueue(new(reference, key)));
        }
    }

    private async Task VisitChildrenAsync(Queue<Search> parents)
    {
        var count = Math.Min(parents.Count, _transaction.Context.Options.MaxParallelShares);
        var searches = Enumerable.Range(0, count).Select(_ => parents.Dequeue()).ToList();
        var scans = searches.ConvertAll(search => ScanChildrenAsync(search).GetAsyncEnumerator(cancellation));
        try
        {
            // Most scans have a single page, so they share their round trips.
            var found = await Task.WhenAll(scans.Select(scan => scan.MoveNextAsync().AsTask())).ConfigureAwait(false);
            foreach (var ((reference, parent), scan, hasChildren) in searches.Zip(scans, found))
            {
                for (var hasNext = hasChildren; hasNext; hasNext = await scan.MoveNextAsync().ConfigureAwait(false))
                    await VisitAsync(reference.Schema!, parent, scan.Current).ConfigureAwait(false);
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
        children.RemoveAll(child => plan.Deletes(reference.Table.StoredKeyOf(child.Key)));
        var expiry = await plan.Tables.FindExpiryAsync(reference.Table, cancellation).ConfigureAwait(false);
        var staying = reference.Cascades
            ? null
            : children.Find(child =>
                isCleared?.Invoke(reference.Table, child.Key) != true && expiry?.Covers(child) != true
            );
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

    private async IAsyncEnumerable<List<Row>> ScanChildrenAsync(Search search)
    {
        var (stored, parent) = search;
        var range = KeyRange.Prefix(stored.Section.KeyOf(parent));
        plan.RequireUnchanged(range);
        if (stored.Schema is { Cascades: true } cascading)
            plan.Tables.NoteDeletedParent(cascading, parent);
        var scan = _transaction.ScanAsync(range, options: null, cancellation);
        await foreach (var chunk in scan.Chunk(EntriesPerRequest).ConfigureAwait(false))
        {
            // A parent without children needs no declaration of the reference.
            var reference = stored.Schema ?? throw new TableDefinitionException(stored.Error!);
            for (var entries = chunk; entries.Length > 0; )
            {
                var loading = stored.Definition.IsComplete
                    ? reference.LoadMatchingAsync(_transaction, entries, FixSnapshotAsync, cancellation)
                    : reference.LoadFirstAsync(_transaction, entries, cancellation);
                var rows = await loading.ConfigureAwait(false);
                yield return [.. rows.OfType<Row>()];
                entries = entries[rows.Count..];
            }
        }
    }

    private Task<ISnapshot> FixSnapshotAsync() => _transaction.FixSnapshotAsync(cancellation);

    private readonly record struct Search(MappedIndex Reference, TupleKey Parent);
}

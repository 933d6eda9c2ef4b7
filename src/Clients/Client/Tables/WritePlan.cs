using TiKvActors.Client.Transactions;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tables;

/// <summary>
/// Collects the keys that one insert, put or delete changes. The transaction gets none of them before all checks have
/// passed. One caller at a time.
/// </summary>
internal sealed class WritePlan(TableTransaction tables, CancellationToken cancellation)
{
    private readonly ILayeredTransaction _transaction = tables.Transaction;
    private readonly Dictionary<TikvBytes, KeyWrite> _writes = [];
    private readonly List<KeyRange> _requiredReads = [];

    /// <summary>Deleted unique entries of incomplete indexes. Each may belong to a duplicate of its record.</summary>
    private readonly List<IndexEntry> _doubtful = [];
    private long _bytes;

    /// <param name="op">Put or Insert.</param>
    public async Task StoreAsync(TableSchema table, Row row, Op op)
    {
        var definition = await tables.OpenAsync(table, cancellation).ConfigureAwait(false);
        var needsOld = op == Op.Put && definition.Indexes.Count > 0;
        var old = needsOld ? await ReadForUpdateAsync(table, row.Key).ConfigureAwait(false) : null;
        Add(new KeyWrite(op, table.Keys.RecordKeyOf(row.Key), row.Value));
        var added = ChangeEntries(table, definition, old, row);
        // A record may be its own parent.
        var references = added.FindAll(entry => entry.ParentKey is { } parent && !_writes.ContainsKey(parent));
        if (references.Count > 0)
            await RequireParentsAsync(references).ConfigureAwait(false);
    }

    public async Task DeleteAsync(TableSchema table, TupleKey key)
    {
        var cascading = new Queue<(IndexSchema Reference, TupleKey Parent)>();
        var refusing = new Queue<(IndexSchema Reference, TupleKey Parent)>();
        await RemoveAsync(table, key, old: null).ConfigureAwait(false);
        await VisitChildrenAsync(cascading, (reference, _, child) => RemoveAsync(reference.Table, child.Key, child))
            .ConfigureAwait(false);
        // These come last, because a cascade may delete their children.
        await VisitChildrenAsync(refusing, Refuse).ConfigureAwait(false);

        async Task RemoveAsync(TableSchema from, TupleKey removed, Row? old)
        {
            var definition = await tables.OpenAsync(from, cancellation).ConfigureAwait(false);
            if (definition.Indexes.Count > 0)
                old ??= await ReadForUpdateAsync(from, removed).ConfigureAwait(false);
            Add(new KeyWrite(Op.Del, from.Keys.RecordKeyOf(removed)));
            ChangeEntries(from, definition, old, after: null);
            foreach (var reference in definition.ChildrenOf(from))
                (reference.Cascades ? cascading : refusing).Enqueue((reference, removed));
        }

        static Task Refuse(IndexSchema reference, TupleKey parent, Row child) =>
            throw new ReferenceViolationException(
                $"record {parent} of table {reference.Parent!.Name} cannot be deleted, because {child.Key} names it in "
                    + $"{reference}: delete its children first, or declare the reference with OnDelete.Cascade",
                reference.Table.Name,
                reference.Name,
                parent
            );
    }

    public async Task ApplyAsync()
    {
        if (_doubtful.Count > 0)
            await SpareForeignEntriesAsync().ConfigureAwait(false);
        await _transaction.WriteAllAsync(_writes.Values, cancellation).ConfigureAwait(false);
        _requiredReads.ForEach(_transaction.RequireUnchanged);
    }

    private static List<IndexEntry> OldEntriesOf(IndexSchema index, IndexDefinition stored, Row? old)
    {
        try
        {
            return index.EntriesOf(old);
        }
        catch (InvalidOperationException) when (!stored.IsComplete)
        {
            // The build fails for this record too, so it has no entries. It must be possible to correct it.
            return [];
        }
    }

    private void Add(KeyWrite write)
    {
        _writes[write.Key] = write;
        _bytes += write.Key.Length + write.Value.Length;
        // A cascade may be far larger than the memory.
        _transaction.CheckLimits(_writes.Count, _bytes);
    }

    private async Task<Row?> ReadForUpdateAsync(TableSchema table, TupleKey key)
    {
        if (_transaction.IsPessimistic)
            await _transaction.LockAsync(table.Keys.RecordKeyOf(key), wait: null, cancellation).ConfigureAwait(false);
        var rows = await table.LoadAsync(_transaction, [key], cancellation).ConfigureAwait(false);
        return rows[0];
    }

    /// <returns>The added entries.</returns>
    private List<IndexEntry> ChangeEntries(TableSchema table, TableDefinition definition, Row? before, Row? after)
    {
        if (before is not null)
            tables.NoteReplacing(table, before);
        var added = new List<IndexEntry>();
        foreach (var index in table.Indexes)
        {
            if (definition.Find(index) is not { } stored)
                continue;
            var oldEntries = OldEntriesOf(index, stored, before);
            var newEntries = index.EntriesOf(after);
            foreach (var entry in oldEntries.Except(newEntries).Where(entry => !entry.IsTooLong))
            {
                Add(new KeyWrite(Op.Del, entry.Key));
                tables.NoteChanged(entry);
                if (!stored.IsComplete && entry.IsUnique)
                    _doubtful.Add(entry);
            }

            if (stored.AddsEntries)
                added.AddRange(newEntries.Except(oldEntries));
        }

        foreach (var entry in added)
        {
            if (entry.IsTooLong)
                throw new InvalidRequestException(entry.TooLongError);
            Add(new KeyWrite(entry.IsUnique ? Op.Insert : Op.Put, entry.Key, entry.ToStoredValue()));
            if (before is not null)
                tables.NoteChanged(entry);
        }

        return added;
    }

    private async Task RequireParentsAsync(List<IndexEntry> references)
    {
        var keys = references.ConvertAll(entry => entry.ParentKey!.Value);
        var parents = await _transaction.BatchGetAsync(keys, cancellation).ConfigureAwait(false);
        foreach (var (entry, parent) in references.Zip(parents))
        {
            var reference = entry.Index;
            if (parent is null)
                throw new ReferenceViolationException(
                    entry.MissingParentError,
                    reference.Table.Name,
                    reference.Name,
                    entry.Value
                );
            await tables.YieldToDeletionAsync(reference.Parent!, entry.Value, cancellation).ConfigureAwait(false);
        }

        _requiredReads.AddRange(keys.Select(KeyRange.Key));
    }

    /// <summary>Visits the children that this plan doesn't delete yet. A visit may add to the queue.</summary>
    private async Task VisitChildrenAsync(
        Queue<(IndexSchema Reference, TupleKey Parent)> parents,
        Func<IndexSchema, TupleKey, Row, Task> visit
    )
    {
        while (parents.Count > 0)
        {
            var count = Math.Min(parents.Count, _transaction.Context.Options.MaxParallelShares);
            var searches = Enumerable.Range(0, count).Select(_ => parents.Dequeue()).ToList();
            var scans = searches.ConvertAll(s => ScanChildren(s.Reference, s.Parent).GetAsyncEnumerator(cancellation));
            try
            {
                // Most scans have a single page, so they share their round trips.
                var found = await Task.WhenAll(scans.Select(scan => scan.MoveNextAsync().AsTask()))
                    .ConfigureAwait(false);
                foreach (var ((reference, parent), scan, hasChildren) in searches.Zip(scans, found))
                {
                    for (var hasNext = hasChildren; hasNext; hasNext = await scan.MoveNextAsync().ConfigureAwait(false))
                    {
                        if (!_writes.ContainsKey(reference.Table.Keys.RecordKeyOf(scan.Current.Key)))
                            await visit(reference, parent, scan.Current).ConfigureAwait(false);
                    }
                }
            }
            finally
            {
                foreach (var scan in scans)
                    await scan.DisposeAsync().ConfigureAwait(false);
            }
        }
    }

    private IAsyncEnumerable<Row> ScanChildren(IndexSchema reference, TupleKey parent)
    {
        var range = reference.Table.Keys.RangeOf(reference.Section, parent);
        _requiredReads.Add(range);
        tables.NoteDeletedParent(reference.Parent!, parent);
        // The range also has the children of parents with longer keys, and those that name no parent.
        return reference
            .ScanAsync(_transaction, range, options: null, cancellation)
            .Where(child =>
                reference.EntriesOf(child).Exists(entry => entry.Value == parent && entry.ParentKey is not null)
            );
    }

    /// <summary>Rewrites the entries of other records, so that the commit still conflicts with a build.</summary>
    private async Task SpareForeignEntriesAsync()
    {
        var values = await _transaction
            .BatchGetAsync(_doubtful.ConvertAll(entry => entry.Key), cancellation)
            .ConfigureAwait(false);
        var deleted = _doubtful.ToHashSet();
        foreach (var (entry, value) in _doubtful.Zip(values))
        {
            if (value is null)
                continue;
            var owner = entry.Index.OwnerOf(new Pair(entry.Key.ToArray(), value));
            if (!deleted.Contains(entry with { Owner = owner }))
                Add(new KeyWrite(Op.Put, entry.Key, value));
        }
    }
}

using TiKvActors.Client.Transactions;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tables;

/// <summary>
/// Collects the keys that one call inserts, puts or deletes. The transaction gets none of them before all checks have
/// passed. One caller at a time.
/// </summary>
internal sealed class WritePlan(TableTransaction tables, CancellationToken cancellation)
{
    private readonly ILayeredTransaction _transaction = tables.Transaction;
    private readonly Dictionary<TikvBytes, KeyWrite> _writes = [];
    private readonly List<KeyRange> _requiredReads = [];

    /// <summary>
    /// The deletions and rewrites of unique entries of incomplete indexes. Each entry may belong to a duplicate of its
    /// record.
    /// </summary>
    private readonly Dictionary<IndexEntry, KeyWrite> _possiblyForeign = [];
    private long _bytes;

    public TableTransaction Tables => tables;

    public bool Writes(TableSchema table, TupleKey key) => _writes.ContainsKey(table.StoredKeyOf(key));

    public void RequireUnchanged(KeyRange range) => _requiredReads.Add(range);

    /// <param name="op">Put or Insert.</param>
    /// <param name="checkOld">Gets each record that is replaced, or null; may throw.</param>
    /// <returns>The stored value of each row.</returns>
    public async Task<List<byte[]>> StoreAsync(TableSchema table, List<Row> rows, Op op, Action<Row?>? checkOld = null)
    {
        var rules = await tables.OpenAsync(table, cancellation).ConfigureAwait(false);
        var needsOld =
            op == Op.Put && (rules.Definition.Indexes.Count > 0 || rules.LacksMembers || checkOld is not null);
        var olds = needsOld
            ? await ReadForUpdateAsync(table, rows.ConvertAll(row => row.Key)).ConfigureAwait(false)
            : null;
        var values = new List<byte[]>();
        var added = new List<(IndexEntry Entry, byte[] Record)>();
        foreach (var (i, row) in rows.Index())
        {
            checkOld?.Invoke(olds![i]);
            values.Add(rules.Encode(row, olds?[i]));
            Add(new KeyWrite(op, table.StoredKeyOf(row.Key), values[i]));
            var entries = ChangeEntries(table, rules.Definition, olds?[i], row with { Value = values[i] });
            added.AddRange(entries.Select(entry => (entry, values[i])));
        }

        // These come after all deletions, so that one record can take over the unique value of another.
        await SpareForeignEntriesAsync().ConfigureAwait(false);
        foreach (var (entry, record) in added)
        {
            if (entry.IsTooLong)
                throw new InvalidRequestException(entry.TooLongError);
            Add(new KeyWrite(entry.IsUnique ? Op.Insert : Op.Put, entry.Key, entry.ToStoredValue(record)));
        }

        // A parent may be one of the rows.
        var references = added
            .Select(one => one.Entry)
            .Where(entry => entry.ParentKey is { } parent && !_writes.ContainsKey(parent))
            .ToList();
        if (references.Count > 0)
            await RequireParentsAsync([.. references.DistinctBy(entry => (entry.Index, entry.Value))])
                .ConfigureAwait(false);
        return values;
    }

    /// <summary>Gives records other stored values with the same meaning, and so with the same entries.</summary>
    public async Task RewriteAsync(TableSchema table, List<Row> rows, Func<Row, byte[]> rewrite)
    {
        var definition = (await tables.OpenAsync(table, cancellation).ConfigureAwait(false)).Definition;
        foreach (var row in rows)
        {
            var rewritten = row with { Value = rewrite(row) };
            Add(new KeyWrite(Op.Put, table.StoredKeyOf(row.Key), rewritten.Value));
            ChangeEntries(table, definition, row, rewritten);
        }
    }

    /// <summary>Deletes records with their entries, but not their children.</summary>
    /// <param name="rows">The records, if the caller has read them.</param>
    /// <returns>The references to the table.</returns>
    public async Task<List<IndexSchema>> RemoveAsync(TableSchema table, List<TupleKey> keys, IReadOnlyList<Row?>? rows)
    {
        var definition = (await tables.OpenAsync(table, cancellation).ConfigureAwait(false)).Definition;
        if (definition.Indexes.Count > 0 && rows is null)
            await LockAsync(keys.ConvertAll(table.StoredKeyOf)).ConfigureAwait(false);
        for (var done = 0; done < keys.Count && definition.Indexes.Count > 0; )
        {
            var batch = rows
                ?? await table.LoadFirstAsync(_transaction, keys[done..], cancellation).ConfigureAwait(false);
            foreach (var row in batch)
                ChangeEntries(table, definition, row, after: null);
            done += batch.Count;
        }

        keys.ForEach(key => Add(new KeyWrite(Op.Del, table.StoredKeyOf(key))));
        return definition.ChildrenOf(table);
    }

    public async Task ApplyAsync()
    {
        await SpareForeignEntriesAsync().ConfigureAwait(false);
        if (_writes.Count > 0)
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
        if (write.Op == Op.Insert && _writes.TryGetValue(write.Key, out var earlier))
        {
            if (earlier.Op != Op.Del)
                throw tables.Explain(new KeyExistsException("the call writes a key twice", write.Key.ToArray()));
            write = write with { Op = Op.Put };
        }

        _writes[write.Key] = write;
        _bytes += write.Key.Length + write.Value.Length;
        // A cascade may be far larger than the memory.
        _transaction.CheckLimits(_writes.Count, _bytes);
    }

    private async Task<List<Row?>> ReadForUpdateAsync(TableSchema table, List<TupleKey> keys)
    {
        await LockAsync(keys.ConvertAll(table.StoredKeyOf)).ConfigureAwait(false);
        return await table.LoadAsync(_transaction, keys, cancellation).ConfigureAwait(false);
    }

    /// <summary>Lets a pessimistic transaction read the latest values of keys that it will write.</summary>
    private Task LockAsync(List<TikvBytes> keys) =>
        _transaction.IsPessimistic ? _transaction.LockAsync(keys, wait: null, cancellation) : Task.CompletedTask;

    /// <summary>Deletes the entries that a record no longer has, and updates its copies in the others.</summary>
    /// <param name="after">Has the value that is stored.</param>
    /// <returns>The entries to add.</returns>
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
            var kept = oldEntries.Intersect(newEntries).ToHashSet();
            foreach (var entry in oldEntries.Where(entry => !entry.IsTooLong))
            {
                var isKept = kept.Contains(entry);
                if (isKept && !index.IsCovering)
                    continue;
                var write =
                    isKept && stored.AddsEntries
                        ? new KeyWrite(Op.Put, entry.Key, entry.ToStoredValue(after!.Value))
                        : new KeyWrite(Op.Del, entry.Key);
                Add(write);
                tables.NoteChanged(entry);
                if (!stored.IsComplete && entry.IsUnique)
                    _possiblyForeign[entry] = write;
            }

            if (stored.AddsEntries)
                added.AddRange(newEntries.Except(oldEntries));
        }

        if (before is not null)
            added.ForEach(tables.NoteChanged);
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
            await tables.CheckParentAsync(entry, cancellation).ConfigureAwait(false);
        }

        _requiredReads.AddRange(keys.Select(KeyRange.Key));
    }

    /// <summary>Rewrites the entries of other records, so that the commit still conflicts with a build.</summary>
    private async Task SpareForeignEntriesAsync()
    {
        if (_possiblyForeign.Count == 0)
            return;
        var entries = _possiblyForeign.Keys.ToList();
        var values = await _transaction
            .BatchGetAsync(entries.ConvertAll(entry => entry.Key), cancellation)
            .ConfigureAwait(false);
        foreach (var (entry, value) in entries.Zip(values))
        {
            if (value is null || entry.Index.OwnerOf(new Pair(entry.Key.ToArray(), value)) is not { } owner)
                continue;
            var isChanged = _possiblyForeign.TryGetValue(entry with { Owner = owner }, out var ownersWrite);
            Add(isChanged ? ownersWrite : new KeyWrite(Op.Put, entry.Key, value));
        }

        _possiblyForeign.Clear();
    }
}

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

    /// <summary>The deleted entries of complete indexes. They exist, unless the function differs.</summary>
    private readonly List<IndexEntry> _expected = [];

    private long _bytes;

    public TableTransaction Tables => tables;

    public bool Deletes(TikvBytes key) => _writes.TryGetValue(key, out var write) && write.Op == Op.Del;

    public void RequireUnchanged(KeyRange range) => _requiredReads.Add(range);

    /// <param name="op">Put or Insert.</param>
    /// <param name="checkOld">Gets each record that is replaced, or null; may throw.</param>
    /// <returns>The stored value of each row.</returns>
    public async Task<List<byte[]>> StoreAsync(TableSchema table, List<Row> rows, Op op, Action<Row?>? checkOld = null)
    {
        var rules = await tables.OpenAsync(table, isDeletion: false, cancellation).ConfigureAwait(false);
        var indexes = rules.Indexes;
        var expiry = await tables.FindExpiryAsync(table, cancellation).ConfigureAwait(false);
        if (expiry is not null)
        {
            ExpirySweeper.EnsureRunning(tables.Catalog, table);
            await DeleteExpiredAsync(indexes, rows, expiry).ConfigureAwait(false);
        }

        var hasEntries = indexes.Stored.Count + indexes.Unbuilt.Count > 0;
        var needsOld =
            op == Op.Put && (hasEntries || expiry is not null || rules.Records.LacksMembers || checkOld is not null);
        var keys = needsOld ? rows.ConvertAll(row => row.Key) : null;
        if (keys is not null && _transaction.IsPessimistic)
            await LockAsync(keys.Select(table.StoredKeyOf)).ConfigureAwait(false);
        var values = new List<byte[]>(rows.Count);
        var added = new List<AddedEntry>(rows.Count * indexes.Stored.Count);
        _writes.EnsureCapacity(rows.Count + added.Capacity);
        while (values.Count < rows.Count)
        {
            var olds = keys is null ? null : await LoadFirstAsync(table, keys[values.Count..]).ConfigureAwait(false);
            for (var i = 0; i < (olds?.Count ?? rows.Count); i++)
            {
                var row = rows[values.Count];
                var key = table.StoredKeyOf(row.Key);
                var old = Deletes(key) ? null : olds?[i];
                checkOld?.Invoke(old);
                expiry?.CheckTime(row, old);
                foreach (var unbuilt in indexes.Unbuilt)
                {
                    if (Governs(unbuilt, old, row))
                        await tables
                            .RefuseUnbuiltAsync(unbuilt, indexes, old is not null, cancellation)
                            .ConfigureAwait(false);
                }

                var value = rules.Records.Encode(row, old);
                values.Add(value);
                Add(new KeyWrite(op, key, value));
                ChangeEntries(indexes, old, value == row.Value ? row : row with { Value = value }, added);
            }
        }

        await AddEntriesAsync(added).ConfigureAwait(false);
        return values;
    }

    /// <summary>
    /// Changes distinct records that the caller has read, to values that it has encoded. It deletes no children.
    /// </summary>
    /// <param name="changes">A row is null if the record is absent.</param>
    /// <returns>The indexes that it has maintained.</returns>
    public async Task<IndexMap> ReplaceAsync(TableSchema table, List<(Row? Before, Row? After)> changes)
    {
        var isDeletion = changes.TrueForAll(change => change.After is null);
        var rules = await tables.OpenAsync(table, isDeletion, cancellation).ConfigureAwait(false);
        var added = new List<AddedEntry>();
        foreach (var (before, after) in changes)
        {
            var key = table.StoredKeyOf((after ?? before)!.Key);
            Add(after is null ? new KeyWrite(Op.Del, key) : new KeyWrite(Op.Put, key, after.Value));
            ChangeEntries(rules.Indexes, before, after, added);
        }

        await AddEntriesAsync(added).ConfigureAwait(false);
        return rules.Indexes;
    }

    /// <summary>Deletes records with their entries, but not their children.</summary>
    /// <param name="rows">The records, if the caller has read them.</param>
    /// <returns>The table's definition.</returns>
    public async Task<TableDefinition> RemoveAsync(TableSchema table, List<TupleKey> keys, List<Row>? rows)
    {
        var rules = await tables.OpenAsync(table, isDeletion: true, cancellation).ConfigureAwait(false);
        var indexes = rules.Indexes;
        var unreadable = new HashSet<TupleKey>();
        foreach (var row in rows ?? [])
            ChangeEntries(indexes, row, after: null, added: []);
        var storedKeys = keys.ConvertAll(table.StoredKeyOf);
        if (rows is null && indexes.Stored.Count > 0)
        {
            await LockAsync(storedKeys).ConfigureAwait(false);
            await ReadEachAsync(_transaction, storedKeys, RemoveEntries).ConfigureAwait(false);
        }

        storedKeys.ForEach(key => Add(new KeyWrite(Op.Del, key)));
        foreach (var index in indexes.Stored.Where(index => index.Schema is null || unreadable.Count > 0))
            await RemoveEntriesOfAsync(index.Schema is null ? [.. keys] : unreadable, table, index)
                .ConfigureAwait(false);
        return rules.Lease.Definition;

        void RemoveEntries(int i, byte[]? value)
        {
            try
            {
                ChangeEntries(
                    indexes,
                    value is null ? null : table.Read(keys[i], value, _transaction.Serializer),
                    after: null,
                    added: []
                );
            }
            catch (UnreadableValueException)
            {
                unreadable.Add(keys[i]);
            }
        }
    }

    public async Task ApplyAsync()
    {
        await SpareForeignEntriesAsync().ConfigureAwait(false);
        foreach (var entry in _expected)
        {
            // If two records claim one entry, at most one of them has it. A key has room for one condition.
            if (_writes[entry.Key] is { Condition: null } write)
                _writes[entry.Key] = write with { Condition = tables.Expect(entry) };
            else if (await tables.FindMismatchAsync(entry, cancellation).ConfigureAwait(false) is { } error)
                throw error;
        }

        if (_writes.Count > 0)
            await _transaction.WriteAllAsync(_writes.Values, cancellation).ConfigureAwait(false);
        foreach (var range in _requiredReads)
            _transaction.RequireUnchanged(range);
    }

    /// <summary>Returns whether a write gives a record a unique value or a parent.</summary>
    private static bool Governs(IndexSchema index, Row? old, Row row) =>
        index
            .EntriesOf(row)
            .Except(OldEntriesOf(index, isComplete: false, old))
            .Any(entry => entry.IsUnique || index.Parent is not null);

    private static List<IndexEntry> OldEntriesOf(IndexSchema index, bool isComplete, Row? old)
    {
        try
        {
            return index.EntriesOf(old);
        }
        catch (InvalidOperationException) when (!isComplete)
        {
            // The build fails for this record too, so it has no entries. It must be possible to correct it.
            return [];
        }
    }

    /// <summary>Returns entries in a form that is quick to search. Most records have one in each index.</summary>
    private static ICollection<IndexEntry> AsSet(List<IndexEntry> entries) =>
        entries.Count > 4 ? entries.ToHashSet() : entries;

    /// <inheritdoc cref="TableSchema.LoadFirstAsync"/>
    private async ValueTask<List<Row?>> LoadFirstAsync(TableSchema table, List<TupleKey> keys)
    {
        if (keys is not [var key])
            return await table.LoadFirstAsync(_transaction, keys, cancellation).ConfigureAwait(false);
        var found = await _transaction
            .GetMappedAsync(table.StoredKeyOf(key), mapping: null, cancellation)
            .ConfigureAwait(false);
        return [table.Read(key, found, _transaction.Serializer)];
    }

    /// <summary>Adds entries. Call it after all deletions, so that a record can take another's unique value.</summary>
    private async ValueTask AddEntriesAsync(List<AddedEntry> added)
    {
        await SpareForeignEntriesAsync().ConfigureAwait(false);
        List<IndexEntry>? references = null;
        foreach (var (entry, record) in added)
        {
            if (entry.IsTooLong)
                throw new InvalidRequestException(entry.TooLongError);
            Add(new KeyWrite(entry.IsUnique ? Op.Insert : Op.Put, entry.Key, entry.ToStoredValue(record)));
            // A parent may be one of the rows.
            if (entry.ParentKey is { } parent && (!_writes.ContainsKey(parent) || Deletes(parent)))
                (references ??= []).Add(entry);
        }

        if (references is not null)
            await RequireParentsAsync([.. references.DistinctBy(entry => (entry.Index, entry.Value))])
                .ConfigureAwait(false);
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

    /// <summary>Lets a pessimistic transaction read the latest values of keys that it will write.</summary>
    private Task LockAsync(IEnumerable<TikvBytes> keys) =>
        _transaction.IsPessimistic
            ? _transaction.LockAsync([.. keys.Distinct()], wait: null, cancellation)
            : Task.CompletedTask;

    /// <summary>Reads keys in batches of a limited size, and passes each value on with the key's position.</summary>
    private async Task ReadEachAsync(ITransactionalReader reader, List<TikvBytes> keys, Action<int, byte[]?> take)
    {
        for (var done = 0; done < keys.Count; )
        {
            foreach (var value in await reader.BatchGetFirstAsync(keys[done..], cancellation).ConfigureAwait(false))
                take(done++, value);
        }
    }

    /// <summary>Deletes the expired records that have the keys or the unique values of new ones.</summary>
    private async Task DeleteExpiredAsync(IndexMap indexes, List<Row> rows, Expiry expiry)
    {
        var table = indexes.Table;
        var entries = indexes
            .Stored.Where(index => index.Definition is { IsUnique: true, AddsEntries: true })
            .SelectMany(index => rows.SelectMany(index.Schema!.EntriesOf))
            .Where(entry => entry is { IsUnique: true, IsTooLong: false })
            .ToList();
        var holders = rows.Select(row => row.Key).ToHashSet();
        await ReadEachAsync(_transaction.WithoutValidation(), entries.ConvertAll(entry => entry.Key), (i, value) =>
            {
                if (entries[i].OwnerIn(value) is { } owner)
                    holders.Add(owner);
            })
            .ConfigureAwait(false);
        var keys = holders.ToList();
        await LockAsync(keys.Select(table.StoredKeyOf)).ConfigureAwait(false);
        var expired = new List<TupleKey>();
        await ReadEachAsync(_transaction, keys.ConvertAll(table.StoredKeyOf), (i, value) =>
            {
                if (value is not null && expiry.Covers(table.Read(keys[i], value, _transaction.Serializer)))
                    expired.Add(keys[i]);
            })
            .ConfigureAwait(false);
        if (expired.Count == 0)
            return;
        try
        {
            await new Cascade(this, isCleared: null, cancellation)
                .DeleteAsync(table, expired, rows: null)
                .ConfigureAwait(false);
        }
        catch (ReferenceViolationException e)
        {
            var message = $"an expired record has the key or a unique value that this write needs, but {e.Message}";
            throw new ReferenceViolationException(message, e.Table, e.Reference, e.Parent);
        }
    }

    /// <summary>
    /// Searches a whole index, because the program lacks its function or can't read the records. So it can delete
    /// those that stop its change. The commit conflicts if one has changed since the transaction has read it, or
    /// with a build or a repair that adds entries which the search has not seen.
    /// </summary>
    private async Task RemoveEntriesOfAsync(HashSet<TupleKey> owners, TableSchema table, MappedIndex stored)
    {
        var searchKey = table.Keys.SearchKeyOf(stored.Name);
        await LockAsync([searchKey]).ConfigureAwait(false);
        Add(new KeyWrite(Op.Del, searchKey));
        var index = stored.Section;
        var scan = tables.Catalog.Client.ScanAsync(index.Bounds, options: null, cancellation);
        await foreach (var entry in scan.Where(index.Contains).ConfigureAwait(false))
        {
            if (index.OwnerOf(entry) is { } owner && owners.Contains(owner))
                Add(new KeyWrite(Op.Del, entry.Key));
        }
    }

    /// <summary>Deletes the entries that a record no longer has, and updates its copies in the others.</summary>
    /// <param name="after">Has the value that is stored.</param>
    /// <param name="added">Gets the entries to add.</param>
    private void ChangeEntries(IndexMap indexes, Row? before, Row? after, List<AddedEntry> added)
    {
        if (before is not null)
            tables.NoteReplacing(indexes.Table, before);
        foreach (var one in indexes.Stored)
        {
            if (one is not { Schema: { } index, Definition: var stored })
                continue;
            var oldEntries = before is null ? null : OldEntriesOf(index, stored.IsComplete, before);
            var newEntries = index.EntriesOf(after);
            if (oldEntries is not null)
                RemoveOldEntries(oldEntries, AsSet(newEntries), stored, after);
            if (!stored.AddsEntries)
                continue;
            var existing = oldEntries is null ? null : AsSet(oldEntries);
            foreach (var entry in newEntries)
            {
                if (existing?.Contains(entry) == true)
                    continue;
                added.Add(new AddedEntry(entry, after!.Value));
                if (before is not null)
                    tables.NoteChanged(entry);
            }
        }
    }

    private void RemoveOldEntries(
        List<IndexEntry> entries,
        ICollection<IndexEntry> kept,
        IndexDefinition stored,
        Row? after
    )
    {
        foreach (var entry in entries)
        {
            var index = entry.Index;
            var isKept = kept.Contains(entry);
            if (entry.IsTooLong || (isKept && !index.IsCovering))
                continue;
            var write =
                isKept && stored.AddsEntries
                    ? new KeyWrite(Op.Put, entry.Key, entry.ToStoredValue(after!.Value))
                    : new KeyWrite(Op.Del, entry.Key);
            Add(write);
            tables.NoteChanged(entry);
            if (!stored.IsComplete && entry.IsUnique)
                _possiblyForeign[entry] = write;
            if (stored.IsComplete && !isKept && index.Table.ChecksEntries)
                _expected.Add(entry);
        }
    }

    private async Task RequireParentsAsync(List<IndexEntry> references)
    {
        var expiries = new Dictionary<TableSchema, Expiry?>();
        foreach (var parent in references.Select(entry => entry.Index.Parent!).Distinct())
            expiries[parent] = await tables.FindExpiryAsync(parent, cancellation).ConfigureAwait(false);
        var keys = references.ConvertAll(entry => entry.ParentKey!.Value);
        await ReadEachAsync(_transaction, keys, RequireParent).ConfigureAwait(false);
        foreach (var entry in references)
            await tables.CheckParentAsync(entry, cancellation).ConfigureAwait(false);
        _requiredReads.AddRange(keys.Select(KeyRange.Key));

        void RequireParent(int i, byte[]? value)
        {
            var (reference, _, key, _, _) = references[i];
            var parent = reference.Parent!;
            if (
                value is null
                || Deletes(keys[i])
                || expiries[parent]?.Covers(parent.Read(key, value, _transaction.Serializer)) == true
            )
                throw new ReferenceViolationException(
                    references[i].MissingParentError,
                    reference.Table.Name,
                    reference.Name,
                    key
                );
        }
    }

    /// <summary>Rewrites the entries of other records, so that the commit still conflicts with a build.</summary>
    private async Task SpareForeignEntriesAsync()
    {
        if (_possiblyForeign.Count == 0)
            return;
        var entries = _possiblyForeign.Keys.ToList();
        await ReadEachAsync(_transaction, entries.ConvertAll(entry => entry.Key), (i, value) =>
            {
                if (entries[i].OwnerIn(value) is not { } owner)
                    return;
                var isChanged = _possiblyForeign.TryGetValue(entries[i] with { Owner = owner }, out var ownersWrite);
                Add(isChanged ? ownersWrite : new KeyWrite(Op.Put, entries[i].Key, value!));
            })
            .ConfigureAwait(false);
        _possiblyForeign.Clear();
    }

    /// <param name="Record">The stored value of the entry's record.</param>
    private readonly record struct AddedEntry(IndexEntry Entry, byte[] Record);
}

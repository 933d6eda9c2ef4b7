namespace TiKvActors.Client.Tables;

/// <summary>Deletes any number of records, or a whole table.</summary>
internal sealed class DeletionJob(TableJob job)
{
    /// <summary>The records whose descendants are being deleted, because one transaction can't hold them all.</summary>
    private readonly HashSet<(TableSchema Table, TupleKey Key)> _ancestors = [];

    /// <returns>False if there was no such table.</returns>
    public async Task<bool> DropAsync()
    {
        await job.EditAsync(editor => editor.BeginDropAsync(job.Table)).ConfigureAwait(false);
        if (await job.ReadDefinitionAsync().ConfigureAwait(false) is not { Definition.IsDropping: true } lease)
            return false;
        await job.WaitForOlderLeasesAsync(lease).ConfigureAwait(false);
        var definition = TableKeys.DefinitionOf(job.Table);
        foreach (var range in new[] { KeyRange.Prefix(definition), KeyRange.Key(definition) })
            await job.ForEachBatchAsync(range, now => now.Revision == lease.Definition.Revision, DeleteKeysAsync)
                .ConfigureAwait(false);
        // The client's next write creates the table again, so it must not find the old definition in its cache.
        await job.ReadDefinitionAsync().ConfigureAwait(false);
        return true;
    }

    /// <param name="partition">Null: all records.</param>
    public async Task<TableReport> ClearAsync(TableSchema table, TupleKey? partition)
    {
        if (await job.ReadDefinitionAsync().ConfigureAwait(false) is not { } lease)
            return job.Report;
        job.Catalog.Compare(table, lease).CheckReader();
        var section = table.Keys.Records;
        var range = partition is null ? section.Bounds : KeyRange.Prefix(section.KeyOf(partition.Value));
        try
        {
            await job.ForEachBatchAsync(range, _ => true, DeleteBatchAsync, Divide(table, KeyOf, IsCleared))
                .ConfigureAwait(false);
            return job.Report;
        }
        catch (ReferenceViolationException e) when (job.Report.Records > 0)
        {
            var message = $"{e.Message}. {job.Report.Records} records before it are deleted already";
            throw new ReferenceViolationException(message, e.Table, e.Reference, e.Parent);
        }

        async Task<TableReport> DeleteBatchAsync(ITransaction transaction, List<Pair> pairs)
        {
            List<TupleKey> keys = [.. pairs.Select(KeyOf).OfType<TupleKey>()];
            // Only their entries make it necessary that the records can be read.
            var rows = table.Indexes.Count > 0 ? table.ReadAll(pairs, transaction.Serializer).ToList() : null;
            await TableTransaction
                .Of(transaction)
                .DeleteAsync(table, keys, rows, IsCleared, job.Cancellation)
                .ConfigureAwait(false);
            return new TableReport { Records = keys.Count };
        }

        TupleKey? KeyOf(Pair pair) => section.Parse(pair.Key);

        bool IsCleared(TableSchema other, TupleKey key) =>
            other == table && (partition is null || key.First == partition);
    }

    private async Task<TableReport> DeleteKeysAsync(ITransaction transaction, List<Pair> pairs)
    {
        foreach (var pair in pairs)
            await transaction.DeleteAsync(pair.Key, job.Cancellation).ConfigureAwait(false);
        return new TableReport { StaleEntries = pairs.Count };
    }

    /// <summary>Deletes the descendants of a record first, if one transaction can't hold them.</summary>
    private BatchRecovery Divide(
        TableSchema table,
        Func<Pair, TupleKey?> keyOf,
        Func<TableSchema, TupleKey, bool> isCleared
    ) =>
        new(
            error => error is TxnTooLargeException,
            async (pair, error) =>
                await DeleteChildrenAsync(table, keyOf(pair)!.Value, isCleared).ConfigureAwait(false)
                    ? true
                    : throw error
        );

    /// <returns>False if the record has no children that its deletion would delete.</returns>
    private async Task<bool> DeleteChildrenAsync(
        TableSchema table,
        TupleKey parent,
        Func<TableSchema, TupleKey, bool> isCleared
    )
    {
        _ancestors.Add((table, parent));
        var hasDeleted = false;
        var lease = await job.Catalog.CheckReaderAsync(table, snapshot: null, job.Cancellation).ConfigureAwait(false);
        var references = await ChildReferences
            .FindAsync(job.Catalog, table, lease?.Definition ?? new(), job.Cancellation)
            .ConfigureAwait(false);
        foreach (var reference in references.Stored.Select(stored => stored.Schema).OfType<IndexSchema>())
        {
            var range = KeyRange.Prefix(reference.Section.KeyOf(parent));
            var recovery = Divide(reference.Table, reference.Section.OwnerOf, isCleared);
            await job.ForEachBatchAsync(range, _ => true, DeleteBatchAsync, recovery).ConfigureAwait(false);

            async Task<TableReport> DeleteBatchAsync(ITransaction transaction, List<Pair> entries)
            {
                var rows = await reference
                    .LoadFirstAsync(ReaderHandle.Open(transaction), entries, job.Cancellation)
                    .ConfigureAwait(false);
                TableJob.EndBatch(entries, rows.Count);
                var children = rows.OfType<Row>()
                    .Where(row => !_ancestors.Contains((reference.Table, row.Key)))
                    .Where(row => reference.Cascades || isCleared(reference.Table, row.Key))
                    .ToList();
                if (children.Count == 0)
                    return new TableReport();
                var keys = children.ConvertAll(child => child.Key);
                await TableTransaction
                    .Of(transaction)
                    .DeleteAsync(reference.Table, keys, children, isCleared, job.Cancellation)
                    .ConfigureAwait(false);
                hasDeleted = true;
                return new TableReport();
            }
        }

        _ancestors.Remove((table, parent));
        return hasDeleted;
    }
}

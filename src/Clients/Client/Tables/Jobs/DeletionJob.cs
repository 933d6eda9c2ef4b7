using TiKvActors.Client.Reads;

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
        job.Catalog.Compare(table, lease).CheckIndexUser();
        var section = table.Keys.Records;
        var range = partition is null ? section.Bounds : KeyRange.Prefix(section.KeyOf(partition.Value));
        while (true)
        {
            var options = new ScanOptions { Limit = TableJob.MaxBatchKeys, KeysOnly = true };
            var pairs = await job
                .Catalog.Client.ScanAsync(range, options, job.Cancellation)
                .ToListAsync(job.Cancellation)
                .ConfigureAwait(false);
            if (pairs.Count == 0)
                return job.Report;
            List<TupleKey> keys = [.. pairs.Select(pair => section.Parse(pair.Key)).OfType<TupleKey>()];
            try
            {
                await DeleteAsync(table, keys, IsCleared).ConfigureAwait(false);
            }
            catch (ReferenceViolationException e) when (job.Report.Records > 0)
            {
                var message = $"{e.Message}. {job.Report.Records} records before it are deleted already";
                throw new ReferenceViolationException(message, e.Table, e.Reference, e.Parent);
            }

            job.AddToReport(new TableReport { Records = keys.Count });
            range = ContinuationToken.RestAfter(range, pairs[^1].Key);
        }

        bool IsCleared(TableSchema other, TupleKey key) =>
            other == table && (partition is null || TupleKey.FromParts(key.Decode()[..1]) == partition);
    }

    private async Task<TableReport> DeleteKeysAsync(ITransaction transaction, List<Pair> pairs)
    {
        foreach (var pair in pairs)
            await transaction.DeleteAsync(pair.Key, job.Cancellation).ConfigureAwait(false);
        return new TableReport { StaleEntries = pairs.Count };
    }

    /// <summary>Deletes records in as many transactions as they and their descendants need.</summary>
    private async Task DeleteAsync(TableSchema table, List<TupleKey> keys, Func<TableSchema, TupleKey, bool> isCleared)
    {
        while (keys.Count > 0)
        {
            try
            {
                await job.Catalog.RunAsync(DeleteAllAsync, job.Cancellation).ConfigureAwait(false);
                return;
            }
            catch (TxnTooLargeException) when (keys.Count > 1)
            {
                await DeleteAsync(table, keys[..(keys.Count / 2)], isCleared).ConfigureAwait(false);
                keys = keys[(keys.Count / 2)..];
            }
            catch (TxnTooLargeException)
            {
                if (!await DeleteChildrenAsync(table, keys[0], isCleared).ConfigureAwait(false))
                    throw;
            }
        }

        Task DeleteAllAsync(ITransaction transaction) =>
            TableTransaction
                .Of(transaction)
                .WriteAsync(
                    plan => new Cascade(plan, isCleared, job.Cancellation).DeleteAsync(table, keys),
                    job.Cancellation
                );
    }

    /// <returns>False if the record has no children that its deletion would delete.</returns>
    private async Task<bool> DeleteChildrenAsync(
        TableSchema table,
        TupleKey parent,
        Func<TableSchema, TupleKey, bool> isCleared
    )
    {
        _ancestors.Add((table, parent));
        var hasDeleted = false;
        foreach (var reference in table.Children)
        {
            var range = KeyRange.Prefix(reference.Section.KeyOf(parent));
            string? token = null;
            do
            {
                var options = new ScanOptions { Limit = TableJob.MaxBatchKeys };
                (var entries, token) = await job
                    .Catalog.Client.ScanPageAsync(range, token, options, job.Cancellation)
                    .ConfigureAwait(false);
                var rows = await reference
                    .LoadAsync(job.Catalog.Client, entries, job.Cancellation)
                    .ConfigureAwait(false);
                var children = rows.OfType<Row>().Select(row => row.Key).ToList();
                children.RemoveAll(key =>
                    _ancestors.Contains((reference.Table, key))
                    || !(reference.Cascades || isCleared(reference.Table, key))
                );
                await DeleteAsync(reference.Table, children, isCleared).ConfigureAwait(false);
                hasDeleted |= children.Count > 0;
            } while (token is not null);
        }

        _ancestors.Remove((table, parent));
        return hasDeleted;
    }
}

namespace TiKvActors.Client.Tables;

/// <summary>
/// Compares a batch of records or entries with the other side. A repair needs no lock on a record: a concurrent writer
/// that would make it wrong writes the same entry, or else the index's search key, so one of the two conflicts. Ignores
/// keys of other sections.
/// </summary>
internal sealed class IndexCheck(IndexSchema index, bool repair, CancellationToken cancellation)
{
    /// <summary>A batch of records ends when they have this many entries.</summary>
    private const int MaxBatchEntries = 4 * TableJob.MaxBatchKeys;

    /// <param name="pairs">Loses the entries whose records don't fit into this batch.</param>
    public async Task<TableReport> FindStaleAsync(ITransaction transaction, List<Pair> pairs)
    {
        var entries = pairs.FindAll(index.Section.Contains);
        var rows = await index
            .LoadFirstAsync(ReaderHandle.Open(transaction), entries, cancellation)
            .ConfigureAwait(false);
        if (rows.Count < entries.Count)
            TableJob.EndBatch(pairs, pairs.IndexOf(entries[rows.Count]));
        var stale = entries.Take(rows.Count).Where((_, i) => rows[i] is null).ToList();
        foreach (var entry in repair ? stale : [])
            await transaction.DeleteAsync(entry.Key, cancellation).ConfigureAwait(false);
        return new TableReport { StaleEntries = stale.Count };
    }

    /// <param name="pairs">Loses the records that don't fit into this batch.</param>
    public async Task<TableReport> FindMissingAsync(ITransaction transaction, List<Pair> pairs)
    {
        var entries = new List<(IndexEntry Entry, byte[] Record)>();
        var records = 0;
        var taken = 0;
        while (taken < pairs.Count && entries.Count < MaxBatchEntries)
        {
            var pair = pairs[taken++];
            if (index.Table.Keys.Records.Parse(pair.Key) is not { } key)
                continue;
            var row = index.Table.Read(key, pair.Value, transaction.Serializer);
            index.CheckStable(row, index.Table.Read(key, pair.Value, transaction.Serializer));
            entries.AddRange(index.EntriesOf(row).Select(entry => (entry, row.Value)));
            records++;
        }

        TableJob.EndBatch(pairs, taken);
        // The transaction keeps what it has read, so the gets below need requests only for large values.
        var keys = entries
            .Select(one => one.Entry)
            .Where(entry => !entry.IsTooLong)
            .SelectMany(entry => new[] { entry.Key, entry.ParentKey });
        await transaction
            .BatchGetFirstAsync([.. keys.OfType<TikvBytes>().Distinct()], cancellation)
            .ConfigureAwait(false);
        var violations = new List<IndexViolation>();
        var missing = 0;
        foreach (var (entry, record) in entries)
        {
            if (
                await CheckAsync(transaction, entry, record, error => violations.Add(new(entry.Owner, error)))
                    .ConfigureAwait(false)
            )
                missing++;
        }

        if (repair && missing > 0)
            await transaction
                .DeleteAsync(index.Table.Keys.SearchKeyOf(index.StoredName), cancellation)
                .ConfigureAwait(false);
        return new TableReport
        {
            Records = records,
            MissingEntries = missing,
            ViolationCount = violations.Count,
            Violations = violations,
        };
    }

    /// <returns>True if the entry was missing or had an outdated copy, and can be written.</returns>
    private async Task<bool> CheckAsync(
        ITransaction transaction,
        IndexEntry entry,
        byte[] record,
        Action<string> report
    )
    {
        if (entry.IsTooLong)
        {
            report(entry.TooLongError);
            return false;
        }

        var parent = entry.ParentKey;
        if (parent is not null && await transaction.GetAsync(parent.Value, cancellation).ConfigureAwait(false) is null)
            report(entry.MissingParentError);
        if (await transaction.GetAsync(entry.Key, cancellation).ConfigureAwait(false) is { } value)
        {
            var stored = new Pair(entry.Key.ToArray(), value);
            if (entry.ToStoredValue(record) == value)
                return false;
            var isOwn = index.Section.OwnerOf(stored) == entry.Owner;
            if (
                !isOwn
                && await index
                    .LoadFirstAsync(ReaderHandle.Open(transaction), [stored], cancellation)
                    .ConfigureAwait(false)
                    is [{ } other]
            )
            {
                report(
                    $"records {other.Key} and {entry.Owner} both have the value {entry.Value} in the unique {index}"
                );
                return false;
            }
        }

        if (!repair)
            return true;
        await transaction.PutAsync(entry.Key, entry.ToStoredValue(record), cancellation).ConfigureAwait(false);
        if (parent is not null)
            TableTransaction.Of(transaction).Transaction.RequireUnchanged(KeyRange.Key(parent.Value));
        return true;
    }
}

namespace TiKvActors.Client.Tables;

/// <summary>
/// Compares a batch of records or entries with the other side. A repair needs no lock on a record: a concurrent writer
/// that would make it wrong writes the same entry, so one of the two conflicts. Ignores keys of other sections.
/// </summary>
internal sealed class IndexCheck(IndexSchema index, bool repair, CancellationToken cancellation)
{
    public async Task<IndexReport> FindStaleAsync(ITransaction transaction, List<Pair> pairs)
    {
        var entries = pairs.FindAll(pair => index.Table.Keys.PartsOf(index.Section, pair.Key) is not null);
        var rows = await index.LoadAsync(transaction, entries, cancellation).ConfigureAwait(false);
        var stale = entries.Where((_, i) => rows[i] is null).ToList();
        foreach (var entry in repair ? stale : [])
            await transaction.DeleteAsync(entry.Key, cancellation).ConfigureAwait(false);
        return new IndexReport { StaleEntries = stale.Count };
    }

    public async Task<IndexReport> FindMissingAsync(ITransaction transaction, List<Pair> pairs)
    {
        var rows = new List<Row>();
        foreach (var pair in pairs)
        {
            if (index.Table.Keys.Parse(TableKeys.Records, pair.Key) is { } key)
                rows.Add(new Row(key, index.Table.Deserialize(transaction, pair), pair.Value));
        }

        // The transaction keeps what it has read, so the gets below need no requests.
        var entries = rows.SelectMany(index.EntriesOf).ToList();
        var keys = entries.Where(entry => !entry.IsTooLong).SelectMany(entry => new[] { entry.Key, entry.ParentKey });
        await transaction.BatchGetAsync([.. keys.OfType<TikvBytes>().Distinct()], cancellation).ConfigureAwait(false);
        var violations = new List<IndexViolation>();
        var missing = 0;
        foreach (var entry in entries)
        {
            if (
                await CheckAsync(transaction, entry, error => violations.Add(new(entry.Owner, error)))
                    .ConfigureAwait(false)
            )
                missing++;
        }

        return new IndexReport
        {
            Records = rows.Count,
            MissingEntries = missing,
            ViolationCount = violations.Count,
            Violations = violations,
        };
    }

    /// <returns>True if the entry was missing, and can be added.</returns>
    private async Task<bool> CheckAsync(ITransaction transaction, IndexEntry entry, Action<string> report)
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
            if (index.OwnerOf(stored) == entry.Owner)
                return false;
            if (await index.LoadAsync(transaction, [stored], cancellation).ConfigureAwait(false) is [{ } other])
            {
                report(
                    $"records {other.Key} and {entry.Owner} both have the value {entry.Value} in the unique {index}"
                );
                return false;
            }
        }

        if (!repair)
            return true;
        await transaction.PutAsync(entry.Key, entry.ToStoredValue(), cancellation).ConfigureAwait(false);
        if (parent is not null)
            TableTransaction.Of(transaction).Transaction.RequireUnchanged(KeyRange.Key(parent.Value));
        return true;
    }
}

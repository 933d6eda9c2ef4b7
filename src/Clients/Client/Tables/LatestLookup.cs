using TiKvActors.Client.Transactions;

namespace TiKvActors.Client.Tables;

/// <summary>
/// Looks a value up in a unique index with gets that need no timestamp. Each of them is linearizable, and the last one
/// decides: it finds no entry, an entry with its record, or a record that still has the value.
/// </summary>
internal static class LatestLookup
{
    /// <param name="value">Encoded, after the partition if the index has one.</param>
    /// <returns>If the result is not certain, the caller has to use a snapshot.</returns>
    public static async Task<(bool IsCertain, Row? Row)> TryAsync(
        IClientReader client,
        IndexSchema declared,
        List<object?> value,
        CancellationToken cancellation
    )
    {
        var catalog = TableCatalog.Of(client);
        // TiKV needs a timestamp for each get, and an expiry needs one for its time.
        if (client.Context.IsTikv || declared.Table.HasExpiry)
            return (false, null);
        if (
            await catalog.FindForLatestReadsAsync(declared, cancellation).ConfigureAwait(false)
            is not var (lease, index)
        )
            return (false, null);
        if (lease.Definition.HasExpiry)
            return (false, null);
        TikvBytes key = index.Section.KeyOf(value);
        if (await client.GetAsync(key, cancellation).ConfigureAwait(false) is not { } stored)
            return (lease.HoldsNow(client.Context.Time), null);

        var entry = new Pair(key.ToArray(), stored);
        var row = index.ReadCopy(entry, client.Serializer);
        if (row is null && index.Section.OwnerOf(entry) is { } owner)
        {
            var record = await client.GetAsync(index.Table.StoredKeyOf(owner), cancellation).ConfigureAwait(false);
            row = record is null ? null : index.ReadIfMatching(entry, owner, record, client.Serializer);
        }

        return (row is not null && lease.HoldsNow(client.Context.Time), row);
    }
}

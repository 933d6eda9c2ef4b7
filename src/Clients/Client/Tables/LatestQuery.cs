using TiKvActors.Client.Reads;
using TiKvActors.Client.Transactions;

namespace TiKvActors.Client.Tables;

/// <summary>
/// Queries the latest state of a table without a timestamp. If a result is not certain, the caller has to use a
/// snapshot. See "Queries without a timestamp" in docs/internals/tables.md.
/// </summary>
/// <param name="lease">Must still hold after the reads of an index.</param>
/// <param name="index">As it is stored; null for a read of records.</param>
internal sealed class LatestQuery(TxnContext context, TableSchema table, DefinitionLease lease, IndexSchema? index)
{
    public IndexSchema? Index => index;

    private bool IsLeased => index is null || lease.HoldsNow(context.Time);

    private ITikvSerializer Serializer => context.Options.Serializer;

    /// <returns>Null if the reader has a snapshot, or needs one.</returns>
    public static async ValueTask<LatestQuery?> TryOpenAsync(
        ITransactionalReader reader,
        TableSchema table,
        IndexSchema? declared,
        CancellationToken cancellation
    )
    {
        // TiKV needs a timestamp for each read, and an expiry needs one for its time.
        if (
            ReaderHandle.Open(reader) is not { Transaction: null, AsSnapshot: null, Context.IsTikv: false } client
            || table.HasExpiry
        )
            return null;
        var catalog = TableCatalog.Of(client);
        if (declared is null)
        {
            var read = await catalog.CheckReaderAsync(table, snapshot: null, cancellation).ConfigureAwait(false);
            return read is { Definition.HasExpiry: false } ? new(client.Context, table, read, index: null) : null;
        }

        var found = await catalog.FindForLatestReadsAsync(declared, cancellation).ConfigureAwait(false);
        return found is ({ Definition.HasExpiry: false } lease, var index)
            ? new(client.Context, table, lease, index)
            : null;
    }

    /// <summary>Looks a value up in a unique index.</summary>
    /// <param name="value">After the partition if the index has one.</param>
    public async Task<(bool IsCertain, Row? Row)> FindAsync(TupleKey value, CancellationToken cancellation)
    {
        TikvBytes key = index!.Section.KeyOf(value);
        var found = await LatestGet
            .RunAsync(context, key, index.MappingIn(context), cancellation)
            .ConfigureAwait(false);
        if (found.With(key) is not { } entry)
            return (IsLeased, null);
        if (entry.Mapped is null && !index.IsCovering && index.Section.OwnerOf(entry.Pair) is { } owner)
        {
            var record = LatestGet.RunAsync(context, table.StoredKeyOf(owner), mapping: null, cancellation);
            entry = MappedPair.Of(key, found.Value!, (await record.ConfigureAwait(false)).Value);
        }

        var row = index.ReadAttached(entry, Serializer);
        return (row is not null && IsLeased, row);
    }

    /// <param name="partition">That of an index that has them; otherwise empty.</param>
    /// <param name="isPage">True if the limit includes one more row, which tells whether there is another page.</param>
    /// <returns>Null if the result is not certain.</returns>
    public async Task<Page<T>?> TryScanAsync<T>(
        KeyRange keys,
        ScanOptions options,
        TupleKey partition,
        bool isPage,
        CancellationToken cancellation
    )
    {
        var pairs = await context
            .LatestScan.TryAsync(
                keys,
                options,
                index?.MappingIn(context),
                table.Keys.Records.BoundsOf(partition),
                cancellation
            )
            .ConfigureAwait(false);
        if (pairs is null || !IsLeased)
            return null;
        var next = isPage ? ContinuationToken.EndPage(pairs, options, found => found.Pair.Key) : null;
        var records = new List<T>(pairs.Count);
        try
        {
            foreach (var found in pairs)
            {
                // A snapshot tells why a pair is not what it should be.
                var row = index is null
                    ? table.ReadIfRecord(found.Pair, Serializer)
                    : index.ReadAttached(found, Serializer);
                if (row is null)
                    return null;
                records.Add((T)row.Record);
            }
        }
        catch (UnreadableValueException)
        {
            // A scan of a snapshot throws it too, but after the records before this one.
            return null;
        }

        return new Page<T>(records, next);
    }
}

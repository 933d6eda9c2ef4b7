using Google.Protobuf.Collections;
using TiKvActors.Client.Reads;
using TiKvActors.Client.Transactions;
using TiKvActors.Protocol.Kvrpcpb;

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
        var (stored, record) = await LatestGet
            .RunAsync(context, key, index.MappingIn(context), cancellation)
            .ConfigureAwait(false);
        if (stored is null)
            return (IsLeased, null);

        var entry = new Pair(key.ToArray(), stored);
        var row = index.ReadCopy(entry, Serializer);
        if (row is null && index.Section.OwnerOf(entry) is { } owner)
        {
            if (record is null)
                (record, _) = await LatestGet
                    .RunAsync(context, table.StoredKeyOf(owner), mapping: null, cancellation)
                    .ConfigureAwait(false);
            row = record is null ? null : index.ReadIfMatching(entry, owner, record, Serializer);
        }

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
        var next = isPage ? ContinuationToken.EndPage(pairs, options, KeyOf) : null;
        return TryRead<T>(pairs) is { } records ? new Page<T>(records, next) : null;
    }

    private byte[] KeyOf(KvPair pair) => context.Keys.ToUserKey(pair.Key).ToArray();

    /// <returns>Null if a pair is not what it should be. A snapshot tells why.</returns>
    private List<T>? TryRead<T>(RepeatedField<KvPair> pairs)
    {
        var records = new List<T>(pairs.Count);
        try
        {
            for (var i = 0; i < pairs.Count; i++)
            {
                if (Read(pairs[i]) is not { } row)
                    return null;
                records.Add((T)row.Record);
            }
        }
        catch (UnreadableValueException)
        {
            // A scan of a snapshot throws it too, but after the records before this one.
            return null;
        }

        return records;
    }

    private Row? Read(KvPair stored)
    {
        var pair = new Pair(KeyOf(stored), stored.Value.ToByteArray());
        if (index is null)
            return table.ReadIfRecord(pair, Serializer);
        if (!stored.HasMappedValue)
            return index.ReadCopy(pair, Serializer);
        return index.Section.OwnerOf(pair) is { } owner
            ? index.ReadIfMatching(pair, owner, stored.MappedValue.ToByteArray(), Serializer)
            : null;
    }
}

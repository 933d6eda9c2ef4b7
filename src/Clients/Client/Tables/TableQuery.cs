using System.Runtime.CompilerServices;
using TiKvActors.Client.Reads;
using TiKvActors.Client.Transactions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client.Tables;

/// <summary>An entry as it is stored. It is decoded on demand.</summary>
internal readonly record struct StoredEntry(IndexSchema Index, Pair Pair)
{
    /// <summary>Begins with the indexed value, after the partition if the index has one.</summary>
    public TupleKey Value => Index.Section.Parse(Pair.Key)!.Value;

    /// <summary>The primary key of the record.</summary>
    public TupleKey Owner => Index.Section.OwnerOf(Pair)!.Value;
}

/// <summary>Reads the records of a table, by their keys or through an index. Immutable.</summary>
/// <param name="index">Null: by their keys.</param>
/// <param name="partition">The partition of an index that has them; otherwise empty.</param>
internal sealed class TableQuery<T>(TableSchema table, IndexSchema? index, TupleKey partition)
    where T : class
{
    private const int FirstBatchEntries = 32;
    private const int MaxBatchEntries = 256;

    /// <summary>A count of fewer records that may expire reads them. A larger one reads the expired ones.</summary>
    private const int SmallCount = 256;

    public async Task<Row?> GetAsync(ITransactionalReader reader, TupleKey key, CancellationToken cancellation)
    {
        using var view = await OpenAsync(reader, cancellation).ConfigureAwait(false);
        var found = await view.GetAsync(table.StoredKeyOf(key), cancellation).ConfigureAwait(false);
        return view.Visible(table.Read(key, found, view.Serializer));
    }

    public async Task<IReadOnlyList<T?>> BatchGetAsync(
        ITransactionalReader reader,
        List<TupleKey> keys,
        CancellationToken cancellation
    )
    {
        using var view = await OpenAsync(reader, cancellation).ConfigureAwait(false);
        var values = await view.BatchGetAsync(keys.ConvertAll(table.StoredKeyOf), cancellation).ConfigureAwait(false);
        return table.ReadAll(keys, values, view.Serializer).ConvertAll(row => (T?)view.Visible(row)?.Record);
    }

    public async Task<T?> LockAsync(
        ITransaction transaction,
        TupleKey key,
        TimeSpan? wait,
        CancellationToken cancellation
    )
    {
        using var view = await OpenAsync(transaction, cancellation).ConfigureAwait(false);
        var own = TableTransaction.Of(transaction).Transaction;
        var value = await own.LockAsync(table.StoredKeyOf(key), wait, cancellation).ConfigureAwait(false);
        return (T?)(value is null ? null : view.Visible(table.Read(key, value, view.Serializer)))?.Record;
    }

    /// <summary>Returns the record that has a value of a unique index.</summary>
    public async Task<T?> FindAsync(ITransactionalReader reader, TupleKey value, CancellationToken cancellation)
    {
        value = Partition.Concat(value);
        if (await LatestQuery.TryOpenAsync(reader, table, index, cancellation).ConfigureAwait(false) is { } latest)
        {
            var (isCertain, row) = await latest.FindAsync(value, cancellation).ConfigureAwait(false);
            if (isCertain)
                return (T?)row?.Record;
        }

        using var view = await OpenAsync(reader, cancellation).ConfigureAwait(false);
        TikvBytes key = view.Index!.Section.KeyOf(value);
        if ((await view.GetAsync(key, cancellation).ConfigureAwait(false)).With(key) is not { } entry)
            return null;
        var rows = await view.LoadFirstAsync([entry], cancellation).ConfigureAwait(false);
        return (T?)view.Visible(rows[0])?.Record;
    }

    public async IAsyncEnumerable<T> ScanAsync(
        ITransactionalReader reader,
        TupleRange? range,
        ScanOptions? options,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        var isMixed = index is null && table.SpansPartitions(range);
        if (
            !isMixed
            && options is { Limit: <= RequestLimits.MaxLatestScanRows, KeysOnly: false }
            && await LatestQuery.TryOpenAsync(reader, table, index, cancellation).ConfigureAwait(false) is { } latest
            && await latest
                .TryScanAsync<T>(KeysOf(latest.Index, range), options, partition, isPage: false, cancellation)
                .ConfigureAwait(false)
                is { } all
        )
        {
            foreach (var record in all.Items)
                yield return record;
            yield break;
        }

        using var view = await OpenAsync(reader, cancellation).ConfigureAwait(false);
        var keys = isMixed ? table.Keys.Records.Bounds : KeysOf(view.Index, range);
        await foreach (var (_, row) in ScanRowsAsync(view, keys, options, isMixed, cancellation).ConfigureAwait(false))
            yield return (T)row.Record;
    }

    public async Task<Page<T>> PageAsync(
        ITransactionalReader reader,
        TupleRange? range,
        string? token,
        ScanOptions? options,
        CancellationToken cancellation
    )
    {
        if (
            options is not { KeysOnly: true }
            && await LatestQuery.TryOpenAsync(reader, table, index, cancellation).ConfigureAwait(false) is { } latest
        )
        {
            var (rest, scan) = ContinuationToken.BeginPage(KeysOf(latest.Index, range), token, options);
            var reading = latest.TryScanAsync<T>(rest, scan, partition, isPage: true, cancellation);
            if (await reading.ConfigureAwait(false) is { } whole)
                return whole;
        }

        using var view = await OpenAsync(reader, cancellation).ConfigureAwait(false);
        var keys = KeysOf(view.Index, range);
        if (view.Expiry is not null)
        {
            var (visible, next) = await ContinuationToken
                .PageAsync(
                    keys,
                    token,
                    options,
                    (rest, more) => ScanRowsAsync(view, rest, more, isMixed: false, cancellation),
                    found => found.Key,
                    cancellation
                )
                .ConfigureAwait(false);
            return new Page<T>([.. visible.Select(found => (T)found.Row.Record)], next);
        }

        var page = await ContinuationToken
            .PageAsync(
                keys,
                token,
                options,
                (rest, more) => view.ScanAsync(rest, more, cancellation),
                found => found.Pair.Key,
                cancellation
            )
            .ConfigureAwait(false);
        var records = new List<T>();
        for (List<MappedPair> rest = [.. page.Items]; rest.Count > 0; )
        {
            var rows = await view.LoadFirstAsync(rest, cancellation).ConfigureAwait(false);
            records.AddRange(rows.OfType<Row>().Select(row => (T)row.Record));
            rest.RemoveRange(0, rows.Count);
        }

        return new Page<T>(records, page.ContinuationToken);
    }

    public async Task<long> CountAsync(
        ITransactionalReader reader,
        TupleRange? range,
        int? limit,
        CancellationToken cancellation
    )
    {
        using var view = await OpenAsync(reader, cancellation).ConfigureAwait(false);
        var keys = KeysOf(view.Index, range);
        if (view.Expiry is null)
            return await view.CountAsync(keys, limit, cancellation).ConfigureAwait(false);
        if (await TryCountExpiredAsync(view, keys, limit, cancellation).ConfigureAwait(false) is not { } expired)
            return await ScanRowsAsync(view, keys, new() { Limit = limit }, isMixed: false, cancellation)
                .LongCountAsync(cancellation)
                .ConfigureAwait(false);
        var all = await view.CountAsync(
                keys,
                limit + expired is < int.MaxValue and { } sum ? (int)sum : null,
                cancellation
            )
            .ConfigureAwait(false);
        return Math.Min(all - expired, limit ?? long.MaxValue);
    }

    /// <summary>Returns whether the index can be queried in the reader's snapshot.</summary>
    public async Task<bool> IsReadyAsync(ITransactionalReader reader, CancellationToken cancellation)
    {
        var own = ReaderHandle.Open(reader);
        var catalog = TableCatalog.Of(own);
        using var latest = own is { Transaction: null, AsSnapshot: null }
            ? await catalog.Client.SnapshotAsync(cancellation).ConfigureAwait(false)
            : null;
        var snapshot = latest
            ?? own.AsSnapshot
            ?? await own.Transaction!.FixSnapshotAsync(cancellation).ConfigureAwait(false);
        var found = await catalog.MapForQueryAsync(index!, snapshot, cancellation).ConfigureAwait(false);
        if (found is null)
            return index!.IsCreatedWithTable;
        return found.Value.Map.FindReady(index!) is not null;
    }

    /// <summary>Returns the first entries of a range, without reading their records.</summary>
    /// <param name="after">The key of the last entry that the caller has had; null if none.</param>
    public async Task<List<StoredEntry>> ScanEntriesAsync(
        ITransactionalReader reader,
        TupleRange range,
        byte[]? after,
        int limit,
        CancellationToken cancellation
    )
    {
        using var view = await OpenAsync(reader, cancellation).ConfigureAwait(false);
        view.SkipRecords();
        var keys = after is null
            ? KeysOf(view.Index, range)
            : ContinuationToken.RestAfter(KeysOf(view.Index, range), after);
        return await view.ScanAsync(keys, new ScanOptions { Limit = limit }, cancellation)
            .Select(found => new StoredEntry(view.Index!, found.Pair))
            .ToListAsync(cancellation)
            .ConfigureAwait(false);
    }

    /// <exception cref="InvalidRequestException">The query names no partition, although it has to.</exception>
    private TupleKey Partition =>
        index!.Section.IsPartitioned && partition == default
            ? throw new InvalidRequestException($"table {table.Name} is partitioned: query {index} with In(partition)")
            : partition;

    private ValueTask<TableReader> OpenAsync(ITransactionalReader reader, CancellationToken cancellation) =>
        TableReader.OpenAsync(reader, table, index, cancellation);

    /// <param name="stored">The index as it is stored.</param>
    private KeyRange KeysOf(IndexSchema? stored, TupleRange? range) =>
        stored?.KeysOf(range, Partition) ?? table.KeysOf(range);

    /// <summary>Counts the keys of a range that belong to expired records; null if a scan of it is better.</summary>
    private async Task<long?> TryCountExpiredAsync(
        TableReader view,
        KeyRange keys,
        int? limit,
        CancellationToken cancellation
    )
    {
        // The reads of a transaction could see different writes of its own.
        if (view.Snapshot is not { } snapshot || limit <= SmallCount)
            return null;
        var byExpiry = new TableQuery<T>(table, view.Expiry!.Index, partition: default);
        if (
            await view.CountAsync(keys, SmallCount, cancellation).ConfigureAwait(false) < SmallCount
            || !await byExpiry.IsReadyAsync(snapshot, cancellation).ConfigureAwait(false)
        )
            return null;
        using var all = await byExpiry.OpenAsync(snapshot, cancellation).ConfigureAwait(false);
        all.ShowExpired();
        var count = 0L;
        var expired = byExpiry.ScanRowsAsync(
            all,
            byExpiry.KeysOf(all.Index, view.Expiry.Expired),
            options: null,
            isMixed: false,
            cancellation
        );
        await foreach (var (_, row) in expired.ConfigureAwait(false))
        {
            var own = view.Index?.EntriesOf(row).ConvertAll(entry => entry.Key) ?? [table.StoredKeyOf(row.Key)];
            count += own.Count(key => RegionKeys.Contains(keys.Start.Span, keys.End.Span, key.Span));
        }

        return count;
    }

    /// <summary>Returns each record with the key of the record or the entry.</summary>
    /// <param name="isMixed">True if the range has entries between its records.</param>
    private async IAsyncEnumerable<(byte[] Key, Row Row)> ScanRowsAsync(
        TableReader view,
        KeyRange keys,
        ScanOptions? options,
        bool isMixed,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        options ??= new ScanOptions();
        options.Check(keys.Start.Span, keys.End.Span);
        var left = options.Limit ?? long.MaxValue;
        var pairs = view.ScanAsync(
            keys,
            isMixed || view.Expiry is not null ? options with { Limit = null } : options,
            cancellation
        );
        if (index is null)
        {
            await foreach (var (pair, _) in pairs.ConfigureAwait(false))
            {
                if (view.Visible(table.ReadIfRecord(pair, view.Serializer)) is not { } record)
                    continue;
                yield return (pair.Key, record);
                if (--left == 0)
                    break;
            }

            yield break;
        }

        await using var cursor = pairs.ConfigureAwait(false).GetAsyncEnumerator();
        var batch = new List<MappedPair>();
        for (var wanted = FirstBatchEntries; ; wanted = MaxBatchEntries)
        {
            var bytes = batch.Sum(found => found.Bytes);
            while (batch.Count < wanted && bytes < TableJob.MaxBatchBytes && await cursor.MoveNextAsync())
            {
                batch.Add(cursor.Current);
                bytes += cursor.Current.Bytes;
            }

            if (batch.Count == 0)
                yield break;
            var rows = await view.LoadFirstAsync(batch, cancellation).ConfigureAwait(false);
            for (var i = 0; i < rows.Count; i++)
            {
                if (view.Visible(rows[i]) is not { } row)
                    continue;
                yield return (batch[i].Pair.Key, row);
                if (--left == 0)
                    yield break;
            }

            batch.RemoveRange(0, rows.Count);
        }
    }
}

using System.Runtime.CompilerServices;

namespace TiKvActors.Client.Tables;

/// <summary>Turns the changes of a table's keys into those of its records.</summary>
internal sealed class TableWatch<T>(TableSchema table, ITikvClient client)
    where T : class
{
    public async IAsyncEnumerable<TableUpdate<T>> RunAsync(
        TupleRange? range,
        WatchOptions? options,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        if (options is { Raw: true } or { KeysOnly: true })
            throw new InvalidRequestException("the watch of a table returns records: don't set Raw or KeysOnly");
        var keys = table.SpansPartitions(range) ? table.Keys.Records.Bounds : table.KeysOf(range);
        var catalog = TableCatalog.Of(client.Transactions);
        await foreach (var update in client.WatchAsync(keys, options, cancellation).ConfigureAwait(false))
        {
            if (update.Changes.Count > 0)
                await catalog.CheckReaderAsync(table, snapshot: null, cancellation).ConfigureAwait(false);
            var changes = update.Changes.Select(ToRecordChange).OfType<RecordChange<T>>().ToList();
            yield return new(update.Kind, changes, update.Cursor)
            {
                IsPartial = update.IsPartial,
                WaitingFor = update.WaitingFor,
            };
        }
    }

    private RecordChange<T>? ToRecordChange(KeyChange change)
    {
        if (change.Kind == ChangeKind.DeleteRange)
            throw HistoryLostException.After(change.CommitTimestamp, "a range of the table's keys was deleted");
        if (table.Keys.Records.Parse(change.Key) is not { } key)
            return null;
        var record = change.Kind == ChangeKind.Put ? Read(change.Value) : null;
        return new RecordChange<T>(key, record, Read(change.PreviousValue), change.CommitTimestamp);

        T? Read(TikvBytes? value) =>
            value is null ? null : (T)table.Read(key, value.Value.ToArray(), client.Transactions.Serializer).Record;
    }
}

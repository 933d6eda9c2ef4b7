using TiKvActors.Client.Transactions;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client.Tables;

/// <summary>
/// What tables keep in one transaction: the definitions on which it relies, and the parents that it deletes. Its writes
/// run one at a time, in the order of their calls. Thread-safe.
/// </summary>
internal sealed class TableTransaction(ILayeredTransaction transaction) : ITransactionLayer
{
    private readonly Lock _gate = new();
    private readonly Dictionary<string, DefinitionLease> _leases = [];
    private readonly HashSet<TableSchema> _written = [];
    private readonly HashSet<(TableSchema Table, TupleKey Key)> _deletedParents = [];
    private readonly Dictionary<TikvBytes, TikvBytes> _recordByEntry = [];

    /// <summary>Raised with the stored key and the value of an indexed record, before a write changes it.</summary>
    public event Action<TikvBytes, byte[]>? Replacing;

    public TableCatalog Catalog { get; } = TableCatalog.Of(transaction);

    public ILayeredTransaction Transaction => transaction;

    public ulong LeaseEnd => _leases.Count == 0 ? ulong.MaxValue : _leases.Values.Min(lease => lease.End);

    public static TableTransaction Of(IKeyReader transaction) =>
        transaction is ILayeredTransaction own
            ? own.GetLayer(static own => new TableTransaction(own))
            : throw TableCatalog.Unsupported(transaction);

    /// <summary>Waits for earlier calls.</summary>
    public async Task<IDisposable> TakeTurnAsync(CancellationToken cancellation)
    {
        var context = transaction.Context;
        return await context
            .Calls.EnterAsync(this, context.Options.MaxTransactionTime, cancellation)
            .ConfigureAwait(false)
            ?? throw new DeadlineExceededException("earlier calls of the transaction have exceeded MaxTransactionTime");
    }

    /// <summary>Checks that the transaction can query an index. The caller has the turn.</summary>
    public async Task CheckReadyAsync(IndexSchema index, CancellationToken cancellation)
    {
        var snapshot = await transaction.FixSnapshotAsync(cancellation).ConfigureAwait(false);
        var lease = await Catalog.CheckReadyAsync(index, snapshot, cancellation).ConfigureAwait(false);
        // A serializable commit can validate the query only while the index is maintained.
        if (lease is { Definition.IsWritable: true })
            RelyOn(index.Table.Name, lease);
        // The transaction's own records must have their entries too.
        if (
            _leases.TryGetValue(index.Table.Name, out var own)
            && own.Definition.Find(index) is not { AddsEntries: true }
        )
            throw transaction.Fail(DefinitionHasChanged(index.Table.Name));
    }

    /// <summary>Plans a write, and then adds it to the transaction as a whole.</summary>
    public async Task WriteAsync(Func<WritePlan, Task> fill, CancellationToken cancellation)
    {
        using var running = transaction.StartCall();
        using var turn = await TakeTurnAsync(cancellation).ConfigureAwait(false);
        cancellation.ThrowIfCancellationRequested();
        var plan = new WritePlan(this, cancellation);
        await fill(plan).ConfigureAwait(false);
        try
        {
            await plan.ApplyAsync().ConfigureAwait(false);
        }
        catch (KeyExistsException e)
        {
            throw Explain(e);
        }
    }

    /// <summary>Returns the definition by which this transaction writes a table. The caller has the turn.</summary>
    public async ValueTask<TableDefinition> OpenAsync(TableSchema table, CancellationToken cancellation)
    {
        table.MarkInUse();
        var lease = _leases.GetValueOrDefault(table.Name)
            ?? await Catalog.OpenAsync(table, cancellation).ConfigureAwait(false);
        lease.Definition.CheckWriter(table);
        RelyOn(table.Name, lease);
        _written.Add(table);
        return lease.Definition;
    }

    /// <summary>Makes the commit honor a lease, unless it has one for the table. The caller has the turn.</summary>
    public void RelyOn(string table, DefinitionLease lease) => _leases.TryAdd(table, lease);

    public void NoteReplacing(TableSchema table, Row old) =>
        Replacing?.Invoke(table.Keys.RecordKeyOf(old.Key), old.Value);

    /// <summary>Notes an entry that is added or deleted because an existing record changes.</summary>
    public void NoteChanged(IndexEntry entry)
    {
        lock (_gate)
            _recordByEntry[entry.Key] = entry.Index.Table.Keys.RecordKeyOf(entry.Owner);
    }

    public TikvBytes OriginOf(TikvBytes key)
    {
        lock (_gate)
            return _recordByEntry.GetValueOrDefault(key, key);
    }

    public void NoteDeletedParent(TableSchema table, TupleKey key)
    {
        lock (_gate)
            _deletedParents.Add((table, key));
    }

    /// <summary>Aborts the transaction if another one holds a parent. The caller has the turn.</summary>
    public async ValueTask YieldToDeletionAsync(TableSchema parent, TupleKey key, CancellationToken cancellation)
    {
        var holds = (await Catalog.OpenAsync(parent, cancellation).ConfigureAwait(false)).Definition.Holds;
        var isHeld =
            holds.Count > 0 && holds.GetValueOrDefault(key.ToString()) > transaction.Context.EstimatedTimestamp;
        if (isHeld && !_deletedParents.Contains((parent, key)))
            throw transaction.Fail(
                new TxnRetryableException(
                    $"another transaction is deleting record {key} of table {parent.Name}: run this one again"
                )
            );
    }

    public async Task ExtendLeaseAsync(ulong commitTs, CancellationToken cancellation)
    {
        while (LeaseEnd <= commitTs)
        {
            var (table, lease) = _leases.MinBy(own => own.Value.End);
            var renewed = await Catalog.ReadLatestAsync(table, cancellation).ConfigureAwait(false);
            if (renewed?.Definition.Version != lease.Definition.Version)
                throw DefinitionHasChanged(table);
            _leases[table] = renewed;
        }
    }

    public KeyExistsException Explain(KeyExistsException error)
    {
        foreach (var table in _written)
        {
            if (table.Keys.Parse(TableKeys.Records, error.Key) is { } key)
                return new DuplicateValueException(table.Name, index: null, key, error.Key);
            foreach (var index in table.Indexes)
            {
                if (table.Keys.Parse(index.Section, error.Key) is { } value)
                    return new DuplicateValueException(table.Name, index.Name, value, error.Key);
            }
        }

        return error;
    }

    /// <summary>
    /// Holds a parent whose deletion has lost against a new child. No lock stops the reads of children, so the deletion
    /// of a popular parent would otherwise lose forever.
    /// </summary>
    public void NoteConflict(WriteConflictException conflict)
    {
        (TableSchema? Table, TupleKey Key) lost;
        lock (_gate)
            lost = _deletedParents.FirstOrDefault(parent => parent.Table.Children.Exists(r => HasEntry(r, parent.Key)));
        if (lost.Table is not { } table)
            return;
        var context = transaction.Context;
        // Other clients need a lease to notice the hold. Then one attempt may still fail, and the next one must fit.
        var attempt = Math.Min(context.HighestTimestamp - transaction.ReadTimestamp, DefinitionLease.Duration);
        var duration = DefinitionLease.Duration + 3 * attempt;
        context.Background.Run(() => Catalog.HoldAsync(table.Name, lost.Key, duration));

        bool HasEntry(IndexSchema reference, TupleKey parent)
        {
            var (start, end) = reference.Table.Keys.RangeOf(reference.Section, parent);
            return reference.Cascades && RegionKeys.Contains(start.Span, end.Span, conflict.Key);
        }
    }

    private static TxnRetryableException DefinitionHasChanged(string table) =>
        new($"the indexes of table {table} have changed during the transaction: run it again");
}

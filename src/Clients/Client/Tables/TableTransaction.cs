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
    private readonly CallQueue _calls = new(transaction.Context, isOrdered: true);
    private readonly Dictionary<string, DefinitionLease> _leases = [];
    private readonly HashSet<TableSchema> _written = [];
    private readonly HashSet<(TableSchema Table, TupleKey Key)> _deletedParents = [];
    private readonly Dictionary<TikvBytes, TikvBytes> _recordByEntry = [];

    /// <summary>Raised with the stored key and the value of an indexed record, before a write changes it.</summary>
    public event Action<TikvBytes, byte[]>? Replacing;

    public TableCatalog Catalog { get; } = TableCatalog.Of(transaction);

    public ILayeredTransaction Transaction => transaction;

    public ulong LeaseEnd => _leases.Count == 0 ? ulong.MaxValue : _leases.Values.Min(lease => lease.End);

    public static TableTransaction Of(ITransaction transaction) =>
        ReaderHandle.Open(transaction).Transaction?.GetLayer(static own => new TableTransaction(own))
        ?? throw new InvalidRequestException($"the Handle of the {transaction.GetType().Name} is no transaction's");

    /// <summary>Waits for earlier calls. Disposing of the result lets the next one run.</summary>
    public ValueTask<IDisposable?> EnterAsync(CancellationToken cancellation) =>
        _calls.EnterAsync(cancellation, transaction.Context.Options.MaxTransactionTime);

    /// <summary>Checks that the transaction can query an index.</summary>
    public async Task CheckReadyAsync(IndexSchema index, CancellationToken cancellation)
    {
        _calls.AssertEntered();
        var snapshot = await transaction.FixSnapshotAsync(cancellation).ConfigureAwait(false);
        var lease = await Catalog.CheckReadyAsync(index, snapshot, cancellation).ConfigureAwait(false);
        // A serializable commit can validate the query only while the index is maintained.
        if (lease is { Definition.IsWritable: true })
            _leases.TryAdd(index.Table.Name, lease);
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
        using var head = await EnterAsync(cancellation).ConfigureAwait(false);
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

    /// <summary>Returns the rules by which this transaction writes a table.</summary>
    /// <exception cref="TableDefinitionException">The program may not write it.</exception>
    public async ValueTask<Compatibility> OpenAsync(TableSchema table, CancellationToken cancellation)
    {
        _calls.AssertEntered();
        var held = _leases.GetValueOrDefault(table.Name);
        var isSettled = held is not null && Catalog.Compare(table, held).IsSettled;
        var lease = isSettled ? held! : await Catalog.OpenAsync(table, cancellation).ConfigureAwait(false);
        var compatibility = Catalog.Compare(table, lease);
        compatibility.CheckIndexUser();
        lease.Definition.CheckIndexes(table);
        if (held is not null && !isSettled && !CanExchange(table.Name, held, lease))
            throw transaction.Fail(DefinitionHasChanged(table.Name));
        _leases[table.Name] = lease;
        _written.Add(table);
        return compatibility;
    }

    /// <summary>Makes the commit honor a lease, unless it has one for the table.</summary>
    public async ValueTask RelyOnAsync(string table, DefinitionLease lease, CancellationToken cancellation)
    {
        using var head = await EnterAsync(cancellation).ConfigureAwait(false);
        _leases.TryAdd(table, lease);
    }

    public void NoteReplacing(TableSchema table, Row old) => Replacing?.Invoke(table.StoredKeyOf(old.Key), old.Value);

    /// <summary>Notes an entry that is added or deleted because an existing record changes.</summary>
    public void NoteChanged(IndexEntry entry)
    {
        lock (_gate)
            _recordByEntry[entry.Key] = entry.Index.Table.StoredKeyOf(entry.Owner);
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

    /// <summary>
    /// Checks that a deletion of a new entry's parent would find the entry, and that none is waiting.
    /// </summary>
    public async ValueTask CheckParentAsync(IndexEntry entry, CancellationToken cancellation)
    {
        _calls.AssertEntered();
        var reference = entry.Index;
        var parent = reference.Parent!;
        var lease = Catalog.FindRecent(parent.Name);
        if (lease?.Definition.Children.Contains(reference.FullName) != true)
            lease = await Catalog.ReadLatestAsync(parent.Name, cancellation).ConfigureAwait(false);
        if (lease?.Definition.Children.Contains(reference.FullName) != true)
        {
            var child = await Catalog.ReadLatestAsync(reference.Table.Name, cancellation).ConfigureAwait(false);
            if (child?.Definition.Revision != _leases[reference.Table.Name].Definition.Revision)
                throw transaction.Fail(DefinitionHasChanged(reference.Table.Name));
            throw new TableDefinitionException(
                lease?.Definition.Defect
                    ?? $"table {parent.Name} was deleted or restored, and has forgotten {reference}: call the "
                        + "reference's BuildAsync, which also finds the orphans"
            );
        }

        var intents = lease.Definition.DeletionIntents;
        var isWanted =
            intents.Count > 0 && intents.GetValueOrDefault($"{entry.Value}") > transaction.Context.EstimatedTimestamp;
        if (isWanted && !_deletedParents.Contains((parent, entry.Value)))
            throw transaction.Fail(
                new TxnRetryableException(
                    $"another transaction is deleting record {entry.Value} of table {parent.Name}: run this one again"
                )
            );
    }

    public async Task ExtendLeaseAsync(ulong commitTs, CancellationToken cancellation)
    {
        while (LeaseEnd <= commitTs)
        {
            var (table, lease) = _leases.MinBy(own => own.Value.End);
            var renewed = await Catalog.ReadLatestAsync(table, cancellation).ConfigureAwait(false);
            if (renewed?.Definition.Revision != lease.Definition.Revision)
                throw DefinitionHasChanged(table);
            _leases[table] = renewed;
        }
    }

    public KeyExistsException Explain(KeyExistsException error)
    {
        foreach (var table in _written)
        {
            if (table.Keys.Records.Parse(error.Key) is { } key)
                return new DuplicateValueException(table.Name, index: null, key, error.Key);
            foreach (var index in table.Indexes)
            {
                if (index.Section.Parse(error.Key) is { } value)
                    return new DuplicateValueException(table.Name, index.Name, value, error.Key);
            }
        }

        return error;
    }

    /// <summary>
    /// Announces a deletion that has lost against a new child. No lock stops the reads of children, so the deletion of
    /// a popular parent would otherwise lose forever.
    /// </summary>
    public void NoteConflict(WriteConflictException conflict)
    {
        (TableSchema? Table, TupleKey Key) lost;
        lock (_gate)
            lost = _deletedParents.FirstOrDefault(parent => parent.Table.Children.Exists(r => HasEntry(r, parent.Key)));
        if (lost.Table is not { } table)
            return;
        var context = transaction.Context;
        // Other clients need a lease to notice the intent. Then one attempt may still fail, and the next one must fit.
        var attempt = Math.Min(context.HighestTimestamp - transaction.ReadTimestamp, DefinitionLease.Duration);
        var duration = DefinitionLease.Duration + 3 * attempt;
        Catalog.AnnounceDeletion(table.Name, lost.Key, duration);

        bool HasEntry(IndexSchema reference, TupleKey parent)
        {
            var (start, end) = KeyRange.Prefix(reference.Section.KeyOf(parent));
            return reference.Cascades && RegionKeys.Contains(start.Span, end.Span, conflict.Key);
        }
    }

    private static TxnRetryableException DefinitionHasChanged(string table) =>
        new($"the definition of table {table} has changed during the transaction: run it again");

    /// <summary>A lease that has only served queries can give way to a newer one with the same indexes.</summary>
    private bool CanExchange(string table, DefinitionLease held, DefinitionLease newer) =>
        !_written.Any(written => written.Name == table)
        && !held.Definition.Indexes.Except(newer.Definition.Indexes).Any();
}

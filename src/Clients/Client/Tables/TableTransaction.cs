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
    private readonly Dictionary<TableSchema, WriteRules> _written = [];
    private readonly HashSet<(IndexSchema Reference, TupleKey Key)> _deletedParents = [];
    private readonly List<IndexEntry> _changed = [];
    private List<(TikvBytes Key, Action Action)>? _afterCommit;
    private object? _layer;

    /// <summary>Raised with the stored key and the value of an indexed record, before a write changes it.</summary>
    public event Action<TikvBytes, byte[]>? Replacing;

    public TableCatalog Catalog { get; } = TableCatalog.Of(transaction);

    public ILayeredTransaction Transaction => transaction;

    public ulong LeaseEnd
    {
        get
        {
            var end = ulong.MaxValue;
            foreach (var (_, lease) in _leases)
                end = Math.Min(end, lease.End);
            return end;
        }
    }

    public static TableTransaction Of(ITransaction transaction) =>
        ReaderHandle.Open(transaction).Transaction?.GetLayer(static own => new TableTransaction(own))
        ?? throw new InvalidRequestException($"the Handle of the {transaction.GetType().Name} is no transaction's");

    /// <summary>Returns what the layer above tables keeps in the transaction.</summary>
    public T GetLayer<T>(Func<TableTransaction, T> create)
        where T : class
    {
        lock (_gate)
        {
            _layer ??= create(this);
            return (T)_layer;
        }
    }

    /// <summary>Waits for earlier calls. Disposing of the result lets the next one run.</summary>
    public ValueTask<IDisposable?> EnterAsync(CancellationToken cancellation) =>
        _calls.EnterAsync(cancellation, transaction.Context.Options.MaxTransactionTime);

    /// <summary>Checks that the transaction can query an index, and returns it as it is stored.</summary>
    public async Task<IndexSchema> CheckReadyAsync(IndexSchema index, CancellationToken cancellation)
    {
        _calls.AssertEntered();
        var snapshot = await transaction.FixSnapshotAsync(cancellation).ConfigureAwait(false);
        var found = await Catalog.MapForQueryAsync(index, snapshot, cancellation).ConfigureAwait(false);
        var stored = found?.Map.RequireReady(index) ?? index;
        // A serializable commit can validate the query only while the index is maintained.
        if (found?.Lease is { Definition.IsWritable: true } lease)
            _leases.TryAdd(index.Table.Name, lease);
        // The transaction's own records must have their entries too.
        if (
            _leases.TryGetValue(index.Table.Name, out var own)
            && own.Definition.Indexes.GetValueOrDefault(stored.StoredName) is not { AddsEntries: true }
        )
            throw found is null && !index.IsCreatedWithTable
                ? IndexNotReadyException.Of($"{index}")
                : transaction.Fail(DefinitionHasChanged(index.Table.Name));
        return stored;
    }

    /// <inheritdoc cref="TableCatalog.FindExpiryAsync"/>
    public async ValueTask<Expiry?> FindExpiryAsync(TableSchema table, CancellationToken cancellation)
    {
        if (!table.HasExpiry)
            return null;
        var snapshot = await transaction.FixSnapshotAsync(cancellation).ConfigureAwait(false);
        return await Catalog.FindExpiryAsync(table, snapshot, cancellation).ConfigureAwait(false);
    }

    /// <inheritdoc cref="Cascade.DeleteAsync"/>
    /// <inheritdoc cref="Cascade" path="/param[@name='isCleared']"/>
    public Task DeleteAsync(
        TableSchema table,
        List<TupleKey> keys,
        List<Row>? rows,
        Func<TableSchema, TupleKey, bool>? isCleared,
        CancellationToken cancellation
    ) => WriteAsync(plan => new Cascade(plan, isCleared, cancellation).DeleteAsync(table, keys, rows), cancellation);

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
    public async ValueTask<WriteRules> OpenAsync(TableSchema table, bool isDeletion, CancellationToken cancellation)
    {
        _calls.AssertEntered();
        if (_written.TryGetValue(table, out var rules))
        {
            rules.Check(isDeletion);
            return rules;
        }

        rules = await WriteRules.OpenAsync(Catalog, table, isDeletion, cancellation).ConfigureAwait(false);
        rules.Check(isDeletion);
        if (_leases.TryGetValue(table.Name, out var held) && !CanExchange(table.Name, held, rules.Lease))
            throw transaction.Fail(DefinitionHasChanged(table.Name));
        _leases[table.Name] = rules.Lease;
        _written[table] = rules;
        return rules;
    }

    /// <summary>Refuses a write that an unbuilt index would govern, unless it may correct a failed build.</summary>
    /// <param name="isCorrection">True if the write changes or deletes an existing record.</param>
    public async Task RefuseUnbuiltAsync(
        IndexSchema index,
        IndexMap map,
        bool isCorrection,
        CancellationToken cancellation
    )
    {
        var table = index.Table;
        foreach (var stored in map.Stored.Where(stored => isCorrection && stored.Schema?.Declared == index))
        {
            var key = table.Keys.SamplesOf(stored.Name);
            if (
                await IndexSamples.ReadAsync(Catalog.Client, key, cancellation).ConfigureAwait(false) is
                { HasFailed: true }
            )
                return;
        }

        var latest = await Catalog.ReadLatestAsync(table.Name, cancellation).ConfigureAwait(false);
        if (latest?.Definition.Revision != map.Definition.Revision)
            throw transaction.Fail(DefinitionHasChanged(table.Name));
        throw new TableDefinitionException(
            $"{index} is not built, so nothing could enforce it for this write: call its BuildAsync first. To write "
                + "without its guarantee until then, as in a rolling deployment, declare it with Pending()"
        );
    }

    /// <summary>Returns the condition that an entry is stored. It fails if the program has another function.</summary>
    public KeyCondition Expect(IndexEntry entry) =>
        new(entry.ToCondition(), async cancellation =>
            await FindMismatchAsync(entry, cancellation).ConfigureAwait(false)
            ?? new TxnRetryableException(
                $"{entry.Index} lacked the value {entry.Value} of record {entry.Owner}, but one of them has "
                    + "changed since: run the transaction again"
            )
        );

    /// <summary>Returns the error for a missing entry; null unless the latest state lacks it too.</summary>
    public async Task<Exception?> FindMismatchAsync(IndexEntry entry, CancellationToken cancellation)
    {
        var map = await Catalog.MatcherOf(entry.Index.Table).SuspectAsync(entry, cancellation).ConfigureAwait(false);
        var error = map?.Stored.Find(stored => stored.Name == entry.Index.StoredName)?.Error;
        return error is null ? null : new TableDefinitionException(error);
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
            _changed.Add(entry);
    }

    public Dictionary<TikvBytes, TikvBytes> FindOrigins()
    {
        var origins = new Dictionary<TikvBytes, TikvBytes>();
        lock (_gate)
        {
            foreach (var entry in _changed)
                origins[entry.Key] = entry.Index.Table.StoredKeyOf(entry.Owner);
        }

        return origins;
    }

    /// <summary>Runs an action after the commit, unless a savepoint has undone the write of a key.</summary>
    public void AfterCommit(TikvBytes key, Action action)
    {
        lock (_gate)
        {
            _afterCommit ??= [];
            _afterCommit.Add((key, action));
        }
    }

    public void NoteCommit(WriteBuffer writes)
    {
        foreach (var (key, action) in _afterCommit ?? Enumerable.Empty<(TikvBytes, Action)>())
        {
            if (writes.Find(transaction.Context.RequestKey(key)) is { IsWritten: true })
                action();
        }
    }

    public void NoteDeletedParent(IndexSchema reference, TupleKey key)
    {
        lock (_gate)
            _deletedParents.Add((reference, key));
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
        if (lease?.Definition.Children.Contains(reference.Link) != true)
            lease = await Catalog.ReadLatestAsync(parent.Name, cancellation).ConfigureAwait(false);
        if (lease?.Definition.Children.Contains(reference.Link) != true)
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
        if (isWanted && !_deletedParents.Any(own => own.Reference.Parent == parent && own.Key == entry.Value))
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
        foreach (var (table, rules) in _written)
        {
            if (table.Keys.Records.Parse(error.Key) is { } key)
                return new DuplicateValueException(table.Name, index: null, key, error.Key);
            foreach (var index in rules.Indexes.Stored)
            {
                if (index.Section.Parse(error.Key) is { } value)
                    return new DuplicateValueException(
                        table.Name,
                        TableDefinition.NameOf(index.Name),
                        value,
                        error.Key
                    );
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
        (IndexSchema? Reference, TupleKey Key) lost;
        lock (_gate)
            lost = _deletedParents.FirstOrDefault(parent => HasEntry(parent.Reference, parent.Key));
        if (lost.Reference?.Parent is not { } table)
            return;
        var context = transaction.Context;
        // Other clients need a lease to notice the intent. Then one attempt may still fail, and the next one must fit.
        var attempt = Math.Min(context.HighestTimestamp - transaction.ReadTimestamp, DefinitionLease.Duration);
        var duration = DefinitionLease.Duration + 3 * attempt;
        Catalog.AnnounceDeletion(table.Name, lost.Key, duration);

        bool HasEntry(IndexSchema reference, TupleKey parent)
        {
            var (start, end) = KeyRange.Prefix(reference.Section.KeyOf(parent));
            return RegionKeys.Contains(start.Span, end.Span, conflict.Key);
        }
    }

    public static TxnRetryableException DefinitionHasChanged(string table) =>
        new($"the definition of table {table} has changed during the transaction: run it again");

    /// <summary>A lease that has only served queries can give way to a newer one with the same indexes.</summary>
    private bool CanExchange(string table, DefinitionLease held, DefinitionLease newer) =>
        held.Definition.Revision == newer.Definition.Revision
        || (
            !_written.Keys.Any(written => written.Name == table)
            && !held.Definition.Indexes.Except(newer.Definition.Indexes).Any()
        );
}

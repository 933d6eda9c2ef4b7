using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using TiKvActors.Client.Transactions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Tables;

/// <summary>A definition that was stored from one timestamp to another, and may be used a little longer.</summary>
internal sealed record DefinitionLease(TableDefinition Definition, ulong FirstRead, ulong LastRead)
{
    /// <summary>A difference of timestamps. All programs must have the same, so it is no setting.</summary>
    public static readonly ulong Duration = (ulong)TimestampLayout.Compose(3000, 0);

    public ulong End => LastRead + Duration;

    /// <summary>Writers renew the lease from here on, so that their commits rarely have to.</summary>
    public ulong RenewalTime => End - Duration / 3;
}

/// <summary>Reads, caches and changes the definitions of tables for one client. Thread-safe.</summary>
internal sealed class TableCatalog(TxnContext context)
{
    private static readonly ConditionalWeakTable<TxnContext, TableCatalog> _catalogs = [];
    private static readonly TransactionOptions _snapshotIsolation = new() { Isolation = TransactionIsolation.Snapshot };

    private readonly ConcurrentDictionary<string, DefinitionLease> _leases = [];

    public TransactionClient Client { get; } = new(context);

    public static TableCatalog Of(IKeyReader reader)
    {
        var context = (reader as IClientReader)?.Context ?? throw Unsupported(reader);
        return _catalogs.GetValue(context, static own => new(own));
    }

    public static InvalidRequestException Unsupported(IKeyReader? reader) =>
        new(
            "a table needs a transaction, a snapshot or the Transactions of a TikvClient, not "
                + $"{reader?.GetType().Name ?? "null"}. In tests, use a TikvTestCluster"
        );

    /// <summary>Returns a recent definition for a writer. Creates the table if it doesn't exist.</summary>
    public async ValueTask<DefinitionLease> OpenAsync(TableSchema table, CancellationToken cancellation)
    {
        var lease = _leases.GetValueOrDefault(table.Name);
        if (lease is { Definition.IsWritable: true } && context.EstimatedTimestamp < lease.RenewalTime)
            return lease;
        while (true)
        {
            lease = await ReadLatestAsync(table.Name, cancellation).ConfigureAwait(false);
            if (lease is { Definition.IsWritable: true })
                return lease;
            if (lease is null)
            {
                await CreateAsync(table, cancellation).ConfigureAwait(false);
                continue;
            }

            await WaitUntilAsync(lease.FirstRead + DefinitionLease.Duration, cancellation).ConfigureAwait(false);
            foreach (var (name, seen) in lease.Definition.Indexes.Where(index => index.Value.State == IndexState.New))
                await EditAsync(editor => editor.AdvanceAsync(table.Name, name, seen, IndexState.Ready), cancellation)
                    .ConfigureAwait(false);
        }
    }

    /// <summary>Creates a table and those related to it, unless they exist.</summary>
    public async Task CreateAsync(TableSchema table, CancellationToken cancellation)
    {
        await context.StartReadAsync("creating a table", cancellation).ConfigureAwait(false);
        var tables = table.FindRelated();
        if (context.IsTikv && tables.Exists(related => related.Children.Count > 0))
            throw new InvalidRequestException("references need a cluster of TiKvActors: TiKV cannot validate reads");
        await EditAsync(editor => editor.CreateAsync(tables), cancellation).ConfigureAwait(false);
    }

    /// <summary>Checks a reader's declaration. Any cached definition will do, because this never changes.</summary>
    public async ValueTask CheckPartitionAsync(TableSchema table, ISnapshot? snapshot, CancellationToken cancellation)
    {
        if (_leases.GetValueOrDefault(table.Name)?.Definition.IsPartitioned == table.Keys.IsPartitioned)
            return;
        var reading = snapshot is null
            ? ReadLatestAsync(table.Name, cancellation)
            : ReadAsync(table.Name, snapshot, cancellation);
        var lease = await reading.ConfigureAwait(false);
        lease?.Definition.CheckPartition(table);
    }

    /// <summary>Checks that an index is complete in a snapshot.</summary>
    /// <returns>Null if the table doesn't exist in the snapshot.</returns>
    /// <exception cref="IndexNotReadyException">It is not.</exception>
    public async ValueTask<DefinitionLease?> CheckReadyAsync(
        IndexSchema index,
        ISnapshot snapshot,
        CancellationToken cancellation
    )
    {
        var table = index.Table.Name;
        var lease = _leases.GetValueOrDefault(table);
        var isCovered = lease?.FirstRead <= snapshot.Timestamp && snapshot.Timestamp < lease.End;
        if (isCovered && IsReady())
            return lease;
        lease = await ReadAsync(table, snapshot, cancellation).ConfigureAwait(false);
        if (
            IsReady()
            || (
                lease is null && await TableDefinition.IsEmptyAsync(snapshot, table, cancellation).ConfigureAwait(false)
            )
        )
            return lease;
        throw IndexNotReadyException.Of(index.ToString());

        bool IsReady() => lease?.Definition.Find(index) is { IsComplete: true };
    }

    /// <returns>Null if the table doesn't exist.</returns>
    public async Task<DefinitionLease?> ReadLatestAsync(string table, CancellationToken cancellation)
    {
        using var now = await Client.SnapshotAsync(cancellation).ConfigureAwait(false);
        return await ReadAsync(table, now, cancellation).ConfigureAwait(false);
    }

    /// <summary>Waits until PD has reached a timestamp.</summary>
    public async Task WaitUntilAsync(ulong timestamp, CancellationToken cancellation)
    {
        while (true)
        {
            var call = context.Start("waiting for the lease of a table", RetrySafety.Read, cancellation);
            var now = await context.TimestampAsync(call).ConfigureAwait(false);
            if (now >= timestamp)
                return;
            var milliseconds = TimestampLayout.Physical((long)(timestamp - now)) + 1;
            // A cancelled Delay would continue on another thread, which a simulation cannot replay.
            await Task.Delay(TimeSpan.FromMilliseconds(milliseconds), context.Time, CancellationToken.None)
                .WaitAsync(cancellation)
                .ConfigureAwait(false);
        }
    }

    /// <inheritdoc cref="DefinitionEditor.HoldAsync"/>
    public async Task HoldAsync(string table, TupleKey record, ulong duration)
    {
        try
        {
            await EditAsync(editor => editor.HoldAsync(table, record, duration), context.Closing).ConfigureAwait(false);
            await ReadLatestAsync(table, context.Closing).ConfigureAwait(false);
        }
        catch (Exception) when (context.Closing.IsCancellationRequested)
        {
            // A client that is closed doesn't retry its deletion.
        }
    }

    public Task EditAsync(Func<DefinitionEditor, Task> edit, CancellationToken cancellation) =>
        RunAsync(transaction => edit(new DefinitionEditor(transaction, cancellation)), cancellation);

    /// <summary>Runs a transaction of the catalog's own, which must be idempotent.</summary>
    public async Task RunAsync(Func<ITransaction, Task> body, CancellationToken cancellation)
    {
        try
        {
            await Client.RunAsync(body, _snapshotIsolation, cancellation).ConfigureAwait(false);
        }
        catch (CommitUndeterminedException e)
        {
            // The application would take this for the outcome of its own transaction.
            throw new DeadlineExceededException("the cluster did not confirm a step of a table's change: try again", e);
        }
    }

    private async Task<DefinitionLease?> ReadAsync(string table, ISnapshot snapshot, CancellationToken cancellation)
    {
        if (await TableDefinition.ReadAsync(snapshot, table, cancellation).ConfigureAwait(false) is not { } definition)
            return null;
        var read = new DefinitionLease(definition, snapshot.Timestamp, snapshot.Timestamp);
        var cached = _leases.AddOrUpdate(table, read, (_, known) => Merge(known, read));
        return cached.Definition.Version == definition.Version ? cached : read;
    }

    private static DefinitionLease Merge(DefinitionLease a, DefinitionLease b)
    {
        var newer = a.LastRead > b.LastRead ? a : b;
        var isSame = a.Definition.Version == b.Definition.Version;
        return isSame ? newer with { FirstRead = Math.Min(a.FirstRead, b.FirstRead) } : newer;
    }
}

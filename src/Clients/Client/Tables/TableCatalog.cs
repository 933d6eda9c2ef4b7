using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using TiKvActors.Client.Transactions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Tables;

/// <summary>Reads, caches and changes the definitions of tables for one client. Thread-safe.</summary>
internal sealed class TableCatalog(TxnContext context)
{
    private readonly ConcurrentDictionary<string, DefinitionLease> _leases = [];

    /// <summary>The tables whose definitions are being read in the background.</summary>
    private readonly ConcurrentDictionary<string, bool> _renewing = [];

    private readonly ConditionalWeakTable<TableSchema, IndexMatcher> _matchers = [];

    private volatile ClockReading? _clock;

    public TransactionClient Client { get; } = new(context);

    /// <summary>The names of the tables for which an <see cref="ExpirySweeper"/> runs with this client.</summary>
    public ConcurrentDictionary<string, bool> SweptTables { get; } = [];

    public static TableCatalog Of(ITransactionalReader reader) =>
        ReaderHandle.Open(reader).Context.GetLayer(static own => new TableCatalog(own));

    /// <summary>The declarations that the program has used with this client.</summary>
    public IEnumerable<TableSchema> Tables => _matchers.Select(known => known.Key);

    public IndexMatcher MatcherOf(TableSchema table) =>
        _matchers.GetOrAdd(table, static (own, catalog) => new(catalog, own), this);

    public Compatibility Compare(TableSchema table, DefinitionLease lease) =>
        table.CompareWith(lease.Definition, context.Options.Serializer);

    /// <summary>
    /// Returns a recent definition for a writer. Creates the table if it doesn't exist, and adds the class's new
    /// members. The caller checks whether the program may write.
    /// </summary>
    public async ValueTask<DefinitionLease> OpenAsync(TableSchema table, CancellationToken cancellation)
    {
        if (FindRecent(table.Name) is { } recent && Compare(table, recent).IsSettled)
            return recent;
        while (true)
        {
            if (await ReadLatestAsync(table.Name, cancellation).ConfigureAwait(false) is not { } lease)
            {
                await CreateAsync(table, cancellation).ConfigureAwait(false);
                continue;
            }

            var compatibility = Compare(table, lease);
            if (compatibility.IsSettled || (compatibility.ReadError ?? compatibility.PendingError) is not null)
                return lease;
            if (compatibility.NewMembers.Count > 0)
            {
                await EditAsync(editor => editor.AddMembersAsync(table), cancellation).ConfigureAwait(false);
                continue;
            }

            await WaitUntilAsync(lease.FirstRead + DefinitionLease.Duration, cancellation).ConfigureAwait(false);
            await EditAsync(editor => editor.SettleAsync(table.Name, lease.Definition), cancellation)
                .ConfigureAwait(false);
        }
    }

    /// <summary>Returns a cached definition that needs no renewal yet; null if there is none.</summary>
    public DefinitionLease? FindRecent(string table) =>
        _leases.TryGetValue(table, out var lease) && context.EstimatedTimestamp < lease.RenewalTime ? lease : null;

    /// <summary>Creates a table and those related to it, unless they exist.</summary>
    /// <param name="activates">True to activate the table's migrations.</param>
    public async Task CreateAsync(TableSchema table, CancellationToken cancellation, bool activates = false)
    {
        await context.StartReadAsync("creating a table", cancellation).ConfigureAwait(false);
        var tables = table.FindRelated();
        if (context.IsTikv && tables.Exists(related => related.Children.Count > 0))
            throw new InvalidRequestException("references need a cluster of TiKvActors: TiKV cannot validate reads");
        await EditAsync(editor => editor.Tables.CreateAsync(tables, activates ? table : null), cancellation)
            .ConfigureAwait(false);
    }

    /// <summary>
    /// Checks that a program can read a table's records. It needs no lease, because each record names its form. So an
    /// older definition will do, while a newer one is read in the background.
    /// </summary>
    /// <returns>Null if the table doesn't exist.</returns>
    /// <exception cref="TableDefinitionException">It cannot.</exception>
    public async ValueTask<DefinitionLease?> CheckReaderAsync(
        TableSchema table,
        ISnapshot? snapshot,
        CancellationToken cancellation
    )
    {
        // The health check looks at each table that has one.
        MatcherOf(table);
        if (_leases.TryGetValue(table.Name, out var lease) && Compare(table, lease).ReadError is null)
        {
            if (context.EstimatedTimestamp >= lease.RenewalTime)
                RenewInBackground(table.Name);
            return lease;
        }

        var reading = snapshot is null
            ? ReadLatestAsync(table.Name, cancellation)
            : ReadAsync(table.Name, snapshot, cancellation);
        if (await reading.ConfigureAwait(false) is not { } read)
            return null;
        Compare(table, read).CheckReader();
        return read;
    }

    /// <summary>
    /// Returns what tells the expired records of a snapshot; null if the table's records don't expire.
    /// </summary>
    /// <exception cref="TableDefinitionException">The program lacks the stored expiry, or has another.</exception>
    public async ValueTask<Expiry?> FindExpiryAsync(
        TableSchema table,
        ISnapshot snapshot,
        CancellationToken cancellation
    )
    {
        var lease = await CheckReaderAsync(table, snapshot, cancellation).ConfigureAwait(false);
        if (
            lease is not null
            && (context.EstimatedTimestamp >= lease.End || await CheckAsync(lease).ConfigureAwait(false) is not null)
        )
        {
            lease = await ReadLatestAsync(table.Name, cancellation).ConfigureAwait(false);
            if (lease is not null && await CheckAsync(lease).ConfigureAwait(false) is { } error)
                throw new TableDefinitionException(error);
        }

        if (table.FindExpiry(lease?.Definition) is not { } index)
            return null;
        // The extra tick lets a record expire when a test advances its clock by exactly the record's lifetime.
        if (context.Options.TestClock is { } testClock)
            return new Expiry(index, testClock.GetUtcNow().UtcDateTime.AddTicks(1));
        // Timestamps stay ahead once a clock was ahead, so they alone would let records expire early.
        var clock = _clock;
        if (clock is null || snapshot.Timestamp > clock.ReadAt + DefinitionLease.Duration)
        {
            var call = await context.StartReadAsync("reading the clock", cancellation).ConfigureAwait(false);
            clock = new((await context.GetClockAsync(call).ConfigureAwait(false)).Timeline, snapshot.Timestamp);
            _clock = clock;
        }

        return new Expiry(index, DateTime.UnixEpoch.AddMilliseconds(clock.Timeline.TimeOf(snapshot.Timestamp)));

        async ValueTask<string?> CheckAsync(DefinitionLease own) =>
            Compare(table, own).ReadError
            ?? (await MatcherOf(table).MapAsync(own, cancellation).ConfigureAwait(false))
                .Stored.Find(index => index.Definition is { IsExpiry: true, IsComplete: true })
                ?.Error;
    }

    /// <summary>
    /// Returns the indexes of a snapshot. It trusts a cached definition only if an index is ready by it.
    /// </summary>
    /// <returns>Null if the table doesn't exist in the snapshot.</returns>
    /// <exception cref="TableDefinitionException">The program cannot query the table's indexes.</exception>
    public async ValueTask<(DefinitionLease Lease, IndexMap Map)?> MapForQueryAsync(
        IndexSchema index,
        ISnapshot snapshot,
        CancellationToken cancellation
    )
    {
        var lease = _leases.GetValueOrDefault(index.Table.Name);
        var isCovered = lease?.FirstRead <= snapshot.Timestamp && snapshot.Timestamp < lease.End;
        if (isCovered && await MapIfReadyAsync(index, lease!, cancellation).ConfigureAwait(false) is { } map)
            return (lease!, map);
        lease = await ReadAsync(index.Table.Name, snapshot, cancellation).ConfigureAwait(false);
        if (lease is null)
            return null;
        Compare(index.Table, lease).CheckIndexUser();
        return (lease, await MatcherOf(index.Table).MapAsync(lease, cancellation).ConfigureAwait(false));
    }

    /// <summary>
    /// Returns an index as it is stored, with a lease by which it is ready for reads without a timestamp; null if there
    /// is none. The lease must still hold after them.
    /// </summary>
    public async ValueTask<(DefinitionLease Lease, IndexSchema Index)?> FindForLatestReadsAsync(
        IndexSchema index,
        CancellationToken cancellation
    )
    {
        if (!_leases.TryGetValue(index.Table.Name, out var lease))
            return null;
        // If the lease has ended, the caller's snapshot renews it.
        if (lease.NeedsRenewalNow(context.Time) && context.EstimatedTimestamp < lease.End)
            RenewInBackground(index.Table.Name);
        return
            lease.HoldsNow(context.Time)
            && await MapIfReadyAsync(index, lease, cancellation).ConfigureAwait(false) is { } map
            ? (lease, map.RequireReady(index))
            : null;
    }

    /// <returns>Null if the table doesn't exist.</returns>
    public async Task<DefinitionLease?> ReadLatestAsync(string table, CancellationToken cancellation)
    {
        var requestedAt = LeaseClockReading.Read(context.Time);
        using var now = await Client.SnapshotAsync(cancellation).ConfigureAwait(false);
        return await ReadAsync(table, now, cancellation, requestedAt).ConfigureAwait(false);
    }

    /// <summary>
    /// Waits until no program relies on a definition before this one. Transactions follow PD's time, which can jump
    /// forward, and reads without a timestamp follow their own clocks.
    /// </summary>
    public async Task WaitForOlderLeasesAsync(DefinitionLease lease, CancellationToken cancellation)
    {
        await DelayAsync(DefinitionLease.Term, cancellation).ConfigureAwait(false);
        await WaitUntilAsync(lease.End, cancellation).ConfigureAwait(false);
    }

    /// <summary>Waits until PD has reached a timestamp.</summary>
    private async Task WaitUntilAsync(ulong timestamp, CancellationToken cancellation)
    {
        while (true)
        {
            var call = context.Start("waiting for the lease of a table", RetrySafety.Read, cancellation);
            var now = await context.TimestampAsync(call).ConfigureAwait(false);
            if (now >= timestamp)
                return;
            var milliseconds = TimestampLayout.Physical((long)(timestamp - now)) + 1;
            await DelayAsync(TimeSpan.FromMilliseconds(milliseconds), cancellation).ConfigureAwait(false);
        }
    }

    /// <summary>Calls <see cref="DefinitionEditor.AddIntentAsync"/> in the background.</summary>
    public void AnnounceDeletion(string table, TupleKey record, ulong duration) =>
        RunInBackground(async () =>
        {
            await EditAsync(editor => editor.AddIntentAsync(table, record, duration), context.Closing)
                .ConfigureAwait(false);
            await ReadLatestAsync(table, context.Closing).ConfigureAwait(false);
        });

    /// <summary>For small writes about a table. A full disk must not stop a drop, or the undoing of a change.</summary>
    public static TransactionOptions Bookkeeping { get; } =
        TransactionOptions.Internal with
        {
            MayUseDiskReserve = true,
        };

    public Task EditAsync(Func<DefinitionEditor, Task> edit, CancellationToken cancellation) =>
        RunAsync(transaction => edit(new DefinitionEditor(transaction, cancellation)), cancellation, Bookkeeping);

    public async Task<T> EditAsync<T>(Func<DefinitionEditor, Task<T>> edit, CancellationToken cancellation)
    {
        T result = default!;
        await EditAsync(KeepResultAsync, cancellation).ConfigureAwait(false);
        return result;

        async Task KeepResultAsync(DefinitionEditor editor) => result = await edit(editor).ConfigureAwait(false);
    }

    /// <summary>Runs a transaction of the catalog's own, which must be idempotent.</summary>
    public async Task RunAsync(
        Func<ITransaction, Task> body,
        CancellationToken cancellation,
        TransactionOptions? options = null
    )
    {
        try
        {
            await Client.RunAsync(body, options ?? TransactionOptions.Internal, cancellation).ConfigureAwait(false);
        }
        catch (CommitUndeterminedException e)
        {
            // The application would take this for the outcome of its own transaction.
            throw new DeadlineExceededException("the cluster did not confirm a step of a table's change: try again", e);
        }
    }

    private async ValueTask<IndexMap?> MapIfReadyAsync(
        IndexSchema index,
        DefinitionLease lease,
        CancellationToken cancellation
    )
    {
        if (Compare(index.Table, lease) is not { ReadError: null, PendingError: null })
            return null;
        var map = await MatcherOf(index.Table).MapAsync(lease, cancellation).ConfigureAwait(false);
        return map.FindReady(index) is null ? null : map;
    }

    /// <summary>A cancelled Delay would continue on another thread, which a simulation cannot replay.</summary>
    private Task DelayAsync(TimeSpan time, CancellationToken cancellation) =>
        Task.Delay(time, context.Time, CancellationToken.None).WaitAsync(cancellation);

    private void RenewInBackground(string table)
    {
        if (_renewing.TryAdd(table, true))
            RunInBackground(() => RenewAsync(table));
    }

    private void RunInBackground(Func<Task> work) =>
        context.Background.Run(async () =>
        {
            try
            {
                await work().ConfigureAwait(false);
            }
            catch (Exception) when (context.Closing.IsCancellationRequested)
            {
                // A client that is closed needs no definitions.
            }
        });

    private async Task RenewAsync(string table)
    {
        try
        {
            await ReadLatestAsync(table, context.Closing).ConfigureAwait(false);
        }
        finally
        {
            _renewing.TryRemove(table, out _);
        }
    }

    private async Task<DefinitionLease?> ReadAsync(
        string table,
        ISnapshot snapshot,
        CancellationToken cancellation,
        LeaseClockReading? requestedAt = null
    )
    {
        if (await TableDefinition.ReadAsync(snapshot, table, cancellation).ConfigureAwait(false) is not { } definition)
        {
            if (_leases.TryGetValue(table, out var dropped) && dropped.LastRead < snapshot.Timestamp)
                _leases.TryRemove(KeyValuePair.Create(table, dropped));
            return null;
        }

        var read = new DefinitionLease(definition, snapshot.Timestamp, snapshot.Timestamp)
        {
            RequestedAt = requestedAt,
        };
        var cached = _leases.AddOrUpdate(table, read, (_, known) => Merge(known, read));
        return cached.Definition.Revision == definition.Revision ? cached : read;
    }

    private static DefinitionLease Merge(DefinitionLease a, DefinitionLease b)
    {
        var (older, newer) = a.LastRead > b.LastRead ? (b, a) : (a, b);
        if (a.Definition.Revision != b.Definition.Revision)
            return newer;
        return newer with
        {
            FirstRead = Math.Min(a.FirstRead, b.FirstRead),
            RequestedAt = newer.RequestedAt ?? older.RequestedAt,
        };
    }

    private sealed record ClockReading(Timeline Timeline, ulong ReadAt);
}

using TiKvActors.Client.Reads;
using TiKvActors.Protocol;

namespace TiKvActors.Client.Tables;

/// <summary>What a job does about a pair whose work fails even in a batch of its own.</summary>
/// <param name="Handles">Returns whether an error is one of those.</param>
/// <param name="RunAsync">Returns true to try the pair again, and false to skip it.</param>
internal sealed record BatchRecovery(Func<Exception, bool> Handles, Func<Pair, Exception, Task<bool>> RunAsync);

/// <summary>
/// One call that works through a table in small transactions, each with a lease on the definition. Each step begins
/// with the stored state, so a job can end anywhere, and several can run at once. See docs/internals/tables.md.
/// </summary>
internal sealed class TableJob(
    ITransactionClient transactions,
    string table,
    IProgress<TableReport>? progress,
    CancellationToken cancellation
)
{
    public const int MaxBatchKeys = 512;
    public const int MaxBatchBytes = 1 << 20;

    /// <summary>
    /// How long a change may show no sign of life, before a program that it keeps from writing undoes it.
    /// </summary>
    public static readonly TimeSpan ChangeTimeout = TimeSpan.FromSeconds(30);

    /// <summary>The key of the heartbeat while the job is changing the table; otherwise null.</summary>
    private TupleKey? _heartbeat;

    private ulong _nextHeartbeat;

    public TableCatalog Catalog { get; } = TableCatalog.Of(transactions);

    public string Table => table;

    public CancellationToken Cancellation => cancellation;

    public TableReport Report { get; set; } = new();

    /// <summary>Leaves the pairs after a number of them to the next batch.</summary>
    public static void EndBatch(List<Pair> pairs, int count) => pairs.RemoveRange(count, pairs.Count - count);

    /// <summary>Returns the value of <see cref="TableKeys.Heartbeat"/> for a sign of life.</summary>
    public static TupleKey HeartbeatAt(ulong timestamp) =>
        new(timestamp + (ulong)TimestampLayout.Compose((long)ChangeTimeout.TotalMilliseconds, 0));

    /// <returns>Null if the table doesn't exist.</returns>
    public Task<DefinitionLease?> ReadDefinitionAsync() => Catalog.ReadLatestAsync(table, cancellation);

    /// <exception cref="TableDefinitionException">The program cannot read the table, or it is gone.</exception>
    public async Task<IndexMap> ReadMapAsync(TableSchema schema)
    {
        var lease = await ReadDefinitionAsync().ConfigureAwait(false)
            ?? throw new TableDefinitionException($"table {table} was dropped");
        Catalog.Compare(schema, lease).CheckReader();
        return await Catalog.MatcherOf(schema).MapAsync(lease, cancellation).ConfigureAwait(false);
    }

    /// <summary>Shows signs of life from now on, because the next steps may keep other programs from writing.</summary>
    public Task BeginChangeAsync(TableSchema schema)
    {
        _heartbeat = schema.Keys.Heartbeat;
        _nextHeartbeat = 0;
        return KeepAliveAsync();
    }

    public void EndChange() => _heartbeat = null;

    public Task EditAsync(Func<DefinitionEditor, Task> edit) => Catalog.EditAsync(edit, cancellation);

    /// <inheritdoc cref="TableCatalog.WaitForOlderLeasesAsync"/>
    public async Task WaitForOlderLeasesAsync(DefinitionLease lease)
    {
        await KeepAliveAsync().ConfigureAwait(false);
        await Catalog.WaitForOlderLeasesAsync(lease, cancellation).ConfigureAwait(false);
    }

    public void AddToReport(TableReport done)
    {
        Report = Report.Add(done);
        progress?.Report(Report);
    }

    /// <summary>Like <see cref="ForEachBatchAsync"/>, but begins where an earlier job has ended.</summary>
    /// <param name="checkpoint">The key that holds the position. The caller deletes it.</param>
    public async Task<bool> ResumeAsync(
        TupleKey checkpoint,
        KeyRange range,
        Func<TableDefinition, bool> isCurrent,
        Func<ITransaction, List<Pair>, Task<TableReport>> work
    )
    {
        if (await Catalog.Client.GetAsync(checkpoint, cancellation).ConfigureAwait(false) is { } position)
            range = ContinuationToken.RestAfter(range, position);
        return await ForEachBatchAsync(range, isCurrent, RunAndNoteAsync).ConfigureAwait(false);

        async Task<TableReport> RunAndNoteAsync(ITransaction transaction, List<Pair> pairs)
        {
            var found = await work(transaction, pairs).ConfigureAwait(false);
            // The next job must see each violation again.
            if (Report.ViolationCount + found.ViolationCount == 0)
                await transaction.PutAsync(checkpoint, pairs[^1].Key, cancellation).ConfigureAwait(false);
            return found;
        }
    }

    /// <param name="isCurrent">Returns whether the work still makes sense.</param>
    /// <param name="work">May call <see cref="EndBatch"/>, but must keep the first pair.</param>
    /// <returns>False if the work has stopped, because another job has changed the definition.</returns>
    /// <exception cref="TxnTooLargeException">The work for a single pair exceeds the limits.</exception>
    public async Task<bool> ForEachBatchAsync(
        KeyRange range,
        Func<TableDefinition, bool> isCurrent,
        Func<ITransaction, List<Pair>, Task<TableReport>> work,
        BatchRecovery? recovery = null
    )
    {
        var limit = MaxBatchKeys;
        while (true)
        {
            await KeepAliveAsync().ConfigureAwait(false);
            var mayContinue = false;
            List<Pair> pairs = [];
            TableReport? done = null;
            try
            {
                await Catalog.RunAsync(RunBatchAsync, cancellation).ConfigureAwait(false);
            }
            catch (Exception e) when (pairs.Count > 1 && (e is TxnTooLargeException || recovery?.Handles(e) == true))
            {
                limit = pairs.Count / 2;
                continue;
            }
            catch (Exception e) when (pairs is [var failing] && recovery?.Handles(e) == true)
            {
                if (await recovery.RunAsync(failing, e).ConfigureAwait(false))
                    continue;
                done = new TableReport();
            }

            if (done is null)
                return mayContinue;
            AddToReport(done);
            range = ContinuationToken.RestAfter(range, pairs[^1].Key);
            // The store would read the pairs that don't fit again for the next batch.
            var isFull = pairs.Count < limit || pairs.Sum(pair => pair.Key.Length + pair.Value.Length) >= MaxBatchBytes;
            limit = isFull ? pairs.Count : Math.Min(MaxBatchKeys, 2 * pairs.Count);

            async Task RunBatchAsync(ITransaction transaction)
            {
                // After a conflict with the application, a smaller batch has a better chance.
                if (pairs.Count > 1)
                    limit = pairs.Count / 2;
                done = null;
                pairs = await ReadBatchAsync(
                        transaction.ScanAsync(range, new ScanOptions { Limit = limit }, cancellation)
                    )
                    .ConfigureAwait(false);
                var lease = await ReadDefinitionAsync().ConfigureAwait(false);
                mayContinue = lease is not null && isCurrent(lease.Definition);
                if (!mayContinue || pairs.Count == 0)
                    return;
                await TableTransaction.Of(transaction).RelyOnAsync(table, lease!, cancellation).ConfigureAwait(false);
                done = await work(transaction, pairs).ConfigureAwait(false);
            }
        }
    }

    /// <summary>Returns as many of the first pairs as a batch should hold.</summary>
    public static async Task<List<Pair>> ReadBatchAsync(IAsyncEnumerable<Pair> scan)
    {
        var pairs = new List<Pair>();
        var bytes = 0;
        await foreach (var pair in scan.ConfigureAwait(false))
        {
            pairs.Add(pair);
            bytes += pair.Key.Length + pair.Value.Length;
            if (bytes >= MaxBatchBytes)
                break;
        }

        return pairs;
    }

    private Task KeepAliveAsync()
    {
        var now = Catalog.Client.Context.EstimatedTimestamp;
        if (_heartbeat is not { } key || now < _nextHeartbeat)
            return Task.CompletedTask;
        _nextHeartbeat = now + DefinitionLease.Duration;
        return Catalog.RunAsync(BeatAsync, cancellation, TableCatalog.Bookkeeping);

        async Task BeatAsync(ITransaction transaction)
        {
            // The key must not outlive a drop, or the table would seem to have lost its definition.
            if (
                await TableDefinition.ReadAsync(transaction, table, cancellation).ConfigureAwait(false)
                is not { Defect: null }
            )
                return;
            TableTransaction.Of(transaction).Transaction.RequireUnchanged(KeyRange.Key(TableKeys.DefinitionOf(table)));
            await transaction.PutAsync(key, HeartbeatAt(now), cancellation).ConfigureAwait(false);
        }
    }
}

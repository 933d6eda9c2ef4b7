using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using TiKvActors.Client.Services;

namespace TiKvActors.Client.Tables;

/// <summary>
/// Deletes expired records. Each transaction finds and deletes its records, so it conflicts with one that extends
/// their lives.
/// </summary>
internal sealed partial class ExpirySweeper(ITransactionClient transactions, TableSchema table, ILogger log)
    : IBackgroundLoop
{
    public const string LogCategory = "TiKvActors.Client.Tables";

    private static readonly TimeSpan _interval = TimeSpan.FromSeconds(10);

    private static readonly TimeSpan _retryInterval = TimeSpan.FromMinutes(10);

    /// <summary>
    /// The earliest expiry time that a sweep looks at; null for no limit. It skips the records that an earlier sweep
    /// could not delete, until <see cref="_nextRetry"/>.
    /// </summary>
    private DateTime? _from;

    private DateTime _nextRetry;

    /// <summary>The reason why the last sweep has failed; null if it has not.</summary>
    private string? _failure;

    /// <summary>
    /// Sweeps a table until the client is closed, unless that is being done. The first sweep waits for one interval, so
    /// a short-lived program does none.
    /// </summary>
    public static void EnsureRunning(TableCatalog catalog, TableSchema table)
    {
        if (catalog.SweptTables.ContainsKey(table.Name) || !catalog.SweptTables.TryAdd(table.Name, true))
            return;
        var context = catalog.Client.Context;
        var log = context.Options.LoggerFactory?.CreateLogger(LogCategory) ?? NullLogger.Instance;
        // The loop must not inherit the writer's span, logging scopes or TransactionScope.
        using (ExecutionContext.SuppressFlow())
            _ = new ExpirySweeper(catalog.Client, table, log).RepeatAsync(context.Closing);
    }

    public async Task RunAsync(CancellationToken stopping)
    {
        TableCatalog.Of(transactions).SweptTables[table.Name] = true;
        await TrySweepAsync(stopping).ConfigureAwait(false);
        await RepeatAsync(stopping).ConfigureAwait(false);
    }

    /// <summary>Deletes the records that have expired by now.</summary>
    /// <returns>The number of those that can't be deleted.</returns>
    public async Task<long> SweepAsync(CancellationToken cancellation)
    {
        var job = new TableJob(transactions, table.Name, progress: null, cancellation);
        if (await FindExpiryAsync(job).ConfigureAwait(false) is not (var declared, var now))
            return 0;
        var map = await job.ReadMapAsync(table).ConfigureAwait(false);
        var byExpiry = map.RequireReady(declared);
        if (now >= _nextRetry)
            _from = null;
        var expired = byExpiry.KeysOf(new TupleRange { From = _from, Before = now }, partition: default);
        var refused = 0L;
        string? firstReason = null;
        var recovery = new BatchRecovery(
            error => error is ReferenceViolationException or TxnTooLargeException or UnreadableValueException,
            SkipAsync
        );
        await job.ForEachBatchAsync(expired, IsInForce, DeleteBatchAsync, recovery).ConfigureAwait(false);
        if (firstReason is null)
            return 0;
        LogRefused(refused, table.Name, firstReason);
        if (_from is null)
            _nextRetry = now + _retryInterval;
        _from = now;
        return refused;

        Task<bool> SkipAsync(Pair entry, Exception error)
        {
            refused++;
            firstReason ??= error.Message;
            return Task.FromResult(false);
        }

        bool IsInForce(TableDefinition definition) =>
            definition.FindComplete(declared.Name)?.Id == map.Definition.FindComplete(declared.Name)?.Id;

        async Task<TableReport> DeleteBatchAsync(ITransaction transaction, List<Pair> entries)
        {
            var tables = TableTransaction.Of(transaction);
            var loaded = await byExpiry
                .LoadMatchingAsync(
                    tables.Transaction,
                    entries,
                    () => tables.Transaction.FixSnapshotAsync(cancellation),
                    cancellation
                )
                .ConfigureAwait(false);
            TableJob.EndBatch(entries, loaded.Count);
            List<Row> rows = [.. loaded.OfType<Row>()];
            await tables
                .DeleteAsync(table, rows.ConvertAll(row => row.Key), rows, isCleared: null, cancellation)
                .ConfigureAwait(false);
            return new TableReport { Records = rows.Count };
        }
    }

    private async Task RepeatAsync(CancellationToken stopping)
    {
        var context = ReaderHandle.Open(transactions).Context;
        while (true)
        {
            await Task.Delay(context.Options.LimitWait(_interval), context.Time, stopping)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (stopping.IsCancellationRequested)
                return;
            // A client that is closed waits for a running sweep, which would otherwise leave its locks behind.
            var sweep = TrySweepAsync(stopping);
            context.Background.Run(() => sweep);
            await sweep.ConfigureAwait(false);
        }
    }

    /// <summary>Logs a failure, unless the last sweep has had the same.</summary>
    private async Task TrySweepAsync(CancellationToken stopping)
    {
        try
        {
            await SweepAsync(stopping).ConfigureAwait(false);
            _failure = null;
        }
        catch (Exception e)
        {
            if (!stopping.IsCancellationRequested && e.Message != _failure)
                LogFailure(table.Name, e.Message);
            _failure = e.Message;
        }
    }

    /// <returns>Null if the table doesn't exist, or its expiry is pending.</returns>
    private async Task<Expiry?> FindExpiryAsync(TableJob job)
    {
        if (await job.ReadDefinitionAsync().ConfigureAwait(false) is null)
            return null;
        using var snapshot = await transactions.SnapshotAsync(job.Cancellation).ConfigureAwait(false);
        return await job.Catalog.FindExpiryAsync(table, snapshot, job.Cancellation).ConfigureAwait(false);
    }

    [LoggerMessage(1, LogLevel.Warning, "Could not delete the expired records of table {Table}: {Reason}")]
    private partial void LogFailure(string table, string reason);

    [LoggerMessage(2, LogLevel.Warning, "{Count} expired records of table {Table} stay. The first one: {Reason}")]
    private partial void LogRefused(long count, string table, string reason);
}

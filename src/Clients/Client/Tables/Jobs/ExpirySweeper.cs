using Microsoft.Extensions.Logging;
using TiKvActors.Client.Services;

namespace TiKvActors.Client.Tables;

/// <summary>
/// Deletes expired records. Each transaction finds and deletes its records, so it conflicts with one that extends
/// their lives.
/// </summary>
internal sealed partial class ExpirySweeper(ITransactionClient transactions, TableSchema table, ILogger log)
    : IBackgroundLoop
{
    private static readonly TimeSpan _interval = TimeSpan.FromSeconds(10);

    private static readonly TimeSpan _retryInterval = TimeSpan.FromMinutes(10);

    /// <summary>
    /// The earliest expiry time that a sweep looks at; null for no limit. It skips the records that an earlier sweep
    /// could not delete, until <see cref="_nextRetry"/>.
    /// </summary>
    private DateTime? _from;

    private DateTime _nextRetry;

    public Task RunAsync(CancellationToken stopping) =>
        BackgroundLoops.RepeatAsync(
            async () =>
            {
                await SweepAsync(stopping).ConfigureAwait(false);
                await Task.Delay(_interval, stopping).ConfigureAwait(false);
            },
            e => LogFailure(table.Name, e.Message),
            _interval,
            stopping
        );

    /// <summary>Deletes the records that have expired by now.</summary>
    /// <returns>The number of those that can't be deleted.</returns>
    public async Task<long> SweepAsync(CancellationToken cancellation)
    {
        var job = new TableJob(transactions, table.Name, progress: null, cancellation);
        if (await FindExpiryAsync(job).ConfigureAwait(false) is not var (declared, now))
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

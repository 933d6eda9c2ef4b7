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
        var catalog = TableCatalog.Of(transactions);
        var context = catalog.Client.Context;
        var call = await context.StartReadAsync("reading the clock", cancellation).ConfigureAwait(false);
        // Timestamps stay ahead once a clock was ahead, so they would delete records early.
        var clock = await context.GetClockAsync(call).ConfigureAwait(false);
        var now = clock.Time.UtcDateTime;
        if (now >= _nextRetry)
            _from = null;
        var byExpiry = table.Indexes.Find(index => index.IsExpiry)!;
        var expired = byExpiry.KeysOf(new TupleRange { From = _from, Before = now }, partition: []);
        var refused = 0L;
        string? firstReason = null;
        var recovery = new BatchRecovery(
            error => error is ReferenceViolationException or TxnTooLargeException or UnreadableValueException,
            SkipAsync
        );
        var job = new TableJob(transactions, table.Name, progress: null, cancellation);
        await job.ForEachBatchAsync(expired, _ => true, DeleteBatchAsync, recovery).ConfigureAwait(false);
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

        async Task<TableReport> DeleteBatchAsync(ITransaction transaction, List<Pair> entries)
        {
            List<Row> rows;
            using (
                var view = await TableReader.OpenAsync(transaction, table, byExpiry, cancellation).ConfigureAwait(false)
            )
            {
                var loaded = await view.LoadFirstAsync(entries, cancellation).ConfigureAwait(false);
                TableJob.EndBatch(entries, loaded.Count);
                rows = [.. loaded.OfType<Row>()];
            }

            var keys = rows.ConvertAll(row => row.Key);
            await TableTransaction
                .Of(transaction)
                .WriteAsync(
                    plan => new Cascade(plan, isCleared: null, cancellation).DeleteAsync(table, keys, rows),
                    cancellation
                )
                .ConfigureAwait(false);
            return new TableReport { Records = rows.Count };
        }
    }

    [LoggerMessage(1, LogLevel.Warning, "Could not delete the expired records of table {Table}: {Reason}")]
    private partial void LogFailure(string table, string reason);

    [LoggerMessage(2, LogLevel.Warning, "{Count} expired records of table {Table} stay. The first one: {Reason}")]
    private partial void LogRefused(long count, string table, string reason);
}

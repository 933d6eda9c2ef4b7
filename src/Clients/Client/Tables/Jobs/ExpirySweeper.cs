using Microsoft.Extensions.Logging;
using TiKvActors.Client.Services;

namespace TiKvActors.Client.Tables;

/// <summary>
/// Deletes expired records. Each transaction finds and deletes its records, so it conflicts with one that extends
/// their lives.
/// </summary>
internal sealed partial class ExpirySweeper<T, TKey>(
    ITransactionClient transactions,
    TikvTable<T, TKey> table,
    TikvIndex<T> byExpiry,
    ILogger log
) : IBackgroundLoop
    where T : class
    where TKey : notnull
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
        var expired = new TupleRange { From = _from, Before = now };
        var limit = RecordBatches.FirstCount;
        var refused = 0L;
        string? firstReason = null;
        string? position = null;
        Page<Pair>? page = null;
        List<Row> rows = [];
        while (true)
        {
            try
            {
                await catalog.RunAsync(DeleteBatchAsync, cancellation).ConfigureAwait(false);
                limit = Math.Min(2 * limit, RecordBatches.CountAfter(rows));
            }
            catch (Exception e)
                when (e is ReferenceViolationException or TxnTooLargeException or UnreadableValueException
                    && page is not null
                )
            {
                limit = Math.Max(page.Items.Count / 2, 1);
                if (page.Items.Count > 1)
                    continue;
                refused++;
                firstReason ??= e.Message;
            }

            position = page!.ContinuationToken;
            if (position is null)
                break;
        }

        if (firstReason is null)
            return 0;
        LogRefused(refused, table.Name, firstReason);
        if (_from is null)
            _nextRetry = now + _retryInterval;
        _from = now;
        return refused;

        async Task DeleteBatchAsync(ITransaction transaction)
        {
            var options = new ScanOptions { Limit = limit };
            // The entries say where to continue, even if their records can't be read.
            page = await transaction
                .ScanPageAsync(byExpiry.KeysOf(expired), position, options, cancellation)
                .ConfigureAwait(false);
            rows = await byExpiry.LoadAsync(transaction, page.Items, cancellation).ConfigureAwait(false);
            // Even an empty write would create the table.
            if (rows.Count > 0)
                await table
                    .BatchDeleteAsync(transaction, rows.Select(row => table.KeyOf((T)row.Record)), cancellation)
                    .ConfigureAwait(false);
        }
    }

    [LoggerMessage(1, LogLevel.Warning, "Could not delete the expired records of table {Table}: {Reason}")]
    private partial void LogFailure(string table, string reason);

    [LoggerMessage(2, LogLevel.Warning, "{Count} expired records of table {Table} stay. The first one: {Reason}")]
    private partial void LogRefused(long count, string table, string reason);
}

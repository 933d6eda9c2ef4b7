using System.Diagnostics;
using Microsoft.Extensions.Logging;
using TiKvActors.Client.Services;
using TiKvActors.Protocol.Common;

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
    private const int MaxBatchRecords = 128;

    private static readonly TimeSpan _interval = TimeSpan.FromSeconds(10);

    public async Task RunAsync(CancellationToken stopping)
    {
        while (!stopping.IsCancellationRequested)
        {
            var began = Stopwatch.GetTimestamp();
            var hasLeftRecords = false;
            try
            {
                hasLeftRecords = await SweepAsync(stopping).ConfigureAwait(false) > 0;
            }
            catch (Exception e)
            {
                if (!stopping.IsCancellationRequested)
                    LogFailure(table.Name, e.Message);
            }

            // Each sweep tries those records again, which must not keep the cluster busy.
            var pause = hasLeftRecords ? Durations.Max(_interval, Stopwatch.GetElapsedTime(began)) : _interval;
            await Task.Delay(pause, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Deletes the records that have expired by now.</summary>
    /// <returns>The number of those that can't be deleted.</returns>
    public async Task<long> SweepAsync(CancellationToken cancellation)
    {
        var catalog = TableCatalog.Of(transactions);
        var context = catalog.Client.Context;
        var call = await context.StartReadAsync("reading the clock", cancellation).ConfigureAwait(false);
        // Timestamps stay ahead once a clock was ahead, so they would delete records early.
        var clock = await context.GetClockAsync(call).ConfigureAwait(false);
        var expired = new TupleRange { Before = clock.Time.UtcDateTime };
        var limit = MaxBatchRecords;
        var refused = 0L;
        string? firstReason = null;
        string? position = null;
        Page<T>? page = null;
        while (true)
        {
            try
            {
                await catalog.RunAsync(DeleteBatchAsync, cancellation).ConfigureAwait(false);
                limit = Math.Min(2 * limit, MaxBatchRecords);
            }
            catch (Exception e) when (e is ReferenceViolationException or TxnTooLargeException)
            {
                limit = Math.Max(page!.Items.Count / 2, 1);
                if (page.Items.Count > 1)
                    continue;
                refused++;
                firstReason ??= e.Message;
            }

            position = page!.ContinuationToken;
            if (position is null)
                break;
        }

        if (firstReason is not null)
            LogRefused(refused, table.Name, firstReason);
        return refused;

        async Task DeleteBatchAsync(ITransaction transaction)
        {
            var options = new ScanOptions { Limit = limit };
            page = await byExpiry
                .PageAsync(transaction, expired, position, options, cancellation)
                .ConfigureAwait(false);
            // Even an empty write would create the table.
            if (page.Items.Count > 0)
                await table
                    .BatchDeleteAsync(transaction, page.Items.Select(table.KeyOf), cancellation)
                    .ConfigureAwait(false);
        }
    }

    [LoggerMessage(1, LogLevel.Warning, "Could not delete the expired records of table {Table}: {Reason}")]
    private partial void LogFailure(string table, string reason);

    [LoggerMessage(2, LogLevel.Warning, "{Count} expired records of table {Table} stay. The first one: {Reason}")]
    private partial void LogRefused(long count, string table, string reason);
}

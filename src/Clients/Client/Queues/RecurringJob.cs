using Cronos;
using Microsoft.Extensions.Logging;
using TiKvActors.Client.Services;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Client.Queues;

/// <summary>
/// Enqueues a job for each occurrence of a schedule. The transaction that does so also stores the time until which the
/// schedule is served, so any number of instances enqueue it once.
/// </summary>
internal sealed class RecurringJob<T>(TikvQueue<T> queue, string name, string cron, TimeZoneInfo zone, T job)
    where T : notnull
{
    /// <summary>Limits the effect of a change of the cluster's clock.</summary>
    private static readonly TimeSpan _longestPause = TimeSpan.FromSeconds(30);

    private readonly CronExpression _schedule = Parse(cron);

    public IBackgroundLoop ToLoop(ITransactionClient transactions, ILogger log) => new Loop(this, transactions, log);

    /// <summary>Enqueues a job if an occurrence is due, or several are.</summary>
    /// <returns>The next occurrence.</returns>
    public Task<DateTimeOffset> ServeAsync(
        ITransactionClient transactions,
        DateTimeOffset now,
        CancellationToken cancellation
    ) =>
        transactions.RunAsync(
            transaction => ServeAsync(transaction, now, cancellation),
            TransactionOptions.Internal,
            cancellation
        );

    private static CronExpression Parse(string cron)
    {
        ArgumentNullException.ThrowIfNull(cron);
        var hasSeconds = cron.Split(' ', StringSplitOptions.RemoveEmptyEntries).Length == 6;
        try
        {
            var schedule = CronExpression.Parse(cron, hasSeconds ? CronFormat.IncludeSeconds : CronFormat.Standard);
            return schedule.GetNextOccurrence(DateTime.UnixEpoch) is null
                ? throw new CronFormatException("it never occurs")
                : schedule;
        }
        catch (CronFormatException e)
        {
            throw new ArgumentException($"\"{cron}\" is no cron expression: {e.Message}", nameof(cron), e);
        }
    }

    private DateTimeOffset NextAfter(DateTimeOffset time) =>
        _schedule.GetNextOccurrence(time, zone) ?? DateTimeOffset.MaxValue;

    private async Task<DateTimeOffset> ServeAsync(
        ITransaction transaction,
        DateTimeOffset now,
        CancellationToken cancellation
    )
    {
        var table = queue.Store.Table;
        var key = table.KeyOf("schedule", name);
        var id = "";
        if (await transaction.GetAsync(key, cancellation).ConfigureAwait(false) is { } value)
        {
            var stored = TupleKey.FromBytes(value);
            var due = NextAfter(stored.Get<DateTimeOffset>(0));
            if (due > now)
                return due;
            id = stored.Get<string>(1);
            // While no worker runs, the last job stands for the later occurrences too.
            var last = await table.Jobs.GetAsync(transaction, id, cancellation).ConfigureAwait(false);
            if (last is not { State: JobState.Waiting, Attempts: 0 })
            {
                id = $"{name}@{due.UtcDateTime:s}Z";
                await queue.EnqueueAsync(transaction, job, new() { Id = id }, cancellation).ConfigureAwait(false);
            }
        }

        await table.OpenAsync(transaction, needsFormat2: false, cancellation).ConfigureAwait(false);
        await transaction.PutAsync(key, new TupleKey(now, id), cancellation).ConfigureAwait(false);
        return NextAfter(now);
    }

    private sealed class Loop(RecurringJob<T> recurring, ITransactionClient transactions, ILogger log) : IBackgroundLoop
    {
        public Task RunAsync(CancellationToken stopping) =>
            BackgroundLoops.RepeatAsync(
                () => StepAsync(stopping),
                e => recurring.LogFailure(log, e),
                TimeSpan.FromSeconds(1),
                stopping
            );

        private async Task StepAsync(CancellationToken stopping)
        {
            var context = ReaderHandle.Open(transactions).Context;
            var call = await context.StartReadAsync("reading the clock", stopping).ConfigureAwait(false);
            var now = (await context.GetClockAsync(call).ConfigureAwait(false)).Time;
            var next = await recurring.ServeAsync(transactions, now, stopping).ConfigureAwait(false);
            await Task.Delay(Durations.Min(next - now, _longestPause), stopping).ConfigureAwait(false);
        }
    }

    private void LogFailure(ILogger log, Exception error) =>
        log.StepFailed($"enqueue the recurring job {name}", queue.Name, error.Message);
}

using System.Globalization;
using Microsoft.Extensions.Logging;
using TiKvActors.Client.Services;
using TiKvActors.Client.Transactions;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Client.Queues;

/// <summary>
/// Enqueues a job for each occurrence of a schedule. The transaction that does so also stores the time until which the
/// schedule is served, so any number of instances enqueue it once.
/// </summary>
internal sealed class RecurringJob<T>(TikvQueue<T> queue, string name, string cron, TimeZoneInfo zone, T job)
    where T : notnull
{
    private readonly CronTimes _times = new(cron, zone);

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

    private async Task<DateTimeOffset> ServeAsync(
        ITransaction transaction,
        DateTimeOffset now,
        CancellationToken cancellation
    )
    {
        var table = queue.Store.Table;
        var progressKey = table.Schedules.Append(name);
        var stateKey = table.KeyOf("expressions", name);
        var stored = await transaction.BatchGetAsync([progressKey, stateKey], cancellation).ConfigureAwait(false);
        var progress = stored[0] is { } value ? TupleKey.FromBytes(value) : new TupleKey(now, "");
        var servedUntil = progress.Get<DateTimeOffset>(0);
        var lastId = progress.Get<string>(1);
        var state = stored[1] is { } json
            ? JobRecord.Serializer.Deserialize<ScheduleState>(json)!
            : GuessState(lastId, servedUntil);

        // Another instance may have read the clock later.
        now = now > servedUntil ? now : servedUntil;
        var due = state.FindUnserved(_times, servedUntil);
        if (due <= now && !await IsUntouchedAsync(transaction, lastId, state, cancellation).ConfigureAwait(false))
        {
            lastId = $"{name}@{due.Value.UtcDateTime:s}Z";
            await queue
                .EnqueueAsync(transaction, job, new() { Id = lastId, Series = name }, cancellation)
                .ConfigureAwait(false);
            var added = await table.Jobs.GetAsync(transaction, lastId, cancellation).ConfigureAwait(false);
            state = state with { LastJobDue = added!.Due };
        }

        if (due <= now || !state.Has(_times) || stored[0] is null)
            await PutAsync(progressKey, new TupleKey(now, lastId)).ConfigureAwait(false);
        var visited = JobRecord.Serializer.Serialize(state.Visit(_times, now));
        if (!visited.SequenceEqual(stored[1]))
            await PutAsync(stateKey, visited).ConfigureAwait(false);
        return _times.NextAfter(now);

        async Task PutAsync(TupleKey key, TikvBytes content)
        {
            await table.OpenAsync(transaction, cancellation).ConfigureAwait(false);
            await transaction.PutAsync(key, content, cancellation).ConfigureAwait(false);
        }
    }

    /// <summary>Returns whether no worker has started the last job, so it stands for later occurrences.</summary>
    private async Task<bool> IsUntouchedAsync(
        ITransaction transaction,
        string id,
        ScheduleState state,
        CancellationToken cancellation
    )
    {
        var last = await queue.Store.Table.Jobs.GetAsync(transaction, id, cancellation).ConfigureAwait(false);
        if (last is not { State: JobState.Waiting or JobState.Blocked, Attempts: 0 } || last.Due != state.LastJobDue)
            return false;
        // A program that knows no series leaves its line blocked. The claim of a further job advances it.
        var first = await queue
            .Store.Keys.FindFirstAsync(transaction, JobKey.OfSeries(name), cancellation)
            .ConfigureAwait(false);
        return first?.Job.State != JobState.Blocked;
    }

    /// <summary>
    /// Returns the state of a schedule that has stored only its progress. It had this expression, unless its last job
    /// has a time that doesn't fit.
    /// </summary>
    private ScheduleState GuessState(string lastId, DateTimeOffset servedUntil)
    {
        var empty = new ScheduleState([], LastVisit: default);
        var hasChanged =
            DateTimeOffset.TryParse(lastId.Split('@')[^1], CultureInfo.InvariantCulture, out var last)
            && _times.NextAfter(last.AddSeconds(-1)) != last;
        return hasChanged ? empty : empty.Visit(_times, servedUntil);
    }

    private sealed class Loop(RecurringJob<T> recurring, ITransactionClient transactions, ILogger log) : IBackgroundLoop
    {
        private readonly TxnContext _context = ReaderHandle.Open(transactions).Context;

        /// <summary>The time of the first step. A test may advance its clock before that step runs.</summary>
        private DateTimeOffset? _testStart = ReaderHandle.Open(transactions).Context.Options.TestClock?.GetUtcNow();

        public Task RunAsync(CancellationToken stopping) =>
            BackgroundLoops.RepeatAsync(
                () => StepAsync(stopping),
                e => recurring.LogFailure(log, e),
                TimeSpan.FromSeconds(1),
                _context.Time,
                stopping
            );

        private async Task StepAsync(CancellationToken stopping)
        {
            var call = await _context.StartReadAsync("reading the clock", stopping).ConfigureAwait(false);
            var now = _testStart
                ?? _context.Options.TestClock?.GetUtcNow()
                ?? (await _context.GetClockAsync(call).ConfigureAwait(false)).Time;
            var next = await recurring.ServeAsync(transactions, now, stopping).ConfigureAwait(false);
            _testStart = null;
            var pause = _context.Options.LimitWait(Durations.Min(next - now, ScheduleState.VisitInterval));
            await Task.Delay(pause, _context.Time, stopping).ConfigureAwait(false);
        }
    }

    private void LogFailure(ILogger log, Exception error) =>
        log.StepFailed($"enqueue the recurring job {name}", queue.Name, error.Message);
}

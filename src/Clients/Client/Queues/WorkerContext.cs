using Microsoft.Extensions.Logging;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Client.Queues;

/// <summary>What the attempts of one worker share.</summary>
/// <param name="Handle">Deserializes the job, and calls the application's handler. Returns its snooze, if any.</param>
internal sealed record WorkerContext(
    ITransactionClient Transactions,
    QueueStore Store,
    TikvWorkerOptions Options,
    Func<JobAttempt, CancellationToken, Task<TimeSpan?>> Handle,
    ILogger Log
)
{
    public JobCompleter Completer { get; } = new(Transactions, Store);

    public TimeProvider Time { get; } = ReaderHandle.Open(Transactions).Context.Time;

    /// <summary>Returns what is left of a duration that began at a timestamp of <see cref="Time"/>.</summary>
    public TimeSpan RestOf(TimeSpan duration, long since) => Durations.Remaining(duration, Time.GetElapsedTime(since));

    /// <summary>Returns the event for the failure of a running job.</summary>
    public JobEvent.Fail FailureOf(JobRecord job, string error, DateTimeOffset now) =>
        job.Attempts < Options.MaxAttempts
            ? new(job.Claim, error, now + Options.DelayAfter(job.Attempts, Random.Shared.NextDouble()), IsLast: false)
            : new(job.Claim, error, now, IsLast: true);

    /// <param name="job">The job as it was while it ran.</param>
    public void LogFailure(JobRecord job, Exception failure)
    {
        if (job.Attempts < Options.MaxAttempts)
            Log.AttemptFailed(job.Id, Store.Name, job.Attempts, failure);
        else
            Log.DeadLetter(job.Id, Store.Name, job.Attempts, failure);
    }

    /// <summary>Runs a step of an attempt, and logs its failure. The lease then ends by itself.</summary>
    /// <returns>Whether the worker still had the job; null if the step has failed.</returns>
    public async Task<bool?> TryAsync(
        string step,
        Func<CancellationToken, Task<bool>> run,
        CancellationToken cancellation
    )
    {
        try
        {
            return await run(cancellation).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            if (!cancellation.IsCancellationRequested)
                Log.StepFailed(step, Store.Name, e.Message);
            return null;
        }
    }
}

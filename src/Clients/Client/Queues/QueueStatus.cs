namespace TiKvActors.Client;

/// <summary>The numbers of a queue's jobs.</summary>
/// <param name="Backlog">The jobs that are due and wait for a worker, including those whose workers have died.</param>
/// <param name="OldestDue">How long the first of those has been due; null if there is none.</param>
/// <param name="Scheduled">The jobs that are due later, including those that wait for a retry.</param>
/// <param name="Running">The jobs that workers have claimed.</param>
/// <param name="DeadLetters">The jobs that have used up their attempts.</param>
public sealed record QueueStatus(long Backlog, TimeSpan? OldestDue, long Scheduled, long Running, long DeadLetters)
{
    private static readonly TimeSpan _longestHealthyWait = TimeSpan.FromMinutes(1);

    /// <summary>How long the oldest running attempt has taken so far; null if there is none.</summary>
    public TimeSpan? OldestRunning { get; init; }

    /// <summary>The jobs that wait for the end of another one of their id, sequence or recurring job.</summary>
    public long Blocked { get; init; }

    /// <summary>True if workers start no jobs.</summary>
    public bool IsPaused { get; init; }

    /// <summary>The jobs of the <see cref="Backlog"/> whose workers have died.</summary>
    internal long Abandoned { get; init; }

    /// <summary>Returns the numbers that match the lists of jobs, in which an abandoned job is still running.</summary>
    internal QueueStatus AsListed() =>
        this with
        {
            Backlog = Backlog == Queues.QueueReader.MaxCountedJobs ? Backlog : Backlog - Abandoned,
            OldestDue = Backlog == Abandoned ? null : OldestDue,
            Running = Running + Abandoned,
        };

    /// <summary>Returns why the queue needs attention, and what to do; null if it needs none.</summary>
    internal string? FindProblem(string queue)
    {
        var problems = new List<string>();
        if (IsPaused)
            problems.Add("is paused (resume it)");
        else if (OldestDue is { } age && age > _longestHealthyWait)
            problems.Add(
                $"has a job that has been due for {(long)age.TotalMinutes} min "
                    + (Running == 0 ? "(start a worker)" : "(its workers are too few, or hang)")
            );
        if (DeadLetters > 0)
            problems.Add("has dead letters (retry or discard them)");
        return problems.Count == 0
            ? null
            : $"queue {Tables.StoredTable.Escape(queue)} {string.Join(", and ", problems)}";
    }
}

/// <summary>A job that has used up its attempts.</summary>
/// <param name="Id">
/// Names it for a rescheduling or a cancellation. It gets a suffix if a later job takes its id.
/// </param>
/// <param name="Attempts">How often it has failed.</param>
/// <param name="Error">The last failure, with its stack trace. Cut after 4,000 characters.</param>
/// <param name="Value">The job as it is stored, because its class may no longer read it.</param>
public sealed record DeadLetter(string Id, int Attempts, string Error, TikvBytes Value);

/// <summary>The states of a job that has not ended, or is a dead letter.</summary>
public enum JobState
{
    /// <summary>It starts once it is due, and a worker is free.</summary>
    Waiting = 0,

    /// <summary>A worker has claimed it.</summary>
    Running = 1,

    /// <summary>It has used up its attempts.</summary>
    Dead = 2,

    /// <summary>It waits for the end of another job of its id, sequence or recurring job.</summary>
    Blocked = 3,
}

/// <summary>A job as it is stored.</summary>
public sealed class JobInfo<T>
    where T : notnull
{
    private readonly Queues.JobRecord _job;
    private readonly Func<Queues.JobRecord, T> _read;

    internal JobInfo(Queues.JobRecord job, Func<Queues.JobRecord, T> read)
    {
        _job = job;
        _read = read;
    }

    /// <summary>Names it for a rescheduling or a cancellation.</summary>
    public string Id => _job.Id;

    /// <summary>What it is doing.</summary>
    public JobState State => _job.State;

    /// <summary>When it may start; for a dead letter, when it has failed.</summary>
    public DateTimeOffset Due => State == JobState.Running ? _job.Due : _job.Time;

    /// <summary>How often it has started.</summary>
    public int Attempts => _job.Attempts;

    /// <summary>Its last failure; null if none.</summary>
    public string? Error => _job.Error;

    /// <inheritdoc cref="JobOptions.Sequence"/>
    public string? Sequence => _job.Sequence;

    /// <summary>The job with the same id that starts after this one has ended; null if none.</summary>
    public JobInfo<T>? Next => _job.Next is { } next ? new(next with { State = JobState.Blocked }, _read) : null;

    /// <summary>Reads the object that was enqueued.</summary>
    /// <exception cref="InvalidDataException">The class cannot read it.</exception>
    public T GetValue() => _read(_job);
}

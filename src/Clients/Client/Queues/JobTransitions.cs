namespace TiKvActors.Client.Queues;

/// <summary>What can happen to the record of an id.</summary>
internal closed record JobEvent
{
    public sealed record Enqueue(JobRecord Job) : JobEvent;

    /// <param name="Order">The place of the successor that a running job gets, in its sequence.</param>
    public sealed record Reschedule(DateTimeOffset Due, ulong Order) : JobEvent;

    /// <summary>Reschedules a dead letter. It has no effect on a job that has taken the letter's id.</summary>
    public sealed record Retry(DateTimeOffset Due) : JobEvent;

    /// <summary>Deletes both jobs of the id.</summary>
    public sealed record Cancel : JobEvent;

    /// <summary>Deletes only that job of the id which has a state.</summary>
    public sealed record Discard(JobState State) : JobEvent;

    public sealed record Start(ulong Claim, DateTimeOffset LeaseEnd) : JobEvent;

    /// <summary>Another job is ahead of it in a line.</summary>
    public sealed record Block : JobEvent;

    /// <summary>It may start from a time on, or from its due time if that is later.</summary>
    public sealed record Admit(DateTimeOffset From) : JobEvent;

    /// <summary>The events of an attempt. They have no effect once the job has another claim.</summary>
    public closed record Claimed(ulong Claim) : JobEvent;

    public sealed record Complete(ulong Claim) : Claimed(Claim);

    /// <summary>A snooze or a shutdown. The attempt doesn't count.</summary>
    public sealed record HandBack(ulong Claim, DateTimeOffset Due) : Claimed(Claim);

    /// <param name="Time">When it is retried; for the last attempt, now.</param>
    public sealed record Fail(ulong Claim, string Error, DateTimeOffset Time, bool IsLast) : Claimed(Claim);
}

/// <param name="Job">The new record of the id; null to delete it.</param>
/// <param name="SetAside">A dead letter that has given up the id; null if none.</param>
internal sealed record JobChange(JobRecord? Job, JobRecord? SetAside = null);

/// <summary>The states of a job. See docs/internals/queues.md.</summary>
internal static class JobTransitions
{
    private const int MaxErrorLength = 4000;

    /// <param name="job">Null if the id is free.</param>
    /// <returns>Null if the event has no effect.</returns>
    public static JobChange? Apply(JobRecord? job, JobEvent happening) =>
        (job, happening) switch
        {
            (null, JobEvent.Enqueue added) => new(added.Job with { Replaces = false }),
            (null, _) => null,
            (_, JobEvent.Enqueue added) => Enqueue(job, added.Job),
            (_, JobEvent.Reschedule later) => new(Reschedule(job, later)),
            ({ State: JobState.Dead }, JobEvent.Retry retry) => new(Restart(job, retry.Due)),
            (_, JobEvent.Cancel) => new(Job: null),
            (_, JobEvent.Discard discard) when discard.State == job.State => new(NextOf(job)),
            ({ Next: not null }, JobEvent.Discard(JobState.Blocked)) => new(job with { Next = null }),
            ({ State: JobState.Waiting }, JobEvent.Start start) => new(
                job with
                {
                    State = JobState.Running,
                    Attempts = job.Attempts + 1,
                    Claim = start.Claim,
                    HeldUntil = start.LeaseEnd,
                    Order = 0,
                }
            ),
            ({ State: JobState.Waiting }, JobEvent.Block) => new(Enter(job, JobState.Blocked, job.Due)),
            ({ State: JobState.Waiting or JobState.Blocked }, JobEvent.Admit admit) => new(
                job with
                {
                    State = JobState.Waiting,
                    HeldUntil = admit.From > job.Due ? admit.From : null,
                }
            ),
            ({ State: JobState.Running }, JobEvent.Claimed own) when own.Claim == job.Claim => End(job, own),
            _ => null,
        };

    /// <summary>Returns a job that does the work of a running or completed one again.</summary>
    public static JobRecord Repeat(JobRecord job, JobEvent.Reschedule later) =>
        Restart(job, later.Due) with
        {
            IdempotencyKey = $"{job.Id}@{job.Claim}",
            Order = job.Sequence is null ? 0 : later.Order,
            Next = null,
            Replaces = true,
        };

    private static JobChange? Enqueue(JobRecord job, JobRecord added) =>
        job.State switch
        {
            JobState.Dead => new(added with { Replaces = false }, SetAside(job)),
            JobState.Running when job.Next is null || added.Replaces => new(job with { Next = added }),
            _ when added.Replaces => new(added with { Replaces = false }),
            _ => null,
        };

    private static JobRecord Reschedule(JobRecord job, JobEvent.Reschedule later) =>
        job switch
        {
            { State: JobState.Running, Next: { } next } => job with { Next = next with { Due = later.Due } },
            { State: JobState.Running } => job with { Next = Repeat(job, later) },
            _ => Restart(job, later.Due),
        };

    private static JobChange End(JobRecord job, JobEvent.Claimed happening)
    {
        var next = NextOf(job);
        if (happening is JobEvent.Fail { Error: var error })
            job = job with { Error = error[..Math.Min(error.Length, MaxErrorLength)] };
        return happening switch
        {
            JobEvent.Fail { IsLast: true } last when next is null => new(Bury(job, last.Time)),
            JobEvent.Fail { IsLast: true } last => new(next, SetAside(Bury(job, last.Time))),
            JobEvent.Fail retry when job.Next is not { Replaces: true } => new(
                Enter(job, JobState.Waiting, retry.Time)
            ),
            JobEvent.HandBack back when job.Next is not { Replaces: true } => new(
                Enter(job, JobState.Waiting, back.Due) with
                {
                    Attempts = job.Attempts - 1,
                }
            ),
            _ => new(next),
        };
    }

    private static JobRecord? NextOf(JobRecord job) => job.Next is null ? null : job.Next with { Replaces = false };

    /// <summary>The claims of a sequence have its order, so dead letters keep that when they are retried.</summary>
    private static JobRecord Bury(JobRecord job, DateTimeOffset now) =>
        Enter(job, JobState.Dead, now) with
        {
            Order = job.Sequence is null ? 0 : job.Claim,
        };

    private static JobRecord SetAside(JobRecord dead) =>
        dead with
        {
            Id = $"{dead.Id}@{dead.IdempotencyKey}",
            IdempotencyKey = dead.IdempotencyKey ?? dead.Id,
            Origin = dead.Id,
            Next = null,
        };

    private static JobRecord Restart(JobRecord job, DateTimeOffset due) =>
        Enter(job, job.State == JobState.Blocked ? JobState.Blocked : JobState.Waiting, due) with
        {
            Attempts = 0,
            Error = null,
        };

    private static JobRecord Enter(JobRecord job, JobState state, DateTimeOffset due) =>
        job with
        {
            State = state,
            Due = due,
            Claim = 0,
            HeldUntil = null,
        };
}

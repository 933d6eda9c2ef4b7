namespace TiKvActors.Client;

/// <summary>The options of one job. By default it is due at once, and has a new id.</summary>
public sealed record JobOptions
{
    /// <summary>
    /// Names the job, so that it can be replaced, rescheduled or cancelled. An id has at most one job running, and one
    /// that starts after that has ended. Up to 512 characters.
    /// </summary>
    public string? Id { get; init; }

    /// <summary>
    /// True to replace the job with this <see cref="Id"/> that is waiting. A running one finishes its attempt, but is
    /// not retried.
    /// </summary>
    public bool Replace { get; init; }

    /// <summary>
    /// Jobs with the same sequence run one at a time, each after those that were committed before it was enqueued. Up
    /// to 512 characters. Null: none.
    /// </summary>
    public string? Sequence { get; init; }

    /// <summary>
    /// The shortest time from the start of an attempt of this job to that of its sequence's next one.
    /// </summary>
    public TimeSpan Interval { get; init; }

    /// <summary>How long after the call the job is due, by the cluster's clock.</summary>
    public TimeSpan? Delay { get; init; }

    /// <summary>When the job is due, by the cluster's clock. It excludes <see cref="Delay"/>.</summary>
    public DateTimeOffset? At { get; init; }

    /// <inheritdoc cref="Queues.JobRecord.Series"/>
    internal string? Series { get; init; }
}

namespace TiKvActors.Benchmarks.Postgres;

/// <summary>A job of about 200 bytes.</summary>
internal sealed record Mail(string To, string Text)
{
    public static Mail Sample { get; } = new("ada@example.org", new string('x', 170));
}

/// <summary>A database's queue. The work of its jobs takes no time.</summary>
internal interface IJobs
{
    /// <summary>Enqueues a job in a transaction of its own.</summary>
    Task EnqueueAsync(CancellationToken cancellation);

    /// <summary>Returns when a worker has claimed and completed one more job.</summary>
    Task CompleteAsync(CancellationToken cancellation);
}

namespace TiKvActors.Client;

/// <summary>The options of a queue's worker. Give all its instances the same ones. Not thread-safe.</summary>
public sealed record TikvWorkerOptions
{
    private static readonly TimeSpan _maxBackoff = TimeSpan.FromHours(1);

    /// <summary>How many handlers this process runs at once. The default is four for each core.</summary>
    public int Concurrency { get; set; } = 4 * Environment.ProcessorCount;

    /// <summary>The number of failures after which a job becomes a dead letter.</summary>
    public int MaxAttempts { get; set; } = 10;

    /// <summary>
    /// The longest wait after a job's first failure, up to a day. It doubles with each further one, until it reaches an
    /// hour. The actual wait is between half of that and all of it.
    /// </summary>
    public TimeSpan RetryDelay { get; set; } = TimeSpan.FromSeconds(10);

    /// <summary>
    /// How long a job stays claimed after its worker has died. From a second to a day. It doesn't limit how long a job
    /// may take.
    /// </summary>
    public TimeSpan LeaseDuration { get; set; } = TimeSpan.FromSeconds(30);

    /// <summary>How long an attempt may take, up to 30 days. Then its token is cancelled, and it has failed.</summary>
    public TimeSpan Timeout { get; set; } = TimeSpan.FromHours(1);

    /// <summary>
    /// How long handlers may go on after a shutdown has begun, before their tokens are cancelled. Keep it five seconds
    /// below the host's own timeout, which is 30 s by default. Up to a day.
    /// </summary>
    public TimeSpan ShutdownGrace { get; set; } = TimeSpan.FromSeconds(10);

    internal TimeSpan RenewalInterval => LeaseDuration / 3;

    /// <param name="random">
    /// From 0 to 1. It separates a job that kills its process from those that have died with it.
    /// </param>
    internal TimeSpan DelayAfter(int failures, double random)
    {
        var longest = Math.Max(RetryDelay.TotalSeconds, _maxBackoff.TotalSeconds);
        var seconds = Math.Min(Math.ScaleB(RetryDelay.TotalSeconds, failures - 1), longest);
        return TimeSpan.FromSeconds(seconds * (1 + random) / 2);
    }

    /// <exception cref="ArgumentOutOfRangeException">An option is out of its range.</exception>
    internal void Validate()
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(Concurrency, 1);
        ArgumentOutOfRangeException.ThrowIfLessThan(MaxAttempts, 1);
        ArgumentOutOfRangeException.ThrowIfLessThan(RetryDelay, TimeSpan.Zero);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(RetryDelay, TimeSpan.FromDays(1));
        ArgumentOutOfRangeException.ThrowIfLessThan(LeaseDuration, TimeSpan.FromSeconds(1));
        ArgumentOutOfRangeException.ThrowIfGreaterThan(LeaseDuration, TimeSpan.FromDays(1));
        ArgumentOutOfRangeException.ThrowIfLessThanOrEqual(Timeout, TimeSpan.Zero);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(Timeout, TimeSpan.FromDays(30));
        ArgumentOutOfRangeException.ThrowIfLessThan(ShutdownGrace, TimeSpan.Zero);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(ShutdownGrace, TimeSpan.FromDays(1));
    }
}

namespace TiKvActors.Regions.Health;

/// <summary>What a node measures about itself once in each <see cref="HealthConfig.SampleInterval"/>.</summary>
internal readonly record struct HealthSample
{
    public DiskDelays Writes { get; init; }

    public DiskDelays Reads { get; init; }

    public bool IsDiskFull { get; init; }

    /// <summary>How long messages wait for the store's actor.</summary>
    public TimeSpan QueueDelay { get; init; }

    /// <summary>Whether the process gets so much CPU time that its own load explains its waits.</summary>
    public bool IsBusy { get; init; }
}

/// <param name="Probe">How long the last probe took, or the current one so far, whichever is longer.</param>
/// <param name="Stall">The age of the engines' oldest operation in progress.</param>
internal readonly record struct DiskDelays(TimeSpan Probe, TimeSpan Stall);

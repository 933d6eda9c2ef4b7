namespace TiKvActors.Stress.Check;

/// <summary>
/// The resources in use at one moment: by the process of the spared store, and on the disks of all stores together.
/// </summary>
/// <param name="MemoryBytes">Resident memory.</param>
internal sealed record ResourceSample(TimeSpan At, long MemoryBytes, int Descriptors, int Threads, long DiskBytes);

/// <summary>Decides whether the use of resources levels off. Pure.</summary>
/// <param name="duration">The time that the samples cover.</param>
internal sealed class ResourceTrend(IReadOnlyList<ResourceSample> samples, TimeSpan duration)
{
    /// <summary>
    /// The highest allowed ratio of the last third's mean to the middle third's. The first third is for warming up.
    /// </summary>
    private const double AllowedGrowth = 1.1;

    /// <summary>GC runs every ten minutes, and needs a few runs to reach its steady state.</summary>
    private static readonly TimeSpan _shortestDuration = TimeSpan.FromMinutes(54);

    public static IReadOnlyList<(string Name, Func<ResourceSample, double> ValueOf)> Resources { get; } =
    [
        ("memory MiB", sample => sample.MemoryBytes / (double)(1 << 20)),
        ("descriptors", sample => sample.Descriptors),
        ("threads", sample => sample.Threads),
        ("disks MiB", sample => sample.DiskBytes / (double)(1 << 20)),
    ];

    public bool IsLongEnough => duration >= _shortestDuration;

    /// <summary>The names of the resources whose use still grows. Empty if the time is too short to tell.</summary>
    public IReadOnlyList<string> Growing =>
        IsLongEnough && Periods(3) is [_, var middle, var last]
            ?
            [
                .. Resources
                    .Where(r => last.Average(r.ValueOf) > middle.Average(r.ValueOf) * AllowedGrowth)
                    .Select(r => r.Name),
            ]
            : [];

    /// <summary>
    /// Returns the samples in periods of equal length, each with the time of its end. Empty periods are left out.
    /// </summary>
    public List<IGrouping<TimeSpan, ResourceSample>> Periods(int count) =>
        [.. samples.GroupBy(sample => duration / count * (1 + (int)(sample.At / duration * count)))];
}

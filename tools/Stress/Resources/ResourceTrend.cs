namespace TiKvActors.Stress.Resources;

/// <summary>The resources in use at one moment of a run.</summary>
internal sealed record ResourceSample(TimeSpan At, OrderedDictionary<Resource, double> Values);

/// <summary>Decides whether the use of resources levels off. Pure.</summary>
/// <param name="duration">The time that the samples cover.</param>
internal sealed class ResourceTrend(IReadOnlyList<ResourceSample> samples, TimeSpan duration)
{
    /// <summary>GC runs every ten minutes, and needs a few runs to reach its steady state.</summary>
    private static readonly TimeSpan _shortestDuration = TimeSpan.FromMinutes(54);

    public IReadOnlyList<Resource> Resources { get; } = samples is [var first, ..] ? [.. first.Values.Keys] : [];

    public bool IsLongEnough => duration >= _shortestDuration;

    /// <summary>
    /// The names of the resources whose use still grows. Empty if the time is too short to tell. The first third of the
    /// time is for warming up.
    /// </summary>
    public IReadOnlyList<string> Growing
    {
        get
        {
            if (!IsLongEnough || Periods(3) is not [_, var middle, var last])
                return [];
            return [.. Resources.Where(r => Mean(last, r) > Mean(middle, r) * r.AllowedGrowth).Select(r => r.Name)];
        }
    }

    public static double Mean(IEnumerable<ResourceSample> period, Resource resource) =>
        period.Average(sample => sample.Values[resource]);

    /// <summary>
    /// Returns the samples in periods of equal length, each with the time of its end. Empty periods are omitted.
    /// </summary>
    public List<IGrouping<TimeSpan, ResourceSample>> Periods(int count) =>
        [.. samples.GroupBy(sample => duration / count * (1 + (int)(sample.At / duration * count)))];
}

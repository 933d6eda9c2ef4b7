namespace TiKvActors.Stress.Check;

/// <param name="Began">In nanoseconds, as in the history.</param>
internal readonly record struct ServiceGap(long Began, long Ended)
{
    public TimeSpan Length => TimeSpan.FromTicks((Ended - Began) / TimeSpan.NanosecondsPerTick);
}

/// <summary>Finds the times in which no client was served, from the times at which calls succeeded. Pure.</summary>
internal static class ServiceGaps
{
    /// <returns>
    /// The <paramref name="count"/> longest times without a success between the two ends, the longest first.
    /// </returns>
    public static IReadOnlyList<ServiceGap> Longest(IEnumerable<long> successes, long began, long ended, int count)
    {
        var gaps = new List<ServiceGap>();
        var before = began;
        foreach (var at in successes.Where(s => s > began && s < ended).Append(ended).Order())
        {
            gaps.Add(new ServiceGap(before, at));
            before = at;
        }

        return [.. gaps.OrderByDescending(g => g.Ended - g.Began).Take(count)];
    }

    /// <returns>
    /// For each moment, the time until the next success. <paramref name="ended"/> counts as a success.
    /// </returns>
    public static IReadOnlyList<ServiceGap> After(
        IEnumerable<long> moments,
        IReadOnlyCollection<long> successes,
        long ended
    )
    {
        var sorted = successes.Append(ended).Order().ToArray();
        return [.. moments.Where(m => m < ended).Select(m => new ServiceGap(m, sorted.First(s => s > m)))];
    }
}

namespace TiKvActors.Benchmarks.Comparison;

/// <summary>What one cluster did in one turn.</summary>
/// <param name="Cpu">The CPU time of the three servers for one operation.</param>
internal sealed record Turn(double PerSecond, TimeSpan P99, TimeSpan Cpu);

/// <summary>The turns of one work.</summary>
internal sealed record Row(Work Work, IReadOnlyList<(Turn Ours, Turn Other)> Rounds)
{
    /// <summary>The median of each figure.</summary>
    public Turn Ours => Medians([.. Rounds.Select(r => r.Ours)]);

    /// <inheritdoc cref="Ours"/>
    public Turn Other => Medians([.. Rounds.Select(r => r.Other)]);

    /// <summary>
    /// The ratio of the throughputs in each round. Neighbouring turns see the machine at about the same speed.
    /// </summary>
    public IEnumerable<double> Ratios => Rounds.Select(r => r.Ours.PerSecond / r.Other.PerSecond);

    public double Ratio => Median(Ratios);

    private static Turn Medians(Turn[] turns) =>
        new(Median(turns.Select(t => t.PerSecond)), Median(turns.Select(t => t.P99)), Median(turns.Select(t => t.Cpu)));

    private static T Median<T>(IEnumerable<T> values)
    {
        var sorted = values.Order().ToList();
        return sorted[(sorted.Count - 1) / 2];
    }
}

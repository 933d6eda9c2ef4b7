namespace TiKvActors.Benchmarks.Comparison;

/// <summary>The turns of one work.</summary>
internal sealed record Row(Work Work, IReadOnlyList<(Turn Ours, Turn Other)> Rounds)
{
    /// <summary>The median of each figure.</summary>
    public Turn Ours => Turn.MedianOf([.. Rounds.Select(r => r.Ours)]);

    /// <inheritdoc cref="Ours"/>
    public Turn Other => Turn.MedianOf([.. Rounds.Select(r => r.Other)]);

    /// <summary>
    /// The ratio of the throughputs in each round. Neighbouring turns see the machine at about the same speed.
    /// </summary>
    public IEnumerable<double> Ratios => Rounds.Select(r => r.Ours.PerSecond / r.Other.PerSecond);

    public double Ratio => Median.Of(Ratios);
}

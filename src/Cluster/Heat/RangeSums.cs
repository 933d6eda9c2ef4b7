namespace TiKvActors.Cluster.Heat;

/// <summary>
/// The total of the ranges of a <see cref="KeyBoundaries"/> from one index up to, but not including, another.
/// </summary>
internal readonly record struct RangeTotal(int From, int To, double Value);

/// <summary>
/// Sums values whose ranges overlap, because they come from several stores or times, or from before and after a split.
/// A value that covers several ranges is divided evenly among them.
/// </summary>
internal sealed class RangeSums(int count)
{
    /// <summary>How much the sum of each range differs from that of the range before it.</summary>
    private readonly double[] _steps = new double[count + 1];

    /// <summary>
    /// The same for the number of values that cover a range. Without it, rounding would leave traces in empty ranges.
    /// </summary>
    private readonly int[] _coverSteps = new int[count + 1];

    /// <param name="weight">The factor by which the values are multiplied.</param>
    public void Add(IEnumerable<RangeTotal> values, double weight)
    {
        foreach (var (from, to, value) in values)
        {
            var share = value * weight / (to - from);
            _steps[from] += share;
            _steps[to] -= share;
            _coverSteps[from]++;
            _coverSteps[to]--;
        }
    }

    /// <summary>Writes the sum of each range, and starts over.</summary>
    public double[] TakeInto(double[] sums)
    {
        var sum = 0.0;
        var covers = 0;
        for (var i = 0; i < count; i++)
        {
            covers += _coverSteps[i];
            sums[i] = sum = covers == 0 ? 0 : Math.Max(0, sum + _steps[i]);
        }

        Array.Clear(_steps);
        Array.Clear(_coverSteps);
        return sums;
    }
}

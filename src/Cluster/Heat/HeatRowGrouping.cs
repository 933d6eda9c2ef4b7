namespace TiKvActors.Cluster.Heat;

/// <summary>
/// Groups many ranges into few rows. A hot range gets its own row. The other rows have about equal numbers of ranges,
/// so that their totals can be compared.
/// </summary>
internal static class HeatRowGrouping
{
    /// <summary>A range is compared with this many ranges on each side.</summary>
    private const int Neighbours = 16;

    /// <summary>A range is hot if it has this many times the average of its neighbours, or of a whole row.</summary>
    private const double HotFactor = 4;

    /// <returns>The index of the first range of each row, in ascending order.</returns>
    public static List<int> Choose(double[] values, int maxRows)
    {
        if (values.Length <= maxRows)
            return [.. Enumerable.Range(0, values.Length)];
        var starts = new SortedSet<int> { 0 };
        foreach (var hot in FindHot(values, maxRows).OrderByDescending(i => values[i]))
        {
            if (starts.Count + 2 > maxRows * 2 / 3)
                break;
            starts.Add(hot);
            if (hot + 1 < values.Length)
                starts.Add(hot + 1);
        }

        var evenRows = maxRows - starts.Count + 1;
        for (var row = 1L; row < evenRows; row++)
            starts.Add((int)(row * values.Length / evenRows));
        return [.. starts];
    }

    private static IEnumerable<int> FindHot(double[] values, int rows)
    {
        var before = new double[values.Length + 1];
        for (var i = 0; i < values.Length; i++)
            before[i + 1] = before[i] + values[i];
        for (var i = 0; i < values.Length; i++)
        {
            var from = Math.Max(0, i - Neighbours);
            var to = Math.Min(values.Length, i + Neighbours + 1);
            var ofNeighbours = (before[to] - before[from] - values[i]) / (to - from - 1);
            if (values[i] > 0 && values[i] >= HotFactor * Math.Min(ofNeighbours, before[^1] / rows))
                yield return i;
        }
    }
}

namespace TiKvActors.Benchmarks.Comparison;

internal static class Median
{
    /// <summary>Returns the middle value, or the lower of the two middle values.</summary>
    public static T Of<T>(IEnumerable<T> values)
    {
        var sorted = values.Order().ToList();
        return sorted[(sorted.Count - 1) / 2];
    }
}

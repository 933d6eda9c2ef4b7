namespace TiKvActors.Persistence.Rows;

internal static class EventBatching
{
    private const int MaxItems = 1024;
    private const int MaxBytes = 2 << 20;

    /// <summary>
    /// Splits items into runs that suit one call of the cluster. An item above the limit is its own run.
    /// </summary>
    public static IEnumerable<T[]> Of<T>(IEnumerable<T> items, Func<T, long> bytesOf)
    {
        var run = new List<T>();
        var bytes = 0L;
        foreach (var item in items)
        {
            var size = bytesOf(item);
            if (run.Count > 0 && (run.Count == MaxItems || bytes + size > MaxBytes))
            {
                yield return [.. run];
                run = [];
                bytes = 0;
            }

            run.Add(item);
            bytes += size;
        }

        if (run.Count > 0)
            yield return [.. run];
    }
}

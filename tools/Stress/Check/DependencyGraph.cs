namespace TiKvActors.Stress.Check;

internal enum DependencyKind
{
    /// <summary>A transaction replaced a version that the other one wrote.</summary>
    WriteWrite,

    /// <summary>A transaction read a version that the other one wrote.</summary>
    WriteRead,

    /// <summary>
    /// A transaction replaced a version that the other one read: an anti-dependency. The reader comes first, but may
    /// have ended later.
    /// </summary>
    ReadWrite,

    /// <summary>The same for a key that the reader had locked: then the reader also ended first.</summary>
    LockedReadWrite,
}

internal readonly record struct Dependency(int From, int To, DependencyKind Kind, string Key)
{
    public bool IsAnti => Kind is DependencyKind.ReadWrite or DependencyKind.LockedReadWrite;
}

/// <summary>
/// A graph of which transaction must come before which. Without a cycle, the transactions could have run sequentially.
/// Snapshot isolation allows only cycles with two anti-dependencies in a row, which are write skew (Cerone, Gotsman:
/// Analysing Snapshot Isolation, 2016).
/// </summary>
internal sealed class DependencyGraph(int transactions)
{
    private readonly List<Dependency>[] _after =
    [
        .. Enumerable.Range(0, transactions).Select(_ => new List<Dependency>()),
    ];

    public void Add(int from, int to, DependencyKind kind, string key)
    {
        if (from != to)
            _after[from].Add(new Dependency(from, to, kind, key));
    }

    /// <param name="withWriteSkew">Whether to search also for cycles that snapshot isolation allows.</param>
    /// <returns>A shortest cycle; null if none.</returns>
    public IReadOnlyList<Dependency>? FindCycle(bool withWriteSkew)
    {
        var places = new Places(_after, withWriteSkew);
        var suspects = places.WithoutOrder();
        for (var length = 2; suspects.Count > 0; length++)
        {
            foreach (var place in suspects)
            {
                if (places.FindWayBack(place, length) is { } cycle)
                    return cycle;
            }
        }

        return null;
    }

    /// <summary>
    /// The nodes of the search: two places for each transaction. An anti-dependency leads to a transaction's second
    /// place, which can be left only by other dependencies. So no path has two anti-dependencies in a row. If such
    /// cycles are searched too, all dependencies lead to the first place.
    /// </summary>
    private sealed class Places(List<Dependency>[] after, bool withWriteSkew)
    {
        private IEnumerable<(int Place, Dependency By)> After(int place)
        {
            foreach (var dependency in after[place / 2])
            {
                var isRestricted = !withWriteSkew && dependency.Kind == DependencyKind.ReadWrite;
                if (!isRestricted || place % 2 == 0)
                    yield return (dependency.To * 2 + (isRestricted ? 1 : 0), dependency);
            }
        }

        /// <returns>The places on cycles, and those that can be reached from them.</returns>
        public List<int> WithoutOrder()
        {
            var before = new int[after.Length * 2];
            foreach (var (next, _) in Enumerable.Range(0, before.Length).SelectMany(After))
                before[next]++;
            var free = new Queue<int>(Enumerable.Range(0, before.Length).Where(p => before[p] == 0));
            while (free.TryDequeue(out var place))
            {
                foreach (var (next, _) in After(place))
                {
                    before[next]--;
                    if (before[next] == 0)
                        free.Enqueue(next);
                }
            }

            return [.. Enumerable.Range(0, before.Length).Where(p => before[p] > 0)];
        }

        public List<Dependency>? FindWayBack(int start, int maxLength)
        {
            var ways = new Dictionary<int, (int Before, Dependency By)>();
            List<int> reached = [start];
            for (var length = 1; length <= maxLength; length++)
            {
                var further = new List<int>();
                foreach (var place in reached)
                {
                    foreach (var (next, by) in After(place))
                    {
                        if (ways.TryAdd(next, (place, by)))
                            further.Add(next);
                    }
                }

                if (ways.ContainsKey(start))
                    return Trace(ways, start);
                reached = further;
            }

            return null;
        }

        private static List<Dependency> Trace(Dictionary<int, (int Before, Dependency By)> ways, int start)
        {
            var cycle = new List<Dependency>();
            var place = start;
            do
            {
                var (before, by) = ways[place];
                cycle.Insert(0, by);
                place = before;
            } while (place != start);
            return cycle;
        }
    }
}

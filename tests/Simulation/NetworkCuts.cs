namespace TiKvActors.Simulation;

/// <summary>Chooses the links of a network that fail together. The members are peers or stores.</summary>
internal static class NetworkCuts
{
    /// <summary>Splits the members at random into two sides, and cuts all links between them.</summary>
    public static void Partition(this World world, IReadOnlyList<ulong> members, Action<ulong, ulong> cut)
    {
        var left = members.Where(_ => world.Chance(0.5)).ToHashSet();
        foreach (var from in members)
        {
            foreach (var to in members)
            {
                if (left.Contains(from) != left.Contains(to))
                    cut(from, to);
            }
        }
    }

    /// <summary>Cuts links at random, each direction on its own with a probability of 25%.</summary>
    public static void CutOneWay(this World world, IReadOnlyList<ulong> members, Action<ulong, ulong> cut)
    {
        foreach (var from in members)
        {
            foreach (var to in members)
            {
                if (world.Chance(0.25))
                    cut(from, to);
            }
        }
    }
}

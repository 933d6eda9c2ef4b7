namespace TiKvActors.Protocol;

/// <summary>How many members the meta group should have.</summary>
internal static class MetaMemberCounts
{
    /// <summary>The maximum number of nodes that become members without an administrator's request.</summary>
    public const int Max = 7;

    /// <summary>
    /// Returns the fewest members that survive as many failures as this many replicas, up to the maximum.
    /// </summary>
    public static int NeededFor(uint replicas) => (int)Math.Clamp(replicas % 2 == 0 ? replicas - 1L : replicas, 1, Max);
}

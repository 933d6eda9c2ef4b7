using TiKvActors.Regions;

namespace TiKvActors.Simulation.Stores;

/// <summary>
/// Puts two stores into each site. The first two sites are near each other, and any further site is far away.
/// </summary>
internal static class SimSites
{
    /// <summary>Returns zero in a run without sites.</summary>
    public static TimeSpan RoundTrip(StoreCluster cluster, ulong from, ulong to) =>
        !cluster.Profile.HasSites || SiteOf(from) == SiteOf(to)
            ? TimeSpan.Zero
            : cluster.Timeout * (Math.Max(SiteOf(from), SiteOf(to)) == 1 ? 0.05 : 0.15);

    public static StoreTopology TopologyOf(StoreCluster cluster, ulong storeId, int stores)
    {
        var topology = new StoreTopology(storeId, cluster.Timeout / cluster.Raft.ElectionTimeoutTicks);
        var ids = Enumerable.Range(1, stores).Select(id => (ulong)id).ToList();
        topology.SetSites(ids.ToDictionary(id => id, id => $"{SiteOf(id)}"));
        foreach (var other in ids)
            topology.NoteRoundTrip(other, RoundTrip(cluster, storeId, other));
        return topology;
    }

    /// <summary>Cuts every link between the store's site and the other sites.</summary>
    public static void CutOff(StoreCluster cluster, ulong storeId)
    {
        var isInside = cluster.Stores.Select(s => s.Id).ToLookup(id => SiteOf(id) == SiteOf(storeId));
        foreach (var inside in isInside[true])
        foreach (var outside in isInside[false])
            cluster.Network.CutBoth(inside, outside);
    }

    private static ulong SiteOf(ulong storeId) => (storeId - 1) / 2;
}

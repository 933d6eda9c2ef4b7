using TiKvActors.Placement.Identity;
using TiKvActors.Placement.Settings;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Placement.Recovery;

/// <summary>
/// Lets PD continue after the majority of its members was lost permanently. What is left of its state may be old, or
/// nothing at all. So PD adds what the surviving node knows of the cluster, and skips all ids and timestamps that the
/// lost members may have issued. Regions come back with their leaders' heartbeats.
/// </summary>
internal sealed class PdStateRecovery(
    ClusterInfo cluster,
    PdIncarnations incarnations,
    IdAllocator ids,
    StoreTable stores,
    MaxReplicasSetting replicas
)
{
    /// <summary>Far more ids than the lost members can have issued without the survivor.</summary>
    public const ulong SkippedIds = 100_000_000;

    /// <summary>Returns whether PD has ever been reset. The skipped ids are the only lasting trace of that.</summary>
    public static bool WasReset(IdAllocator ids) => ids.WindowEnd >= SkippedIds;

    public void Apply(PdStateReset reset)
    {
        cluster.Identity ??= reset.Identity;
        if (cluster.KeyKind == KeyKind.Unknown)
            cluster.KeyKind = reset.KeyKind;
        if (!cluster.IsBootstrapped && reset.Replicas > 0)
        {
            // The real first region is unknown. One without peers keeps PD from creating another, and makes no store
            // create a replica.
            cluster.FirstRegion = new Region();
            replicas.Explicit = reset.Replicas;
            replicas.IsAutomatic = true;
        }

        foreach (var store in reset.Stores.Where(s => stores.Find(s.Id) is null))
            stores.Put(store);
        ids.WindowEnd = Math.Max(ids.WindowEnd, reset.HighestId) + SkippedIds;
        incarnations.TimestampWindow = new TimestampWindowExtended
        {
            End = Math.Max(incarnations.TimestampWindowEnd, reset.TimeMillis) + reset.SkippedMillis,
        };
    }
}

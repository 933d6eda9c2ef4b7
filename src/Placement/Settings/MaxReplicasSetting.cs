using Google.Protobuf;
using TiKvActors.Placement.Identity;
using TiKvActors.Placement.Requests;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Settings;

/// <summary>
/// The setting max-replicas: the number of voters of a region, unless a placement rule has another. A cluster begins
/// with the number of its first region, and grows to the configured one as stores arrive. A number that an
/// administrator sets replaces both.
/// </summary>
/// <param name="configured">The target replica count; 0 if the cluster doesn't grow.</param>
internal sealed class MaxReplicasSetting(ClusterInfo cluster, StoreTable stores, uint configured = 0)
{
    /// <summary>
    /// The smallest number of replicas with which the loss of one store neither loses data nor stops a region.
    /// </summary>
    public const int Safe = 3;

    /// <summary>The persisted replica count; 0 if none was set.</summary>
    public uint Explicit { get; set; }

    /// <summary>Whether PD has set <see cref="Explicit"/> on its own.</summary>
    public bool IsAutomatic { get; set; }

    /// <summary>The replica count that applies unless an administrator sets another.</summary>
    public uint Initial => Math.Max((uint)cluster.InitialStores, configured);

    /// <summary>The replica count once there are enough stores.</summary>
    public uint Wanted =>
        Explicit == 0 || IsAutomatic ? Math.Max(Current, IsAutomatic ? Initial : configured) : Current;

    /// <summary>Whether regions wait for the stores on which they can be replicated safely.</summary>
    public bool AwaitsStores => Current < Math.Min(Wanted, Safe);

    public uint Current => Explicit != 0 ? Explicit : (uint)(cluster.FirstRegion?.Peers.Count ?? cluster.InitialStores);

    /// <summary>
    /// The number of voters that PD gives each region; 0 if regions keep theirs. PD never reduces a region to an unsafe
    /// number that no administrator has set.
    /// </summary>
    public uint Enforced => Explicit != 0 || Current >= Safe ? Current : 0;

    public static string Describe(uint replicas) => Plurals.Count(replicas, "replica");

    /// <summary>
    /// Adds the event that sets the current replica count, unless one is set already. PD enforces it from then on.
    /// </summary>
    public void MakeExplicit(List<IMessage> events)
    {
        if (Explicit == 0)
            events.Add(new ReplicasChanged { Replicas = Current, IsAutomatic = true });
    }

    /// <summary>
    /// Adds the event that raises the replica count if there are enough stores. It skips even numbers, which depend on
    /// one more store and survive no more losses. It never lowers the number: stores may be missing by accident.
    /// </summary>
    public void Grow(List<IMessage> events, TimeSpan now)
    {
        if (Current == Wanted)
            return;
        var reachable = ReachableAt(now);
        if (reachable > Current)
            events.Add(new ReplicasChanged { Replicas = (uint)reachable, IsAutomatic = true });
    }

    /// <summary>Returns the replica count that the live stores allow.</summary>
    internal int ReachableAt(TimeSpan now) => Reachable(Wanted, now);

    private int Reachable(uint wanted, TimeSpan now)
    {
        var up = stores.All.Count(s => stores.IsUp(s.Id, now));
        return up >= wanted ? (int)wanted : up - (1 - up % 2);
    }

    /// <summary>Restores the configured replica count, or as much of it as the live stores allow.</summary>
    internal void Reset(PdCall call)
    {
        var replicas = Math.Max(Math.Min(Current, Initial), Reachable(Initial, call.Now));
        call.Events.Add(new ReplicasChanged { Replicas = (uint)replicas, IsAutomatic = true });
    }

    internal void GetClusterConfig(GetClusterConfigRequest request, PdCall<GetClusterConfigResponse> call) =>
        call.Response.Cluster = new Cluster { Id = cluster.Id, MaxPeerCount = Current };

    internal void Set(uint replicas, PdCall call)
    {
        var up = stores.All.Count(s => stores.IsUp(s.Id, call.Now));
        if (replicas > up && replicas > Current)
        {
            call.FailInvalid(
                $"{Describe(replicas)} need as many stores, "
                    + $"but only {up} of {stores.All.Count(s => s.State == StoreState.Up)} are up: "
                    + "start more nodes first (tkv ctl store list)"
            );
        }
        else if (replicas != Explicit || IsAutomatic)
        {
            call.Events.Add(new ReplicasChanged { Replicas = replicas });
        }
    }
}

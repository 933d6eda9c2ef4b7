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
/// The setting max-replicas: the number of voters of a region, unless a placement rule has another. Until it is set,
/// regions inherit the number of the first region when they are split.
/// </summary>
public sealed class ReplicaCount(ClusterInfo cluster, StoreTable stores)
{
    /// <summary>
    /// The smallest number of replicas with which the loss of one store neither loses data nor stops a region.
    /// </summary>
    public const int Safe = 3;

    /// <summary>The number that was set durably; 0 if none was set.</summary>
    public uint Explicit { get; set; }

    /// <summary>The number that a new cluster has.</summary>
    public int Initial => cluster.InitialStores;

    public uint Current => Explicit != 0 ? Explicit : (uint)(cluster.FirstRegion?.Peers.Count ?? Initial);

    /// <summary>
    /// The number of voters that PD gives each region; 0 if regions keep theirs. PD never reduces a region to an unsafe
    /// number that no administrator has set.
    /// </summary>
    public uint Enforced => Explicit != 0 || Current >= Safe ? Current : 0;

    public static string Describe(uint replicas) => Words.Count(replicas, "replica");

    /// <summary>
    /// Adds the event that sets the current number, unless one is set already. PD enforces it from then on.
    /// </summary>
    public void MakeExplicit(List<IMessage> events)
    {
        if (Explicit == 0)
            events.Add(new ReplicasChanged { Replicas = Current });
    }

    internal void GetClusterConfig(GetClusterConfigRequest request, PdCall<GetClusterConfigResponse> call) =>
        call.Response.Cluster = new Cluster { Id = cluster.Id, MaxPeerCount = Current };

    internal void Set(uint replicas, PdCall call)
    {
        var up = stores.All.Count(s => stores.IsUp(s.Id, call.Now));
        if (replicas == 0)
        {
            call.Fail(ErrorType.InvalidValue, "a region needs at least 1 replica");
        }
        else if (replicas > up && replicas > Current)
        {
            call.Fail(
                ErrorType.InvalidValue,
                $"{Describe(replicas)} need as many stores, "
                    + $"but only {up} of {stores.All.Count(s => s.State == StoreState.Up)} are up: "
                    + "start more nodes first (tkv ctl store list)"
            );
        }
        else if (replicas != Explicit)
        {
            call.Events.Add(new ReplicasChanged { Replicas = replicas });
        }
    }
}

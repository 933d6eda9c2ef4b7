using TiKvActors.Placement.Checkers;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement;

/// <summary>
/// The part of PD that compares the number of replicas of each region with the configured one. New regions come from splits and inherit the number of
/// replicas from their parents.
/// </summary>
internal sealed partial class PdState
{
    /// <summary>The smallest number of replicas with which the loss of one store neither loses data nor stops a region.</summary>
    private const int SafeReplicas = 3;

    /// <summary>The number of replicas that an administrator has set. 0 if none was set.</summary>
    private uint _replicas;

    private uint Replicas => _replicas != 0 ? _replicas : (uint)(_firstRegion?.Peers.Count ?? config.InitialStores);

    /// <summary>
    /// The number of voters that PD gives each region; 0 if regions keep theirs. PD never reduces a region to an unsafe number that no administrator
    /// has set.
    /// </summary>
    private uint EnforcedReplicas => _replicas != 0 || Replicas >= SafeReplicas ? Replicas : 0;

    private void Decide(SetReplicasRequest request, SetReplicasResponse answer, List<Google.Protobuf.IMessage> events, TimeSpan now)
    {
        var up = _stores.All.Count(s => _stores.IsUp(s.Id, now));
        var refusal = request.Replicas == 0
            ? "a region needs at least 1 replica"
            : request.Replicas > up && request.Replicas > Replicas
                ? $"{Text(request.Replicas)} need as many stores, but only {up} of {_stores.All.Count(s => s.State == StoreState.Up)} are up: "
                    + "start more nodes first (AdminApi.ListStoreStatusAsync())"
                : null;
        if (refusal is not null)
            answer.Header = Fail(ErrorType.InvalidValue, refusal);
        else if (request.Replicas != _replicas)
            events.Add(new ReplicasChanged { Replicas = request.Replicas });
    }

    private static string Text(uint replicas) => replicas == 1 ? "1 replica" : $"{replicas} replicas";

    public Replication ReplicationAt(TimeSpan now)
    {
        // The number of voters is the same for all regions unless a rule says otherwise.
        var areEqual = !_placement.All.Any(r => r is { Role: PeerRole.Voter, HasCount: true });
        var incomplete = areEqual ? Regions.CountWithFewerVoters(Replicas) : _incompleteRegions;
        var status = new Replication
        {
            Replicas = Replicas,
            Regions = (uint)Regions.Count,
            Incomplete = (uint)incomplete,
            WaitsFor = incomplete > 0 && Incomplete() is { } region ? WhyItWaits(region, now) : "",
        };
        status.Warnings.AddRange(Warnings(status));
        return status;
    }

    /// <summary>Returns a region that lacks a replica; null if it is not among the first ones, and the patrol has not found one lately.</summary>
    private RegionInfo? Incomplete() => new[] { Regions.Find(_incompleteRegion) }.Concat(Regions.All.Take(SliceSize))
        .FirstOrDefault(r => r is not null && LacksVoters(r));

    private IEnumerable<string> Warnings(Replication status)
    {
        var stores = _stores.All.Count(s => s.State == StoreState.Up);
        if (status.Incomplete > 0)
        {
            yield return $"{status.Incomplete} of {status.Regions} regions have fewer replicas than they should"
                + (status.WaitsFor.Length > 0 ? $": {status.WaitsFor}" : "");
        }
        else if (IsBootstrapped && status.Replicas < SafeReplicas && stores > status.Replicas)
        {
            yield return $"each region has only {Text(status.Replicas)}, though there are {stores} stores: "
                + (status.Replicas == 1 ? "if a store is lost, so is its data" : "a region stops serving if one of its stores is lost")
                + $". {(stores < SafeReplicas ? $"Start {SafeReplicas - stores} more, then run" : "Run")} "
                + $"AdminApi.SetReplicasAsync({SafeReplicas})";
        }

        if (stores > 1 && MetaMembers().Count <= 1)
        {
            yield return $"PD's state is stored on a single node, {config.Address}: if that node is lost, the cluster is lost. "
                + "Store it on other nodes, too: AdminApi.AddMemberAsync(ID, HOST:PORT) (docs/operating/operations.md)";
        }
    }

    /// <returns>Why the region's next step has to wait; empty if it doesn't.</returns>
    private string WhyItWaits(RegionInfo info, TimeSpan now)
    {
        if (info.Leader is not { } leader)
            return $"region {info.Region.Id}: its leader has not reported since PD started";
        if (new ReplicaChecker(View(now, _expected)).Check(info) is not { } goal)
            return "";
        var step = Planner.Next(info.Region, leader, info.Pending, goal, _ => "", () => 0, now);
        var waits = step.IsDone ? goal.Waits : step.Waits;
        return waits.Length > 0 ? $"region {info.Region.Id}: {waits}" : "";
    }
}

using Akka.Actor;
using Akka.Cluster;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Network;
using TiKvActors.Actors.Workarounds;
using TiKvActors.Protocol;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Actors.Membership;

/// <summary>
/// The actor <c>/user/tikv/cluster</c>. Tells administrators the state of the Akka cluster as this node sees it,
/// says whether a member is safe to stop, and removes members on request.
/// </summary>
/// <param name="checkSafeToStop">Returns the reasons why this node should not stop now.</param>
internal sealed class ClusterAdministration(Func<Task<IReadOnlyList<string>>> checkSafeToStop) : UntypedActor
{
    private readonly AkkaCluster _cluster = AkkaCluster.Get(Context.System);

    public static Props Props(Func<Task<IReadOnlyList<string>>> checkSafeToStop) =>
        Akka.Actor.Props.Create(() => new ClusterAdministration(checkSafeToStop));

    protected override void OnReceive(object message)
    {
        switch (message)
        {
            case ClusterStateRequest:
                Sender.Tell(State(_cluster));
                break;
            case ClusterChangeRequest request:
                Sender.Tell(new ClusterChangeResponse { Error = Change(_cluster, request) });
                break;
            case SafeToStopRequest request when request.Address == _cluster.SelfAddress.HostAndPort():
                checkSafeToStop().PipeTo(Sender, success: reasons => new SafeToStopResponse { Reasons = { reasons } });
                break;
            case SafeToStopRequest request:
                Forward(request);
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    private void Forward(SafeToStopRequest request)
    {
        if (State(_cluster).Members.Any(m => m.Address == request.Address && !m.Unreachable))
            Context.System.ActorAt(request.Address, NodePaths.ClusterName).Tell(request, Sender);
        else
            Sender.Tell(
                new SafeToStopResponse
                {
                    Reasons = { $"{request.Address} is not a reachable member, so it cannot be asked" },
                }
            );
    }

    public static ClusterStateResponse State(AkkaCluster cluster)
    {
        var state = cluster.State;
        var response = Members(cluster, state);
        response.Pd = PdSingleton.NodeOf(PdSite.Get(cluster.System).Current, state)?.Address.HostAndPort() ?? "";
        response.Versions = ClusterVersionGate.Get(cluster.System).Status;
        return response;
    }

    /// <summary>Returns the part of <see cref="State"/> that any Akka cluster has, also an application's.</summary>
    public static ClusterStateResponse Members(AkkaCluster cluster, ClusterEvent.CurrentClusterState state)
    {
        var observers = ClusterReachability.ReadObservers(cluster);
        return new ClusterStateResponse
        {
            Self = Describe(cluster.SelfMember),
            Members = { state.Members.Select(Describe).OrderBy(m => m.Address, StringComparer.Ordinal) },
            Leader = state.Leader?.HostAndPort() ?? "",
            Oldest = FindOldest(state)?.Address.HostAndPort() ?? "",
        };

        ClusterMember Describe(Member member) =>
            new()
            {
                Address = member.Address.HostAndPort(),
                Uid = member.UniqueAddress.Uid,
                Status = member.Status.ToString(),
                Roles = { member.Roles.Order(StringComparer.Ordinal) },
                Unreachable = state.Unreachable.Contains(member),
                UnreachableFrom =
                {
                    observers[member.UniqueAddress].Select(o => o.Address.HostAndPort()).Order(StringComparer.Ordinal),
                },
            };
    }

    /// <summary>Returns the oldest member that is up, on which a singleton runs; null if none.</summary>
    /// <param name="role">The role that it must have; null or empty for any.</param>
    public static Member? FindOldest(ClusterEvent.CurrentClusterState state, string? role = null) =>
        state
            .Members.Where(m => m.Status == MemberStatus.Up && (string.IsNullOrEmpty(role) || m.HasRole(role)))
            .Min(Member.AgeOrdering);

    /// <returns>Why the change was refused; empty if it has started.</returns>
    public static string Change(AkkaCluster cluster, ClusterChangeRequest request)
    {
        var address = NetworkAddress.Normalize(request.Address);
        if (cluster.State.Members.FirstOrDefault(m => m.Address.HostAndPort() == address) is not { } member)
        {
            return $"{request.Address} is not a member of the cluster. "
                + $"The members known to {cluster.SelfAddress.HostAndPort()} are "
                + $"[{string.Join(", ", cluster.State.Members.Select(m => m.Address.HostAndPort()))}]";
        }

        switch (request.Change)
        {
            case ClusterChangeRequest.Types.Change.Leave:
                cluster.Leave(member.Address);
                return "";
            case ClusterChangeRequest.Types.Change.Down:
                cluster.Down(member.Address);
                return "";
            default:
                return "this node does not support the change: it may run an older version than the sender";
        }
    }
}

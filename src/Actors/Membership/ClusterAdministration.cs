using Akka.Actor;
using Akka.Cluster;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Network;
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
        var pd = PdSingleton.NodeOf(PdSite.Get(cluster.System).Current, state);
        return new ClusterStateResponse
        {
            Self = Describe(cluster.SelfMember, state),
            Members = { state.Members.Select(m => Describe(m, state)).OrderBy(m => m.Address, StringComparer.Ordinal) },
            Leader = state.Leader is { } leader ? leader.HostAndPort() : "",
            Pd = pd is null ? "" : pd.Address.HostAndPort(),
            Versions = ClusterVersionGate.Get(cluster.System).Status,
        };
    }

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

    private static ClusterMember Describe(Member member, ClusterEvent.CurrentClusterState state) =>
        new()
        {
            Address = member.Address.HostAndPort(),
            Uid = member.UniqueAddress.Uid,
            Status = member.Status.ToString(),
            Roles = { member.Roles.Order(StringComparer.Ordinal) },
            Unreachable = state.Unreachable.Contains(member),
        };
}

using Akka.Actor;
using Akka.Cluster;
using TiKvActors.Protocol;

namespace TiKvActors.Actors.Network;

/// <summary>The paths of a node's actors, as other nodes see them.</summary>
internal static class NodePaths
{
    public const string StoreName = "store";
    public const string MetaName = "meta";

    /// <summary>The gateway of this node.</summary>
    public const string LocalKv = "/user/tikv/kv";

    /// <summary>The actor of this node that forwards requests to PD.</summary>
    public const string LocalPd = "/user/tikv/pd";

    public const string ClusterName = "cluster";
    public const string MembersName = "members";
    public const string MonitorName = "monitor";

    /// <summary>
    /// The name of an actor below the system guardian. It exists before the node's own actors, while the engines are
    /// closed, and on nodes without any.
    /// </summary>
    public const string MembershipName = "tikv-membership";

    /// <summary>The name of another actor below the system guardian.</summary>
    public const string ShardMovesName = "tikv-sharding";

    /// <summary>
    /// Returns the path of an actor of another node, which has the same system name and protocol as this one.
    /// </summary>
    public static string UserActor(ActorSystem system, string address, string name) =>
        $"{Root(system, address)}/user/tikv/{name}";

    public static ActorSelection ActorAt(this ActorSystem system, string address, string name) =>
        system.ActorSelection(UserActor(system, address, name));

    public static string Membership(ActorSystem system, string address) =>
        $"{Root(system, address)}/system/{MembershipName}";

    public static string Pd(ActorSystem system, string address) => UserActor(system, address, "pd");

    public static string Kv(ActorSystem system, string address) => UserActor(system, address, "kv");

    public static string Root(ActorSystem system, string address) =>
        $"{((ExtendedActorSystem)system).Provider.DefaultAddress.Protocol}://{system.Name}@{address}";

    /// <summary>
    /// Returns whether an actor runs on this node or another member. A node must watch no others: Akka would quarantine
    /// their system if it pauses, which locks it out until it restarts.
    /// </summary>
    public static bool IsInCluster(this ActorSystem system, IActorRef actor) =>
        actor.Path.Address.HasLocalScope
        || Akka.Cluster.Cluster.Get(system).State.Members.Any(member => member.Address.Equals(actor.Path.Address));

    /// <summary>Returns an address in the form in which nodes store and compare it.</summary>
    public static string HostAndPort(this Address address) => $"{address.Host}:{address.Port}";

    public static SystemAddress ToSystemAddress(this UniqueAddress node) =>
        new() { Address = node.Address.HostAndPort(), Uid = node.Uid };
}

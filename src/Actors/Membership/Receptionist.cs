using Akka.Actor;
using Akka.Cluster.Tools.Client;

namespace TiKvActors.Actors.Membership;

/// <summary>Lets Akka's <see cref="ClusterClient"/> reach the actors of the actor protocol.</summary>
internal static class Receptionist
{
    /// <summary>The names of the actors below <c>/user/tikv</c> that take requests from other actor systems.</summary>
    private static readonly string[] _services = ["kv", "txn", "watch"];

    /// <summary>Offers a child of <c>/user/tikv</c> to cluster clients if it is for them, until it stops.</summary>
    internal static void Offer(ActorSystem system, IActorRef actor)
    {
        if (_services.Contains(actor.Path.Name))
            ClusterClientReceptionist.Get(system).RegisterService(actor);
    }

    /// <summary>
    /// Returns whether an actor passes replies on to a cluster client. It runs on a member, but must be treated like
    /// the outside actor that it represents.
    /// </summary>
    public static bool IsTunnel(ActorPath path) => path.Parent is { Name: "receptionist", Parent.Name: "system" };
}

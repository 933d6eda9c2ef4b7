using Akka.Actor;
using Akka.Cluster;
using Akka.Event;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Network;
using TiKvActors.Protocol.Common;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Actors.Metrics;

/// <summary>
/// The metrics of a node's actor system: its view of the Akka cluster, its actors, their mailboxes, and dead letters.
/// </summary>
internal static class AkkaMetrics
{
    private static readonly MemberStatus[] _statuses =
    [
        .. Enum.GetValues<MemberStatus>().Where(s => s != MemberStatus.Removed),
    ];

    public static void Publish(NodeInstruments metrics, ExtendedActorSystem system, IActorRef root)
    {
        var deadLetters = new AtomicCounter();
        system.SystemActorOf(Props.Create(() => new DeadLetterCounter(deadLetters)), "tikv-dead-letters");
        metrics.Counter(
            "akka.dead_letters",
            "Messages to actors that have stopped or can't be reached; normal while a node is unavailable",
            () => deadLetters.Value
        );
        metrics.Counter(
            "tikv.log.dropped_messages",
            "Log messages and audit records that the node's process has dropped, because their output was blocked",
            () => LogQueue.Dropped.Value
        );
        metrics.Gauge("tikv.node.failed_links", "Members that the node can't reach, although a PD node can", () =>
            Connectivity.Get(system).FailedLinks.Length
        );
        metrics.Gauge("akka.mailbox.messages", "Messages that wait in the mailboxes of the node's actors", () =>
            Mailboxes(root)
                .GroupBy(m => m.Actor, m => m.Messages)
                .Select(actor => new MetricSample(actor.Sum(), ("actor", actor.Key)))
        );
        metrics.Gauge("akka.actors", "Actors of the node, and Akka's own system actors", () =>
            ActorsBelow(root) + ActorsBelow(system.SystemGuardian)
        );
        metrics.Gauge("akka.cluster.members", "Members of the Akka cluster, as this node sees them", () =>
        {
            var members = AkkaCluster.Get(system).State.Members;
            return _statuses.Select(status => new MetricSample(
                members.Count(m => m.Status == status),
                ("status", $"{status}")
            ));
        });
        metrics.Gauge("akka.cluster.unreachable_members", "Members that this node considers unreachable", () =>
            AkkaCluster.Get(system).State.Unreachable.Count
        );
        metrics.Gauge("akka.cluster.leader", "1 if this node leads the Akka cluster, else 0", () =>
            AkkaCluster.Get(system).State.Leader == system.Provider.DefaultAddress ? 1 : 0
        );
    }

    /// <summary>
    /// Returns the children of the root, each with its descendants. The store's children count by their kind, such as
    /// <c>store/region</c>.
    /// </summary>
    private static IEnumerable<(string Actor, int Messages)> Mailboxes(IActorRef root)
    {
        foreach (var actor in ChildrenOf(root))
        {
            if (actor.Path.Name != NodePaths.StoreName)
            {
                yield return (actor.Path.Name, MessagesBelow(actor));
                continue;
            }

            yield return (NodePaths.StoreName, actor.Underlying.NumberOfMessages);
            foreach (var kind in ChildrenOf(actor).GroupBy(child => KindOf(child.Path.Name)))
                yield return ($"{NodePaths.StoreName}/{kind.Key}", kind.Sum(MessagesBelow));
        }
    }

    /// <summary>
    /// Returns a name without its numbers. Akka's names for actors that were given none begin with a dollar sign.
    /// </summary>
    private static string KindOf(string name) =>
        name.StartsWith('$') ? "other" : name.AsSpan().TrimEnd("-0123456789").ToString();

    private static int ActorsBelow(IActorRef actor) => 1 + ChildrenOf(actor).Sum(ActorsBelow);

    private static int MessagesBelow(ActorRefWithCell actor) =>
        actor.Underlying.NumberOfMessages + ChildrenOf(actor).Sum(MessagesBelow);

    private static IEnumerable<ActorRefWithCell> ChildrenOf(IActorRef actor) =>
        ((ActorRefWithCell)actor).Children.OfType<ActorRefWithCell>();

    private sealed class DeadLetterCounter(AtomicCounter count) : UntypedActor
    {
        protected override void PreStart() => Context.System.EventStream.Subscribe(Self, typeof(DeadLetter));

        protected override void PostStop() => Context.System.EventStream.Unsubscribe(Self);

        protected override void OnReceive(object message) => count.Add(1);
    }
}

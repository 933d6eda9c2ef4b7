using Akka.Actor;
using Akka.Cluster;
using Akka.Event;
using Akka.Remote;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Network;
using TiKvActors.Cluster.History;
using TiKvActors.Storage;
using AkkaCluster = Akka.Cluster.Cluster;
using Kind = TiKvActors.Protocol.NodeEvent.Types.Kind;

namespace TiKvActors.Actors.Nodes;

/// <summary>
/// <c>/user/tikv/events</c>: records the warnings and errors of the node's log, and changes of the Akka cluster, as
/// events. It is separate from <see cref="NodeMonitor"/> so that a flood of warnings delays no report.
/// </summary>
internal sealed class NodeEventRecorder : UntypedActor
{
    private readonly EventLog _events = NodeMonitoringData.Get(Context.System).Events;
    private readonly LogFilterEvaluator _filter = Context.System.Settings.LogFilter;
    private readonly AkkaCluster _cluster = AkkaCluster.Get(Context.System);

    protected override void PreStart()
    {
        Context.System.EventStream.Subscribe(Self, typeof(Warning));
        Context.System.EventStream.Subscribe(Self, typeof(Error));
        _cluster.Subscribe(
            Self,
            ClusterEvent.InitialStateAsEvents,
            typeof(ClusterEvent.IMemberEvent),
            typeof(ClusterEvent.IReachabilityEvent)
        );
    }

    protected override void PostStop()
    {
        Context.System.EventStream.Unsubscribe(Self);
        _cluster.Unsubscribe(Self);
    }

    protected override void OnReceive(object message)
    {
        switch (message)
        {
            case Warning warning when IsAboutLateHeartbeat(warning):
                break;
            case LogEvent entry:
                Record(entry);
                break;
            // A node that joins is told of all members as if they had just joined. So each node records only its own
            // arrival.
            case ClusterEvent.MemberUp { Member: var member } when member.UniqueAddress == _cluster.SelfUniqueAddress:
                Record(
                    member,
                    "joined the cluster, with the roles "
                        + $"{string.Join(", ", member.Roles.Order(StringComparer.Ordinal))}"
                );
                break;
            case ClusterEvent.UnreachableMember { Member: var member }:
                Record(member, "is unreachable");
                break;
            case ClusterEvent.ReachableMember { Member: var member }:
                Record(member, "is reachable again");
                break;
            // A node that stops is told that all members were removed.
            case ClusterEvent.MemberRemoved removed when !_cluster.IsTerminated:
                Record(
                    removed.Member,
                    removed.PreviousStatus == MemberStatus.Down
                        ? "was marked as down and removed from the cluster"
                        : "left the cluster"
                );
                break;
            case ClusterEvent.IClusterDomainEvent:
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    /// <summary>
    /// Akka warns of every late heartbeat. If the delays matter, the node becomes unreachable or degraded, which are
    /// events of their own.
    /// </summary>
    private static bool IsAboutLateHeartbeat(Warning warning) =>
        warning.LogClass is { Name: "ClusterHeartbeatSender" }
        || warning.LogClass?.IsAssignableTo(typeof(FailureDetector)) == true;

    private void Record(Member member, string what) =>
        _events.Record(Kind.Membership, $"Node {member.Address.HostAndPort()} {what}");

    private void Record(LogEvent entry)
    {
        try
        {
            if (_filter.ShouldTryKeepMessage(entry, out _))
                _events.Record(Kind.Warning, $"{entry.Message}".ReplaceLineEndings(" "), RegionOf(entry));
        }
        catch (FormatException)
        {
            // The message's arguments don't match its template. Akka would restart or stop this actor for that.
            _events.Record(Kind.Warning, entry.GetTemplate());
        }
    }

    private static ulong RegionOf(LogEvent entry) =>
        entry.TryGetProperties(out var properties)
        && properties!.GetValueOrDefault("RegionId") is ulong id and not MetaRegion.Id
            ? id
            : 0;
}

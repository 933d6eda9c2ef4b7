using Akka.Actor;
using Akka.Cluster;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Meta;
using TiKvActors.Actors.Network;
using TiKvActors.Cluster.Membership;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using TiKvActors.Regions.Health;
using TiKvActors.Regions.Peers;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Actors.Membership;

/// <summary>
/// The actor <c>/system/tikv-connectivity</c>, which runs a <see cref="ConnectivityTable"/> and a
/// <see cref="PdFailoverPolicy"/>. It tells Akka's failure detector which members are connected through a PD node, so
/// that the split-brain resolver doesn't down both ends of a failed link.
/// </summary>
internal sealed class ConnectivityMonitor : UntypedActor, IWithTimers
{
    public const string Name = "tikv-connectivity";

    private const int MinLostRounds = 6;

    /// <summary>The node in this actor system, if there is one.</summary>
    /// <param name="TryReserveStop">Returns the reasons why the node must not stop now.</param>
    public sealed record LocalNode(NodeHealth Health, Func<Task<IReadOnlyList<string>>> TryReserveStop);

    private sealed record NextRound;

    private sealed record StopChecked(bool IsSafe);

    private sealed record MayCheckStop;

    private static readonly TimeSpan _interval = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan _maxStopBackoff = TimeSpan.FromSeconds(30);

    private readonly AkkaCluster _cluster = AkkaCluster.Get(Context.System);
    private readonly MetaClient _group = MetaClient.Get(Context.System);
    private readonly Connectivity _connectivity = Connectivity.Get(Context.System);
    private readonly ClusterMembership _membership;
    private readonly SystemAddress _self;
    private readonly ConnectivityTable _table;
    private readonly PdFailoverPolicy _policy;
    private string? _bridge;
    private LocalNode? _node;
    private bool _isLeaving;
    private TimeSpan _stopBackoff = _interval;

    /// <summary>Whether this node leads the meta group. It is known only while there is a bridge to PD.</summary>
    private bool _leads;

    public ConnectivityMonitor(ClusterMembership membership)
    {
        // The last sign of life comes through another PD node, one round late.
        var pause = _cluster.Settings.FailureDetectorConfig.GetTimeSpan("acceptable-heartbeat-pause") - _interval;
        _membership = membership;
        _self = _cluster.SelfUniqueAddress.ToSystemAddress();
        _table = new ConnectivityTable(_self, Math.Max(MinLostRounds, (int)(pause / _interval)));
        _policy = new PdFailoverPolicy(_self, _table);
    }

    public ITimerScheduler Timers { get; set; } = null!;

    protected override void PreStart()
    {
        if (!MembershipActor.IsClient(_cluster.SelfMember))
            Self.Tell(new NextRound());
    }

    protected override void OnReceive(object message)
    {
        // A node that has left the cluster ignores probes, so that other nodes count it as silent.
        if (_cluster.IsTerminated)
            return;
        switch (message)
        {
            case NextRound:
                RemoveDownedSuspects();
                Probe();
                CheckPdNode();
                RefreshLeadership();
                // The ticks of a periodic timer would pile up during a stall, and leave no time for responses.
                Timers.StartSingleTimer(nameof(NextRound), message, _interval);
                break;
            case ConnectivityProbe { From: not null } probe:
                Respond(probe);
                break;
            case ConnectivityProbeResponse { From: not null } response:
                _table.Receive(response);
                break;
            case PeerStatus status:
                _leads = status.Leader?.Id == status.Self.Id;
                break;
            case LocalNode node:
                _node = node;
                break;
            case StopChecked { IsSafe: true }:
                var reason = "this node is degraded, so it hands PD over to another one";
                _membership.Restart(new RestartReason(RestartCause.SlowsPd, reason));
                break;
            case StopChecked:
                // Each check asks all replicas of all stores.
                Timers.StartSingleTimer(nameof(MayCheckStop), new MayCheckStop(), _stopBackoff);
                _stopBackoff = Durations.Min(2 * _stopBackoff, _maxStopBackoff);
                break;
            case MayCheckStop:
                _isLeaving = false;
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    /// <summary>
    /// A node may down itself just before an outage ends. Its delayed heartbeats would then keep it from being removed.
    /// </summary>
    private void RemoveDownedSuspects()
    {
        var downed = _cluster
            .State.Members.Except(_cluster.State.Unreachable)
            .Where(m => m.Status == MemberStatus.Down);
        foreach (var member in downed.Select(IdOf).Intersect(_table.Suspects))
            _membership.Remove(member);
    }

    private void Probe()
    {
        var targets = OtherMembers().Where(m => IsPdNode(m) || IsPdNode(_cluster.SelfMember)).ToList();
        var probe = _table.NextRound(
            targets.Select(IdOf),
            isSlow: _node is { Health.DelaysMessages: true },
            isDegraded: _node is { Health.Verdict: not null }
        );
        foreach (var member in targets)
            Context.ActorSelection(Self.Path.ToStringWithAddress(member.Address)).Tell(probe, Self);
        foreach (var member in probe.Silent)
            _group.NotifySilent(member.Address);
        _connectivity.FailedLinks = [.. _table.FailedLinks.Select(member => member.Address)];
        _connectivity.Slow = [.. _table.Reports.Where(report => report.IsSlow).Select(report => report.From.Address)];
    }

    private void Respond(ConnectivityProbe probe)
    {
        var others = OtherMembers().ToDictionary(IdOf);
        if (!others.TryGetValue(probe.From, out var sender))
            return;
        Sender.Tell(new ConnectivityProbeResponse { From = _self });
        if (!IsPdNode(sender))
            return;
        foreach (var id in _table.Receive(probe))
        {
            // Skip members that Akka doesn't monitor from this node: a heartbeat would start monitoring them.
            if (others.TryGetValue(id, out var member) && _cluster.FailureDetector.IsMonitoring(member.Address))
                _cluster.FailureDetector.Heartbeat(member.Address);
        }
    }

    private void CheckPdNode()
    {
        var state = _cluster.State;
        var succession = PdSingleton.NodesOf(PdSite.Get(Context.System).Current, state).Select(IdOf).ToList();
        if (succession is not [var pdNode, ..])
            return;

        var bridge = _table.BridgeTo(pdNode)?.Address;
        if (bridge != _bridge)
            Context.System.EventStream.Publish(new Connectivity.PdBridgeChanged(bridge));
        _bridge = bridge;
        _connectivity.LeaderAdvice = _policy.AdviseLeader(pdNode, _group.Clock.Now);

        var isDeadlocked = _policy.IsDeadlocked(pdNode, _leads, _group.Clock.Now);
        if (isDeadlocked || _policy.ShouldDown(pdNode, [.. PdSingleton.NodesOf(site: "", state).Select(IdOf)]))
        {
            DynamicLevelLog.Of(Context).PdNodeLost(pdNode.Address);
            _membership.Remove(pdNode);
        }

        if (_node?.Health.Verdict is null)
            _stopBackoff = _interval;
        var mayLeave = !_isLeaving && Context.System.Uptime >= _membership.Owner.MayMovePdAfter;
        if (_policy.ShouldLeave(succession, _group.Clock.Now) && mayLeave)
        {
            _isLeaving = true;
            _node!
                .TryReserveStop()
                .PipeTo(
                    Self,
                    success: reasons => new StopChecked(reasons.Count == 0),
                    failure: _ => new StopChecked(IsSafe: false)
                );
        }
    }

    private void RefreshLeadership()
    {
        _leads = false;
        if (_bridge is not null)
            Context.ActorSelection($"/user/tikv/{NodePaths.MetaName}").Tell(PeerMessage.GetStatus.Instance, Self);
    }

    private IEnumerable<Member> OtherMembers() =>
        _cluster.State.Members.Where(m =>
            m.Address != _cluster.SelfAddress && m.Status != MemberStatus.Down && !MembershipActor.IsClient(m)
        );

    private static bool IsPdNode(Member member) => member.HasRole(PdSingleton.Role);

    private static SystemAddress IdOf(Member member) => member.UniqueAddress.ToSystemAddress();
}

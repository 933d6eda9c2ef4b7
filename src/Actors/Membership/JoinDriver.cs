using System.Net;
using Akka.Actor;
using Akka.Discovery;
using Akka.Event;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Meta;
using TiKvActors.Actors.Network;
using TiKvActors.Cluster.Membership;
using TiKvActors.Protocol;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Actors.Membership;

/// <summary>
/// The part of <see cref="MembershipActor"/> that runs <see cref="ClusterJoin"/>: passes in what the node knows,
/// executes the actions, and publishes the results. Only for that actor's thread.
/// </summary>
internal sealed class JoinDriver(
    IActorContext context,
    SystemAddress self,
    FormationSettings timing,
    ClusterMembership membership
)
{
    /// <summary>The name under which Akka.Discovery finds the port of the actor protocol.</summary>
    private const string PortName = "tikv";

    /// <summary>
    /// A reason why the node can't join is logged once it has lasted this long. Shorter ones occur at every start.
    /// </summary>
    private static readonly TimeSpan _logDelay = TimeSpan.FromSeconds(10);

    private sealed record Discovered(IEnumerable<string> Addresses, string? Error);

    private sealed record GroupResponded(MetaMembersResponse Response);

    private readonly ClusterJoin _join = new(membership.Join, timing, membership.Owner.IsRestart);
    private readonly MetaClient _group = MetaClient.Get(context.System);
    private readonly ILoggingAdapter _log = DynamicLevelLog.Of(context);
    private readonly bool _hasPdRole = AkkaCluster.Get(context.System).SelfRoles.Contains(PdSingleton.Role);
    private bool _changesRole;
    private TimeSpan _logsBlockerAt;

    /// <inheritdoc cref="ClusterJoin.IsConfirmed"/>
    public bool IsConfirmed => _join.IsConfirmed;

    public void Tick(AkkaClusterView view, TimeSpan now)
    {
        if (_changesRole || Describe(view) is not { } node)
            return;
        _join.Tick(node, now);
        foreach (var action in _join.Actions)
            Perform(action);
        _join.Actions.Clear();

        foreach (var warning in _join.Warnings.Except(membership.JoinWarnings))
            _log.JoinListWrong(warning);
        membership.JoinWarnings = _join.Warnings;
        PublishBlocker(now);
        membership.Claim = new NodeAcceptance(_join.IsSettled && !_changesRole, _join.GroupError);
    }

    /// <summary>Completes the response to a probe, unless the node has not read its directory yet.</summary>
    public void Respond(string caller, MembershipResponse response, AkkaClusterView view, TimeSpan now)
    {
        var node = Describe(view);
        response.Identity = node?.Identity;
        response.Join = node is null ? null : _join.Respond(caller, node, now);
    }

    /// <summary>Handles the response to a probe.</summary>
    public void Receive(MembershipResponse response, TimeSpan now)
    {
        if (response.Identity is { } identity)
            _join.Receive(new ProbedNode(response.From.Address, identity, response.Join ?? new JoinState()), now);
    }

    /// <returns>False if the message is not the result of an action.</returns>
    public bool OnResult(object message, TimeSpan now)
    {
        switch (message)
        {
            case Discovered discovered:
                _join.Discovered(discovered.Addresses, discovered.Error, now);
                return true;
            case GroupResponded answered:
                _join.GroupResponded(answered.Response);
                return true;
            default:
                return false;
        }
    }

    private void PublishBlocker(TimeSpan now)
    {
        if (_join.Blocker != membership.Blocker)
            _logsBlockerAt = now + _logDelay;
        membership.Blocker = _join.Blocker;
        if (_join.Blocker.Length == 0 || now < _logsBlockerAt)
            return;
        _logsBlockerAt = TimeSpan.MaxValue;
        _log.JoinWaits(_join.Blocker);
    }

    private LocalNodeInfo? Describe(AkkaClusterView view) =>
        _group.Identity.Describe() is { } node ? node with { MemberList = _group.MemberList, View = view } : null;

    private void Perform(JoinAction action)
    {
        switch (action)
        {
            case JoinAction.Discover discover:
                DiscoverAsync(context.System, discover.Service)
                    .PipeTo(
                        context.Self,
                        success: found => new Discovered(found, Error: null),
                        failure: e => new Discovered([], e.GetBaseException().Message)
                    );
                break;
            case JoinAction.Probe probe:
                context
                    .ActorSelection(NodePaths.Membership(context.System, probe.Address))
                    .Tell(new MembershipRequest { From = self }, context.Self);
                break;
            case JoinAction.UseGroup use:
                _group.Identity.UseGroup(use.GroupId);
                _group.UpdateMembers(use.MemberList, use.ReplacesMemberList);
                break;
            case JoinAction.RecordAddress moved:
                _group.RecordAddress(moved.MemberId, moved.Address);
                break;
            case JoinAction.AskGroup ask:
                MembersProxy
                    .AskAsync(_group, ask.Request)
                    .PipeTo(context.Self, success: response => new GroupResponded(response));
                break;
            case JoinAction.StartMember when !_hasPdRole:
                ChangeRole(RestartCause.BecomesPdNode, "this node becomes a PD node");
                break;
            case JoinAction.StartMember or JoinAction.StopMember:
                context.ActorSelection("/user/tikv").Tell(action, context.Self);
                break;
            case JoinAction.BecomeStore when _hasPdRole && membership.Owner.ChangesPdRole:
                ChangeRole(RestartCause.BecomesStore, "the cluster has its PD nodes, so this node only stores data");
                break;
            case JoinAction.Refuse refuse:
                _log.NodeRefused(refuse.Reason);
                membership.Refuse(refuse.Reason);
                break;
        }
    }

    private void ChangeRole(RestartCause cause, string reason)
    {
        _changesRole = true;
        _log.RoleChanges(reason);
        membership.Restart(new RestartReason(cause, reason));
    }

    private async Task<List<string>> DiscoverAsync(ActorSystem system, string service)
    {
        var (host, port) = NetworkAddress.Split(self.Address)!.Value;
        var found = await Discovery
            .Get(system)
            .Default.Lookup(new Lookup(service, PortName, "tcp"), timing.ResponseTimeout)
            .WaitAsync(2 * timing.ResponseTimeout)
            .ConfigureAwait(false);
        // Other nodes are probably named like this one: by an IP address, or else by a host name.
        var usesIp = IPAddress.TryParse(host, out _);
        return
        [
            .. found.Addresses.Select(target =>
                NetworkAddress.Join(
                    usesIp ? target.Address?.ToString() ?? target.Host : target.Host,
                    target.Port ?? port
                )
            ),
        ];
    }
}

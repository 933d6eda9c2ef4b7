using TiKvActors.Protocol;

namespace TiKvActors.Cluster.Membership;

/// <summary>
/// Decides which cluster a node belongs to, for the lifetime of one actor system
/// (docs/internals/adr/0002-cluster-formation.md). It probes the nodes of the join list, and takes these steps:
/// <code>
///   empty directory ──► ClusterDiscovery ──┐
///                                       ├──► confirmed ──► (ClusterFormation, store registered) ──► PdMemberCandidacy
///   directory with data ► ClusterIdCheck ┘
/// </code>
/// The caller passes in the monotonic time. Actions to execute are collected in <see cref="Actions"/>.
/// </summary>
/// <param name="hasServed">Whether an earlier actor system of this process has been in the cluster.</param>
internal sealed class ClusterJoin(JoinSettings settings, FormationSettings timing, bool hasServed)
{
    private static readonly TimeSpan _discoveryInterval = TimeSpan.FromSeconds(1);

    private readonly ProbedNodeTable _contacts = new(settings.Self, timing.CheckInterval + timing.ResponseTimeout);

    /// <summary>The nodes that have responded since the last tick.</summary>
    private readonly HashSet<string> _newResponders = [];

    /// <summary>The join list; null until the first discovery has ended.</summary>
    private IReadOnlyList<string>? _listed = settings.Service is null ? settings.Addresses : null;

    private string? _discoveryError;
    private TimeSpan _nextDiscovery = TimeSpan.MinValue;
    private TimeSpan _nextProbes = TimeSpan.MinValue;
    private TimeSpan? _firstProbes;
    private JoinAction.StartMember? _started;
    private bool _isAskingGroup;
    private string _groupError = "";
    private bool _isStarting = true;
    private bool _isRefused;

    public List<JoinAction> Actions { get; } = [];

    /// <summary>Whether the node may form or join the Akka cluster.</summary>
    public bool IsConfirmed { get; private set; }

    /// <summary>Why the node can't join the cluster, and how to fix it; empty if unknown.</summary>
    public string Blocker { get; private set; } = "";

    /// <summary>Whether the node runs the meta group member that it should, or needs none.</summary>
    public bool IsSettled { get; private set; } = !settings.MayRunPd;

    /// <summary>Why the meta group has not added the node; empty if it has, or has not responded.</summary>
    public string GroupError => IsSettled ? "" : _groupError;

    /// <summary>What is wrong with the join list of a node that serves, each with its remedy.</summary>
    public IReadOnlyList<string> Warnings { get; private set; } = [];

    public void Tick(LocalNodeInfo node, TimeSpan now)
    {
        if (_isRefused)
            return;
        var isOutside = node.View.Phase == AkkaMemberPhase.Outside;
        var isDue = isOutside || now >= _nextProbes;
        if (isDue)
            Discover(now);
        if (_listed is null)
            return;
        if (isDue)
        {
            _firstProbes ??= now;
            _nextProbes = isOutside ? now : now + timing.CheckInterval;
            Actions.AddRange(_contacts.Choose(_listed, node, now).Select(address => new JoinAction.Probe(address)));
        }

        if (isDue || _newResponders.Count > 0)
            Judge(node, _contacts.Read(now - _firstProbes >= timing.ResponseTimeout, now), now);
        _newResponders.Clear();

        // The store comes first. If PD refuses it, the node will stop, and must leave no dead member behind.
        var isRegistered = node.IsStoreRegistered || !settings.HasStore;
        if (settings.MayRunPd && node is { View.Phase: AkkaMemberPhase.Up, MemberList.Table: not null } && isRegistered)
            Claim(node);
    }

    /// <summary>Handles the response to a probe.</summary>
    public void Receive(ProbedNode contact, TimeSpan now)
    {
        _contacts.Add(contact, now);
        _newResponders.Add(contact.Address);
    }

    /// <summary>Returns the response to another node's probe.</summary>
    public JoinState Respond(string caller, LocalNodeInfo node, TimeSpan now)
    {
        _contacts.NoteCaller(caller, now);
        if (_contacts.Listed.Contains(caller) && !_contacts.HasResponded(caller, now))
            _nextProbes = now;
        return new JoinState
        {
            Listed = { _contacts.Listed },
            IsNew = settings.KeepsData && node.IsNew && _started is null && _firstProbes is not null,
            MayRunPd = settings.MayRunPd,
            MayBootstrap = settings.MayBootstrap,
            GroupId = node.GroupId,
            MemberId = node.MemberId,
            MemberList = node.MemberList,
            FirstMembers = { _started?.FirstMembers ?? (node.MemberId == 0 ? [] : node.Membership?.First ?? []) },
            Recorded = { node.Membership?.Recorded ?? [] },
            GrowthRefusal = BootstrapGuard.CheckGrowth(settings, node, caller) ?? "",
        };
    }

    /// <param name="error">Why the discovery has failed; null if it has not.</param>
    public void Discovered(IEnumerable<string> addresses, string? error, TimeSpan now)
    {
        _listed = [.. addresses.Distinct().Order(StringComparer.Ordinal)];
        _discoveryError = error is null ? null : $"the discovery of {settings.Service} has failed: {error}";
        _nextDiscovery = now + _discoveryInterval;
    }

    public void GroupResponded(MetaMembersResponse response)
    {
        _isAskingGroup = false;
        _groupError = response.Reason.Length == 0 ? "" : $"the meta group has not added this node: {response.Reason}";
    }

    private void Discover(TimeSpan now)
    {
        if (settings.Service is not { } service || now < _nextDiscovery)
            return;
        _nextDiscovery = TimeSpan.MaxValue;
        Actions.Add(new JoinAction.Discover(service));
    }

    private void Judge(LocalNodeInfo node, ProbeResults contacts, TimeSpan now)
    {
        Blocker = "";
        FollowMoves(node, contacts);
        if (node.View.Phase != AkkaMemberPhase.Outside)
            Warnings = [.. FindWarnings(node, contacts)];
        else if (_started is not null)
            IsConfirmed = node.MemberId != 0;
        else if (node.IsNew)
            Search(node, contacts, now);
        else
            CheckIdentity(node, contacts);
    }

    private void Search(LocalNodeInfo node, ProbeResults contacts, TimeSpan now)
    {
        var hasListened = now - _firstProbes >= timing.CheckInterval * 1.25;
        var result = ClusterDiscovery.Decide(settings, node.Membership, contacts, hasListened);
        IsConfirmed = result is DiscoveryResult.Join;
        switch (result)
        {
            case DiscoveryResult.Wait wait:
                Blocker = _discoveryError ?? wait.Reason;
                break;
            case DiscoveryResult.Join join:
                Blocker = ClusterDiscovery.WithoutPd(join.ProbedNode);
                UseGroupOf(join.ProbedNode, replacesMemberList: join.ProbedNode.State.GroupId != node.GroupId);
                break;
            case DiscoveryResult.Bootstrap { Members: var members }:
                var memberList = new MetaMemberList { Table = MemberTableRules.Of(members) };
                Actions.Add(new JoinAction.UseGroup(0, memberList, ReplacesMemberList: true));
                Start(new JoinAction.StartMember(members.Single(m => m.Address == settings.Self).Id, members));
                break;
        }
    }

    private void CheckIdentity(LocalNodeInfo node, ProbeResults contacts)
    {
        if (settings.IsStandalone && node.MemberId == 0 && node.Members.All(member => member.Address == settings.Self))
        {
            Refuse(
                $"the data directory belongs to cluster {node.Identity.ClusterId}, but has no copy of PD's state. "
                    + $"List the nodes of that cluster in {JoinSettings.Option}. "
                    + "If it has no others, put the file 'meta' back, or restore a backup into a new directory"
            );
            return;
        }

        var decision = ClusterIdCheck.Decide(settings, node, contacts, hasServed);
        IsConfirmed = decision.Verdict == ClusterIdVerdict.Confirmed;
        Blocker = decision.Reason;
        var otherMembers = contacts.Responders.Where(c =>
            ClusterIdCheck.AreSame(node.Identity, c.Identity) == true
            && c.State is { GroupId: not 0, MemberList.Table: not null }
            && (node.Identity.GroupId == 0 || c.State.GroupId == node.Identity.GroupId)
        );
        if (decision.Verdict == ClusterIdVerdict.Refused)
            Refuse(decision.Reason);
        else if (otherMembers.MaxBy(c => c.State.MemberList.Revision) is { } best)
            UseGroupOf(best, replacesMemberList: false);
    }

    private void UseGroupOf(ProbedNode other, bool replacesMemberList) =>
        Actions.Add(new JoinAction.UseGroup(other.State.GroupId, other.State.MemberList, replacesMemberList));

    /// <summary>
    /// Uses the addresses at which members respond. Only a majority can record a move in the table, and that majority
    /// may need the member that has moved.
    /// </summary>
    private void FollowMoves(LocalNodeInfo node, ProbeResults contacts)
    {
        foreach (var member in node.Members.Where(m => m.Id != node.MemberId))
        {
            // A member and a copy of its directory may both respond. The original is at the recorded address.
            var found = contacts
                .Responders.Where(c => c.Identity.GroupId == node.GroupId && c.State.MemberId == member.Id)
                .Where(c => c.Address == member.Address || contacts.Listed.Contains(c.Address))
                .MaxBy(c => c.Address == member.Address);
            // An earlier response may be from before a move that the table has by now.
            if (found is not null && _newResponders.Contains(found.Address))
                Actions.Add(new JoinAction.RecordAddress(member.Id, found.Address));
        }
    }

    private void Claim(LocalNodeInfo node)
    {
        var step = PdMemberCandidacy.Next(settings, node, _isStarting);
        IsSettled = step is null;
        switch (step)
        {
            case JoinAction.StartMember start when start.Id != _started?.Id:
                Start(start);
                break;
            case JoinAction.StopMember:
                _started = null;
                Actions.Add(step);
                break;
            case JoinAction.AskGroup when !_isAskingGroup:
                _isAskingGroup = true;
                Actions.Add(step);
                break;
            case null when _isStarting:
                _isStarting = false;
                if (!PdMemberCandidacy.HasMember(node))
                    Actions.Add(new JoinAction.BecomeStore());
                break;
        }
    }

    private void Start(JoinAction.StartMember start)
    {
        _started = start;
        Actions.Add(start);
    }

    private void Refuse(string reason)
    {
        _isRefused = true;
        Blocker = reason;
        Actions.Add(new JoinAction.Refuse(reason));
    }

    private IEnumerable<string> FindWarnings(LocalNodeInfo node, ProbeResults contacts)
    {
        if (BootstrapGuard.CheckSettings(settings, node) is { } risk)
            yield return risk;
        var foreign = contacts.Responders.Where(c => ClusterIdCheck.AreSame(node.Identity, c.Identity) == false);
        foreach (var other in foreign)
        {
            if (
                ClusterIdCheck.DescribeOtherCluster(settings, node, other, contacts.Listed.Contains(other.Address)) is
                { } competitor
            )
                yield return competitor;
        }

        var isAlone = BootstrapGuard.OtherNodes(settings, node).Count == 0;
        if (isAlone && contacts is { Responders: [], Silent: [_, ..] silent })
        {
            yield return "this node serves its own cluster alone, "
                + $"because {string.Join(", ", silent)} did not respond. "
                + $"Start the other nodes of {JoinSettings.Option}, or take them off the list";
        }
    }
}

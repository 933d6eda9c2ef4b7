using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Raft;

namespace TiKvActors.Simulation;

/// <summary>Injects faults at random times, so that some of them overlap.</summary>
internal sealed class Nemesis
{
    private readonly Cluster _cluster;
    private readonly World _world;
    private readonly SimProfile _profile;
    private readonly TimeSpan _timeout;
    private readonly List<(double Weight, Action Make)> _faults;

    /// <summary>The faults that every run begins with, so that no run is without them.</summary>
    private readonly Queue<Action> _first;

    public Nemesis(Cluster cluster)
    {
        _cluster = cluster;
        _world = cluster.World;
        _profile = cluster.Profile;
        _timeout = cluster.Settings.ElectionTimeout;
        _faults =
        [
            (_profile.CrashWeight, CrashOne),
            (_profile.CrashWeight / 4, CrashAll),
            (_profile.CrashWeight / 2, CrashLeader),
            (_profile.ChurnWeight, ChurnLeaders),
            (_profile.PauseWeight, Pause),
            (_profile.PartitionWeight, Split),
            (_profile.PartitionWeight, CutOneWay),
            (_profile.PartitionWeight / 2, IsolateLeader),
            (_profile.LeaseAttackWeight, AttackLease),
            (_profile.LeaseAttackWeight / 2, AttackTransfer),
            (_profile.MembershipWeight, ChangeMembers),
            (_profile.MembershipWeight / 20, AttackJointLease),
            (_profile.TransferWeight, Transfer),
            (_profile.TransferWeight / 2, Campaign),
            (_profile.DiskWeight, SlowDisk),
        ];
        _first = new Queue<Action>([CrashOne, Pause, CutOneWay, Split, CrashLeader]);
    }

    public int Faults { get; private set; }

    public bool IsDone { get; set; }

    public void Start()
    {
        ScheduleFault();
        ScheduleCompaction();
        ScheduleHousekeeping();
    }

    /// <summary>Ends all faults and starts all peers. From now on, the group must recover.</summary>
    public void HealEverything()
    {
        IsDone = true;
        _cluster.Network.Heal();
        _cluster.Network.IsReliable = true;
        foreach (var node in _cluster.Nodes)
        {
            node.DiskSlowness = node.ApplierSlowness = 1;
            node.CrashInNextWrite = null;
            node.Resume();
            node.Start();
        }
    }

    private void ScheduleFault()
    {
        _world.After(_world.Between(TimeSpan.Zero, _timeout * (2 * _profile.FaultInterval)), () =>
        {
            if (IsDone)
                return;
            Faults++;
            (_first.TryDequeue(out var first) ? first : _world.PickWeighted(_faults))();
            ScheduleFault();
        });
    }

    private void ScheduleCompaction()
    {
        _world.After(_world.Between(TimeSpan.Zero, _timeout * (2 / _profile.Compaction)), () =>
        {
            if (IsDone)
                return;
            foreach (var node in _cluster.LiveNodes.ToList())
                if (_world.Chance(0.5))
                    node.Compact();
            ScheduleCompaction();
        });
    }

    /// <summary>
    /// Does what PD does in a real cluster: leaves joint configurations that would otherwise stay, and destroys peers
    /// that were removed.
    /// </summary>
    private void ScheduleHousekeeping()
    {
        _world.After(_timeout, () =>
        {
            if (IsDone)
                return;
            if (_cluster.Leader is { } leader)
            {
                var config = leader.Raft!.ConfState;
                if (config.VotersOutgoing.Count > 0 && _world.Chance(0.2))
                    Propose(leader, new ConfChangeV2());
                // A leader may not have applied the change that added a peer yet. Such a peer is new, not removed.
                bool IsRemoved(SimNode n) =>
                    !IsIn(config, n.Id) && leader.Raft.AppliedIndex > _cluster.MemberSince.GetValueOrDefault(n.Id);
                foreach (var node in _cluster.Nodes.Where(n => n != leader && !n.IsDestroyed && IsRemoved(n)).ToList())
                    if (_world.Chance(0.3))
                        node.Destroy();
            }
            ScheduleHousekeeping();
        });
    }

    private static bool IsIn(ConfState config, ulong id) =>
        config.Voters.Contains(id)
        || config.VotersOutgoing.Contains(id)
        || config.Learners.Contains(id)
        || config.LearnersNext.Contains(id);

    private void Count(string fault)
    {
        _world.Coverage.Count("fault: " + fault);
        if (_world.IsTracing)
            _world.Trace("fault: " + fault);
    }

    // ---- processes

    private SimNode? AnyLive() => _cluster.LiveNodes.ToList() is { Count: > 0 } live ? _world.Pick(live) : null;

    private void CrashOne()
    {
        if (AnyLive() is { } node)
            CrashAndRestart(node, "restart of one peer");
    }

    private void CrashLeader()
    {
        if ((_cluster.Leader ?? AnyLive()) is { } node)
            CrashAndRestart(node, "restart of the leader");
    }

    private void CrashAll()
    {
        foreach (var node in _cluster.LiveNodes.ToList())
            CrashAndRestart(node, "restart of all peers");
    }

    private void CrashAndRestart(SimNode node, string fault)
    {
        // In half of the cases, restart the peer almost immediately. The data that it lost must not matter even if the
        // other peers have not noticed the crash.
        var downTime = _world.Between(TimeSpan.Zero, _world.Chance(0.5) ? _timeout / 10 : _timeout * 4);
        var inWrite = _world.Chance(0.4);
        Count(inWrite ? fault + ", during a write" : fault);
        if (inWrite)
        {
            node.CrashInNextWrite = downTime;
            return;
        }
        node.Crash();
        _world.After(downTime, node.Start);
    }

    /// <summary>
    /// Crashes each new leader after a few messages, which reach only some of its followers. The logs diverge, and keep
    /// uncommitted entries of many terms (figure 8 of the Raft paper).
    /// </summary>
    private void ChurnLeaders()
    {
        Count("leaders crash as soon as they are elected");
        var until = _world.Now + _timeout * 40;
        ulong doomed = 0;
        Watch();

        void Watch() => _world.After(_timeout / 100, () =>
            {
                if (IsDone || _world.Now > until)
                    return;
                if (_cluster.Leader is { } leader && leader.Raft!.Term > doomed)
                {
                    doomed = leader.Raft.Term;
                    Doom(leader);
                }
                Watch();
            });
    }

    private void Doom(SimNode leader)
    {
        foreach (var other in _cluster.Nodes.Where(_ => _world.Chance(0.5)))
            CutBoth(leader, other);
        _world.After(_world.Between(TimeSpan.Zero, _timeout / 6), () =>
        {
            _cluster.Network.Heal();
            leader.Crash();
            _world.After(_world.Between(TimeSpan.Zero, _timeout * 2), leader.Start);
        });
    }

    private void Pause()
    {
        var node = _world.Chance(0.5) ? _cluster.Leader ?? AnyLive() : AnyLive();
        if (node is null)
            return;
        var midStep = _world.Chance(0.5);
        Count(midStep ? "pause in the middle of a step" : "pause");
        node.Pause(_world.Between(TimeSpan.Zero, _timeout * 4), midStep);
    }

    private void SlowDisk()
    {
        if (AnyLive() is not { } node)
            return;
        var applier = _world.Chance(0.5);
        Count(applier ? "slow applier" : "slow disk");
        if (applier)
            node.ApplierSlowness = 100;
        else
            node.DiskSlowness = 20;
        _world.After(_world.Between(_timeout, _timeout * 4), () => node.DiskSlowness = node.ApplierSlowness = 1);
    }

    // ---- network

    private void HealLater()
    {
        _world.After(_world.Between(_timeout / 2, _timeout * 4), _cluster.Network.Heal);
    }

    private void Split()
    {
        Count("partition");
        _world.Partition([.. _cluster.Nodes.Select(n => n.Id)], _cluster.Network.Cut);
        HealLater();
    }

    private void CutOneWay()
    {
        Count("links cut in one direction");
        _world.CutOneWay([.. _cluster.Nodes.Select(n => n.Id)], _cluster.Network.Cut);
        HealLater();
    }

    private void IsolateLeader()
    {
        if (_cluster.Leader is not { } leader)
            return;
        Count("leader isolated");
        foreach (var other in _cluster.Nodes)
            CutBoth(leader, other);
        HealLater();
    }

    private void CutBoth(SimNode a, SimNode b)
    {
        _cluster.Network.Cut(a.Id, b.Id);
        _cluster.Network.Cut(b.Id, a.Id);
    }

    /// <summary>
    /// Leaves the leader only the followers that it needs for its lease. Then isolates the leader, and restarts these
    /// followers or makes them campaign. A follower that breaks its promise would elect another leader while the old
    /// lease still holds.
    /// </summary>
    private void AttackLease()
    {
        if (_cluster.Leader is not { } leader)
            return;
        Count("attack on the lease");
        var config = leader.Raft!.ConfState;
        var others = _cluster
            .LiveNodes.Where(n => n != leader && config.Voters.Contains(n.Id))
            .OrderBy(_ => _world.Random.Next())
            .ToList();
        var faithful = others.Take(config.Voters.Count / 2).ToList();
        foreach (var unheard in others.Except(faithful))
            CutBoth(leader, unheard);
        _world.After(_world.Between(_timeout, _timeout * 2.5), () =>
        {
            foreach (var other in _cluster.Nodes)
                CutBoth(leader, other);
            foreach (var node in _world.Chance(0.5) ? faithful : [])
            {
                node.Crash();
                _world.After(_world.Between(TimeSpan.Zero, _timeout / 20), node.Start);
            }

            for (var attempt = 0; attempt < 15; attempt++)
                _world.After(_timeout * attempt / 10, () =>
                    faithful.FirstOrDefault()?.Do((raft, now) => raft.Campaign(now))
                );
        });
        _world.After(_timeout * 4.5, _cluster.Network.Heal);
    }

    /// <summary>
    /// Transfers the leadership, and then cuts all links to the old leader, which must no longer serve reads by its
    /// lease. Sometimes the message that makes the new leader campaign arrives only after the old leader has given up
    /// the transfer.
    /// </summary>
    private void AttackTransfer()
    {
        if (_cluster.Leader is not { } leader)
            return;
        var voters = leader.Raft!.ConfState.Voters.Where(v => v != leader.Id).ToList();
        if (voters.Count == 0)
            return;
        Count("attack on a transfer");
        if (_world.Chance(0.5))
            _cluster.Network.LateOffer = (_world.Between(_timeout, _timeout * 2), Deafen);
        else
            _world.After(_timeout / 50, Deafen);
        leader.Do((raft, _) => raft.TransferLeader(_world.Pick(voters)));

        void Deafen()
        {
            foreach (var other in _cluster.Nodes)
                _cluster.Network.Cut(other.Id, leader.Id);
            HealLater();
        }
    }

    /// <summary>
    /// Enters a joint configuration whose only incoming voter is the leader. Isolates the leader before the outgoing
    /// voters learn of the commit, so that they can elect another leader.
    /// </summary>
    private void AttackJointLease()
    {
        if (_cluster.Leader is not { Raft: { } raft } leader)
            return;
        Count("attack on the lease of a joint configuration");
        var index = raft.LastIndex + 1;
        var demotions = raft
            .ConfState.Voters.Except([leader.Id])
            .Select(id => Single(ConfChangeType.AddLearnerNode, id));
        Propose(leader, new ConfChangeV2 { Transition = ConfChangeTransition.Explicit, Changes = { demotions } });
        Watch(attempts: 50);

        void Watch(int attempts)
        {
            if (raft.CommittedIndex >= index)
                IsolateLeader();
            else if (attempts > 0)
                _world.After(_timeout / 200, () => Watch(attempts - 1));
        }
    }

    // ---- administration

    private void Transfer()
    {
        if (_cluster.Leader is not { } leader)
            return;
        var voters = leader.Raft!.ConfState.Voters.ToList();
        Count("leader transfer");
        leader.Do((raft, _) => raft.TransferLeader(_world.Pick(voters)));
    }

    private void Campaign()
    {
        Count("forced campaign");
        AnyLive()?.Do((raft, now) => raft.Campaign(now));
    }

    private void ChangeMembers()
    {
        if (_cluster.Leader is not { } leader)
            return;
        var config = leader.Raft!.ConfState;
        Count("membership change proposed");
        if (config.VotersOutgoing.Count > 0)
        {
            Propose(leader, new ConfChangeV2());
            return;
        }
        var changes = Enumerable
            .Range(0, _world.Chance(0.6) ? 1 : _world.Random.Next(2, 5))
            .Select(_ => DrawChange(leader, config))
            .DistinctBy(c => c.NodeId)
            .ToList();
        var transition = _world.Pick([
            ConfChangeTransition.Auto,
            ConfChangeTransition.Auto,
            ConfChangeTransition.Implicit,
            ConfChangeTransition.Explicit,
        ]);
        Propose(leader, new ConfChangeV2 { Transition = transition, Changes = { changes } });
    }

    private ConfChangeSingle DrawChange(SimNode leader, ConfState config)
    {
        var members = config.Voters.Count + config.Learners.Count;
        if (members < _profile.MaxNodes + 2 && _world.Chance(0.5))
            return Single(ConfChangeType.AddLearnerNode, _cluster.NewPeerId());
        if (config.Learners.Count > 0 && _world.Chance(0.7))
        {
            // Promote a learner only when it replicates the log: a peer without data cannot vote yet.
            var learner = _world.Pick([.. leader.Raft!.Followers.Where(f => f.IsLearner)]);
            return Single(
                learner.State == ReplicationState.Replicate ? ConfChangeType.AddNode : ConfChangeType.RemoveNode,
                learner.Id
            );
        }
        return Single(
            _world.Chance(0.4) ? ConfChangeType.AddLearnerNode : ConfChangeType.RemoveNode,
            _world.Pick(config.Voters)
        );
    }

    private static ConfChangeSingle Single(ConfChangeType type, ulong id) => new() { ChangeType = type, NodeId = id };

    private void Propose(SimNode leader, ConfChangeV2 change) =>
        leader.Do(
            (raft, _) =>
            {
                var result = raft.ProposeConfChange(change);
                _world.Coverage.Count(
                    result.Accepted ? "conf changes proposed" : $"conf changes refused: {result.Refusal}"
                );
            }
        );
}

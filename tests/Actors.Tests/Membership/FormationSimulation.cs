using TiKvActors.Cluster.Membership;
using TiKvActors.Protocol;

namespace TiKvActors.Actors.Tests.Membership;

/// <summary>
/// Runs nodes with a <see cref="ClusterFormation"/> each, in virtual time and from one random number generator. Around
/// them is a model of what they rely on: a network that loses, delays and repeats messages; the meta group as a
/// register that needs a majority, with leaders that may be outdated and writes whose outcome stays unknown; and Akka's
/// membership with its joins, welcomes, gossip and removals, a split-brain resolver on each member, and quarantines.
/// </summary>
internal sealed class FormationSimulation
{
    private static readonly TimeSpan Longest = TimeSpan.FromSeconds(10);

    private static readonly FormationSettings Settings = new() { RetryInterval = TimeSpan.FromSeconds(0.5) };

    /// <summary>How long a member is unresponsive before the failure detector suspects it.</summary>
    private static readonly TimeSpan Suspicion = TimeSpan.FromSeconds(4.5);

    /// <summary>How long the suspects must stay the same before the split-brain resolver acts.</summary>
    private static readonly TimeSpan Stable = TimeSpan.FromSeconds(2);

    /// <summary>An Akka cluster. It is created when an actor system joins itself.</summary>
    private sealed class Cluster
    {
        public HashSet<SystemAddress> Removed { get; } = [];
    }

    private sealed class Node(string address, bool votes)
    {
        public string Address => address;

        public bool Votes => votes;

        public bool IsRunning { get; set; }

        public bool IsPaused { get; set; }

        /// <summary>The addresses that this node's messages don't reach.</summary>
        public HashSet<string> Cuts { get; } = [];

        public bool Leads { get; set; }

        public SystemAddress Id { get; set; } = new();

        public ClusterFormation Core { get; set; } = null!;

        public AkkaMemberPhase Phase { get; set; }

        public Cluster? Cluster { get; set; }

        public HashSet<SystemAddress> Members { get; } = [];

        /// <summary>The members that a split-brain resolver has downed, as far as this system knows.</summary>
        public HashSet<SystemAddress> Quarantined { get; } = [];

        public Dictionary<SystemAddress, TimeSpan> HeardAt { get; } = [];

        public (int Count, TimeSpan Since) Suspects { get; set; }

        public string? Joining { get; set; }

        public bool AskedForRestart { get; set; }

        /// <summary>Inputs that arrived while the process was paused.</summary>
        public List<Action> Backlog { get; } = [];

        public bool IsMember => Phase is AkkaMemberPhase.Joining or AkkaMemberPhase.Up or AkkaMemberPhase.Leaving;

        public AkkaClusterView View => new(Phase, new HashSet<SystemAddress>(Members), new HashSet<SystemAddress>());
    }

    private readonly Random _random;
    private readonly PriorityQueue<Action, (TimeSpan, long)> _events = new();
    private readonly List<Node> _nodes = [];
    private readonly List<(TimeSpan At, SystemAddress Initiator)> _records = [];

    /// <summary>The cluster that each actor system has joined, even if it is no longer a member.</summary>
    private readonly Dictionary<SystemAddress, Cluster> _clusters = [];

    private TimeSpan _now;
    private long _sequence;
    private long _lastUid;
    private double _loss;
    private double _delay = 0.02;

    public FormationSimulation(int seed, int voters, int others)
    {
        _random = new Random(seed);
        for (var i = 0; i < voters + others; i++)
            _nodes.Add(new Node($"n{i + 1}", i < voters));
        Every(0.1, Elect);
        Every(0.1, Tick);
        Every(0.3, Gossip);
        Every(0.5, Resolve);
    }

    /// <summary>The number of committed incarnations.</summary>
    public int Incarnations => _records.Count;

    public int Restarts { get; private set; }

    public int SelfJoins { get; private set; }

    /// <summary>The number of requested restarts by cause.</summary>
    public Dictionary<RestartCause, int> Causes { get; } = [];

    private IReadOnlyList<Node> Voters => [.. _nodes.Where(n => n.Votes)];

    public void StartAll()
    {
        foreach (var node in _nodes)
            After(_random.NextDouble() * 2, () => Start(node));
    }

    public void StopAll()
    {
        foreach (var node in _nodes)
            Stop(node);
    }

    public void StartSome(int voters)
    {
        foreach (var node in Shuffled(Voters).Take(voters).Concat(_nodes.Where(n => !n.Votes)))
            After(_random.NextDouble() * 2, () => Start(node));
    }

    /// <summary>
    /// Injects random faults for a time: nodes stop, start, pause, leave or are removed, and the network loses messages
    /// or is partitioned. Afterwards the network works again and paused nodes resume, but stopped nodes stay stopped.
    /// </summary>
    public void Trouble(TimeSpan time)
    {
        _loss = _random.NextDouble() * 0.3;
        _delay = _random.Next(3) == 0 ? 1.5 : 0.1;
        var end = _now + time;
        Fault(end);
        Run(time);
        _loss = 0;
        _delay = 0.02;
        Heal();
        foreach (var node in _nodes)
            Resume(node);

        // Nodes that are leaving take up to 5 seconds to stop.
        Run(TimeSpan.FromSeconds(10));
    }

    /// <summary>Cuts the network from one node to another, in that direction only. Nodes are numbered from 1.</summary>
    public void Cut(int from, int to) => _nodes[from - 1].Cuts.Add(_nodes[to - 1].Address);

    /// <summary>Cuts random links, in one direction or both, with random pauses between the cuts.</summary>
    public void CutAtRandom()
    {
        for (var cuts = 1 + _random.Next(2 * _nodes.Count); cuts > 0; cuts--)
        {
            var from = 1 + _random.Next(_nodes.Count);
            var to = 1 + _random.Next(_nodes.Count);
            if (from == to)
                continue;
            Cut(from, to);
            if (_random.Next(2) == 0)
                Cut(to, from);
            Run(TimeSpan.FromSeconds(_random.NextDouble() * 6));
        }
    }

    public void Heal() => _nodes.ForEach(n => n.Cuts.Clear());

    /// <summary>Stops a random minority of the voters, or none, and starts all other nodes.</summary>
    public void Settle()
    {
        var away = Shuffled(Voters).Take(_random.Next((Voters.Count + 1) / 2)).ToList();
        foreach (var node in _nodes)
        {
            if (away.Contains(node))
                Stop(node);
            else if (!node.IsRunning)
                Start(node);
        }
    }

    public void Run(TimeSpan time)
    {
        var end = _now + time;
        while (_events.TryPeek(out _, out var next) && next.Item1 <= end)
        {
            var action = _events.Dequeue();
            _now = next.Item1;
            action();
            Check();
        }

        _now = end;
    }

    /// <summary>
    /// Returns whether all running nodes are Up in the cluster of the newest incarnation, know its number, and list
    /// each other as members.
    /// </summary>
    public bool IsOneCluster()
    {
        var running = _nodes.Where(n => n.IsRunning).ToList();
        return running.All(n =>
            n.Phase == AkkaMemberPhase.Up
            && n.Cluster == running[0].Cluster
            && n.Core.Incarnation == (ulong)_records.Count
            && running.All(m => n.Members.Contains(m.Id))
        );
    }

    public string Show() =>
        string.Join(
            "; ",
            _nodes.Select(n =>
                $"{Show([n.Id])}{(n.Votes ? "*" : "")}{(n.IsRunning ? "" : " stopped")} {n.Phase} in incarnation "
                + $"{n.Core?.Incarnation} of {_records.Count}, members [{Show(n.Members)}], "
                + $"quarantined [{Show(n.Quarantined)}]"
            )
        );

    private static string Show(IEnumerable<SystemAddress> systems) =>
        string.Join(' ', systems.Select(s => $"{s.Address}#{s.Uid}").Order());

    // ---- invariants

    private void Check()
    {
        foreach (var node in _nodes.Where(n => n.IsRunning && n.IsMember && n.Core.Incarnation != 0))
        {
            var initiator = _records[(int)node.Core.Incarnation - 1].Initiator;
            if (!_clusters.TryGetValue(initiator, out var cluster) || cluster != node.Cluster)
                throw new InvalidOperationException(
                    $"{node.Id} is in another cluster than the founder of its incarnation: {Show()}"
                );
        }
    }

    private void CheckSelfJoin(Node node)
    {
        // Another record may have replaced the node's own after the node read it. What the node has read is valid for
        // the response timeout.
        var newest = _records.FindLastIndex(r => r.At <= _now);
        var replaced = newest < _records.Count - 1 ? _records[newest + 1].At : TimeSpan.MaxValue;
        for (var i = newest; i >= 0; replaced = _records[i].At, i--)
        {
            if (replaced <= _now - Settings.ResponseTimeout)
                break;
            if (_records[i].Initiator.Equals(node.Id))
                return;
        }

        throw new InvalidOperationException(
            $"{node.Id} makes a cluster without a commit of the newest incarnation: {Show()}"
        );
    }

    // ---- processes

    private void Start(Node node)
    {
        if (node.IsRunning)
            return;
        node.IsRunning = true;
        node.Id = new SystemAddress { Address = node.Address, Uid = ++_lastUid };
        node.Core = new ClusterFormation(Settings, node.Id, [.. Voters.Select(v => v.Address)], () =>
            (ulong)_random.NextInt64()
        );
        node.Phase = AkkaMemberPhase.Outside;
        node.Cluster = null;
        node.Joining = null;
        node.AskedForRestart = false;
        node.Members.Clear();
        node.Quarantined.Clear();
        node.HeardAt.Clear();
    }

    private static void Stop(Node node)
    {
        node.IsRunning = false;
        node.IsPaused = false;
        node.Leads = false;
        node.Backlog.Clear();
    }

    private static void Resume(Node node)
    {
        if (!node.IsPaused)
            return;
        node.IsPaused = false;
        foreach (var action in node.Backlog)
            action();
        node.Backlog.Clear();
    }

    private void Restart(Node node, RestartReason reason)
    {
        Causes[reason.Cause] = Causes.GetValueOrDefault(reason.Cause) + 1;
        Restarts++;
        if (node.AskedForRestart)
            throw new InvalidOperationException($"{node.Id} wants to be started again twice");
        node.AskedForRestart = true;
        var id = node.Id;
        After(_random.NextDouble() * 3, () =>
        {
            if (!node.IsRunning || !node.Id.Equals(id))
                return;
            Stop(node);
            Start(node);
        });
    }

    private void Fault(TimeSpan end)
    {
        if (_now >= end)
            return;
        After(_random.NextDouble() * 4, () => Fault(end));
        var node = _nodes[_random.Next(_nodes.Count)];
        switch (_random.Next(16))
        {
            case 0 or 1:
                Stop(node);
                break;
            case 2 or 3 or 4:
                Start(node);
                break;
            case 5:
                foreach (var all in _nodes.Where(_ => _random.Next(4) > 0))
                    Stop(all);
                break;
            case 6 or 7:
                if (!node.IsRunning || node.IsPaused)
                    break;
                node.IsPaused = true;
                After(_random.NextDouble() * 30, () => Resume(node));
                break;
            case 8:
                var side = _nodes.Where(_ => _random.Next(2) == 0).ToHashSet();
                foreach (var any in _nodes)
                    any.Cuts.UnionWith(
                        _nodes.Where(n => side.Contains(n) != side.Contains(any)).Select(n => n.Address)
                    );
                After(_random.NextDouble() * 20, Heal);
                break;
            case 11 or 12:
                var other = Shuffled(_nodes.Where(n => n != node))[0].Address;
                node.Cuts.Add(other);
                After(_random.NextDouble() * 30, () => node.Cuts.Remove(other));
                break;
            case 13 or 14:
                LoseOneByOne(end);
                break;
            case 9 or 10:
                Remove(node);
                break;
            default:
                Leave(node);
                break;
        }
    }

    /// <summary>
    /// Cuts the first voter that is Up off from the other voters, sequentially. It has the lowest address, so it downs
    /// them all, while they down it.
    /// </summary>
    private void LoseOneByOne(TimeSpan end)
    {
        if (Voters.FirstOrDefault(v => v.IsRunning && v.Phase == AkkaMemberPhase.Up) is not { } node)
            return;
        var seconds = 0.0;
        foreach (var other in Shuffled(Voters.Where(v => v != node)))
        {
            if (_now + TimeSpan.FromSeconds(seconds) < end)
                After(seconds, () => node.Cuts.Add(other.Address));
            seconds += 2 + (_random.NextDouble() * 2);
        }

        After(seconds + 5 + (_random.NextDouble() * 10), node.Cuts.Clear);
    }

    /// <summary>
    /// Removes a node as a split brain resolver may do at any time. The other members learn of it by gossip, and so
    /// does the node if it can be reached.
    /// </summary>
    private void Remove(Node node)
    {
        if (
            node.Cluster is { } cluster
            && node.IsMember
            && _nodes.Any(n => n != node && n.Cluster == cluster && n.Phase == AkkaMemberPhase.Up)
        )
            cluster.Removed.Add(node.Id);
    }

    private void Leave(Node node)
    {
        if (!node.IsRunning || node.IsPaused || node.Phase != AkkaMemberPhase.Up)
            return;
        node.Phase = AkkaMemberPhase.Leaving;
        var id = node.Id;
        After(_random.NextDouble() * 5, () =>
        {
            if (!node.IsRunning || !node.Id.Equals(id) || node.Phase != AkkaMemberPhase.Leaving)
                return;
            node.Cluster!.Removed.Add(id);
            node.Phase = AkkaMemberPhase.Left;
            Tick(node);
            Stop(node);
        });
    }

    // ---- the meta group

    private bool HasQuorum(Node from) => 2 * Voters.Count(v => Converses(from, v)) > Voters.Count;

    private bool ReachesLeader(Node from) => _nodes.Any(n => n.Leads && Converses(from, n) && HasQuorum(n));

    private void Elect()
    {
        foreach (
            var old in _nodes.Where(n =>
                n.Leads && (!n.IsRunning || (!n.IsPaused && !HasQuorum(n) && _random.Next(20) == 0))
            )
        )
            old.Leads = false;
        var able = Voters.Where(v => v.IsRunning && !v.IsPaused && HasQuorum(v)).ToList();
        if (able.Count == 0 || (able.Any(v => v.Leads) && _random.Next(300) > 0) || _random.Next(10) > 0)
            return;
        // An earlier leader that is paused or partitioned does not learn of the election, so there can be two leaders
        // for a while.
        foreach (var other in able)
            other.Leads = false;
        able[_random.Next(able.Count)].Leads = true;
    }

    /// <summary>Reads the record. While no leader answers, asks the voters repeatedly until the deadline.</summary>
    private void Read(Node node, ulong round, TimeSpan deadline)
    {
        var id = node.Id;
        After(Delay(), () =>
        {
            var known = ReachesLeader(node) && _random.NextDouble() >= _loss;
            if (!known && _now < deadline)
            {
                After(1, () => In(node, id, () =>
                    {
                        foreach (var voter in Voters.Where(v => v != node))
                            Send(node, voter.Address, _ => { });
                        Read(node, round, deadline);
                    }));
                return;
            }

            var record = _records.Count == 0 ? null : new MetaRecord { Revision = (ulong)_records.Count };
            var incarnation =
                _records.Count == 0 ? null : new ClusterIncarnation { Initiator = _records[^1].Initiator };
            After(Delay(), () => In(node, id, () =>
                {
                    if (known)
                        node.Core.RecordRead(round, record, incarnation, node.View, _now);
                    else
                        node.Core.RecordReadFailed(round, _now);
                }));
        });
    }

    private void Commit(Node node, FormationAction.CommitRecord commit)
    {
        if (!node.Votes)
            throw new InvalidOperationException($"{node.Id} has no vote and founds");
        var id = node.Id;
        After(Delay(), () =>
        {
            if (HasQuorum(node) && (ulong)_records.Count == commit.ExpectedRevision)
                _records.Add((_now, commit.Incarnation.Initiator));
            // The response may be lost.
            After(_random.NextDouble() < _loss ? Longest.TotalSeconds : Delay(), () =>
                In(node, id, () => node.Core.CommitEnded(_now))
            );
        });
        // The write may be executed long after the node has stopped waiting for it.
        if (_random.NextDouble() < _loss)
        {
            After(Longest.TotalSeconds * _random.NextDouble() * 2, () =>
            {
                if (HasQuorum(node) && (ulong)_records.Count == commit.ExpectedRevision)
                    _records.Add((_now, commit.Incarnation.Initiator));
            });
        }
    }

    // ---- the nodes

    private void Tick()
    {
        foreach (var node in _nodes)
            Tick(node);
    }

    private void Tick(Node node)
    {
        // A paused node misses its ticks; they are not delivered later.
        if (node.IsRunning && !node.IsPaused)
            In(node, node.Id, () => node.Core.Tick(node.View, node.Leads, _now));
    }

    /// <summary>
    /// Passes an input to a node, and executes the actions that the node's <see cref="ClusterFormation"/> requests. If
    /// the node is paused, the input waits until it resumes. If the actor system with this id has stopped, the input is
    /// dropped.
    /// </summary>
    private void In(Node node, SystemAddress id, Action action)
    {
        if (!node.IsRunning || !node.Id.Equals(id))
            return;
        if (node.IsPaused)
        {
            node.Backlog.Add(() => In(node, id, action));
            return;
        }

        if (
            node.Cluster is { } cluster
            && cluster.Removed.Contains(id)
            && node.IsMember
            && _random.Next(10) == 0
            && HearsOfRemoval(node)
        )
            node.Phase = AkkaMemberPhase.Downed;
        action();
        var wanted = node.Core.Actions.ToList();
        node.Core.Actions.Clear();
        foreach (var one in wanted)
            Perform(node, one);
    }

    private bool HearsOfRemoval(Node node) =>
        _nodes.Any(n => n != node && Converses(node, n) && n.Cluster == node.Cluster && n.IsMember);

    private void Perform(Node node, FormationAction action)
    {
        switch (action)
        {
            case FormationAction.ReadRecord read:
                Read(node, read.Round, _now + Longest);
                break;
            case FormationAction.CommitRecord commit:
                Commit(node, commit);
                break;
            case FormationAction.Ask ask:
                Send(node, ask.Address, to =>
                {
                    if (to.Core.Respond(ask.Request, to.View) is { } response)
                        Send(to, node.Address, requester =>
                            requester.Core.Receive(response, requester.View, requester.Leads, _now)
                        );
                });
                break;
            case FormationAction.Join join when join.Address == node.Address:
                CheckSelfJoin(node);
                if (!node.IsMember)
                {
                    SelfJoins++;
                    BecomeMember(node, new Cluster(), [node.Id]);
                    node.Phase = AkkaMemberPhase.Up;
                }

                break;
            case FormationAction.Join join:
                node.Joining = join.Address;
                SendJoin(node);
                break;
            case FormationAction.Restart restart:
                Restart(node, restart.Reason);
                break;
        }
    }

    // ---- Akka's membership

    private void SendJoin(Node node)
    {
        var id = node.Id;
        Send(node, node.Joining!, to => Admit(to, id));
    }

    private void Admit(Node contact, SystemAddress joiner)
    {
        if (
            contact.Phase is not (AkkaMemberPhase.Joining or AkkaMemberPhase.Up)
            || contact.Cluster!.Removed.Contains(joiner)
        )
            return;
        foreach (var old in contact.Members.Where(m => m.Address == joiner.Address && !m.Equals(joiner)).ToList())
            contact.Cluster.Removed.Add(old);
        contact.Members.Add(joiner);
        var cluster = contact.Cluster;
        var members = contact.Members.ToList();
        Send(contact, joiner.Address, to =>
        {
            if (to.Id.Equals(joiner) && to.Phase == AkkaMemberPhase.Outside && to.Joining == contact.Address)
                BecomeMember(to, cluster, members);
        });
    }

    private void BecomeMember(Node node, Cluster cluster, IEnumerable<SystemAddress> members)
    {
        node.Phase = AkkaMemberPhase.Joining;
        node.Cluster = cluster;
        node.Joining = null;
        node.Members.UnionWith(members);
        _clusters.Add(node.Id, cluster);
    }

    private void Gossip()
    {
        foreach (var node in _nodes.Where(n => n.IsRunning && !n.IsPaused))
        {
            // Akka repeats a join until it is answered.
            if (node is { Phase: AkkaMemberPhase.Outside, Joining: not null } && _random.Next(30) == 0)
                SendJoin(node);
            if (!node.IsMember)
                continue;
            node.Members.RemoveWhere(m => m != node.Id && node.Cluster!.Removed.Contains(m));
            var to = node.Members.ElementAt(_random.Next(node.Members.Count));
            var from = node.Id;
            var isUp = node.Phase == AkkaMemberPhase.Up;
            var cluster = node.Cluster!;
            var members = node.Members.ToList();
            var downed = node.Quarantined.ToList();
            Send(node, to.Address, receiver =>
            {
                if (
                    receiver.Cluster != cluster
                    || !receiver.IsMember
                    || !members.Contains(receiver.Id)
                    || !receiver.Members.Contains(from)
                )
                    return;
                receiver.Members.UnionWith(
                    members.Where(m => !cluster.Removed.Contains(m) && !receiver.Quarantined.Contains(m))
                );
                Down(receiver, downed);
                if (isUp && receiver.Phase == AkkaMemberPhase.Joining && AllKnow(receiver))
                    receiver.Phase = AkkaMemberPhase.Up;
            });
        }
    }

    /// <summary>
    /// Returns whether all running members that a system lists also list that system. Akka's leader makes a member Up
    /// when all reachable members have the same state.
    /// </summary>
    private bool AllKnow(Node node) =>
        _nodes
            .Where(n => n.IsRunning && n.IsMember && node.Members.Contains(n.Id))
            .All(n => n.Members.Contains(node.Id));

    /// <summary>
    /// Runs each member's failure detector and split-brain resolver (keep-majority), on what that member alone has
    /// observed. So two members can down each other, and a member can down the others sequentially.
    /// </summary>
    private void Resolve()
    {
        foreach (var node in _nodes.Where(n => n.IsRunning && n.IsMember))
        {
            foreach (var member in node.Members)
            {
                // A paused node suspects nobody.
                if (
                    node.IsPaused
                    || !node.HeardAt.ContainsKey(member)
                    || _nodes.Any(n => n.Id.Equals(member) && Converses(node, n))
                )
                    node.HeardAt[member] = _now;
            }

            var suspects = node.Members.Where(m => _now - node.HeardAt[m] >= Suspicion).ToList();
            if (suspects.Count != node.Suspects.Count)
                node.Suspects = (suspects.Count, _now);
            if (suspects.Count == 0 || _now - node.Suspects.Since < Stable)
                continue;
            var voters = node
                .Members.Where(m => Voters.Any(v => v.Address == m.Address))
                .OrderBy(m => m.Address)
                .ToList();
            var lead = voters.Count - (2 * voters.Count(suspects.Contains));
            Down(
                node,
                lead > 0 || (lead == 0 && voters.Count > 0 && !suspects.Contains(voters[0])) ? suspects : [node.Id]
            );
        }
    }

    private static void Down(Node node, List<SystemAddress> downed)
    {
        if (downed.Contains(node.Id))
        {
            node.Phase = AkkaMemberPhase.Downed;
            return;
        }

        node.Quarantined.UnionWith(downed.Where(node.Members.Contains));
        node.Members.ExceptWith(downed);
    }

    // ---- time and network

    /// <summary>Returns whether a connection can be opened. That needs both directions.</summary>
    private static bool Connects(Node from, Node to) =>
        !from.Cuts.Contains(to.Address) && !to.Cuts.Contains(from.Address);

    /// <summary>Returns whether a node gets responses from another one, or from itself.</summary>
    private static bool Converses(Node from, Node to) =>
        to.IsRunning
        && !to.IsPaused
        && Connects(from, to)
        && !from.Quarantined.Contains(to.Id)
        && !to.Quarantined.Contains(from.Id);

    /// <summary>
    /// Tells a sender that its handshake has failed because of a quarantine. A sender that has quarantined the receiver
    /// ends the handshake first, so it never learns that it is quarantined itself.
    /// </summary>
    private void FailHandshake(Node from, SystemAddress id, Node to)
    {
        if (!to.IsRunning || to.IsPaused || !Connects(from, to))
            return;
        if (from.Quarantined.Contains(to.Id))
            In(from, id, () => from.Core.ConnectionRefused(to.Address, from.View, _now));
        else
            In(from, id, () => from.Core.Quarantined(to.Address, from.View));
    }

    private void Send(Node from, string address, Action<Node> deliver)
    {
        var id = from.Id;
        for (var copies = _random.NextDouble() < _loss ? 2 : 1; copies > 0; copies--)
        {
            if (_random.NextDouble() < _loss)
                continue;
            After(Delay(), () =>
            {
                var to = _nodes.First(n => n.Address == address);
                if (from.Quarantined.Contains(to.Id) || to.Quarantined.Contains(id))
                    FailHandshake(from, id, to);
                else if (!from.Cuts.Contains(address))
                    In(to, to.Id, () => deliver(to));
            });
        }
    }

    private double Delay() => _delay * (_random.NextDouble() + (_random.NextDouble() < _loss ? 10 : 0));

    private void After(double seconds, Action action) =>
        _events.Enqueue(action, (_now + TimeSpan.FromSeconds(seconds), ++_sequence));

    private void Every(double seconds, Action action) => After(seconds, () =>
        {
            action();
            Every(seconds, action);
        });

    private List<Node> Shuffled(IEnumerable<Node> nodes)
    {
        var list = nodes.ToArray();
        _random.Shuffle(list);
        return [.. list];
    }
}

using TiKvActors.Cluster.Membership;
using TiKvActors.Protocol;

namespace TiKvActors.Cluster.Tests.Membership;

/// <summary>Runs the tables and policies of three PD nodes and a store in virtual time. PD runs on node 0.</summary>
public sealed class ConnectivitySimulationTests
{
    private const int LostRounds = 7;

    private static readonly int[] _pdNodes = [0, 1, 2];
    private static readonly int[] _nodes = [.. _pdNodes, 3];
    private static readonly SystemAddress[] _ids =
    [
        .. _nodes.Select(n => new SystemAddress { Address = $"{n}", Uid = n }),
    ];

    [Fact]
    public void Cuts_that_a_PD_node_bridges_down_nobody_and_leave_every_node_a_route_to_PD()
    {
        var directions = _nodes.SelectMany(from => _nodes.Except([from]).Select(to => (from, to))).ToList();
        for (var cuts = 0; cuts < 1 << directions.Count; cuts++)
        {
            var network = new Network();
            network.Cuts.UnionWith(directions.Where((_, bit) => (cuts >> bit) % 2 == 1));
            var hubs = _pdNodes.Where(hub => _nodes.All(node => network.Converse(hub, node))).ToList();
            if (hubs.Count == 0)
                continue;

            network.Run(LostRounds + 3);

            Assert.Empty(network.Downing);
            Assert.All(directions, d => Assert.True(network.Converse(d.from, d.to) || network.Vouched.Contains(d)));
            foreach (var node in _nodes)
            {
                var via = (int?)network.Tables[node].BridgeTo(_ids[0])?.Uid ?? node;
                Assert.True(network.Converse(node, via) && network.Converse(via, 0));
            }

            foreach (var leader in _pdNodes)
            {
                Assert.Equal(hubs.Select(hub => $"{hub}"), network.Advice[leader].Targets.Order());
                Assert.Equal(!network.Converse(leader, 0), network.Advice[leader].HandsOver);
            }
        }
    }

    [Theory]
    [InlineData(new[] { 0 }, LostRounds - 1, new int[0])]
    [InlineData(new[] { 0 }, LostRounds + 2, new[] { 0, 1, 2 })]
    [InlineData(new[] { 0, 3 }, 20, new[] { 0 })]
    [InlineData(new[] { 2 }, 20, new int[0])]
    public void Only_PDs_node_is_downed_early_and_it_agrees(int[] mute, int rounds, int[] downing)
    {
        var network = new Network();
        for (var i = 0; i < 5; i++)
        {
            network.Run(rounds: 3);
            network.Cuts.UnionWith(mute.SelectMany(from => _nodes.Select(to => (from, to))));
            network.Run(rounds);
            // The failure detectors of both sides must notice, although the mute nodes still get probes.
            Assert.DoesNotContain(network.Vouched, v => mute.Contains(v.Observer) || mute.Contains(v.Subject));
            network.Cuts.Clear();
        }

        Assert.Equal(downing, network.Downing.Order());
    }

    [Theory]
    [InlineData(new[] { 0 }, 8, new int[0])]
    [InlineData(new[] { 0 }, 11, new[] { 0 })]
    [InlineData(new[] { 1 }, 20, new int[0])]
    [InlineData(new[] { 0, 1 }, 20, new int[0])]
    public void PDs_node_leaves_if_it_stays_slow_and_its_successor_is_not(int[] slow, int rounds, int[] leaving)
    {
        var network = new Network();
        for (var i = 0; i < 2; i++)
        {
            network.Run(rounds: 3);
            network.Run(rounds, slow);
        }

        Assert.Equal(leaving, network.Leaving.Order());
    }

    [Fact]
    public void PDs_node_is_downed_for_a_short_outage_if_it_is_already_slow()
    {
        var network = new Network();
        network.Run(rounds: 3, slow: 0);

        network.Cuts.UnionWith(_nodes.Select(to => (0, to)));
        network.Run(LostRounds - 1, slow: 0);

        Assert.Equal(_pdNodes, network.Downing.Order());
    }

    [Fact]
    public void Node_whose_connections_resume_in_turn_does_not_down_PDs_node()
    {
        var network = new Network();
        network.Run(rounds: 3);
        network.Cuts.UnionWith(_nodes.Select(from => (from, 1)));
        network.Run(LostRounds + 3);

        network.Cuts.ExceptWith([(2, 1), (3, 1)]);
        network.Run(rounds: 5);

        Assert.Empty(network.Downing);
    }

    [Fact]
    public void Leader_that_misses_PD_downs_its_node_only_if_it_cannot_hand_over()
    {
        var network = new Network { Leader = 1 };
        network.Cuts.Add((0, 1));

        network.Run(rounds: 20, slow: 2);
        Assert.False(network.Advice[1].HandsOver);
        Assert.Empty(network.Downing);

        network.Run(rounds: 5, slow: 2);
        Assert.Equal([1], network.Downing);
    }

    private sealed class Network
    {
        private readonly PdFailoverPolicy[] _policies;
        private TimeSpan _now;

        public Network() => _policies = [.. _nodes.Select(n => new PdFailoverPolicy(_ids[n], Tables[n]))];

        public ConnectivityTable[] Tables { get; } = [.. _ids.Select(id => new ConnectivityTable(id, LostRounds))];

        public HashSet<(int From, int To)> Cuts { get; } = [];

        /// <summary>The indirect heartbeats of the last round.</summary>
        public HashSet<(int Observer, int Subject)> Vouched { get; } = [];

        /// <summary>The nodes that have decided to down PD's node.</summary>
        public HashSet<int> Downing { get; } = [];

        public HashSet<int> Leaving { get; } = [];

        public Dictionary<int, MetaLeaderAdvice> Advice { get; } = [];

        public int Leader { get; init; }

        public bool Converse(int a, int b) => !Cuts.Contains((a, b)) && !Cuts.Contains((b, a));

        public void Run(int rounds, params int[] slow)
        {
            for (var i = 0; i < rounds; i++)
            {
                _now += TimeSpan.FromSeconds(0.5);
                Vouched.Clear();
                foreach (var node in _nodes)
                    RunRound(node, slow.Contains(node));
            }
        }

        private void RunRound(int from, bool isSlow)
        {
            var others = _nodes.Except([from]).ToList();
            var probe = Tables[from].NextRound(others.Select(n => _ids[n]), isSlow, isDegraded: isSlow);
            var succession = _ids[.._pdNodes.Length];
            Advice[from] = _policies[from].AdviseLeader(succession[0], _now);
            var isDeadlocked = _policies[from].IsDeadlocked(succession[0], leads: from == Leader, _now);
            if (isDeadlocked || _policies[from].ShouldDown(succession[0], succession))
                Downing.Add(from);
            if (_policies[from].ShouldLeave(succession, _now))
                Leaving.Add(from);
            foreach (var to in others.Where(to => !Cuts.Contains((from, to))))
            {
                if (_pdNodes.Contains(from))
                    Vouched.UnionWith(Tables[to].Receive(probe).Select(subject => (to, (int)subject.Uid)));
                if (Converse(from, to))
                    Tables[from].Receive(new ConnectivityProbeResponse { From = _ids[to] });
            }
        }
    }
}

using Google.Protobuf;
using TiKvActors.Protocol.Eraftpb;

namespace TiKvActors.Raft.Tests;

/// <summary>
/// The peers of one group and the messages between them. The test advances the time and delivers the messages. Every
/// group begins at index 5 of term 5.
/// </summary>
internal sealed class TestGroup
{
    public const ulong InitialIndex = 5,
        InitialTerm = 5;

    private readonly Dictionary<(ulong, ulong), Link> _links = [];

    /// <param name="withoutData">The members that have no data yet.</param>
    public TestGroup(
        int voters,
        Func<RaftConfig, RaftConfig>? configure = null,
        IEnumerable<ulong>? learners = null,
        IEnumerable<ulong>? withoutData = null
    )
    {
        Configure = configure ?? (c => c);
        var confState = new ConfState
        {
            Voters = { Enumerable.Range(1, voters).Select(i => (ulong)i) },
            Learners = { learners ?? [] },
        };
        foreach (var id in confState.Voters.Concat(confState.Learners).Except(withoutData ?? []))
            Add(id, confState, InitialIndex, InitialTerm);
        foreach (var id in withoutData ?? [])
            AddUninitialised(id);
    }

    private Func<RaftConfig, RaftConfig> Configure { get; }

    private RaftConfig Config => Peers.Values.First().Config;

    public SortedDictionary<ulong, TestPeer> Peers { get; } = [];

    public TestPeer this[ulong id] => Peers[id];

    /// <summary>The time, which is the same on all peers.</summary>
    public TimeSpan Now { get; set; } = TimeSpan.FromHours(1);

    /// <summary>The messages that were sent, but not delivered yet.</summary>
    public List<Message> InTransit { get; } = [];

    public TestPeer Leader => Peers.Values.Single(p => p.Node.IsLeader);

    /// <summary>Adds a peer without data or a configuration.</summary>
    public void AddUninitialised(ulong id) => Add(id, new ConfState(), 0, 0);

    public void Cut(ulong a, ulong b) => LinkOf(a, b).CutAt ??= Now;

    public bool IsCut(ulong a, ulong b) => LinkOf(a, b).CutAt is not null;

    public void CutOff(ulong id)
    {
        foreach (var other in Peers.Keys.Where(o => o != id))
            Cut(id, other);
    }

    public void Heal()
    {
        foreach (var link in _links.Values)
        {
            if (SupportOver(link).Epoch == 0)
                link.Epoch++;
            link.CutAt = null;
        }
    }

    /// <summary>
    /// Returns the support that the stores of two peers give each other. It outlasts a cut by an election timeout.
    /// </summary>
    public LivenessSupport SupportBetween(ulong a, ulong b) => SupportOver(LinkOf(a, b));

    /// <summary>Ends the promises that a peer has made or got.</summary>
    public void BeginEpochs(ulong id)
    {
        foreach (var other in Peers.Keys)
            LinkOf(id, other).Epoch++;
    }

    public void Send(IEnumerable<Message> messages) => InTransit.AddRange(messages.Where(m => !IsCut(m.From, m.To)));

    public void Tick(ulong id, int times = 1)
    {
        for (var i = 0; i < times; i++)
        {
            Now += this[id].Config.TickInterval;
            this[id].Node.Tick(Now);
        }
    }

    /// <summary>Advances the time of all peers, and delivers all messages in between.</summary>
    public void TickAll(int times)
    {
        for (var i = 0; i < times; i++)
        {
            Now += Config.TickInterval;
            foreach (var peer in Peers.Values)
                peer.Node.Tick(Now);
            Stabilize();
        }
    }

    /// <summary>
    /// Advances the time without ticks or heartbeats of stores, until all leases and promises have ended.
    /// </summary>
    public void PassElectionTimeout()
    {
        Now += Config.ElectionTimeout * 2;
        foreach (var link in _links.Values)
            link.Epoch++;
    }

    public void Elect(ulong id)
    {
        PassElectionTimeout();
        Assert.True(this[id].Node.Campaign(Now));
        Stabilize();
        Assert.True(this[id].Node.IsLeader);
    }

    public ProposeResult Propose(ulong id, string data) => this[id].Node.Propose(ByteString.CopyFromUtf8(data));

    public ProposeResult ProposeConfChange(ulong id, params (ConfChangeType Type, ulong Peer)[] changes) =>
        this[id]
            .Node.ProposeConfChange(
                new ConfChangeV2
                {
                    Changes = { changes.Select(c => new ConfChangeSingle { ChangeType = c.Type, NodeId = c.Peer }) },
                }
            );

    /// <summary>Processes all peers and delivers their messages until nothing is left to do.</summary>
    public void Stabilize(Action<ulong, Ready>? seen = null)
    {
        for (var round = 0; ; round++)
        {
            Assert.True(round < 1000, "the group does not come to rest");
            foreach (var (id, peer) in Peers)
            {
                while (peer.Node.HasReady)
                {
                    var ready = peer.Process();
                    seen?.Invoke(id, ready);
                }
            }
            if (InTransit.Count == 0)
                return;
            DeliverAll();
        }
    }

    public void DeliverAll()
    {
        Message[] messages = [.. InTransit];
        InTransit.Clear();
        foreach (var message in messages)
            if (Peers.TryGetValue(message.To, out var peer))
                peer.Node.Step(message, Now);
    }

    private void Add(ulong id, ConfState confState, ulong index, ulong term)
    {
        var config = Configure(new RaftConfig { Id = id, Name = $"peer {id}" });
        Peers[id] = new TestPeer(this, config, confState, index, term);
    }

    private LivenessSupport SupportOver(Link link)
    {
        var heardAt = link.CutAt ?? Now;
        if (Now >= heardAt + Config.ElectionTimeout)
            return LivenessSupport.None;
        var until = heardAt + Config.ElectionTimeout * (1 - Config.ClockDriftBound);
        return new LivenessSupport(link.Epoch, until, until.Ticks);
    }

    private Link LinkOf(ulong a, ulong b)
    {
        var ends = (Math.Min(a, b), Math.Max(a, b));
        _links.TryAdd(ends, new Link());
        return _links[ends];
    }

    private sealed class Link
    {
        public ulong Epoch { get; set; } = 1;

        public TimeSpan? CutAt { get; set; }
    }
}

using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Stores;
using MetaPeer = TiKvActors.Protocol.Metapb.Peer;

namespace TiKvActors.Regions.Tests.Stores;

/// <summary>
/// Tests three stores with one peer each of region 1. The peer on store 1 leads in term 6. The tests deliver the
/// messages.
/// </summary>
public sealed class SafeTsAdvancerTests
{
    private readonly Region _region = new()
    {
        Id = 1,
        RegionEpoch = new RegionEpoch { ConfVer = 1, Version = 1 },
    };
    private readonly Dictionary<ulong, ReadProgress> _peers = [];
    private readonly Dictionary<ulong, SafeTsAdvancer> _stores = [];
    private readonly List<(ulong From, ulong To)> _wanted = [];
    private readonly List<(ulong Region, ulong Timestamp)> _asked = [];
    private readonly Queue<(ulong From, ulong To, CheckLeaderRequest Request)> _sent = [];

    public SafeTsAdvancerTests()
    {
        for (var id = 1ul; id <= 3; id++)
            _region.Peers.Add(new MetaPeer { Id = 10 + id, StoreId = id });
        foreach (var self in _region.Peers)
        {
            var id = self.StoreId;
            var table = new ReadProgressTable();
            table.Add(1, _peers[id] = new ReadProgress(self));
            _peers[id].Publish(_region, term: 6, leaderId: 11, appliedIndex: 20);
            _stores[id] = new SafeTsAdvancer(
                id,
                table,
                TimeSpan.FromMinutes(1),
                to => _wanted.Add((id, to)),
                (region, ts) => _asked.Add((region, ts)),
                (to, request) => _sent.Enqueue((id, to, request))
            );
        }
    }

    [Fact]
    public void Followers_learn_the_safe_timestamp_in_the_next_round()
    {
        Round(100, applied: 20, safeTs: 90);
        Assert.Equal([90ul, 0ul, 0ul], SafeTs);
        Round(200, applied: 20, safeTs: 200);
        Assert.Equal([200ul, 90ul, 90ul], SafeTs);
        Assert.Equal([(1ul, 100ul), (1ul, 200ul)], _asked);
    }

    [Fact]
    public void Rounds_run_only_while_a_peer_is_asked_for_its_safe_timestamp()
    {
        var now = TimeSpan.FromHours(1);
        Assert.False(_stores[1].Tick(now));
        _peers[2].NoteDemand();
        Assert.True(_stores[2].Tick(now));
        Assert.Equal([(2ul, 1ul)], _wanted);
        _stores[1].NoteDemand(now);
        Assert.True(_stores[1].Tick(now + TimeSpan.FromSeconds(59)));
        Assert.False(_stores[1].Tick(now + TimeSpan.FromSeconds(60)));
        Assert.False(_stores[2].Tick(now + TimeSpan.FromSeconds(60)));
        Assert.Single(_wanted);
    }

    [Fact]
    public void Leader_without_a_majority_finds_no_safe_timestamp()
    {
        _peers[2].Publish(_region, term: 7, leaderId: 0, appliedIndex: 20);
        _peers[3].Publish(_region, term: 7, leaderId: 12, appliedIndex: 20);
        Round(100, applied: 20, safeTs: 100);
        Assert.Equal([0ul, 0ul, 0ul], SafeTs);
        _peers[3].Publish(_region, term: 6, leaderId: 11, appliedIndex: 20);
        Round(200, applied: 20, safeTs: 200);
        Assert.Equal([200ul, 0ul, 0ul], SafeTs);
    }

    [Fact]
    public void Idle_leader_is_asked_only_after_it_has_applied_entries()
    {
        _peers[1].Publish(_region, term: 6, leaderId: 11, appliedIndex: 20, isIdle: true);
        // A transaction that began after the first round holds a lock.
        Round(100, applied: 20, safeTs: 250);
        Assert.Equal(100ul, _peers[1].SafeTs);
        Assert.Equal(200ul, RoundWithoutAnswer(200));
        Assert.Equal(250ul, RoundWithoutAnswer(300));
        Assert.Single(_asked);

        _peers[1].Publish(_region, term: 6, leaderId: 11, appliedIndex: 21, isIdle: true);
        RoundWithoutAnswer(400);
        Assert.Equal((1ul, 400ul), _asked[^1]);
    }

    [Fact]
    public void Idle_leader_needs_a_majority_too()
    {
        _peers[1].Publish(_region, term: 6, leaderId: 11, appliedIndex: 20, isIdle: true);
        Round(100, applied: 20, safeTs: ulong.MaxValue);
        _peers[2].Publish(_region, term: 7, leaderId: 12, appliedIndex: 20);
        _peers[3].Publish(_region, term: 7, leaderId: 12, appliedIndex: 20);
        Assert.Equal(100ul, RoundWithoutAnswer(200));
    }

    [Fact]
    public void New_leader_takes_part_in_the_next_round()
    {
        _stores[2].Begin(100);
        _peers[2].Publish(_region, term: 7, leaderId: 12, appliedIndex: 20);
        _stores[2].Begin(200);
        Assert.Equal([(1ul, 200ul)], _asked);
    }

    [Fact]
    public void Late_responses_are_ignored()
    {
        _stores[1].Begin(100);
        var late = _stores[2].Respond(_sent.Dequeue().Request);
        _sent.Clear();
        _stores[1].Begin(200);
        _stores[1].Resolved(new ResolveTsRequest(1, 200, 6, 200), new ReadState { AppliedIndex = 20, SafeTs = 200 });
        _stores[1].Checked(2, late);
        _stores[1].Resolved(new ResolveTsRequest(1, 100, 6, 100), new ReadState { AppliedIndex = 20, SafeTs = 100 });
        Assert.Equal(0ul, _peers[1].SafeTs);
        // A result from another term.
        _stores[1].Begin(300);
        _stores[1].Resolved(new ResolveTsRequest(1, 300, 5, 300), new ReadState { AppliedIndex = 20, SafeTs = 300 });
        Deliver();
        Assert.Equal(0ul, _peers[1].SafeTs);
    }

    [Fact]
    public void Peer_uses_a_safe_timestamp_after_it_has_applied_the_entries_below_it()
    {
        Round(100, applied: 30, safeTs: 100);
        Round(200, applied: 40, safeTs: 200);
        Round(300, applied: 50, safeTs: 300);
        Assert.Equal(0ul, _peers[2].SafeTs);
        // The safe timestamp of a peer that is always behind advances, too.
        _peers[2].Publish(_region, term: 6, leaderId: 11, appliedIndex: 35);
        Assert.Equal(100ul, _peers[2].SafeTs);
        _peers[2].Publish(_region, term: 6, leaderId: 11, appliedIndex: 45);
        Assert.Equal(200ul, _peers[2].SafeTs);
    }

    [Fact]
    public void Joint_configuration_needs_a_majority_of_both_halves()
    {
        var joint = _region.Clone();
        joint.Peers[1].Role = PeerRole.DemotingVoter;
        joint.Peers[2].Role = PeerRole.DemotingVoter;
        joint.Peers.Add(
            new MetaPeer
            {
                Id = 14,
                StoreId = 4,
                Role = PeerRole.IncomingVoter,
            }
        );
        joint.Peers.Add(
            new MetaPeer
            {
                Id = 15,
                StoreId = 5,
                Role = PeerRole.IncomingVoter,
            }
        );
        Assert.False(joint.IsMajority(p => p.StoreId <= 3));
        Assert.False(joint.IsMajority(p => p.StoreId is 1 or 4 or 5));
        Assert.True(joint.IsMajority(p => p.StoreId is 1 or 2 or 4));
    }

    private IEnumerable<ulong> SafeTs => _region.Peers.Select(p => _peers[p.StoreId].SafeTs);

    /// <summary>Runs one round on store 1, whose peer gets this result.</summary>
    private void Round(ulong timestamp, ulong applied, ulong safeTs)
    {
        _stores[1].Begin(timestamp);
        _stores[1]
            .Resolved(
                new ResolveTsRequest(1, timestamp, 6, timestamp),
                new ReadState { AppliedIndex = applied, SafeTs = safeTs }
            );
        Deliver();
    }

    /// <summary>Runs one round on store 1, and returns the safe timestamp of its peer, which answers nothing.</summary>
    private ulong RoundWithoutAnswer(ulong timestamp)
    {
        _stores[1].Begin(timestamp);
        Deliver();
        return _peers[1].SafeTs;
    }

    private void Deliver()
    {
        while (_sent.TryDequeue(out var sent))
            _stores[sent.From].Checked(sent.To, _stores[sent.To].Respond(sent.Request));
    }
}

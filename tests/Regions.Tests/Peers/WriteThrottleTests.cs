using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Errors;
using TiKvActors.Regions.Links;

namespace TiKvActors.Regions.Tests.Peers;

/// <summary>Tests peers whose store falls behind. A tick is a tenth of a second.</summary>
public sealed class WriteThrottleTests
{
    private const int BacklogBytes = 8 << 20;

    /// <summary>A put of this value is slightly larger than what a store at pressure 1 accepts in a tick.</summary>
    private static readonly string _value = new('v', 105_000);

    private readonly PeerCluster _cluster = new(3, resources: r =>
        r with
        {
            Pressure = new StoreWritePressure(BacklogBytes),
        }
    );
    private readonly PeerCluster.Replica _leader;

    public WriteThrottleTests() => _leader = _cluster.Elect();

    private StoreWritePressure Pressure => _leader.Resources.Pressure;

    [Theory]
    [InlineData(1.0, 11)]
    [InlineData(0.9, 22)]
    [InlineData(0.8, 44)]
    public void Leader_spreads_writes_over_a_second_and_refuses_those_that_are_left(double pressure, int accepted)
    {
        Pressure.OfEngines = pressure;
        var puts = Put(50);

        _cluster.Tick(5);
        Assert.Equal(accepted * 6 / 11, puts.TakeWhile(IsWritten).Count());
        _cluster.Tick(5);
        Assert.Equal(accepted, puts.Count(IsWritten));
        Assert.All(puts[accepted..], put => Assert.Contains("compactions", put.Outcome.Error!.ServerIsBusy.Reason));

        // The refused writes don't delay later ones.
        _cluster.Tick();
        Assert.True(IsWritten(Put(1)[0]));
    }

    [Fact]
    public void Reads_deletions_and_unlocks_pass_waiting_writes()
    {
        Pressure.OfEngines = 1;
        var puts = Put(20);
        var get = TestRead.Get(_leader, "a");
        var delete = new TestWrite(_leader.Context(), TimeSpan.MaxValue, Requests.Delete("a"));
        var unlock = new TestUnlock(_leader.Context(), "b");
        _cluster.Submit(_leader, get, delete, unlock);

        Assert.False(puts[1].Outcome.IsSettled);
        Assert.All([get.Outcome, delete.Outcome, unlock.Outcome], o =>
            Assert.True(o is { IsSettled: true, Error: null })
        );
    }

    [Fact]
    public void Large_deletion_waits_for_full_links_but_not_for_its_store()
    {
        Pressure.OfEngines = 1;
        Put(20);
        Assert.True(IsWritten(Delete(keys: 1000)));

        foreach (var follower in _cluster.Replicas.Where(r => r != _leader))
        {
            var link = new LinkFlowControl(LinkLimits.Default, new AtomicCounter(), incarnation: 1, wake: () => { });
            link.Backlog.Reserve(LinkLimits.Default.FullBytes);
            _leader.Resources.Links[follower.StoreId] = link;
        }

        var large = Delete(keys: 1000);
        Assert.True(IsWritten(Delete(keys: 1)));
        _cluster.Tick(10);
        Assert.Equal(RegionErrorKind.ServerIsBusy, large.Outcome.Kind);

        TestWrite Delete(int keys)
        {
            var mutations = Enumerable.Range(0, keys).Select(i => Requests.Delete($"{i:D100}"));
            var delete = new TestWrite(_leader.Context(), TimeSpan.MaxValue, [.. mutations]);
            _cluster.Submit(_leader, delete);
            return delete;
        }
    }

    [Fact]
    public void Imports_are_refused_before_other_writes()
    {
        Pressure.OfEngines = 0.5;
        var import = new TestWrite(_leader.Context(), TimeSpan.MaxValue, Requests.Put("a", "1")) { Imports = true };
        _cluster.Submit(_leader, import);
        Assert.Equal(RegionErrorKind.ServerIsBusy, import.Outcome.Kind);
        Assert.True(IsWritten(Put(1)[0]));
    }

    [Fact]
    public void Region_that_waits_for_its_split_slows_its_writes_down()
    {
        _leader.Peer.Requests.Throttle.SplitPressure = 1;
        var puts = Put(20);
        _cluster.Tick(10);
        Assert.True(IsWritten(puts[0]));
        Assert.Contains("split", puts[^1].Outcome.Error!.ServerIsBusy.Reason);
    }

    [Fact]
    public void Store_whose_garbage_collection_is_behind_slows_its_writes_down()
    {
        Pressure.OfGarbage = 1;
        var puts = Put(20);
        _cluster.Tick(10);
        Assert.True(IsWritten(puts[0]));
        Assert.Contains("garbage", puts[^1].Outcome.Error!.ServerIsBusy.Reason);
    }

    [Fact]
    public void Waiting_writes_have_no_effect_when_the_leader_steps_down()
    {
        Pressure.OfEngines = 1;
        var puts = Put(3);
        var next = _cluster.Replicas.First(r => r != _leader);
        _cluster.Submit(_leader, new TestTransfer(_leader.Context(), next.Peer.Self));
        Assert.Equal([null, RegionErrorKind.NotLeader, RegionErrorKind.NotLeader], puts.Select(p => p.Outcome.Kind));
    }

    [Fact]
    public void Full_region_keeps_room_for_deletions()
    {
        var cluster = new PeerCluster(1, c => c with { MaxPendingRequests = 8 });
        var leader = cluster.Elect();
        var puts = Enumerable.Range(0, 8).Select(_ => TestWrite.Put(leader, "a", "1")).ToArray();
        var delete = new TestWrite(leader.Context(), TimeSpan.MaxValue, Requests.Delete("a"));
        cluster.Submit(leader, [.. puts, delete]);
        Assert.Equal(RegionErrorKind.ServerIsBusy, puts[^1].Outcome.Kind);
        Assert.True(IsWritten(delete));
    }

    [Fact]
    public void Leader_whose_applier_is_behind_accepts_writes_again_when_it_has_caught_up()
    {
        _leader.HoldApply = true;
        Load(ticks: 30);
        Assert.InRange(Pressure.LeaderBacklog.Value, BacklogBytes / 2, BacklogBytes * 5 / 4);

        _leader.HoldApply = false;
        _cluster.Tick(5);
        Assert.Equal(0, Pressure.LeaderBacklog.Value);
        Assert.All(Put(20), put => Assert.True(IsWritten(put)));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void Followers_whose_appliers_are_behind_limit_their_memory_and_keep_their_leader(int count)
    {
        var term = _leader.Peer.Raft.Term;
        var slow = _cluster.Replicas.Where(r => r != _leader).Take(count).ToList();
        var backlog = slow[0].Resources.Pressure.FollowerBacklog;
        slow.ForEach(r => r.HoldApply = true);
        Load(ticks: 30);
        _cluster.Tick(40);
        Assert.InRange(backlog.Value, 2 * BacklogBytes, (2 * BacklogBytes) + (2 << 20));

        slow.ForEach(r => r.HoldApply = false);
        _cluster.Tick(20);
        Assert.Equal(_leader.Peer.Raft.LastIndex, slow[0].Peer.Replica.AppliedIndex);
        Assert.Equal(0, backlog.Value);
        Assert.Equal(term, _cluster.LeaderOf(1).Peer.Raft.Term);
    }

    [Fact]
    public void Entries_that_wait_for_a_majority_put_no_pressure_on_the_store()
    {
        _cluster.CutOff(_leader.StoreId);
        _cluster.HoldJournal(_leader.StoreId);
        Put(1);
        Assert.InRange(Pressure.LeaderBacklog.Value, _value.Length, _value.Length + 200);
        _cluster.ReleaseJournal(_leader.StoreId);
        _cluster.Run();
        Assert.Equal(0, Pressure.LeaderBacklog.Value);
    }

    private static bool IsWritten(TestWrite write) => write.Outcome is { IsSettled: true, Error: null };

    private void Load(int ticks)
    {
        for (var i = 0; i < ticks; i++)
        {
            Put(8);
            _cluster.Tick();
        }
    }

    private TestWrite[] Put(int count)
    {
        var puts = Enumerable.Range(0, count).Select(_ => TestWrite.Put(_leader, "k", _value)).ToArray();
        _cluster.Submit(_leader, puts);
        return puts;
    }
}

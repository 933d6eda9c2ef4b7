using TiKvActors.Raft;
using TiKvActors.Regions.Liveness;

namespace TiKvActors.Regions.Tests.Liveness;

/// <summary>
/// Tests the stores' part of docs/internals/leases.md. Store 1 has the leader of region 1, and store 2 a follower that
/// has made its promise. A peer has the id of its store.
/// </summary>
public sealed class StoreLivenessTests
{
    private const ulong Term = 6;

    private static readonly RaftConfig _config = new() { Id = 1 };

    private readonly TestStores _stores = new(_config);
    private readonly PeerLiveness _leader;
    private readonly PeerLiveness _follower;
    private readonly ulong _epoch;

    public StoreLivenessTests()
    {
        _leader = PeerOn(1);
        _follower = PeerOn(2);
        _leader.Lead(Term, [2]);
        _stores.Tick(5);
        _epoch = _follower.Promise(1, Term);
        Assert.True(HasLease);
    }

    private LivenessSupport Support => _leader.SupportFrom(2);

    private bool HasLease =>
        Support.Epoch == _epoch && _stores.Now < Support.Until && _leader.WallTicks < Support.WallUntil;

    private bool IsPromised => _follower.PromisedLeader == 1;

    private int Audits => _stores.Sent.Count(sent => sent.Heartbeat.Promised is not null);

    // ---- support

    [Fact]
    public void Five_heartbeats_a_second_keep_the_lease_and_disturb_no_peer()
    {
        _stores.Sent.Clear();
        for (var i = 0; i < 100; i++)
        {
            Assert.Empty(_stores.Tick());
            Assert.True(HasLease && IsPromised);
        }

        Assert.Equal(2 * 50, _stores.Sent.Count);
        Assert.Equal(0, Audits);
    }

    [Fact]
    public void Support_is_counted_from_the_sending_and_withdrawn_a_timeout_after_the_receipt()
    {
        var sentAt = _stores.Now;
        // The clock of store 2 is hours ahead, and the response is slow.
        var receivedAt = TimeSpan.FromHours(5);
        _stores[2].Receive(1, _stores[1].HeartbeatTo(2, sentAt), receivedAt);
        _stores[1].Receive(2, _stores[2].HeartbeatTo(1, receivedAt), sentAt + TimeSpan.FromMilliseconds(500));
        var until = sentAt + TimeSpan.FromMilliseconds(900);
        Assert.Equal(new LivenessSupport(_epoch, until, until.Ticks), Support);

        var end = receivedAt + _config.ElectionTimeout;
        for (var i = 0; i < 100; i++)
            _stores[2].Tick(end - TimeSpan.FromTicks(1), maxRegions: 1);
        Assert.True(IsPromised);
        Assert.Equal([1ul], _stores[2].Tick(end, maxRegions: 1));
        Assert.False(IsPromised);
    }

    [Theory]
    [InlineData(new ulong[] { 1 })]
    [InlineData(new ulong[] { 2 })]
    [InlineData(new ulong[] { 1, 2 })]
    public void Link_that_fails_in_either_direction_ends_the_epoch_permanently(ulong[] unheard)
    {
        _stores.IsCut = (from, _) => unheard.Contains(from);
        AwaitEndOfPromise(maxTicks: 22);
        Assert.Equal(0ul, _follower.Promise(1, Term));

        _stores.IsCut = (_, _) => false;
        Assert.Contains((1ul, 1ul), _stores.Tick(5));
        Assert.False(HasLease || IsPromised);
        Assert.True(_stores.Now < Support.Until);
        Assert.Equal(Support.Epoch, _follower.Promise(1, Term));
    }

    [Fact]
    public void Paused_leader_gets_no_lease_from_the_heartbeats_that_have_waited_for_it()
    {
        _stores.Paused.Add(1);
        _stores.Sent.Clear();
        AwaitEndOfPromise(maxTicks: 10);
        Assert.NotEmpty(_stores.Sent);
        foreach (var sent in _stores.Sent)
        {
            _stores[1].Receive(2, sent.Heartbeat, _stores.Now);
            Assert.False(HasLease);
        }
    }

    [Fact]
    public void Jump_of_the_wall_clocks_ends_no_promise_and_only_a_new_heartbeat_renews_the_lease()
    {
        _stores.WallOffsets[1] = TimeSpan.FromSeconds(8);
        _stores.WallOffsets[2] = TimeSpan.FromHours(1);
        _stores.Send(2, 1);
        Assert.False(HasLease);
        _stores.Tick(4);
        Assert.True(HasLease && IsPromised);
    }

    [Fact]
    public void Paused_store_does_not_blame_the_others()
    {
        _stores.Paused.Add(2);
        _stores.Tick(100);
        Assert.False(HasLease);
        _stores.Paused.Clear();
        _stores.Tick(5);
        Assert.True(HasLease && IsPromised);
    }

    [Fact]
    public void Overtaken_heartbeat_is_ignored()
    {
        var late = _stores[2].HeartbeatTo(1, _stores.Now);
        _stores.Tick(4);
        var support = Support;
        _stores[1].Receive(2, late, _stores.Now);
        Assert.Equal(support, Support);
    }

    [Fact]
    public void Silent_store_is_called_only_while_a_leader_needs_it()
    {
        _stores.IsCut = (_, _) => true;
        _stores.Tick(20);
        _stores.Sent.Clear();
        _stores.Tick(20);
        Assert.Equal([1ul], _stores.Sent.Select(sent => sent.From).Distinct());
    }

    [Fact]
    public void Peers_learn_of_a_lost_store_in_portions_and_followers_first()
    {
        PeerOn(2, region: 2).Lead(Term, [1]);
        foreach (var region in new ulong[] { 3, 4 })
            PeerOn(2, region).Promise(1, Term);
        _stores.Paused.Add(1);
        _stores.Now += _config.ElectionTimeout;
        var portions = new List<ulong[]>();
        for (var i = 0; i < 20; i++)
            portions.Add([.. _stores.Tick(maxRegions: 2).Select(told => told.Region)]);
        Assert.Equal(
            [
                [1, 3],
                [4, 2],
            ],
            portions.Where(portion => portion.Length > 0)
        );
    }

    // ---- restarts

    [Fact]
    public void Promise_outlives_the_actor_of_its_peer() => Assert.Equal(1ul, PeerOn(2).PromisedLeader);

    [Fact]
    public void Restarted_store_gives_its_support_in_a_new_epoch()
    {
        _stores.Restart(2);
        _stores.Tick(15);
        Assert.True(_stores.Now < Support.Until);
        Assert.NotEqual(_epoch, Support.Epoch);
    }

    /// <summary>The times in the echoes are those of another clock.</summary>
    [Fact]
    public void Restarted_store_inherits_neither_support_nor_promises()
    {
        _stores.Restart(1);
        var next = PeerOn(1);
        next.Lead(Term + 1, [2]);
        _stores.Tick(5);
        Assert.Equal(LivenessSupport.None, next.SupportFrom(2));
        AwaitEndOfPromise(maxTicks: 5);
    }

    // ---- releases

    [Theory]
    [InlineData("steps down")]
    [InlineData("removes the follower")]
    [InlineData("hangs")]
    public void Lease_ends_before_the_follower_is_released(string how)
    {
        PeerOn(1, region: 2).Lead(Term, [2]);
        var other = PeerOn(2, region: 2);
        other.Promise(1, Term);
        if (how == "steps down")
            _leader.StepDown();
        else if (how == "hangs")
            Assert.True(_leader.Depose());
        else
            _leader.Lead(Term, [3]);

        Assert.False(HasLease);
        Assert.Equal((2ul, 1ul), Assert.Single(_stores.Tick(6), told => told.Store == 2));
        Assert.False(IsPromised);
        Assert.Equal(1ul, other.PromisedLeader);
    }

    [Fact]
    public void Deposed_leader_has_no_support_until_it_leads_a_new_term()
    {
        _leader.Depose();
        _leader.Lead(Term, [2, 3]);
        Assert.Equal(LivenessSupport.None, Support);
        _leader.StepDown();
        Assert.False(_leader.Depose());
        _leader.Lead(Term + 1, [2]);
        Assert.Equal(_epoch, Support.Epoch);
    }

    [Fact]
    public void Late_release_does_not_end_the_promise_of_a_later_term()
    {
        StepDownAndLoseTheRelease();
        _leader.Lead(Term + 1, [2]);
        _follower.Promise(1, Term + 1);
        _stores[2].Receive(1, _stores.Sent.Single(sent => sent.Heartbeat.Released is not null).Heartbeat, _stores.Now);
        Assert.True(IsPromised);
    }

    [Fact]
    public void Lost_release_is_asked_for_again()
    {
        StepDownAndLoseTheRelease();
        AwaitEndOfPromise(maxTicks: 12);
        Assert.Equal(2, Audits);
    }

    [Fact]
    public void Audits_stop_until_something_changes()
    {
        // The follower of this region makes no promise, so the digests always differ.
        PeerOn(1, region: 2).Lead(Term, [2]);
        _stores.Tick(100);
        Assert.Equal(1, Audits);
        _leader.StepDown();
        AwaitEndOfPromise(maxTicks: 6);
    }

    private PeerLiveness PeerOn(ulong store, ulong region = 1) => new(_stores[store], region, store, peerId => peerId);

    private void StepDownAndLoseTheRelease()
    {
        _leader.StepDown();
        for (var i = 0; i < 6 && Audits == 0; i++)
            _stores.Tick();
        _stores.IsCut = (_, _) => true;
        _stores.Tick();
        _stores.IsCut = (_, _) => false;
    }

    /// <summary>Ticks until the promise ends, and checks that the lease has ended by then.</summary>
    private void AwaitEndOfPromise(int maxTicks)
    {
        Assert.True(IsPromised);
        for (var i = 0; i < maxTicks && IsPromised; i++)
            _stores.Tick();
        Assert.False(IsPromised);
        Assert.False(HasLease);
    }
}

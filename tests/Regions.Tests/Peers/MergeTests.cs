using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage.Mvcc;
using static TiKvActors.Support.Requests;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Regions.Tests.Peers;

/// <summary>
/// Tests the merge of two regions on three stores. Region 1 has the keys from "m", and the other region has the keys
/// before it.
/// </summary>
public sealed class MergeTests
{
    private readonly PeerCluster _cluster = new(3, c => c with { MergeTimeoutTicks = 20 });
    private readonly ulong _left;

    public MergeTests()
    {
        var leader = _cluster.Elect();
        _cluster.Submit(leader, TestWrite.Put(leader, "a", "1"), TestWrite.Put(leader, "z", "2"));
        var split = new TestSplit(leader.Context(), "m");
        _cluster.Submit(leader, split);
        _left = ((IReadOnlyList<Region>)split.Outcome.Result!)[0].Id;
        _cluster.Elect(_left);
        _cluster.Tick(3);
    }

    private PeerCluster.Replica Source => _cluster.LeaderOf(_left);

    private PeerCluster.Replica Target => _cluster.LeaderOf(1);

    private TestMerge Merge()
    {
        var merge = new TestMerge(Source.Context(), Target.Peer.Region);
        _cluster.Submit(Source, merge);
        return merge;
    }

    [Fact]
    public void Target_takes_over_range_and_rows_and_the_peers_of_the_source_end()
    {
        var versions = (Source.Peer.Region.RegionEpoch.Version, Target.Peer.Region.RegionEpoch.Version);
        Assert.Null(Merge().Outcome.Error);
        _cluster.Tick(10);

        var region = Target.Peer.Region;
        Assert.True(region is { StartKey.IsEmpty: true, EndKey.IsEmpty: true, MergeIsUnsettled: false });
        Assert.True(region.RegionEpoch.Version > Math.Max(versions.Item1 + 1, versions.Item2));
        Assert.All(_cluster.Stores, s => Assert.False(_cluster.Has(s.Key, _left)));
        Assert.All(_cluster.Stores.Values, s => Assert.True(RegionTransitions.IsMerged(s.States[_left])));
        var get = TestRead.Get(Target, "a");
        var put = TestWrite.Put(Target, "b", "3");
        _cluster.Submit(Target, get, put);
        Assert.Equal("1", get.Outcome.Result);
        Assert.Null(put.Outcome.Error);
    }

    [Fact]
    public void Source_serves_no_requests_while_a_replica_is_not_ready_and_the_target_does_not_take_over()
    {
        var slow = _cluster[Source.StoreId % 3 + 1, _left];
        slow.HoldApply = true;
        Merge();
        _cluster.Tick(3);
        var get = TestRead.Get(Source, "a");
        var put = TestWrite.Put(Source, "a", "3");
        _cluster.Submit(Source, get, put);
        Assert.Equal(RegionErrorKind.ProposalInMergingMode, get.Outcome.Kind);
        Assert.Equal(RegionErrorKind.ProposalInMergingMode, put.Outcome.Kind);
        Assert.Equal(Bytes("m"), Target.Peer.Region.StartKey);

        slow.HoldApply = false;
        _cluster.Tick(5);
        Assert.True(Target.Peer.Region.StartKey.IsEmpty);
    }

    [Fact]
    public void Merge_is_rolled_back_if_a_replica_does_not_become_ready_in_time()
    {
        var stuck = _cluster[Source.StoreId % 3 + 1, _left];
        stuck.HoldApply = true;
        Merge();
        _cluster.Tick(40);
        Assert.Equal(Bytes("m"), Target.Peer.Region.StartKey);
        var put = TestWrite.Put(Source, "a", "3");
        _cluster.Submit(Source, put);
        Assert.Null(put.Outcome.Error);

        // The replica learns afterwards that the merge has ended.
        stuck.HoldApply = false;
        _cluster.Tick(5);
        Assert.All(_cluster.Stores.Values, s => Assert.Equal(PeerState.Normal, s.States[_left].State));
    }

    [Fact]
    public void Merge_is_not_rolled_back_while_the_target_may_have_committed_it()
    {
        var targets = _cluster.Replicas.Where(replica => replica.Peer.Region.Id == 1).ToList();
        targets.ForEach(replica => replica.HoldApply = true);
        Merge();
        _cluster.Tick(40);
        Assert.All(_cluster.Stores.Values, s => Assert.Equal(PeerState.Merging, s.States[_left].State));

        targets.ForEach(replica => replica.HoldApply = false);
        _cluster.Tick(5);
        Assert.True(Target.Peer.Region.StartKey.IsEmpty);
    }

    [Fact]
    public void Merge_is_rolled_back_if_the_target_has_split_meanwhile()
    {
        var slow = _cluster[Source.StoreId % 3 + 1, _left];
        slow.HoldApply = true;
        Merge();
        _cluster.Submit(Target, new TestSplit(Target.Context(), "t"));
        slow.HoldApply = false;
        _cluster.Tick(5);
        var get = TestRead.Get(Source, "a");
        _cluster.Submit(Source, get);
        Assert.Equal("1", get.Outcome.Result);
        Assert.Equal(Bytes("m"), Source.Peer.Region.EndKey);
    }

    [Fact]
    public void Replica_that_restarts_during_a_merge_continues_with_it()
    {
        var store = Source.StoreId % 3 + 1;
        var slow = _cluster[store % 3 + 1, _left];
        slow.HoldApply = true;
        Merge();
        _cluster.Tick(2);
        Assert.Equal(PeerState.Merging, _cluster.Stores[store].States[_left].State);
        _cluster.Restart(store, _left);
        slow.HoldApply = false;
        _cluster.Tick(10);
        Assert.True(Target.Peer.Region.StartKey.IsEmpty);
        Assert.All(_cluster.Stores, s => Assert.False(_cluster.Has(s.Key, _left)));
    }

    /// <summary>
    /// In an idle region, no other entry is applied at the index of the lost step, so the next merge must not wait for
    /// one.
    /// </summary>
    [Fact]
    public void Target_can_merge_after_its_leader_has_lost_an_earlier_step()
    {
        var old = Target;
        var from = Source.Peer.Self;
        _cluster.CutOff(old.StoreId);
        for (var i = 0; i < 4; i++)
            _cluster.Submit(old, TestWrite.Put(old, "n", "1"));
        old.Peer.Step(
            new RaftMessage
            {
                RegionId = 1,
                FromPeer = from,
                ToPeer = old.Peer.Self,
                RegionEpoch = old.Peer.Region.RegionEpoch,
                Merge = new MergeMessage { Step = MergeStep.MergeCancel },
            },
            _cluster.Now
        );
        _cluster.Run();
        var between = _cluster.Elect();
        _cluster.Reconnect(old.StoreId);
        _cluster.Tick(30);
        _cluster.Submit(between, new TestTransfer(between.Context(), old.Peer.Self));
        _cluster.Tick(3);
        Assert.True(old.Peer.IsLeader);

        _cluster.Elect(_left);
        _cluster.Tick(3);
        Assert.Null(Merge().Outcome.Error);
        _cluster.Tick(10);
        Assert.True(Target.Peer.Region.StartKey.IsEmpty);
    }

    /// <summary>The source may have served reads at later timestamps than the target knows.</summary>
    [Fact]
    public void Target_needs_a_new_timestamp_before_it_commits_without_one_from_PD()
    {
        // Here the left region takes over the right one.
        var target = Source;
        target.Peer.Requests.Scheduler.TimestampIssued(target.Peer.Raft.Term, 1000, _cluster.Now);
        Assert.Equal(1000ul, HighestReadTs());
        _cluster.Submit(Target, new TestMerge(Target.Context(), target.Peer.Region));
        _cluster.Tick(5);
        Assert.Null(HighestReadTs());
        target.Peer.Requests.Scheduler.TimestampIssued(target.Peer.Raft.Term, 2000, _cluster.Now);
        Assert.Equal(2000ul, HighestReadTs());

        ulong? HighestReadTs()
        {
            var observer = new TestObserver(target.Context(), 0);
            _cluster.Submit(target, observer);
            Assert.Null(observer.Outcome.Error);
            return observer.HighestReadTs;
        }
    }

    [Fact]
    public void Locks_in_the_memory_of_the_source_pass_to_the_merged_region()
    {
        var locking = new TestPessimisticLock(Source.Context(), "b", "primary", isNew: true);
        _cluster.Submit(Source, locking);
        Assert.True(locking.Outcome is { IsSettled: true, Error: null });
        Assert.All(_cluster.Stores.Values, s => Assert.False(s.Data.ContainsKey(Bytes("b"))));

        Assert.Null(Merge().Outcome.Error);
        _cluster.Tick(3);
        Assert.True(Target.Peer.Region.StartKey.IsEmpty);
        var expected = new LockRecord
        {
            Kind = LockKind.Pessimistic,
            Primary = Bytes("primary"),
            StartTs = 10,
        }.Encode();
        Assert.All(_cluster.Stores.Values, s => Assert.Equal(expected, s.Data[Bytes("b")].ToByteArray()));
    }

    [Fact]
    public void Safe_timestamp_starts_anew_after_a_merge()
    {
        var region = Target.Peer.Region;
        var progress = new ReadProgress(Target.Peer.Self);
        progress.Publish(region, 6, 1, 20);
        progress.Learn(new ReadState { AppliedIndex = 20, SafeTs = 100 });
        Assert.Equal(100ul, progress.SafeTs);

        progress.Publish(RegionTransitions.Merge(Source.Peer.Region, region, 25), 6, 1, 30);
        Assert.Equal(0ul, progress.SafeTs);
        progress.Learn(new ReadState { AppliedIndex = 24, SafeTs = 110 });
        Assert.Equal(0ul, progress.SafeTs);
        progress.Learn(new ReadState { AppliedIndex = 25, SafeTs = 120 });
        Assert.Equal(120ul, progress.SafeTs);
    }

    [Fact]
    public void Merge_with_an_outdated_record_of_the_target_is_refused_and_the_source_continues_serving()
    {
        var outdated = Target.Peer.Region;
        _cluster.Submit(Target, new TestSplit(Target.Context(), "t"));
        _cluster.Tick(3);
        var merge = new TestMerge(Source.Context(), outdated);
        var get = TestRead.Get(Source, "a");
        _cluster.Submit(Source, merge, get);
        Assert.Contains("has changed", merge.Outcome.Error!.Message);
        Assert.Equal("1", get.Outcome.Result);
    }

    [Fact]
    public void Log_keeps_what_a_replica_lacks_until_it_has_applied_the_merge()
    {
        var behind = _cluster[Target.StoreId % 3 + 1, 1];
        behind.HoldApply = true;
        Merge();
        _cluster.Tick(5);
        Assert.True(Target.Peer.Region is { StartKey.IsEmpty: true, MergeIsUnsettled: true });
        Assert.True(_cluster.Has(behind.StoreId, _left));
        _cluster.CutOff(behind.StoreId);
        var value = new string('x', 1 << 20);
        for (var i = 0; i < 20; i++)
        {
            _cluster.Submit(Target, TestWrite.Put(Target, "n", value));
            _cluster.Tick();
        }

        Assert.True(Target.Peer.Raft.TruncatedIndex <= behind.Peer.Raft.LastIndex);
        behind.HoldApply = false;
        _cluster.Reconnect(behind.StoreId);
        _cluster.Tick(30);
        Assert.Equal(0, Target.SnapshotsMade);
        Assert.False(Target.Peer.Region.MergeIsUnsettled);
        Assert.False(_cluster.Has(behind.StoreId, _left));
    }

    /// <summary>Its log begins after the merge, so it could only send a snapshot.</summary>
    [Fact]
    public void Replica_that_was_added_after_the_merge_leaves_the_leadership_to_one_that_has_the_merge_in_its_log()
    {
        var behind = _cluster[Target.StoreId % 3 + 1, 1];
        behind.HoldApply = behind.HoldPulls = true;
        Merge();
        _cluster.Tick(5);
        _cluster.CutOff(behind.StoreId);
        var leader = Target;
        _cluster.Stores[4] = new MemoryStore();
        var added = new Protocol.Metapb.Peer
        {
            Id = 50,
            StoreId = 4,
            Role = PeerRole.Learner,
        };
        foreach (var type in new[] { ConfChangeType.AddLearnerNode, ConfChangeType.AddNode })
        {
            _cluster.Submit(
                leader,
                new TestChangePeers(leader.Context(), [new ChangePeerRequest { ChangeType = type, Peer = added }])
            );
            _cluster.Tick(5);
        }

        _cluster.Submit(leader, new TestTransfer(leader.Context(), added));
        _cluster.Tick(5);
        Assert.Equal(4ul, Target.StoreId);

        behind.HoldApply = false;
        _cluster.Reconnect(behind.StoreId);
        for (var i = 0; i < 50; i++)
        {
            _cluster.Tick();
            // The range of the other region is still taken on that store.
            behind.HeldPulls.ForEach(p => behind.Peer.IncomingSnapshot.PullFailed(p));
            behind.HeldPulls.Clear();
        }

        Assert.False(Target.Peer.Region.MergeIsUnsettled);
        Assert.False(_cluster.Has(behind.StoreId, _left));
    }

    [Theory]
    [InlineData("n", "", "not adjacent")]
    [InlineData("m", "flashback", "flashback")]
    [InlineData("m", "store", "not on the same stores")]
    [InlineData("m", "learner", "not on the same stores")]
    [InlineData("m", "merge", "earlier merge")]
    public void Regions_that_do_not_match_cannot_merge(string start, string difference, string reason)
    {
        var source = Source.Peer.Region;
        var target = Target.Peer.Region.Clone();
        Assert.Null(RegionTransitions.CheckMerge(source, target));
        Assert.Null(RegionTransitions.CheckMerge(target, source));
        target.StartKey = Bytes(start);
        target.IsInFlashback = difference == "flashback";
        target.MergeIsUnsettled = difference == "merge";
        if (difference == "store")
            target.Peers[0].StoreId = 9;
        if (difference == "learner")
            target.Peers[0].Role = Protocol.Metapb.PeerRole.Learner;
        Assert.Contains(reason, RegionTransitions.CheckMerge(source, target));
    }
}

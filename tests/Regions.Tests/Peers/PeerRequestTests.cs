using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftServerpb;
using static TiKvActors.Support.Requests;

namespace TiKvActors.Regions.Tests.Peers;

public sealed class PeerRequestTests
{
    [Fact]
    public void Write_is_applied_on_every_replica()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        var put = TestWrite.Put(leader, "a", "1");
        cluster.Submit(leader, put);
        cluster.Tick(4);

        Assert.True(put.Outcome.IsSettled);
        Assert.Null(put.Outcome.Error);
        Assert.All(cluster.Stores.Values, store => Assert.Equal("1", store.Data[Bytes("a")].ToStringUtf8()));
    }

    /// <summary>
    /// Each request fails all checks from a certain one on, so its error shows which check comes first.
    /// </summary>
    [Fact]
    public void Request_checks_run_in_the_order_of_TiKV()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        var follower = cluster.Replicas.First(r => !r.Peer.IsLeader);
        cluster.Submit(leader, new TestSplit(leader.Context(), "m"));
        cluster.Elect();
        leader = cluster.LeaderOf(1);
        var context = leader.Context();
        // Everything is wrong: store, peer, term, epoch and key.
        context.RegionEpoch = new RegionEpoch { ConfVer = 1, Version = 1 };
        context.Term = 1;

        Assert.Equal(
            RegionErrorKind.StoreNotMatch,
            Try(leader, c => c.Peer = new Protocol.Metapb.Peer { Id = 99, StoreId = 9 })
        );
        Assert.Equal(
            RegionErrorKind.MismatchPeerId,
            Try(leader, c => c.Peer = new Protocol.Metapb.Peer { Id = 99, StoreId = leader.StoreId })
        );
        Assert.Equal(RegionErrorKind.NotLeader, Try(follower, c => c.Peer = follower.Peer.Self));
        Assert.Equal(RegionErrorKind.StaleCommand, Try(leader, _ => { }));
        Assert.Equal(RegionErrorKind.EpochNotMatch, Try(leader, c => c.Term = leader.Peer.Raft.Term));
        Assert.Equal(RegionErrorKind.KeyNotInRegion, Try(leader, c =>
            {
                c.Term = leader.Peer.Raft.Term;
                c.RegionEpoch = leader.Peer.Region.RegionEpoch;
            }));

        RegionErrorKind? Try(PeerCluster.Replica at, Action<Protocol.Kvrpcpb.Context> change)
        {
            var mine = context.Clone();
            change(mine);
            // The right part of the split keeps the region's id, so key "a" is outside the region.
            var put = new TestWrite(mine, TimeSpan.MaxValue, Put("a", "1"));
            cluster.Submit(at, put);
            return put.Outcome.Kind;
        }
    }

    [Fact]
    public void NotLeader_error_names_the_leader()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        cluster.Tick(3);
        var follower = cluster.Replicas.First(r => !r.Peer.IsLeader);
        var get = TestRead.Get(follower, "a");
        cluster.Submit(follower, get);
        Assert.Equal(leader.Peer.Self.Id, get.Outcome.Error!.NotLeader.Leader.Id);
    }

    [Fact]
    public void Oversized_entry_is_refused_with_its_size()
    {
        var cluster = new PeerCluster(1, c => c with { MaxEntryBytes = 100 });
        var leader = cluster.Elect();
        var put = TestWrite.Put(leader, "a", new string('x', 100));
        cluster.Submit(leader, put);
        Assert.Equal(101ul, put.Outcome.Error!.RaftEntryTooLarge.EntrySize);
    }

    [Fact]
    public void Pending_requests_are_limited_in_number_and_bytes()
    {
        var cluster = new PeerCluster(3, c => c with { MaxPendingRequests = 2, MaxPendingBytes = 1000 });
        var leader = cluster.Elect();
        cluster.HoldJournal(1);
        cluster.HoldJournal(2);
        cluster.HoldJournal(3);
        var writes = Enumerable.Range(0, 3).Select(i => TestWrite.Put(leader, $"k{i}", "v")).ToArray();
        cluster.Submit(leader, writes);
        Assert.Equal(RegionErrorKind.ServerIsBusy, writes[2].Outcome.Kind);
        Assert.True(writes[2].Outcome.Error!.ServerIsBusy.BackoffMs > 0);
        Assert.False(writes[1].Outcome.IsSettled);

        cluster.ReleaseJournal(1);
        cluster.ReleaseJournal(2);
        cluster.ReleaseJournal(3);
        cluster.Tick(3);
        Assert.Null(writes[1].Outcome.Error);
        var large = Enumerable.Range(0, 2).Select(i => TestWrite.Put(leader, $"k{i}", new string('x', 600))).ToArray();
        cluster.HoldJournal(leader.StoreId);
        cluster.Submit(leader, large);
        Assert.False(large[1].Outcome.IsSettled);
        cluster.Tick(10);
        Assert.Equal(RegionErrorKind.ServerIsBusy, large[1].Outcome.Kind);

        var again = TestWrite.Put(leader, "k", new string('x', 600));
        cluster.Submit(leader, again);
        cluster.ReleaseJournal(leader.StoreId);
        cluster.Run();
        Assert.True(again.Outcome is { IsSettled: true, Error: null });
    }

    [Fact]
    public void Requests_past_their_deadline_are_dropped()
    {
        var cluster = new PeerCluster(1);
        var leader = cluster.Elect();
        var put = new TestWrite(leader.Context(), cluster.Now, Put("a", "1"));
        var get = new TestRead(leader.Context(), cluster.Now, "a");
        cluster.Submit(leader, put, get);
        Assert.Equal("Deadline is exceeded", put.Outcome.Error!.Message);
        Assert.Equal("Deadline is exceeded", get.Outcome.Error!.Message);
    }

    [Fact]
    public void Writes_that_wait_together_share_a_log_entry()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        var before = leader.Peer.Raft.LastIndex;
        var writes = Enumerable.Range(0, 50).Select(i => TestWrite.Put(leader, $"k{i}", "v")).ToArray();
        cluster.Submit(leader, writes);
        Assert.Equal(before + 1, leader.Peer.Raft.LastIndex);
        Assert.All(writes, w => Assert.Null(w.Outcome.Error));
    }

    /// <summary>
    /// The write is in the log of a peer that was cut off, and may commit or not. See 'Undetermined results' in
    /// docs/internals/architecture.md.
    /// </summary>
    [Fact]
    public void Write_of_a_leader_that_was_cut_off_is_undetermined_and_never_a_failure()
    {
        var cluster = new PeerCluster(3);
        var old = cluster.Elect();
        cluster.CutOff(old.StoreId);
        var put = TestWrite.Put(old, "a", "1");
        cluster.Submit(old, put);
        cluster.Tick(25);
        Assert.False(put.Outcome.IsSettled);
        cluster.Tick(60);
        Assert.Equal(RegionErrorKind.UndeterminedResult, put.Outcome.Kind);
    }

    [Fact]
    public void Write_that_another_leader_overwrote_gets_a_StaleCommand_error_and_has_no_effect()
    {
        var cluster = new PeerCluster(3, c => c with { UndeterminedAfterTicks = 1000 });
        var old = cluster.Elect();
        cluster.CutOff(old.StoreId);
        var lost = TestWrite.Put(old, "a", "lost");
        cluster.Submit(old, lost);
        cluster.Elect();
        var leader = cluster.LeaderOf(1);
        cluster.Submit(leader, TestWrite.Put(leader, "b", "1"));
        cluster.Reconnect(old.StoreId);
        cluster.Tick(30);
        Assert.Equal(RegionErrorKind.StaleCommand, lost.Outcome.Kind);
        Assert.All(cluster.Stores.Values, s => Assert.False(s.Data.ContainsKey(Bytes("a"))));
    }

    [Fact]
    public void Write_that_commits_under_the_next_leader_succeeds()
    {
        var cluster = new PeerCluster(3, c => c with { UndeterminedAfterTicks = 1000 });
        var old = cluster.Elect();
        // The followers get the entry, but the leader never learns that.
        foreach (var follower in cluster.Replicas.Where(r => r != old))
            cluster.HoldJournal(follower.StoreId);
        var put = TestWrite.Put(old, "a", "1");
        cluster.Submit(old, put);
        cluster.CutOff(old.StoreId);
        foreach (var follower in cluster.Replicas.Where(r => r != old))
            cluster.ReleaseJournal(follower.StoreId);
        cluster.Run();
        cluster.Elect();
        Assert.False(put.Outcome.IsSettled);
        cluster.Reconnect(old.StoreId);
        cluster.Tick(30);
        Assert.True(put.Outcome.IsSettled);
        Assert.Null(put.Outcome.Error);
    }

    [Fact]
    public void Read_on_a_leader_that_was_cut_off_is_never_stale()
    {
        var cluster = new PeerCluster(3);
        var old = cluster.Elect();
        cluster.Submit(old, TestWrite.Put(old, "a", "1"));
        cluster.CutOff(old.StoreId);
        cluster.Elect();
        var leader = cluster.LeaderOf(1);
        cluster.Submit(leader, TestWrite.Put(leader, "a", "2"));
        var stale = TestRead.Get(old, "a");
        cluster.Submit(old, stale);
        Assert.NotEqual("1", stale.Outcome.Result);
        cluster.Reconnect(old.StoreId);
        cluster.Tick(30);
        Assert.Equal(RegionErrorKind.NotLeader, stale.Outcome.Kind);
    }

    [Fact]
    public void Put_is_answered_after_its_commit_and_readable_after_its_application()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        leader.HoldApply = true;
        var put = TestWrite.Put(leader, "a", "1");
        cluster.Submit(leader, put);
        Assert.True(put.Outcome is { IsSettled: true, Error: null });

        var get = TestRead.Get(leader, "a");
        cluster.Submit(leader, get);
        Assert.False(get.Outcome.IsSettled);
        leader.HoldApply = false;
        cluster.Run();
        Assert.Equal("1", get.Outcome.Result);
    }

    [Fact]
    public void Put_counts_as_pending_until_it_is_applied()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        leader.HoldApply = true;
        cluster.Submit(leader, TestWrite.Put(leader, "a", "1"));
        Assert.Equal(
            (1, 2L),
            (leader.Peer.Requests.Proposals.PendingWrites, leader.Peer.Requests.Proposals.PendingWriteBytes)
        );

        leader.HoldApply = false;
        cluster.Run();
        Assert.Equal(
            (0, 0L),
            (leader.Peer.Requests.Proposals.PendingWrites, leader.Peer.Requests.Proposals.PendingWriteBytes)
        );
    }

    [Fact]
    public void Put_behind_a_split_is_not_answered_until_it_is_refused()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        leader.HoldApply = true;
        cluster.Submit(leader, new TestSplit(leader.Context(), "m"));
        var put = TestWrite.Put(leader, "a", "1");
        cluster.Submit(leader, put);
        Assert.False(put.Outcome.IsSettled);

        leader.HoldApply = false;
        cluster.Run();
        Assert.Equal(RegionErrorKind.EpochNotMatch, put.Outcome.Kind);
    }

    [Fact]
    public void Deletion_of_locks_is_answered_after_its_application()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        leader.HoldApply = true;
        var locks = new Protocol.RaftCmdpb.Request
        {
            CmdType = Protocol.RaftCmdpb.CmdType.DeleteRange,
            DeleteRange = new()
            {
                Cf = "lock",
                StartKey = Bytes("a"),
                EndKey = Bytes("b"),
            },
        };
        var deletion = new TestWrite(leader.Context(), TimeSpan.MaxValue, locks);
        cluster.Submit(leader, deletion);
        Assert.False(deletion.Outcome.IsSettled);

        leader.HoldApply = false;
        cluster.Run();
        Assert.True(deletion.Outcome is { IsSettled: true, Error: null });
    }

    [Fact]
    public void Swap_is_answered_after_its_commit_and_readable_after_its_application()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        leader.HoldApply = true;
        var swap = new TestSwap(leader.Context(), "a", null, "1");
        cluster.Submit(leader, swap);
        Assert.Equal(true, swap.Outcome.Result);

        var get = TestRead.Get(leader, "a");
        var next = new TestSwap(leader.Context(), "a", "1", "2");
        cluster.Submit(leader, get, next);
        Assert.False(get.Outcome.IsSettled || next.Outcome.IsSettled);

        leader.HoldApply = false;
        cluster.Run();
        Assert.Equal("1", get.Outcome.Result);
        Assert.Equal(true, next.Outcome.Result);
    }

    [Fact]
    public void Exactly_one_of_many_swaps_from_the_same_value_succeeds()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        var swaps = Enumerable.Range(0, 10).Select(i => new TestSwap(leader.Context(), "a", null, $"v{i}")).ToArray();
        cluster.Submit(leader, swaps);
        cluster.Tick(2);
        Assert.Equal(1, swaps.Count(s => s.Outcome.Result is true));
        Assert.Equal(9, swaps.Count(s => s.Outcome.Result is false));
    }

    [Fact]
    public void Blind_write_to_a_swapped_key_is_not_lost()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        cluster.Submit(leader, TestWrite.Put(leader, "a", "1"));
        leader.HoldApply = true;
        // The swap reads "1" only after the put before it is applied, and the put behind it waits for the swap.
        var first = TestWrite.Put(leader, "a", "2");
        var swap = new TestSwap(leader.Context(), "a", "1", "swapped");
        var last = TestWrite.Put(leader, "a", "3");
        cluster.Submit(leader, first, swap, last);
        Assert.False(swap.Outcome.IsSettled);
        leader.HoldApply = false;
        cluster.Tick(2);
        Assert.Equal(false, swap.Outcome.Result);
        Assert.Null(last.Outcome.Error);
        Assert.Equal("3", cluster.Stores[leader.StoreId].Data[Bytes("a")].ToStringUtf8());
    }

    [Fact]
    public void Swap_is_proposed_only_in_the_term_in_which_it_read_the_value()
    {
        var cluster = new PeerCluster(3, c => c with { UndeterminedAfterTicks = 1000 });
        var old = cluster.Elect();
        cluster.CutOff(old.StoreId);
        var swap = new TestSwap(old.Context(), "a", null, "1");
        cluster.Submit(old, swap);
        cluster.Elect();
        cluster.Reconnect(old.StoreId);
        cluster.Tick(30);
        Assert.True(swap.Outcome.Kind is RegionErrorKind.NotLeader or RegionErrorKind.StaleCommand);
        Assert.All(cluster.Stores.Values, s => Assert.False(s.Data.ContainsKey(Bytes("a"))));
    }

    /// <summary>Another leader may serve reads above the requested timestamp before this peer leads again.</summary>
    [Fact]
    public void Only_a_leader_asks_for_a_timestamp_above_all_reads()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        // With a lease, the leader reads the data for a decision immediately.
        cluster.Tick(5);
        var peer = leader.Peer;
        Assert.True(AsksAfterADecision(() => { }));
        var next = peer.Region.Peers.First(p => p.Id != peer.Self.Id);
        Assert.False(
            AsksAfterADecision(() =>
                peer.Step(
                    new RaftMessage
                    {
                        RegionId = 1,
                        FromPeer = next,
                        ToPeer = peer.Self,
                        RegionEpoch = peer.Region.RegionEpoch,
                        Message = new Message
                        {
                            MsgType = MessageType.MsgHeartbeat,
                            From = next.Id,
                            To = peer.Self.Id,
                            Term = peer.Raft.Term + 1,
                        },
                    },
                    cluster.Now
                )
            )
        );

        bool AsksAfterADecision(Action meanwhile)
        {
            var swap = new TestSwap(leader.Context(), "a", "other", "1");
            peer.Submit(swap, cluster.Now);
            Assert.Single(peer.TakeOutput(cluster.Now).Decisions);
            swap.Decide(cluster.Stores[leader.StoreId], peer.Region);
            peer.Requests.Scheduler.Decided(swap, cluster.Now);
            meanwhile();
            return peer.TakeOutput(cluster.Now).Transactions is { WantsTimestamp: true };
        }
    }

    /// <summary>
    /// The next leader learns from PD only which timestamps were issued. It would miss the records of commits with
    /// higher timestamps.
    /// </summary>
    [Fact]
    public void Commit_timestamps_do_not_follow_a_reader_whose_clock_is_far_ahead_of_PD()
    {
        var cluster = new PeerCluster(1);
        var leader = cluster.Elect();
        leader.Peer.Requests.Scheduler.TimestampIssued(leader.Peer.Raft.Term, At(10_000), cluster.Now);
        Assert.Equal(At(11_000), ReadAt(11_000).HighestReadTs);
        Assert.Null(ReadAt(15_000).HighestReadTs);
        cluster.Tick(40);
        var known = ReadAt(14_000);
        Assert.Equal(At(15_000), known.HighestReadTs);
        Assert.False(known.View!.RecentWriteFilter!.HasNoneSince(Bytes("a").Span, At(12_000) + 1));
        Assert.True(known.View.RecentWriteFilter.HasNoneSince(Bytes("a").Span, At(12_001)));

        static ulong At(long milliseconds) => (ulong)Protocol.TimestampLayout.Compose(milliseconds, 0);

        TestObserver ReadAt(long milliseconds)
        {
            var reader = new TestObserver(leader.Context(), At(milliseconds));
            cluster.Submit(leader, reader);
            return reader;
        }
    }

    [Fact]
    public void Command_sees_the_current_state_of_its_region_even_above_the_safe_point()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        leader.Peer.Requests.Scheduler.TxnSafePoint = 5;
        cluster.Submit(leader, new TestSwap(leader.Context(), "a", null, "1"));
        var guard = new TestGuard(leader.Context(), startTs: 7);
        cluster.Submit(leader, guard);
        Assert.Equal((true, 2), (guard.Outcome.Result, guard.Steps));
    }

    /// <summary>A write that waits for the latch of one key must not be overtaken on its other keys.</summary>
    [Fact]
    public void Write_that_waits_for_one_latch_is_not_overtaken_by_a_swap_of_another_of_its_keys()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        leader.HoldApply = true;
        var first = new TestSwap(leader.Context(), "k1", null, "s1");
        cluster.Submit(leader, first);
        // When the first swap is applied, both the write and the swap of k2 could continue. The write has to be first.
        var write = new TestWrite(leader.Context(), TimeSpan.MaxValue, Put("k1", "w"), Put("k2", "w"));
        var second = new TestSwap(leader.Context(), "k2", null, "s2");
        cluster.Submit(leader, write, second);
        leader.HoldApply = false;
        cluster.Tick(3);
        Assert.Equal(true, first.Outcome.Result);
        Assert.True(write.Outcome.IsSettled);
        Assert.Null(write.Outcome.Error);
        Assert.Equal(false, second.Outcome.Result);
        Assert.Equal("w", cluster.Stores[leader.StoreId].Data[Bytes("k1")].ToStringUtf8());
        Assert.Equal("w", cluster.Stores[leader.StoreId].Data[Bytes("k2")].ToStringUtf8());
    }

    [Fact]
    public void Waiting_range_delete_is_not_overtaken_by_swaps_in_its_range()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        cluster.Submit(leader, TestWrite.Put(leader, "k2", "1"));
        leader.HoldApply = true;
        var first = new TestSwap(leader.Context(), "k1", null, "s1");
        cluster.Submit(leader, first);
        var delete = new TestWrite(leader.Context(), TimeSpan.MaxValue, DeleteRange("k1", "k3"));
        var second = new TestSwap(leader.Context(), "k2", "1", "s2");
        cluster.Submit(leader, delete, second);
        leader.HoldApply = false;
        cluster.Tick(3);
        Assert.Equal(true, first.Outcome.Result);
        Assert.True(delete.Outcome.IsSettled);
        Assert.Null(delete.Outcome.Error);
        Assert.Equal(false, second.Outcome.Result);
        Assert.Empty(cluster.Stores[leader.StoreId].Data);
    }

    [Fact]
    public void Overlapping_range_deletes_that_wait_for_one_swap_all_complete()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        leader.HoldApply = true;
        var swap = new TestSwap(leader.Context(), "k1", null, "s");
        cluster.Submit(leader, swap);
        var deletes = new[] { ("k0", "k3"), ("k1", "k5"), ("k2", "k9") }
            .Select(r => new TestWrite(leader.Context(), TimeSpan.MaxValue, DeleteRange(r.Item1, r.Item2)))
            .ToArray();
        cluster.Submit(leader, deletes);
        leader.HoldApply = false;
        cluster.Tick(3);
        Assert.Equal(true, swap.Outcome.Result);
        Assert.All(deletes, d => Assert.True(d.Outcome.IsSettled && d.Outcome.Error is null));
        Assert.Empty(cluster.Stores[leader.StoreId].Data);
    }

    /// <summary>The writes must complete in a loop. Recursion would overflow the stack.</summary>
    [Fact]
    public void Any_number_of_writes_that_wait_for_one_swap_complete()
    {
        var cluster = new PeerCluster(1, c => c with { MaxPendingRequests = 200_000 });
        var leader = cluster.Elect();
        leader.HoldApply = true;
        var swap = new TestSwap(leader.Context(), "k", null, "s");
        cluster.Submit(leader, swap);
        var writes = Enumerable.Range(0, 100_000).Select(i => TestWrite.Put(leader, "k", $"{i}")).ToArray();
        cluster.Submit(leader, writes);
        leader.HoldApply = false;
        cluster.Tick(3);
        Assert.Equal(true, swap.Outcome.Result);
        Assert.All(writes, w => Assert.True(w.Outcome.IsSettled && w.Outcome.Error is null));
        Assert.Equal("99999", cluster.Stores[leader.StoreId].Data[Bytes("k")].ToStringUtf8());
    }

    /// <summary>
    /// An entry that is gone from this peer's own log may be in another peer's, and commit under the next leader. If no
    /// entry is applied at its index to decide the outcome, its callers must still get a response, also in a region
    /// without new writes. See 'Undetermined results' in docs/internals/architecture.md.
    /// </summary>
    [Fact]
    public void Write_beyond_the_log_of_a_peer_that_leads_again_is_undetermined()
    {
        var cluster = new PeerCluster(3, c => c with { UndeterminedAfterTicks = 1000 });
        var old = cluster.Elect();
        cluster.CutOff(old.StoreId);
        var writes = Enumerable.Range(0, 4).Select(i => TestWrite.Put(old, $"k{i}", "v")).ToArray();
        foreach (var write in writes)
            cluster.Submit(old, write);
        var between = cluster.Elect();
        cluster.Reconnect(old.StoreId);
        cluster.Tick(30);
        cluster.Submit(between, new TestTransfer(between.Context(), old.Peer.Self));
        cluster.Tick(3);
        Assert.True(old.Peer.IsLeader);
        // The empty entries of the two elections were applied at the indexes of the first two writes, which proves that
        // these failed. There is no such proof for the other writes.
        Assert.Equal(
            [
                RegionErrorKind.StaleCommand,
                RegionErrorKind.StaleCommand,
                RegionErrorKind.UndeterminedResult,
                RegionErrorKind.UndeterminedResult,
            ],
            writes.Select(w => w.Outcome.Kind!.Value)
        );
    }
}

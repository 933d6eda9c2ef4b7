using TiKvActors.Protocol;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;
using TiKvActors.Regions.Liveness;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Peers.Shell;
using static TiKvActors.Support.Requests;
using PeerMachine = TiKvActors.Regions.Peers.Peer;

namespace TiKvActors.Regions.Tests.Peers;

/// <summary>Tests splits, membership changes, log compaction, snapshots and restarts.</summary>
public sealed class PeerLifeTests
{
    [Fact]
    public void Split_changes_ranges_and_versions_at_once_and_both_regions_serve()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        cluster.Submit(leader, TestWrite.Put(leader, "a", "1"), TestWrite.Put(leader, "z", "2"));
        var split = new TestSplit(leader.Context(), "m");
        cluster.Submit(leader, split);
        cluster.Tick(5);

        var regions = (IReadOnlyList<Protocol.Metapb.Region>)split.Outcome.Result!;
        Assert.Equal(2, regions.Count);
        Assert.All(regions, r => Assert.Equal(2ul, r.RegionEpoch.Version));
        Assert.Equal(Bytes("m"), regions[0].EndKey);
        Assert.Equal(1ul, regions[1].Id);
        var left = cluster.LeaderOf(regions[0].Id);
        // The store that led the parent region leads the new region immediately.
        Assert.Equal(leader.StoreId, left.StoreId);
        var get = TestRead.Get(left, "a");
        var put = TestWrite.Put(cluster.LeaderOf(1), "z", "3");
        cluster.Submit(left, get);
        cluster.Submit(cluster.LeaderOf(1), put);
        Assert.Equal("1", get.Outcome.Result);
        Assert.Null(put.Outcome.Error);
        Assert.All(cluster.Stores.Values, s => Assert.Equal(PeerState.Normal, s.States[regions[0].Id].State));
    }

    [Fact]
    public void Requests_accepted_before_a_split_but_ordered_after_it_are_refused_by_every_replica()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        leader.HoldApply = true;
        cluster.Submit(leader, new TestSplit(leader.Context(), "m"));
        var late = TestWrite.Put(leader, "a", "1");
        var read = TestRead.Get(leader, "a");
        cluster.Submit(leader, late, read);
        leader.HoldApply = false;
        cluster.Tick(3);
        Assert.Equal(RegionErrorKind.EpochNotMatch, late.Outcome.Kind);
        Assert.Equal(RegionErrorKind.EpochNotMatch, read.Outcome.Kind);
        Assert.All(cluster.Stores.Values, s => Assert.False(s.Data.ContainsKey(Bytes("a"))));
    }

    [Fact]
    public void Split_at_the_start_of_the_region_changes_nothing_and_one_outside_is_refused()
    {
        var cluster = new PeerCluster(1);
        var leader = cluster.Elect();
        cluster.Submit(leader, new TestSplit(leader.Context(), "m"));
        var again = new TestSplit(leader.Context(), "m");
        var outside = new TestSplit(leader.Context(), "a");
        cluster.Submit(leader, again, outside);
        Assert.Equal(leader.Peer.Region, Assert.Single((IReadOnlyList<Protocol.Metapb.Region>)again.Outcome.Result!));
        Assert.Equal(RegionErrorKind.KeyNotInRegion, outside.Outcome.Kind);
        var more = new TestSplit(leader.Context(), "m", "t");
        cluster.Submit(leader, more);
        var parts = (IReadOnlyList<Protocol.Metapb.Region>)more.Outcome.Result!;
        Assert.Equal(["m", "t"], parts.Select(p => p.StartKey.ToStringUtf8()));
    }

    /// <summary>A read from the journal may end with an event whose last entries a later event has replaced.</summary>
    [Fact]
    public void Overwritten_entries_are_not_read_back_from_the_journal()
    {
        List<RaftAdvanced> journal = [Event(6, 6, 7, 8, 9, 10), Event(7, 9, 10, 11)];
        var segments = new LogEntryLocator();
        segments.Append(journal[0].Entries, 1);
        segments.Append(journal[1].Entries, 2);
        var region = new Protocol.Metapb.Region
        {
            Id = 1,
            RegionEpoch = new RegionEpoch { ConfVer = 1, Version = 1 },
            Peers =
            {
                new Protocol.Metapb.Peer { Id = 11, StoreId = 1 },
            },
        };
        var raft = new RaftConfig
        {
            Id = 1,
            MaxCachedLogBytes = 0,
            MaxPendingBytes = 1,
            MaxApplyingBytes = 1,
        };
        var initial = new PeerInitialState
        {
            Region = region,
            Self = region.Peers[0],
            AppliedIndex = 5,
            HardState = new HardState { Term = 7, Commit = 11 },
            TruncatedIndex = 5,
            TruncatedTerm = 5,
            Entries = [.. journal[0].Entries.Take(3), .. journal[1].Entries],
            Segments = segments,
            LastSequenceNr = 2,
        };
        var config = new PeerConfig { StoreId = 1, Raft = raft };
        var peer = new PeerMachine(
            config,
            new SharedPeerResources(new(100)),
            initial,
            new StoreLiveness(raft, 1, () => 0),
            new Random(1),
            TimeSpan.Zero
        );
        // A restarted peer may not campaign immediately.
        var now = raft.ElectionTimeout;
        peer.Raft.Campaign(now);
        var reads = 0;
        while (peer.HasOutput)
        {
            var output = peer.TakeOutput(now);
            if (output.Persist is { } advanced)
            {
                journal.Add(advanced);
                peer.Persisted(journal.Count);
            }

            if (output.Apply.Count > 0)
                peer.Applied(output.Apply[^1].Index, [], null, now);
            foreach (var read in output.LogReads)
            {
                reads++;
                peer.Storage.ProvideEntries(
                    read.Read,
                    RecoveredLog.ReadEntries([journal[(int)read.FromSequenceNr - 1]], read.Read)
                );
            }
        }

        Assert.NotEqual(0, reads);
        Assert.Equal(12ul, peer.Replica.AppliedIndex);

        static RaftAdvanced Event(ulong term, params ulong[] indices) =>
            new() { Entries = { indices.Select(i => new Entry { Index = i, Term = term }) } };
    }

    [Fact]
    public void Learner_catches_up_by_a_snapshot_and_is_promoted_to_voter()
    {
        var cluster = new PeerCluster(3, c => c with { LogCompactionThresholdBytes = 1, IdleLogEntries = 0 });
        var leader = cluster.Elect();
        for (var i = 0; i < 20; i++)
            cluster.Submit(leader, TestWrite.Put(leader, $"k{i:00}", "v"));
        cluster.Tick(5);
        cluster.Stores[4] = new MemoryStore();
        var newcomer = new Protocol.Metapb.Peer
        {
            Id = 50,
            StoreId = 4,
            Role = PeerRole.Learner,
        };
        cluster.Submit(
            leader,
            new TestChangePeers(
                leader.Context(),
                new ChangePeerRequest { ChangeType = ConfChangeType.AddLearnerNode, Peer = newcomer }
            )
        );
        cluster.Tick(20);
        Assert.Equal(20, cluster.Stores[4].Data.Count);
        Assert.Equal(leader.Peer.Replica.AppliedIndex, cluster[4, 1].Peer.Replica.AppliedIndex);

        var promote = new TestChangePeers(
            leader.Context(),
            new ChangePeerRequest { ChangeType = ConfChangeType.AddNode, Peer = newcomer }
        );
        cluster.Submit(leader, promote);
        Assert.Equal(
            PeerRole.Voter,
            ((Protocol.Metapb.Region)promote.Outcome.Result!).Peers.Single(p => p.Id == 50).Role
        );
    }

    [Fact]
    public void Several_voters_change_through_a_joint_configuration_that_ends_by_itself()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        var others = leader.Peer.Region.Peers.Where(p => p.Id != leader.Peer.Self.Id).ToList();
        cluster.Stores[4] = new MemoryStore();
        var change = new TestChangePeers(
            leader.Context(),
            new ChangePeerRequest { ChangeType = ConfChangeType.AddLearnerNode, Peer = others[0] },
            new ChangePeerRequest
            {
                ChangeType = ConfChangeType.AddNode,
                Peer = new Protocol.Metapb.Peer { Id = 60, StoreId = 4 },
            }
        );
        cluster.Submit(leader, change);
        Assert.Null(change.Outcome.Error);
        Assert.Contains(((Protocol.Metapb.Region)change.Outcome.Result!).Peers, p => p.Role == PeerRole.IncomingVoter);
        cluster.Tick(20);
        var settled = cluster.LeaderOf(1).Peer.Region;
        Assert.Equal(PeerRole.Learner, settled.Peers.Single(p => p.Id == others[0].Id).Role);
        Assert.Equal(PeerRole.Voter, settled.Peers.Single(p => p.Id == 60).Role);
        Assert.Equal(5ul, settled.RegionEpoch.ConfVer);
    }

    [Fact]
    public void New_leader_leaves_the_joint_configuration_that_the_old_leader_left_behind()
    {
        var cluster = new PeerCluster(4);
        var old = cluster.Elect();
        var others = old.Peer.Region.Peers.Where(p => p.Id != old.Peer.Self.Id).ToList();
        var joining = others[0];
        var leaving = others[1];
        cluster.Submit(
            old,
            new TestChangePeers(
                old.Context(),
                new ChangePeerRequest { ChangeType = ConfChangeType.AddLearnerNode, Peer = joining }
            )
        );
        cluster.Submit(
            old,
            new TestChangePeers(
                old.Context(),
                new ChangePeerRequest { ChangeType = ConfChangeType.AddNode, Peer = joining },
                new ChangePeerRequest { ChangeType = ConfChangeType.AddLearnerNode, Peer = leaving }
            )
        );
        cluster.CutOff(old.StoreId);
        var rest = cluster.Replicas.Where(r => r != old).ToList();
        Assert.Equal((PeerRole.IncomingVoter, PeerRole.DemotingVoter), RolesAt(old));
        Assert.All(rest, r => Assert.Equal(old.Peer.Replica.AppliedIndex, r.Peer.Raft.LastIndex));

        cluster.Elect();
        cluster.Tick(3);
        Assert.All(rest, r => Assert.Equal((PeerRole.Voter, PeerRole.Learner), RolesAt(r)));

        (PeerRole, PeerRole) RolesAt(PeerCluster.Replica replica) =>
            (
                replica.Peer.Region.Peers.Single(p => p.Id == joining.Id).Role,
                replica.Peer.Region.Peers.Single(p => p.Id == leaving.Id).Role
            );
    }

    /// <summary>
    /// Raft would enter a joint configuration, but no peer's role would show it, so the region would never leave it.
    /// </summary>
    [Fact]
    public void Several_learners_cannot_be_added_in_one_change()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        var change = new TestChangePeers(
            leader.Context(),
            new ChangePeerRequest
            {
                ChangeType = ConfChangeType.AddLearnerNode,
                Peer = new Protocol.Metapb.Peer { Id = 60, StoreId = 4 },
            },
            new ChangePeerRequest
            {
                ChangeType = ConfChangeType.AddLearnerNode,
                Peer = new Protocol.Metapb.Peer { Id = 61, StoreId = 5 },
            }
        );
        cluster.Submit(leader, change);
        Assert.Contains("one at a time", change.Outcome.Error?.Message);
        Assert.Equal(3, leader.Peer.Region.Peers.Count);
    }

    [Fact]
    public void Removed_peer_leaves_a_tombstone_even_if_it_learns_of_its_removal_late()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        var gone = leader.Peer.Region.Peers.First(p => p.Id != leader.Peer.Self.Id);
        cluster.CutOff(gone.StoreId);
        cluster.Submit(
            leader,
            new TestChangePeers(
                leader.Context(),
                new ChangePeerRequest { ChangeType = ConfChangeType.RemoveNode, Peer = gone }
            )
        );
        cluster.Reconnect(gone.StoreId);
        cluster.Tick(60);
        Assert.False(cluster.Has(gone.StoreId, 1));
        Assert.Equal(PeerState.Tombstone, cluster.Stores[gone.StoreId].States[1].State);
    }

    [Fact]
    public void Log_is_bounded_and_a_follower_behind_it_catches_up_by_a_snapshot()
    {
        var cluster = new PeerCluster(3, c => c with { LogCompactionThresholdBytes = 2_000, LogLimitBytes = 8_000 });
        var leader = cluster.Elect();
        var away = cluster.Replicas.First(r => !r.Peer.IsLeader).StoreId;
        cluster.CutOff(away);
        Write(cluster, leader, 200);
        Assert.True(
            leader.Peer.Storage.Segments.TotalBytes <= 10_000,
            $"the log has {leader.Peer.Storage.Segments.TotalBytes} bytes"
        );
        Assert.True(leader.Journal.Events.Count < 60);
        cluster.Reconnect(away);
        cluster.Tick(40);
        Assert.Equal(cluster.Stores[leader.StoreId].Data, cluster.Stores[away].Data);
        Assert.NotNull(cluster[away, 1].Journal.Snapshot);
        Assert.True(cluster[away, 1].Peer.Raft.TruncatedIndex > 100);
    }

    [Fact]
    public void Follower_catches_up_by_one_snapshot_however_much_is_written_meanwhile()
    {
        var (cluster, leader, behind) = PullingFollower();
        Write(cluster, leader, 100);
        // A peer that installs a snapshot does not respond, here for five election timeouts.
        cluster.CutOff(behind.StoreId);
        Write(cluster, leader, 50);
        cluster.Reconnect(behind.StoreId);
        behind.Peer.IncomingSnapshot.Staged(Assert.Single(behind.HeldPulls), cluster.Now);
        Write(cluster, leader, 10);
        AwaitHeartbeat(cluster);
        Assert.Equal(leader.Peer.Replica.AppliedIndex, behind.Peer.Replica.AppliedIndex);
        Assert.Equal(1, leader.SnapshotsMade);
        Assert.InRange(leader.Peer.Storage.Segments.TotalBytes, 0, 10_000);
    }

    [Fact]
    public void Snapshot_becomes_urgent_when_the_region_has_no_majority_without_it()
    {
        var (cluster, leader, behind) = PullingFollower();
        Write(cluster, leader, 10);
        Assert.False(behind.HasExpeditedPull);
        cluster.CutOff(cluster.Replicas.Single(r => r != leader && r != behind).StoreId);
        cluster.Tick(25);
        Assert.True(behind.HasExpeditedPull);
    }

    [Fact]
    public void Snapshot_becomes_urgent_when_writes_outrun_it()
    {
        var (cluster, leader, behind) = PullingFollower();
        Assert.False(behind.HasExpeditedPull);
        Write(cluster, leader, 50);
        Assert.True(behind.HasExpeditedPull);
    }

    [Fact]
    public void Follower_pulls_a_renewed_offer_as_soon_as_the_expired_one_fails()
    {
        var (cluster, leader, behind) = PullingFollower();
        leader.Peer.OutgoingSnapshots.Report(behind.Peer.Self.Id, delivered: false);
        Write(cluster, leader, 10);
        Assert.True(behind.Peer.IncomingSnapshot.PullFailed(Assert.Single(behind.HeldPulls)));
        cluster.Run();

        Assert.Equal(2, behind.HeldPulls.Count);
        Assert.Equal(
            leader.Peer.Raft.Followers.Max(f => f.PendingSnapshotIndex),
            behind.HeldPulls[1].Message.Snapshot.Metadata.Index
        );
    }

    [Fact]
    public void Follower_gives_up_the_snapshot_of_a_lost_leader_for_that_of_the_next_one()
    {
        var (cluster, leader, behind) = PullingFollower();
        cluster.CutOff(leader.StoreId);
        cluster.Tick(50);
        Assert.True(behind.HasCancelledPull);
        Assert.True(behind.Peer.IncomingSnapshot.PullFailed(Assert.Single(behind.HeldPulls)));
        cluster.Run();
        var next = cluster.LeaderOf(1);
        Assert.Equal((next.StoreId, true), (behind.HeldPulls[1].FromPeer.StoreId, behind.HasExpeditedPull));

        behind.Peer.IncomingSnapshot.Staged(behind.HeldPulls[1], cluster.Now);
        Write(cluster, next, 1);
        AwaitHeartbeat(cluster);
        Assert.Equal((next.Peer.Raft.LastIndex, 1), (behind.Peer.Replica.AppliedIndex, next.SnapshotsMade));
    }

    [Theory]
    [InlineData(0, true)]
    [InlineData(990_000, false)]
    public void Log_is_kept_for_a_snapshot_only_while_all_logs_of_the_store_have_space(long otherLogBytes, bool isKept)
    {
        var (cluster, leader, behind) = PullingFollower(availableBytes: 1_000_000);
        leader.Resources.RaftLogSpace.UsedBytes.Add(otherLogBytes);
        Write(cluster, leader, 100);
        Assert.Equal(isKept, leader.Peer.Raft.TruncatedIndex <= behind.HeldPulls[0].Message.Snapshot.Metadata.Index);
    }

    [Fact]
    public void Log_kept_for_a_follower_that_receives_a_snapshot_is_bounded()
    {
        var (cluster, leader, behind) = PullingFollower();
        Write(cluster, leader, 500);
        Assert.InRange(leader.Peer.Storage.Segments.TotalBytes, 10_000, 82_000);
        behind.HoldPulls = false;
        behind.Peer.IncomingSnapshot.Staged(Assert.Single(behind.HeldPulls), cluster.Now);
        Write(cluster, leader, 30);
        AwaitHeartbeat(cluster);
        Assert.Equal(leader.Peer.Replica.AppliedIndex, behind.Peer.Replica.AppliedIndex);
        Assert.Equal(2, leader.SnapshotsMade);
    }

    [Fact]
    public void Log_is_truncated_after_the_snapshot_for_a_dead_follower_is_dropped()
    {
        var (cluster, leader, behind) = PullingFollower();
        cluster.CutOff(behind.StoreId);
        Write(cluster, leader, 100);
        Assert.InRange(leader.Peer.Storage.Segments.TotalBytes, 20_000, 82_000);
        leader.Peer.OutgoingSnapshots.Report(behind.Peer.Self.Id, delivered: false);
        Write(cluster, leader, 1);
        Assert.InRange(leader.Peer.Storage.Segments.TotalBytes, 0, 10_000);
    }

    [Fact]
    public void Log_can_be_truncated_after_a_snapshot_overtook_a_pending_truncation()
    {
        var cluster = new PeerCluster(3, c => c with { LogCompactionThresholdBytes = 2_000, LogLimitBytes = 8_000 });
        var leader = cluster.Elect();
        var away = cluster.Replicas.First(r => !r.Peer.IsLeader);
        away.HoldSyncs = true;
        Write(cluster, leader, 60);
        var overtaken = Assert.Single(away.HeldSyncs);
        var before = away.Peer.Raft.TruncatedIndex;
        cluster.CutOff(away.StoreId);
        Write(cluster, leader, 200);
        cluster.Reconnect(away.StoreId);
        cluster.Tick(40);
        Assert.True(away.Peer.Raft.TruncatedIndex > before + 100, "no snapshot was installed");

        // The installation has cancelled the earlier truncation, so the end of its sync has no effect. The next
        // truncation requests its own sync.
        Write(cluster, leader, 60);
        var installed = away.Peer.Raft.TruncatedIndex;
        Assert.Equal(2, away.HeldSyncs.Count);
        away.Peer.Storage.DataSynced(overtaken);
        cluster.Run();
        Assert.Equal(installed, away.Peer.Raft.TruncatedIndex);
        away.Peer.Storage.DataSynced(away.HeldSyncs[1]);
        cluster.Run();
        Assert.True(away.Peer.Raft.TruncatedIndex > installed);
    }

    [Fact]
    public void Restarted_peers_keep_their_log_and_their_data()
    {
        var cluster = new PeerCluster(3, c => c with { LogCompactionThresholdBytes = 500 });
        var leader = cluster.Elect();
        for (var i = 0; i < 50; i++)
        {
            cluster.Submit(leader, TestWrite.Put(leader, $"k{i:00}", new string('x', 50)));
            cluster.Tick();
        }

        var term = leader.Peer.Raft.Term;
        var last = leader.Peer.Raft.LastIndex;
        foreach (var store in new ulong[] { 1, 2, 3 })
            cluster.Restart(store, 1);
        Assert.All(cluster.Replicas, r => Assert.True(r.Peer.Raft.Term >= term && r.Peer.Raft.LastIndex >= last - 1));
        leader = cluster.Elect();
        var get = TestRead.Get(leader, "k49");
        cluster.Submit(leader, get);
        cluster.Tick(2);
        Assert.Equal(new string('x', 50), get.Outcome.Result);
    }

    [Fact]
    public void Leadership_transfer_needs_no_election_timeout()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        var to = leader.Peer.Region.Peers.First(p => p.Id != leader.Peer.Self.Id);
        var transfer = new TestTransfer(leader.Context(), to);
        cluster.Submit(leader, transfer);
        cluster.Tick(2);
        Assert.Null(transfer.Outcome.Error);
        Assert.Equal(to.StoreId, cluster.LeaderOf(1).StoreId);
    }

    /// <summary>
    /// A learner never campaigns, so no other peer would tell it of its removal. Its range would stay occupied on its
    /// store forever.
    /// </summary>
    [Fact]
    public void Learner_that_missed_its_removal_finds_out_and_is_destroyed()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        var learner = cluster.Replicas.First(r => !r.Peer.IsLeader);
        var demotion = new TestChangePeers(
            leader.Context(),
            new ChangePeerRequest { ChangeType = ConfChangeType.AddLearnerNode, Peer = learner.Peer.Self }
        );
        cluster.Submit(leader, demotion);
        cluster.Tick(3);
        Assert.Null(demotion.Outcome.Error);
        Assert.Equal(PeerRole.Learner, learner.Peer.Self.Role);

        cluster.CutOff(learner.StoreId);
        var removal = new TestChangePeers(
            leader.Context(),
            new ChangePeerRequest { ChangeType = ConfChangeType.RemoveNode, Peer = learner.Peer.Self }
        );
        cluster.Submit(leader, removal);
        cluster.Tick(3);
        Assert.Null(removal.Outcome.Error);
        cluster.Reconnect(learner.StoreId);
        cluster.Tick(100);
        Assert.False(cluster.Has(learner.StoreId, 1));
    }

    /// <summary>
    /// The peer was created by a heartbeat and never got a snapshot. If it still is a member, a message creates it
    /// again.
    /// </summary>
    [Fact]
    public void Peer_that_never_receives_data_is_destroyed_and_created_again_by_a_message()
    {
        var cluster = new PeerCluster(3, c => c with { LogCompactionThresholdBytes = 1, IdleLogEntries = 0 });
        var leader = cluster.Elect();
        cluster.Stores[4] = new MemoryStore();
        cluster.HoldJournal(4);
        var newcomer = new Protocol.Metapb.Peer
        {
            Id = 50,
            StoreId = 4,
            Role = PeerRole.Learner,
        };
        var addition = new ChangePeerRequest { ChangeType = ConfChangeType.AddLearnerNode, Peer = newcomer };
        cluster.Submit(leader, new TestChangePeers(leader.Context(), addition));
        cluster.Tick(5);
        Assert.False(cluster[4, 1].Peer.Replica.IsInitialized);

        cluster.CutOff(4);
        cluster.Tick(30);
        Assert.True(cluster.Has(4, 1));
        cluster.Tick(30);
        Assert.False(cluster.Has(4, 1));
        cluster.Reconnect(4);
        cluster.ReleaseJournal(4);
        cluster.Tick(20);
        Assert.Equal(cluster.LeaderOf(1).Peer.Replica.AppliedIndex, cluster[4, 1].Peer.Replica.AppliedIndex);
    }

    [Fact]
    public void Membership_change_without_a_store_is_refused()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        var nowhere = new Protocol.Metapb.Peer { Id = 77, Role = PeerRole.Learner };
        var change = new TestChangePeers(
            leader.Context(),
            new ChangePeerRequest { ChangeType = ConfChangeType.AddLearnerNode, Peer = nowhere }
        );
        cluster.Submit(leader, change);
        Assert.Contains("lacks the peer's id or store", change.Outcome.Error!.Message, StringComparison.Ordinal);
        Assert.Equal(3, leader.Peer.Region.Peers.Count);
    }

    [Fact]
    public void Leader_keeps_the_log_for_a_follower_that_has_its_snapshot_and_has_not_answered_yet()
    {
        var (cluster, leader, behind) = PullingFollower();
        var index = leader.Peer.Raft.Followers.Max(f => f.PendingSnapshotIndex);
        leader.Peer.OutgoingSnapshots.Report(behind.Peer.Self.Id, delivered: true);
        Assert.NotEqual(0ul, index);
        Assert.Equal(index, leader.Peer.Raft.Followers.Max(f => f.PendingSnapshotIndex));

        cluster.CutOff(behind.StoreId);
        Write(cluster, leader, 100);
        Assert.True(leader.Peer.Raft.TruncatedIndex > index, "the log is kept for a store that is gone");
    }

    [Theory]
    [InlineData(1_000_000L, long.MaxValue, false)]
    [InlineData(null, long.MaxValue, false)]
    [InlineData(40_000L, long.MaxValue, true)]
    [InlineData(1_000_000L, 10_000, true)]
    public void Log_for_a_follower_that_is_down_grows_with_the_region(long? bytes, long room, bool needsSnapshot)
    {
        var cluster = new PeerCluster(
            3,
            c => c with { LogCompactionThresholdBytes = 2_000, LogLimitBytes = 8_000, LogLimitRatio = 0.25 },
            resources: r => r with { RaftLogSpace = new RaftLogSpace(() => long.MaxValue, room) }
        );
        var leader = cluster.Elect();
        leader.Peer.Replica.RegionBytes = bytes;
        var behind = cluster.Replicas.First(r => !r.Peer.IsLeader);
        behind.HoldPulls = true;
        cluster.CutOff(behind.StoreId);
        Write(cluster, leader, 100);
        cluster.Reconnect(behind.StoreId);
        Write(cluster, leader, 10);
        Assert.Equal(needsSnapshot, behind.HeldPulls.Count > 0);
    }

    /// <summary>
    /// Returns a follower that was cut off until the leader had compacted the log, and that has started to receive a
    /// snapshot.
    /// </summary>
    private static (PeerCluster Cluster, PeerCluster.Replica Leader, PeerCluster.Replica Behind) PullingFollower(
        long availableBytes = long.MaxValue
    )
    {
        var cluster = new PeerCluster(
            3,
            c => c with { LogCompactionThresholdBytes = 2_000, LogLimitBytes = 8_000, CatchUpLogLimitBytes = 80_000 },
            resources: r => r with { RaftLogSpace = new RaftLogSpace(() => availableBytes) }
        );
        var leader = cluster.Elect();
        var behind = cluster.Replicas.First(r => !r.Peer.IsLeader);
        behind.HoldPulls = true;
        cluster.CutOff(behind.StoreId);
        Write(cluster, leader, 100);
        cluster.Reconnect(behind.StoreId);
        Write(cluster, leader, 10);
        Assert.Single(behind.HeldPulls);
        return (cluster, leader, behind);
    }

    /// <summary>The followers hear from it that the last entry is committed.</summary>
    private static void AwaitHeartbeat(PeerCluster cluster) => cluster.Tick(4);

    private static void Write(PeerCluster cluster, PeerCluster.Replica leader, int count)
    {
        for (var i = 0; i < count; i++)
        {
            cluster.Submit(leader, TestWrite.Put(leader, $"k{i:000}", new string('x', 200)));
            cluster.Tick();
        }
    }
}

using Google.Protobuf;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Placement.Tests;

/// <summary>
/// Tests the states of stores, their removal, and the steps that PD sends to the leaders of their regions.
/// </summary>
public sealed class StoreRegistryTests
{
    private const ulong Cluster = 42;
    private readonly List<IMessage> _journal = [];
    private readonly Dictionary<string, ulong> _members = [];
    private PdState _pd;
    private byte _incarnations;
    private TimeSpan _now = TimeSpan.FromHours(1);

    public StoreRegistryTests()
    {
        _pd = New();
        Persist(_pd.Start(ClusterInitialization.New(Config, Cluster)));
    }

    private static RequestHeader Header => new() { ClusterId = Cluster };

    private static PdConfig Config => new(3, APIVersion.V2, 10);

    [Fact]
    public void Store_is_up_disconnected_or_down_depending_on_its_last_heartbeat()
    {
        Register(1);
        Assert.Equal(StoreCondition.Up, Status(1).Condition);
        _now += TimeSpan.FromSeconds(20);
        Assert.Equal(StoreCondition.Disconnected, Status(1).Condition);
        _now += TimeSpan.FromMinutes(30);
        Assert.Equal(StoreCondition.Down, Status(1).Condition);
        Assert.Equal(TimeSpan.FromSeconds(1820).TotalMilliseconds, Status(1).SilentMillis);
        Heartbeat(1);
        Assert.Equal(StoreCondition.Up, Status(1).Condition);
        // A new PD incarnation has not heard from any store yet, and measures their silence from its own start.
        _now += TimeSpan.FromHours(1);
        Restart(throughSnapshot: false);
        Assert.Equal(StoreCondition.Up, Status(1).Condition);
        _now += TimeSpan.FromSeconds(20);
        Assert.Equal(StoreCondition.Disconnected, Status(1).Condition);
    }

    /// <summary>Stores drop expired values by this time, so one clock that is far ahead must not decide it.</summary>
    [Fact]
    public void Heartbeat_is_answered_with_the_time_that_most_stores_have_reached()
    {
        for (ulong id = 1; id <= 3; id++)
            Register(id);
        Assert.Equal(
            [0, 1_000, 1_002, 1_010],
            (ulong[])[Report(1, 9_999), Report(2, 1_000), Report(3, 1_002), Report(2, 1_010)]
        );

        ulong Report(ulong id, ulong seconds) =>
            Ask<StoreHeartbeatResponse>(
                new StoreHeartbeatRequest
                {
                    Header = Header,
                    Stats = new StoreStats
                    {
                        StoreId = id,
                        Interval = new TimeInterval { EndTimestamp = seconds },
                    },
                }
            ).MajoritySeconds;
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Store_may_change_its_address_but_not_to_that_of_a_live_store(bool throughSnapshot)
    {
        Register(1, "a:1");
        Register(2, "b:1");
        Assert.Null(Move(1, "c:1").Error);
        Restart(throughSnapshot);
        Assert.Equal("c:1", Status(1).Store.Address);
        Assert.Null(Register(3, "a:1").Error);
        var refused = Move(1, "b:1").Error;
        Assert.Equal(ErrorType.DuplicatedEntry, refused.Type);
        Assert.Contains("belongs to store 2, this is store 1", refused.Message);
        Assert.Equal("c:1", Status(1).Store.Address);
    }

    /// <summary>
    /// All machines were restarted and got new addresses. Each store repeats its registration until it succeeds.
    /// </summary>
    [Fact]
    public void Stores_may_exchange_their_addresses()
    {
        Register(1, "a:1");
        Register(2, "b:1");
        Register(3, "c:1");
        for (var attempt = 0; attempt < 2; attempt++)
        {
            Register(1, "b:1");
            Register(2, "c:1");
            Register(3, "a:1");
        }

        Assert.Equal(["b:1", "c:1", "a:1"], new ulong[] { 1, 2, 3 }.Select(id => Status(id).Store.Address));
        Assert.Equal(ErrorType.DuplicatedEntry, Register(4, "a:1").Error.Type);
    }

    /// <summary>
    /// PD has either registered the original itself, or has just started and has not heard from it yet.
    /// </summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Copy_of_a_store_is_refused_while_the_original_answers(bool pdIsNew)
    {
        Register(1, "a:1", process: 10);
        if (pdIsNew)
            Restart(throughSnapshot: true);
        for (ulong copy = 20; copy < 22; copy++)
        {
            Assert.Equal(ErrorType.NotBootstrapped, Register(1, "b:1", process: copy).Error.Type);
            Assert.Equal("a:1", _asked);
            _now += TimeSpan.FromSeconds(0.5);
            _pd.StoreResponded(new() { ClusterId = Cluster, StoreId = 1 }, "a:1", _now);
            var refused = Ask<PutStoreResponse>(Registration(1, "b:1", copy));
            Assert.Equal((ErrorType.DuplicatedEntry, "a:1"), (refused.Header.Error.Type, refused.ServedAt));
            Assert.Contains(
                "served by another process, at a:1",
                refused.Header.Error.Message,
                StringComparison.Ordinal
            );
        }

        Assert.Equal("a:1", Status(1).Store.Address);
        Assert.Null(Register(1, "a:1", process: 10).Error);
    }

    /// <summary>A store of 1.0.0-rc.2 doesn't name its cluster.</summary>
    [Theory]
    [InlineData(Cluster + 1, null)]
    [InlineData(0, ErrorType.DuplicatedEntry)]
    internal void Store_can_move_if_another_cluster_has_taken_its_address(ulong respondingCluster, ErrorType? error)
    {
        Register(1, "a:1", process: 10);
        Register(1, "b:1", process: 11);
        _now += TimeSpan.FromSeconds(0.5);
        _pd.StoreResponded(new() { ClusterId = respondingCluster, StoreId = 1 }, "a:1", _now);
        _now += TimeSpan.FromSeconds(3);

        Assert.Equal(error, Register(1, "b:1", process: 11).Error?.Type);
    }

    [Fact]
    public void Store_that_was_killed_and_started_elsewhere_is_registered_after_three_seconds()
    {
        Register(1, "a:1", process: 10);
        _now += TimeSpan.FromSeconds(0.5);
        Register(1, "b:1", process: 11);
        _now += TimeSpan.FromSeconds(2.9);
        Assert.NotNull(Register(1, "b:1", process: 11).Error);
        _now += TimeSpan.FromSeconds(0.1);
        Assert.Null(Register(1, "b:1", process: 11).Error);
        Assert.Equal("b:1", Status(1).Store.Address);
        // A store that restarts at its old address need not wait. Neither does a store that PD has not heard from for
        // 20 seconds.
        Assert.Null(Register(1, "b:1", process: 12).Error);
        _now += TimeSpan.FromSeconds(20);
        Assert.Null(Register(1, "c:1", process: 13).Error);
    }

    [Fact]
    public void Heartbeat_from_another_address_makes_the_store_register_again()
    {
        Register(1, "a:1", process: 10);
        Register(1, "b:1", process: 20);
        // The original does not respond in time, so the copy takes its place.
        _now += TimeSpan.FromSeconds(3);
        Assert.Null(Register(1, "b:1", process: 20).Error);
        // The copy has stopped, and the original sends heartbeats again.
        _now += TimeSpan.FromSeconds(1);
        Assert.Equal(ErrorType.DuplicatedEntry, Heartbeat(1, "a:1").Error.Type);
        Register(1, "a:1", process: 10);
        _now += TimeSpan.FromSeconds(3);
        Assert.Null(Register(1, "a:1", process: 10).Error);
        Assert.Null(Heartbeat(1, "a:1").Error);
        Assert.Equal("a:1", Status(1).Store.Address);
    }

    [Fact]
    public void Stores_that_exchange_their_addresses_are_registered_soon()
    {
        Register(1, "a:1", process: 10);
        Register(2, "b:1", process: 20);
        for (var attempt = 0; attempt < 3; attempt++)
        {
            _now += TimeSpan.FromSeconds(0.5);
            Register(1, "b:1", process: 11);
            Register(2, "a:1", process: 21);
        }

        Assert.Equal(["b:1", "a:1"], new ulong[] { 1, 2 }.Select(id => Status(id).Store.Address));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Store_removal_survives_registrations_and_restarts_of_PD(bool throughSnapshot)
    {
        Bootstrap(4);
        Assert.Null(Remove(4).Error);
        Assert.Null(Remove(4).Error);
        Register(4, labels: new StoreLabel { Key = "zone", Value = "z" });
        Restart(throughSnapshot);
        Assert.Equal((StoreCondition.Removing, NodeState.Removing), (Status(4).Condition, Status(4).Store.NodeState));
        Assert.Equal("z", Status(4).Store.Labels.Single().Value);
        Assert.Equal(2, _journal.OfType<StoreTableChanged>().Count(e => e.Store.State == StoreState.Offline));
        Assert.Null(Cancel(4).Error);
        Assert.Equal(StoreCondition.Up, Status(4).Condition);
        Remove(4);

        // No region has a peer on the store.
        Heartbeat(1);
        Restart(throughSnapshot);
        Assert.Equal((StoreCondition.Tombstone, NodeState.Removed), (Status(4).Condition, Status(4).Store.NodeState));
        var returned = Register(4).Error;
        Assert.Equal(ErrorType.StoreTombstone, returned.Type);
        Assert.Contains("store 4 at host:4 has been removed from cluster 42", returned.Message);
        Assert.Equal(ErrorType.StoreTombstone, Heartbeat(4).Error.Type);
        Assert.Contains("cannot come back", Cancel(4).Error.Message);
        Assert.Contains("already been removed", Remove(4).Error.Message);
        Assert.Null(Register(9, "host:4").Error);
    }

    [Fact]
    public void Invalid_store_removal_is_refused()
    {
        Register(1);
        Assert.Equal(ErrorType.EntryNotFound, Remove(7).Error.Type);
        Assert.Contains("no other store would be left", Remove(1).Error.Message);
        Register(2);
        Assert.Null(Remove(2).Error);
        Assert.Contains("no other store would be left", Remove(1).Error.Message);
        Assert.Null(Cancel(2).Error);
        Assert.Contains("is alive", Remove(2, destroyed: true).Error.Message);
        Register(3);
        Assert.Contains(
            "3 replicas need as many stores, and only 2 would be left. Add one first",
            Remove(3).Error.Message
        );
    }

    [Fact]
    public void Address_of_a_destroyed_store_is_free_immediately()
    {
        Bootstrap(3);
        _now += TimeSpan.FromSeconds(20);
        Heartbeat(1);
        Heartbeat(2);
        Assert.Null(Remove(3).Error);
        Assert.Contains("tkv ctl store remove 3 --force", Move(2, "host:3").Error.Message);
        Assert.Null(Remove(3, destroyed: true).Error);
        Assert.Null(Register(4, "host:3").Error);
        Assert.Equal(ErrorType.StoreTombstone, Register(3).Error.Type);
        Assert.Contains("with --force", Cancel(3).Error.Message);
        Assert.Equal(StoreCondition.Removing, Status(3).Condition);
    }

    [Fact]
    public void Forced_removal_is_refused_if_a_region_would_lose_its_majority()
    {
        var region = Bootstrap(4);
        _now += TimeSpan.FromSeconds(20);
        Heartbeat(1);
        Heartbeat(4);
        Assert.Null(Remove(3, destroyed: true).Error);
        Assert.Contains($"region {region.Id} would lose the majority", Remove(2, destroyed: true).Error.Message);
        Assert.Equal(StoreCondition.Disconnected, Status(2).Condition);

        // The region has moved its peer from store 3 to store 4.
        var moved = region.Clone();
        moved.Peers[2].StoreId = 4;
        moved.RegionEpoch.ConfVer++;
        Report(moved, moved.Peers[0]);
        Assert.Null(Remove(2, destroyed: true).Error);
    }

    [Fact]
    public void Region_leaves_a_removed_store_step_by_step()
    {
        var region = Bootstrap(4);
        Remove(3);
        _now += TimeSpan.FromSeconds(20);
        Heartbeat(1);
        Heartbeat(2);
        var one = region.Peers[0];
        var two = region.Peers[1];
        var three = region.Peers[2];

        // Before the leader's own peer is removed, the leadership is transferred to a peer that can take over.
        var step = Report(region, three, pending: [one]);
        Assert.Equal([two], step.TransferLeader.Peers);
        Assert.Equal(two, step.TransferLeader.Peer);
        Assert.Null(step.ChangePeerV2);

        // No store is left that could take the peer.
        Assert.Null(Report(region, one).ChangePeerV2);
        Assert.Contains(
            $"region {region.Id}: every store that is up already has a peer of the region",
            Status(3).WaitsFor
        );

        Register(5);
        var added = Assert.Single(Report(region, one).ChangePeerV2.Changes);
        Assert.Equal((ConfChangeType.AddLearnerNode, 5ul), (added.ChangeType, added.Peer.StoreId));
        Assert.Equal((region.Id, region.RegionEpoch), (Report(region, one).RegionId, Report(region, one).RegionEpoch));
        Assert.Equal("", Status(3).WaitsFor);

        region = region.Clone();
        region.Peers.Add(added.Peer);
        region.RegionEpoch.ConfVer++;
        Assert.Null(Report(region, one, pending: [added.Peer]).ChangePeerV2);
        Assert.Contains("its new peer on store 5 has not caught up", Status(3).WaitsFor);
        var swap = Report(region, one).ChangePeerV2.Changes;
        Assert.Equal(
            [(ConfChangeType.AddNode, added.Peer.Id), (ConfChangeType.AddLearnerNode, three.Id)],
            swap.Select(c => (c.ChangeType, c.Peer.Id))
        );

        // The region's leader leaves a joint configuration on its own.
        region = region.Clone();
        region.Peers[2].Role = PeerRole.DemotingVoter;
        region.Peers[3].Role = PeerRole.IncomingVoter;
        region.RegionEpoch.ConfVer += 2;
        Assert.Null(Report(region, one).ChangePeerV2);

        region = region.Clone();
        region.Peers[2].Role = PeerRole.Learner;
        region.Peers[3].Role = PeerRole.Voter;
        region.RegionEpoch.ConfVer += 2;
        var removed = Assert.Single(Report(region, one).ChangePeerV2.Changes);
        Assert.Equal((ConfChangeType.RemoveNode, three.Id), (removed.ChangeType, removed.Peer.Id));
        Heartbeat(1);
        Assert.Equal(StoreCondition.Removing, Status(3).Condition);

        region = region.Clone();
        region.Peers.RemoveAt(2);
        region.RegionEpoch.ConfVer++;
        Assert.Null(Report(region, one).ChangePeerV2);
        Heartbeat(1);
        Assert.Equal(StoreCondition.Tombstone, Status(3).Condition);
        Assert.Equal(1u, Status(5).Regions);
        Assert.Equal(1u, Status(1).Leaders);
    }

    [Fact]
    public void Removed_store_becomes_a_tombstone_only_after_every_region_has_reported()
    {
        var region = Bootstrap(4);
        Remove(4);
        var left = region.Clone();
        left.EndKey = ByteString.CopyFromUtf8("m");
        left.RegionEpoch.Version++;
        Report(left, left.Peers[0]);
        Heartbeat(1);
        Assert.Equal(StoreCondition.Removing, Status(4).Condition);
        Assert.Contains("have not reported", Status(4).WaitsFor);
        var right = left.Clone();
        right.Id = 99;
        right.StartKey = left.EndKey;
        right.EndKey = ByteString.Empty;
        Report(right, right.Peers[0]);
        Heartbeat(1);
        Assert.Equal(StoreCondition.Tombstone, Status(4).Condition);
    }

    /// <summary>
    /// A node stops with its store. If two of the three meta group members stopped this way, PD would lose its quorum.
    /// </summary>
    [Fact]
    public void Removed_store_becomes_a_tombstone_only_after_its_node_has_left_the_meta_group()
    {
        Bootstrap(5);
        _members["host:4"] = 7;
        _members["host:5"] = 8;
        Remove(4);
        Remove(5);
        Heartbeat(1);
        Assert.Equal((StoreCondition.Removing, StoreCondition.Removing), (Status(4).Condition, Status(5).Condition));
        Assert.Contains("its node is member 7 of the meta group", Status(4).WaitsFor);

        _members.Remove("host:4");
        Assert.Equal("", Status(4).WaitsFor);
        Heartbeat(1);
        Assert.Equal((StoreCondition.Tombstone, StoreCondition.Removing), (Status(4).Condition, Status(5).Condition));

        // The state of a destroyed store, too, is what tells PD to remove its member.
        _now += TimeSpan.FromSeconds(20);
        Assert.Null(Remove(5, destroyed: true).Error);
        Heartbeat(1);
        Assert.Equal(StoreCondition.Removing, Status(5).Condition);
        _members.Remove("host:5");
        Heartbeat(1);
        Assert.Equal(StoreCondition.Tombstone, Status(5).Condition);
    }

    [Fact]
    public void Number_of_regions_that_move_at_once_is_limited()
    {
        _pd = new PdState(
            Config with
            {
                Scheduling = new SchedulingConfig { ReplicaScheduleLimit = 1 },
            },
            ByteString.CopyFromUtf8("limited")
        );
        _journal.ForEach(_pd.Apply);
        Persist(_pd.Start([]));
        var region = Bootstrap(4);
        var right = region.Clone();
        right.Id = 99;
        right.StartKey = ByteString.CopyFromUtf8("m");
        right.RegionEpoch.Version++;
        region = region.Clone();
        region.EndKey = right.StartKey;
        region.RegionEpoch.Version++;
        Remove(3);
        Assert.NotNull(Report(region, region.Peers[0]).ChangePeerV2);
        Assert.Null(Report(right, right.Peers[0]).ChangePeerV2);
        Assert.NotNull(Report(region, region.Peers[0]).ChangePeerV2);
        // The leader of the first region has stopped sending heartbeats.
        _now += TimeSpan.FromSeconds(61);
        Heartbeat(4);
        Persist(_pd.Schedule(_now, wall: 0, new Random(1)));
        Assert.NotNull(Report(right, right.Peers[0]).ChangePeerV2);
    }

    [Fact]
    public void Unneeded_learner_is_removed()
    {
        var region = Bootstrap(4).Clone();
        region.Peers.Add(
            new Peer
            {
                Id = 77,
                StoreId = 4,
                Role = PeerRole.Learner,
            }
        );
        region.RegionEpoch.ConfVer++;
        var change = Assert.Single(Report(region, region.Peers[0]).ChangePeerV2.Changes);
        Assert.Equal((ConfChangeType.RemoveNode, 77ul), (change.ChangeType, change.Peer.Id));
    }

    [Fact]
    public void Short_heartbeat_is_enough_for_an_unchanged_region()
    {
        var region = Bootstrap(4);
        var leader = region.Peers[0];
        var heartbeat = new RegionHeartbeat
        {
            RegionId = region.Id,
            Epoch = region.RegionEpoch,
            LeaderId = leader.Id,
            Term = 6,
        };
        Assert.Equal([region.Id], Heartbeats(heartbeat).Wanted);
        Report(region, leader);
        var events = _journal.Count;
        Assert.Equal(
            new RegionHeartbeatsResponse { Header = new ResponseHeader { ClusterId = Cluster } },
            Heartbeats(heartbeat)
        );
        Assert.Equal(events, _journal.Count);

        Remove(3);
        var step = Assert.Single(Heartbeats(heartbeat).Steps);
        Assert.Equal((region.Id, leader, region.RegionEpoch), (step.RegionId, step.TargetPeer, step.RegionEpoch));
        Assert.Equal(4ul, step.ChangePeerV2.Changes.Single().Peer.StoreId);

        foreach (
            var other in new[]
            {
                new RegionHeartbeat(heartbeat) { Term = 7 },
                new RegionHeartbeat(heartbeat) { LeaderId = region.Peers[1].Id },
                new RegionHeartbeat(heartbeat)
                {
                    Epoch = new RegionEpoch { ConfVer = 2, Version = 1 },
                },
                new RegionHeartbeat(heartbeat) { RegionId = 99 },
            }
        )
        {
            var response = Heartbeats(heartbeat, other);
            Assert.Equal([other.RegionId], response.Wanted);
            Assert.Single(response.Steps);
        }

        Restart(throughSnapshot: true);
        Assert.Equal([region.Id], Heartbeats(heartbeat).Wanted);
    }

    // ---- PD

    private RegionHeartbeatsResponse Heartbeats(params IEnumerable<RegionHeartbeat> heartbeats) =>
        Ask<RegionHeartbeatsResponse>(new RegionHeartbeatsRequest { Header = Header, Heartbeats = { heartbeats } });

    private PdState New() =>
        new(Config, ByteString.CopyFrom(_incarnations++), () =>
            [.. _members.Select(m => new MetaMember { Id = m.Value, Address = m.Key })]
        );

    private void Persist(IEnumerable<IMessage> events)
    {
        foreach (var e in events)
        {
            _journal.Add(e);
            _pd.Apply(e);
        }
    }

    private void Restart(bool throughSnapshot)
    {
        var snapshot = _pd.ToSnapshot();
        _pd = New();
        if (throughSnapshot)
            _pd.Restore(PlacementSnapshot.Parser.ParseFrom(snapshot.ToByteArray()));
        else
            _journal.ForEach(_pd.Apply);
        Persist(_pd.Start([]));
    }

    /// <summary>The address of the last store that PD wanted to ask whether it is still alive.</summary>
    private string? _asked;

    private T Ask<T>(object request)
    {
        var decision = _pd.Process(request, _now, wall: 0)!.Value;
        _asked = decision.StoreToProbe ?? _asked;
        Persist(decision.Events);
        _pd.ApplyPendingHeartbeats();
        return Assert.IsType<T>(decision.Response);
    }

    private ResponseHeader Register(ulong id, string? address = null, params IEnumerable<StoreLabel> labels)
    {
        var store = new Store
        {
            Id = id,
            Address = address ?? $"host:{id}",
            NodeState = NodeState.Serving,
            Labels = { labels },
        };
        return Ask<PutStoreResponse>(new PutStoreRequest { Header = Header, Store = store }).Header;
    }

    /// <param name="process">The incarnation of the store, which identifies its process.</param>
    private ResponseHeader Register(ulong id, string address, ulong process) =>
        Ask<PutStoreResponse>(Registration(id, address, process)).Header;

    /// <summary>Registers a store at a new address, and again after PD has waited for the old one.</summary>
    private ResponseHeader Move(ulong id, string address)
    {
        Register(id, address);
        _now += TimeSpan.FromSeconds(3);
        return Register(id, address);
    }

    private static PutStoreRequest Registration(ulong id, string address, ulong process) =>
        new()
        {
            Header = Header,
            Store = new Store
            {
                Id = id,
                Address = address,
                NodeState = NodeState.Serving,
            },
            Incarnation = process,
        };

    /// <summary>Registers this many stores, with ids from 1.</summary>
    /// <returns>The first region, with peers on the first three stores.</returns>
    private Region Bootstrap(ulong stores)
    {
        for (ulong id = 1; id <= stores; id++)
            Assert.Null(Register(id).Error);
        return Ask<IsBootstrappedResponse>(new IsBootstrappedRequest { Header = Header }).FirstRegion;
    }

    private ResponseHeader Heartbeat(ulong id, string address = "") =>
        Ask<StoreHeartbeatResponse>(
            new StoreHeartbeatRequest
            {
                Header = Header,
                Stats = new StoreStats { StoreId = id },
                Address = address,
            }
        ).Header;

    private ResponseHeader Remove(ulong id, bool destroyed = false) =>
        Ask<RemoveStoreResponse>(
            new RemoveStoreRequest
            {
                Header = Header,
                StoreId = id,
                PhysicallyDestroyed = destroyed,
            }
        ).Header;

    private ResponseHeader Cancel(ulong id) =>
        Ask<CancelStoreRemovalResponse>(new CancelStoreRemovalRequest { Header = Header, StoreId = id }).Header;

    private StoreStatus Status(ulong id) =>
        Ask<GetStoreStatusResponse>(new GetStoreStatusRequest { Header = Header, StoreId = id }).Stores.Single();

    private RegionHeartbeatResponse Report(Region region, Peer leader, params IEnumerable<Peer> pending) =>
        Ask<RegionHeartbeatResponse>(
            new RegionHeartbeatRequest
            {
                Header = Header,
                Region = region,
                Leader = leader,
                Term = 6,
                PendingPeers = { pending },
            }
        );
}

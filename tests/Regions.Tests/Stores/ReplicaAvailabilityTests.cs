using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Regions.Stores;
using TiKvActors.Regions.Tests.Peers;

namespace TiKvActors.Regions.Tests.Stores;

/// <summary>Tests size scans of one region with real peers. A store that is cut off doesn't respond.</summary>
public sealed class ReplicaAvailabilityTests
{
    private const string Weakened =
        "region 1 would have no majority, because other replicas are down, degraded, full or still catching up";

    private readonly PeerCluster _cluster = new(3, c =>
        c with
        {
            LogCompactionThresholdBytes = 2_000,
            LogLimitBytes = 8_000,
        }
    );
    private readonly PeerCluster.Replica _leader;
    private readonly PeerCluster.Replica _one;
    private readonly PeerCluster.Replica _other;

    public ReplicaAvailabilityTests()
    {
        _leader = _cluster.Elect();
        _one = _cluster.Replicas.First(r => r != _leader);
        _other = _cluster.Replicas.Last(r => r != _leader);
    }

    [Fact]
    public void Every_store_of_a_healthy_region_has_caught_up_and_is_safe_to_stop() =>
        Assert.All(_cluster.Replicas, replica =>
        {
            var availability = CheckReplicas(replica, _leader, _one, _other);
            Assert.True(availability.HasCaughtUp);
            Assert.Empty(availability.CatchingUp().Concat(availability.CheckSafeToStop()));
        });

    [Fact]
    public void Other_stores_are_needed_until_a_returning_one_has_installed_its_snapshot()
    {
        _one.HoldPulls = true;
        _cluster.CutOff(_one.StoreId);
        for (var i = 0; i < 100; i++)
        {
            _cluster.Submit(_leader, TestWrite.Put(_leader, $"k{i}", new string('x', 200)));
            _cluster.Tick();
        }

        _cluster.Reconnect(_one.StoreId);
        for (var tick = 0; tick < 10; tick++)
        {
            Assert.Equal(
                ["this node has not caught up with region 1"],
                CheckReplicas(_one, _leader, _one, _other).CatchingUp()
            );
            Assert.Empty(CheckReplicas(_one, _leader, _one, _other).CheckSafeToStop());
            Assert.Equal([Weakened], CheckReplicas(_other, _leader, _one, _other).CheckSafeToStop());
            Assert.Equal([Weakened], CheckReplicas(_leader, _leader, _one, _other).CheckSafeToStop());
            _cluster.Tick();
        }

        _one.Peer.IncomingSnapshot.Staged(Assert.Single(_one.HeldPulls), _cluster.Now);
        _cluster.Tick(4);
        Assert.True(CheckReplicas(_one, _leader, _one, _other).HasCaughtUp);
        Assert.Empty(CheckReplicas(_other, _leader, _one, _other).CheckSafeToStop());
    }

    /// <summary>The leader has not noticed anything yet.</summary>
    [Fact]
    public void Replica_does_not_count_if_its_store_is_silent_or_stopping_or_it_is_out_of_service()
    {
        var stopping = Respond(_one);
        stopping.IsStopping = true;
        foreach (var responses in new ReplicaReportsResponse[][] { [], [stopping], [OutOfService(_one)] })
            Assert.Equal(
                [Weakened],
                new ReplicaAvailability(
                    _other.StoreId,
                    [Respond(_leader), Respond(_other), .. responses]
                ).CheckSafeToStop()
            );
    }

    [Fact]
    public void Store_is_needed_while_another_is_full_unless_no_majority_has_room_anyway()
    {
        ReplicaReportsResponse[] responses = [Respond(_leader), Respond(_one), Respond(_other)];
        responses[1].IsFull = true;
        Assert.Empty(new ReplicaAvailability(_one.StoreId, responses).CheckSafeToStop());
        Assert.Equal([Weakened], new ReplicaAvailability(_other.StoreId, responses).CheckSafeToStop());
        responses[2].IsFull = true;
        Assert.Empty(new ReplicaAvailability(_other.StoreId, responses).CheckSafeToStop());
    }

    [Fact]
    public void Store_waits_for_an_election_only_if_one_is_possible()
    {
        Assert.Equal(["no leader is elected yet for region 1"], CheckReplicas(_one, _one, _other).CatchingUp());
        var alone = CheckReplicas(_one, _one);
        Assert.Empty(alone.CatchingUp());
        Assert.False(alone.HasCaughtUp);
        Assert.Equal(["no leader has responded for region 1"], alone.CheckSafeToStop());
    }

    [Fact]
    public void Report_of_a_deposed_leader_is_ignored()
    {
        var deposed = Respond(_leader);
        deposed.Replicas[0].Term--;
        Assert.False(new ReplicaAvailability(_one.StoreId, [deposed, Respond(_one), Respond(_other)]).HasCaughtUp);
    }

    [Fact]
    public void Store_waits_for_a_voter_that_it_has_yet_to_create_but_not_for_a_learner_or_a_damaged_one()
    {
        var leader = Respond(_leader);
        var empty = new ReplicaReportsResponse { StoreId = _one.StoreId, IsComplete = true };
        Assert.NotEmpty(new ReplicaAvailability(_one.StoreId, [leader, empty]).CatchingUp());
        Assert.Empty(new ReplicaAvailability(_one.StoreId, [leader, OutOfService(_one)]).CatchingUp());
        leader.Replicas[0].Peers.Single(p => p.StoreId == _one.StoreId).Role = PeerRole.Learner;
        Assert.True(new ReplicaAvailability(_one.StoreId, [leader, empty]).HasCaughtUp);
    }

    [Fact]
    public void Store_that_does_not_know_all_its_replicas_is_neither_ready_nor_safe_to_stop()
    {
        var availability = CheckReplicas(_one, _leader, _other);
        Assert.Contains("some replicas are still starting", availability.CatchingUp());
        Assert.NotEmpty(availability.CheckSafeToStop());
    }

    [Fact]
    public void Store_with_the_only_replica_is_never_safe_to_stop()
    {
        var only = new PeerCluster(1).Elect();
        Assert.Equal(
            ["region 1 would have no majority, because there are too few replicas"],
            CheckReplicas(only, only).CheckSafeToStop()
        );
        Assert.Empty(CheckReplicas(only, only).StopDelayReasons());
    }

    private static ReplicaAvailability CheckReplicas(PeerCluster.Replica of, params PeerCluster.Replica[] answering) =>
        new(of.StoreId, [.. answering.Select(Respond)]);

    private static ReplicaReportsResponse Respond(PeerCluster.Replica replica) =>
        new()
        {
            StoreId = replica.StoreId,
            IsComplete = true,
            Replicas = { replica.Peer.Report().Clone() },
        };

    private static ReplicaReportsResponse OutOfService(PeerCluster.Replica replica) =>
        new()
        {
            StoreId = replica.StoreId,
            IsComplete = true,
            Replicas =
            {
                new ReplicaReport { RegionId = 1, IsOutOfService = true },
            },
        };
}

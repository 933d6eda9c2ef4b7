using System.Collections.Immutable;
using Akka.Actor;
using Akka.Cluster;
using Akka.Cluster.Sharding;
using Akka.Event;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Network;
using TiKvActors.Regions;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Node.Sharding;

/// <summary>
/// Places entities near the leader of their data: a shard of <see cref="RangeShardIds"/> goes to the node that leads
/// the region in which its range begins. If PD doesn't name the leader in time, or the leader's node hosts no shards,
/// the shard goes to the node with the fewest shards; among equals, to the first by address. A shard stays where it is,
/// even if another node becomes the leader, until a move is requested
/// (<see cref="ShardingExtension.MoveToLeadersAsync"/>). While a member joins, leaves or is unreachable, requested
/// moves wait too. One instance serves one entity type. Thread-safe.
/// </summary>
/// <param name="typeName">The name of the entity type, which requests for moves use.</param>
internal sealed class RegionLeaderAllocationStrategy(string typeName) : IActorSystemDependentAllocationStrategy
{
    private static readonly TimeSpan _retryInterval = TimeSpan.FromMilliseconds(100);

    /// <summary>How long a request to move shards stays valid if they can't move yet.</summary>
    private static readonly TimeSpan _moveTimeout = TimeSpan.FromMinutes(1);

    private readonly MonotonicClock _clock = new(TimeProvider.System);
    private readonly Lock _gate = new();
    private Running? _running;

    /// <param name="Self">host:port of this node.</param>
    /// <param name="Members">Returns the current members.</param>
    private sealed record Running(
        string Self,
        Func<IReadOnlyList<ClusterMemberInfo>> Members,
        RegionLeaderLookup Leaders,
        PendingShardMoves Moves,
        ILoggingAdapter Log
    );

    /// <summary>How long PD is asked for a shard's leader. Messages for a new shard wait meanwhile.</summary>
    internal TimeSpan LeaderTimeout { get; init; } = TimeSpan.FromSeconds(2);

    /// <summary>The maximum number of shards that move concurrently.</summary>
    internal int MaxMoving { get; init; } = 16;

    /// <summary>Called by Akka when the coordinator of the entity type starts on this node.</summary>
    public void Start(ActorSystem system)
    {
        var cluster = AkkaCluster.Get(system);
        Start(
            system,
            cluster.SelfAddress.HostAndPort(),
            () => MembersOf(cluster.State),
            system.ActorSelection("/user/tikv/pd")
        );
        ShardingExtension.Get(system).Register(typeName, this);
    }

    internal void Start(ActorSystem system, string self, Func<IReadOnlyList<ClusterMemberInfo>> members, ICanTell pd)
    {
        lock (_gate)
            _running = new Running(
                self,
                members,
                new RegionLeaderLookup(pd, _clock, _retryInterval),
                new PendingShardMoves(_moveTimeout),
                DynamicLevelLog.Of(system, typeof(RegionLeaderAllocationStrategy))
            );
    }

    public async Task<IActorRef> AllocateShard(
        IActorRef requester,
        string shardId,
        IImmutableDictionary<IActorRef, IImmutableList<string>> currentShardAllocations
    )
    {
        var running = Current;
        var isRange = RangeShardIds.IsShardId(shardId);
        var leader = isRange
            ? await running.Leaders.FindAsync(shardId, _clock.Now + LeaderTimeout).ConfigureAwait(false)
            : null;
        var chosen = ShardPlacement.Choose(Hosts(running.Self, currentShardAllocations), running.Members(), leader);
        if (isRange && chosen.Address != leader)
            running.Log.ShardNotWithLeader(typeName, shardId, chosen.Address, leader);
        return chosen.Region;
    }

    public async Task<IImmutableSet<string>> Rebalance(
        IImmutableDictionary<IActorRef, IImmutableList<string>> currentShardAllocations,
        IImmutableSet<string> rebalanceInProgress
    )
    {
        var running = Current;
        var homes = currentShardAllocations
            .SelectMany(r => r.Value.Select(shard => (shard, r.Key)))
            .ToDictionary(s => s.shard, s => s.Key);
        IReadOnlyList<string> due;
        lock (_gate)
            due = running.Moves.Due(homes.Keys, rebalanceInProgress.ToHashSet(), _clock.Now);
        var free = MaxMoving - rebalanceInProgress.Count;
        var moved = ImmutableHashSet.CreateBuilder<string>();
        var deadline = _clock.Now + LeaderTimeout;
        foreach (var shard in due)
        {
            if (moved.Count >= free || !ShardPlacement.MayMove(running.Members()))
                break;
            var leader = RangeShardIds.IsShardId(shard)
                ? await running.Leaders.TryFindAsync(shard, deadline).ConfigureAwait(false)
                : null;
            var target = ShardPlacement.Find(Hosts(running.Self, currentShardAllocations), running.Members(), leader);
            if (target is not { Region: var region })
                continue;
            if (!region.Equals(homes[shard]))
                moved.Add(shard);
            lock (_gate)
                running.Moves.Done(shard);
        }

        // A member may have joined or left while PD was asked.
        return ShardPlacement.MayMove(running.Members()) ? moved.ToImmutable() : ImmutableHashSet<string>.Empty;
    }

    /// <param name="shardIds">The shards to move; empty for all.</param>
    internal void AskToMove(IReadOnlyCollection<string> shardIds)
    {
        var running = Current;
        lock (_gate)
            running.Moves.Ask(shardIds, _clock.Now);
    }

    private Running Current
    {
        get
        {
            lock (_gate)
                return _running
                    ?? throw new InvalidOperationException($"the strategy of {typeName} has not been started");
        }
    }

    private static IReadOnlyList<ClusterMemberInfo> MembersOf(ClusterEvent.CurrentClusterState state) =>
        [
            .. state.Members.Select(m => new ClusterMemberInfo(
                m.Address.HostAndPort(),
                m.Status,
                !state.Unreachable.Contains(m)
            )),
        ];

    private static List<ShardHost<IActorRef>> Hosts(
        string self,
        IImmutableDictionary<IActorRef, IImmutableList<string>> allocations
    ) =>
        [
            .. allocations.Select(r => new ShardHost<IActorRef>(
                r.Key,
                r.Key.Path.Address.HasLocalScope ? self : r.Key.Path.Address.HostAndPort(),
                r.Value.Count
            )),
        ];
}

using Google.Protobuf;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions;
using TiKvActors.Regions.Peers;
using MetaPeer = TiKvActors.Protocol.Metapb.Peer;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Simulation.Stores;

/// <summary>
/// Injects faults at random times, so that some of them overlap. Also splits and merges regions, transfers leaderships
/// and changes members at bad moments.
/// </summary>
internal sealed class StoreNemesis
{
    private const int MaxRegions = 6;

    private readonly StoreCluster _cluster;
    private readonly World _world;
    private readonly TimeSpan _timeout;
    private readonly List<(double Weight, Action Make)> _faults;

    public StoreNemesis(StoreCluster cluster)
    {
        _cluster = cluster;
        _world = cluster.World;
        _timeout = cluster.Timeout;
        var profile = cluster.Profile;
        _faults =
        [
            (profile.CrashWeight, CrashOne),
            (profile.CrashWeight / 4, CrashAll),
            (profile.PointWeight, FailAtPoint),
            (profile.PauseWeight, Pause),
            (profile.PartitionWeight, Isolate),
            (profile.PartitionWeight, Partition),
            (profile.PartitionWeight / 2, CutOneWay),
            (profile.LeaseWeight, AttackLease),
            (profile.LeaseWeight / 2, AttackTransfer),
            (profile.TransferWeight, Transfer),
            (profile.TransferWeight / 4, FailRead),
            (profile.SplitWeight, Split),
            (profile.MembershipWeight, ChangeMembers),
            (profile.SplitWeight / 4, SplitUnderSnapshot),
            (profile.SplitWeight / 4, RemoveUnderSplit),
            (profile.PointWeight / 20, FailPuller),
            (profile.DiskWeight, SlowDisk),
            (profile.DiskWeight / 2, StopPd),
            (profile.QuietWeight, BeQuiet),
            (profile.LeaseWeight / 2, HangLeader),
            (profile.LeaseWeight / 2, FailLeader),
            (profile.DiskWeight / 4, StallDisk),
            (profile.FullDiskWeight, FillDisk),
            (profile.MergeWeight, Merge),
            (profile.MergeWeight / 2, DisturbMerge),
        ];
    }

    private int _transfers;

    public int Faults { get; private set; }

    public bool IsDone { get; set; }

    public void Start()
    {
        ScheduleFault();
        ScheduleVerification();
    }

    /// <summary>Ends all faults and starts all stores. From now on, the stores must recover.</summary>
    public void HealEverything()
    {
        IsDone = true;
        _cluster.Hits.Clear();
        _cluster.Network.Heal();
        _cluster.Network.IsReliable = true;
        _cluster.Pd.IsDown = false;
        _cluster.QuietUntil = TimeSpan.Zero;
        foreach (var store in _cluster.Stores)
        {
            store.DiskSlowness = store.ApplierSlowness = 1;
            store.Space = StoreSpace.Unlimited;
            store.Resume();
            store.Start();
        }
    }

    private void ScheduleFault() =>
        _world.After(_world.Between(TimeSpan.Zero, _timeout * (2 * _cluster.Profile.FaultInterval)), () =>
        {
            if (IsDone)
                return;
            Faults++;
            _world.PickWeighted(_faults)();
            ScheduleFault();
        });

    /// <summary>
    /// Has the replicas of a region hashed occasionally, as PD's patrol does. The checker compares the hashes.
    /// </summary>
    private void ScheduleVerification() => Later(1, 8, () =>
        {
            if (IsDone)
                return;
            if (AnyLeader() is { } leader)
                leader.Post(
                    new Protocol.RegionToVerify
                    {
                        RegionId = leader.RegionId,
                        ExpiredAt = leader.Store.Clock.UnixSeconds,
                    }
                );
            ScheduleVerification();
        });

    private void Count(string fault)
    {
        _world.Coverage.Count("fault: " + fault);
        if (_world.IsTracing)
            _world.Trace("fault: " + fault);
    }

    private void Later(double least, double most, Action action) =>
        _world.After(_world.Between(_timeout * least, _timeout * most), action);

    // ---- processes and disks

    private SimStore? AnyLive() => _cluster.Live.ToList() is { Count: > 0 } live ? _world.Pick(live) : null;

    private void CrashOne()
    {
        if (AnyLive() is { } store)
            Crash(store, "a store");
    }

    private void CrashAll()
    {
        foreach (var store in _cluster.Live.ToList())
            Crash(store, "every store");
    }

    private void Crash(SimStore store, string what)
    {
        var powerFails = _world.Chance(0.6);
        Count($"{(powerFails ? "power failure" : "kill")} of {what}");
        store.Crash(powerFails);
        // In half of the cases, restart the store almost immediately. The data that it lost must not matter even if the
        // other stores have not noticed the crash.
        Later(0, _world.Chance(0.5) ? 0.1 : 4, store.Start);
    }

    private void FailAtPoint()
    {
        Count("at a fail point");
        for (var n = _world.Random.Next(1, 4); n > 0; n--)
        {
            var name = _world.Pick(_cluster.Hits.Possible);
            var fault = _world.Pick([
                PointFault.LosePower,
                PointFault.LosePower,
                PointFault.Kill,
                PointFault.Throw,
                PointFault.Throw,
                PointFault.Pause,
            ]);
            if (fault == PointFault.Throw && !FaultPlan.CanThrow(name))
                fault = PointFault.Kill;
            _cluster.Hits.Add(
                _world.Chance(0.3) ? AnyLive() : null,
                name,
                fault,
                _world.Chance(0.6) ? 0 : _world.Random.Next(20)
            );
        }
    }

    private void Pause()
    {
        if (AnyLive() is not { } store)
            return;
        Count("pause");
        store.Pause(_world.Between(TimeSpan.Zero, _timeout * 4), midStep: false);
    }

    private void SlowDisk()
    {
        if (AnyLive() is not { } store)
            return;
        var applier = _world.Chance(0.5);
        Count(applier ? "slow applier" : "slow disk");
        if (applier)
            store.ApplierSlowness = 30;
        else
            store.DiskSlowness = 20;
        Later(1, 4, () => store.DiskSlowness = store.ApplierSlowness = 1);
    }

    /// <summary>Leaves a store no space, a part of its reserve, or a little more than that.</summary>
    private void FillDisk()
    {
        const long reserve = 8000;
        Count("full disk");
        var store = _world.Pick(_cluster.Stores);
        store.Space = new StoreSpace(_world.Pick([0, reserve / 3, reserve - 1, reserve + 300]), reserve);
        Later(1, 10, () =>
        {
            if (_cluster.Leaders().Any(l => l.Shell.Peer!.FollowerSpace.NeedsCheck))
                _world.Coverage.Count("full disks: a follower is short of space");
            store.Space = StoreSpace.Unlimited;
        });
    }

    private void StopPd()
    {
        Count("PD is away");
        _cluster.Pd.IsDown = true;
        Later(1, 6, () => _cluster.Pd.IsDown = false);
    }

    private void StallDisk()
    {
        if (AnyLive() is not { } store)
            return;
        Count("stalled disk");
        store.DiskStallsUntil = _world.Now + _world.Between(_timeout * 2, _timeout * 7);
    }

    /// <summary>
    /// Stops the raw clients for a while, so that regions become idle. Other faults often follow during this time.
    /// </summary>
    private void BeQuiet()
    {
        Count("clients are quiet");
        _cluster.QuietUntil = _world.Now + _world.Between(_timeout, _timeout * 10);
    }

    private void HangLeader()
    {
        Count("a leader's actor hangs");
        AnyLeader()?.Hang(_world.Between(_timeout / 2, _timeout * 6));
    }

    private void FailLeader()
    {
        Count("a leader's actor fails");
        AnyLeader()?.Fail();
    }

    // ---- network

    private void HealLater() => Later(0.5, 5, _cluster.Network.Heal);

    private void Isolate()
    {
        Count("a store is isolated");
        IsolateStore(_world.Pick(_cluster.Stores));
        HealLater();
    }

    private void IsolateStore(SimStore store)
    {
        foreach (var other in _cluster.Stores)
            _cluster.Network.CutBoth(store.Id, other.Id);
    }

    private void Partition()
    {
        Count("partition");
        if (_cluster.Profile.HasSites)
            SimSites.CutOff(_cluster, _world.Pick(_cluster.Stores).Id);
        else
            _world.Partition([.. _cluster.Stores.Select(s => s.Id)], _cluster.Network.Cut);
        HealLater();
    }

    private void CutOneWay()
    {
        Count("links cut in one direction");
        _world.CutOneWay([.. _cluster.Stores.Select(s => s.Id)], _cluster.Network.Cut);
        HealLater();
    }

    private void FailPuller() => FailPuller(attempts: 60);

    /// <summary>
    /// Makes the next peer that pulls a snapshot fail, and isolates its store for a while. The snapshot's receiver then
    /// outlives the peer.
    /// </summary>
    private void FailPuller(int attempts)
    {
        if (IsDone || attempts == 0)
            return;
        if (_cluster.Live.Where(s => s.IsPulling).ToList() is not { Count: > 0 } pulling)
        {
            Later(0.01, 0.1, () => FailPuller(attempts - 1));
            return;
        }

        Count("at a peer that pulls a snapshot");
        var store = _world.Pick(pulling);
        IsolateStore(store);
        _cluster.Hits.Add(store, RegionFailPoints.Persisted, PointFault.Throw, 0);
        Later(0.1, 1, _cluster.Network.Heal);
    }

    // ---- leases

    private SimPeer? AnyLeader() => _cluster.Leaders() is { Count: > 0 } leaders ? _world.Pick(leaders) : null;

    /// <summary>
    /// Leaves the leader only the followers that it needs for its lease. Then isolates the leader, and restarts these
    /// followers or makes them campaign. A follower that breaks its promise would elect another leader while the old
    /// lease still holds.
    /// </summary>
    private void AttackLease()
    {
        if (AnyLeader() is not { } leader)
            return;
        var voters = leader
            .Shell.Peer!.Region.Peers.Where(p => p.Role == PeerRole.Voter && p.StoreId != leader.Store.Id)
            .OrderBy(_ => _world.Random.Next())
            .ToList();
        if (voters.Count == 0)
            return;
        Count("attack on the lease");
        var faithful = voters.Take((voters.Count + 1) / 2).Select(p => _cluster.Store(p.StoreId)).ToList();
        foreach (var unheard in voters.Select(p => _cluster.Store(p.StoreId)).Except(faithful))
            _cluster.Network.CutBoth(leader.Store.Id, unheard.Id);
        Later(0.5, 2, () =>
        {
            // If only actors fail, the support continues, and with it the lease.
            var way = _world.Random.Next(4);
            if (way != 3)
                IsolateStore(leader.Store);
            if (way == 0)
                leader.Store.Pause(_world.Between(_timeout, _timeout * 3), midStep: _world.Chance(0.5));
            foreach (var store in faithful)
            {
                if (way == 1 || !store.IsUp)
                {
                    store.Crash(powerFails: true);
                    Later(0, 0.05, store.Start);
                }
                else if (way == 3)
                {
                    store.PeerOf(leader.RegionId)?.Fail();
                }
                else
                {
                    Campaign(store, leader.RegionId);
                }
            }

            // Check that restarted voters still keep their promise not to elect another leader during the lease.
            if (way != 1)
                return;
            foreach (var voter in voters)
                Later(0.05, 0.4, () => Campaign(_cluster.Store(voter.StoreId), leader.RegionId));
        });
        Later(3, 5, _cluster.Network.Heal);
    }

    private static void Campaign(SimStore store, ulong regionId)
    {
        if (store.PeerOf(regionId) is not { IsStopped: false, Shell.Peer: { } peer } found)
            return;
        peer.Raft.Campaign(store.Now);
        found.PumpLater();
    }

    /// <summary>
    /// Transfers the leadership, and cuts all links to the old leader immediately. The old leader must no longer serve
    /// reads by its lease.
    /// </summary>
    private void AttackTransfer()
    {
        if (AnyLeader() is not { } leader)
            return;
        Count("attack on a transfer");
        BeginTransfer(leader);
        Later(0.02, 0.1, () =>
        {
            foreach (var other in _cluster.Stores)
                _cluster.Network.Cut(other.Id, leader.Store.Id);
            HealLater();
        });
    }

    private void Transfer()
    {
        if (AnyLeader() is not { } leader)
            return;
        _transfers++;
        if (_transfers % 3 == 0)
        {
            Count("orderly stop");
            leader.Store.StopInOrder(_timeout * 3, () => Later(0, _world.Chance(0.5) ? 0.1 : 4, leader.Store.Start));
            return;
        }

        Count("leader transfer");
        BeginTransfer(leader);
    }

    /// <summary>Tells a leader that the disk has failed a read, so that it steps aside.</summary>
    private void FailRead()
    {
        if (AnyLeader() is not { } leader)
            return;
        Count("failed read");
        leader.Post(new PeerMessage.ReadFailed(new SimulatedFaultException("a read")));
    }

    private void BeginTransfer(SimPeer leader)
    {
        var voters = leader
            .Shell.Peer!.Region.Peers.Where(p => p.Role != PeerRole.Learner && p.Id != leader.Shell.Peer.Self.Id)
            .ToList();
        if (voters.Count == 0)
            return;
        Ask(leader, context => new TransferRequest(_world.Pick(voters), context));
    }

    // ---- administration

    private void Ask(SimPeer leader, Func<Context, RegionRequest> request)
    {
        var peer = leader.Shell.Peer!;
        var context = new Context
        {
            RegionId = leader.RegionId,
            RegionEpoch = peer.Region.RegionEpoch,
            Peer = peer.Self,
            ApiVersion = _cluster.Mode,
        };
        leader.Store.Handle(leader.RegionId, request(context));
    }

    private void Split()
    {
        if (AnyLeader() is { } leader && _cluster.Pd.Regions.Count < MaxRegions)
            SplitRegion(leader.RegionId);
    }

    private void SplitRegion(ulong regionId)
    {
        if (_cluster.LeaderOf(regionId) is not { } leader)
            return;
        var region = leader.Shell.Peer!.Region;
        var keys = _cluster
            .Keys.Region.Concat(_cluster.Imports?.SplitKeys ?? [])
            .Concat(_cluster.Profile.Isolation is null ? [] : SerializableClient.SplitKeys)
            .Concat(_cluster.Ingestions is null ? [] : IngestionRun.SplitKeys)
            .Where(k => KeyRanges.Contains(region, k) && !k.Equals(region.StartKey))
            .ToList();
        if (keys.Count == 0)
            return;
        Count("split");
        var at = Enumerable
            .Range(0, _world.Chance(0.8) ? 1 : 2)
            .Select(_ => _world.Pick(keys))
            .Distinct()
            .Order(Comparer<ByteString>.Create(KeyRanges.Compare))
            .ToList();
        Ask(leader, context => new SplitAt(at, context, _world));
    }

    /// <summary>
    /// Adds a learner, delays its snapshot, and splits the region meanwhile. The snapshots of the parent and of the new
    /// regions reach the learner's store in any order.
    /// </summary>
    private void SplitUnderSnapshot()
    {
        if (AnyLeader() is not { } leader || _cluster.Pd.Regions.Count >= MaxRegions)
            return;
        var region = leader.Shell.Peer!.Region;
        var free = _cluster.Stores.Where(s => region.Peers.All(p => p.StoreId != s.Id)).ToList();
        if (free.Count == 0)
            return;
        Count("split during a snapshot");
        _cluster.Network.LateSnapshot = (region.Id, _world.Between(_timeout, _timeout * 4));
        var learner = Change(
            ConfChangeType.AddLearnerNode,
            new MetaPeer { Id = _cluster.Pd.NextId(), StoreId = _world.Pick(free).Id }
        );
        Ask(leader, context => new MembersRequest([learner], context, _world));
        Later(0.3, 1, () => SplitRegion(leader.RegionId));
        // Also remove the learners of the new regions from that store, possibly before the parent's snapshot has
        // arrived there.
        if (_world.Chance(0.5))
            Later(1, 3, () => RemoveParts(learner.Peer.StoreId, region.Id));
    }

    private void RemoveParts(ulong storeId, ulong parentId)
    {
        foreach (var leader in _cluster.Leaders().Where(l => l.RegionId != parentId))
        {
            var peer = leader.Shell.Peer!.Region.Peers.FirstOrDefault(p =>
                p.StoreId == storeId && p.Role == PeerRole.Learner
            );
            if (peer is not null)
                Ask(leader, context => new MembersRequest([Change(ConfChangeType.RemoveNode, peer)], context, _world));
        }
    }

    /// <summary>
    /// Removes a follower that has not applied a split yet. The leader cannot reach it, so it learns of its removal
    /// from another peer.
    /// </summary>
    private void RemoveUnderSplit()
    {
        if (AnyLeader() is not { } leader || _cluster.Pd.Regions.Count >= MaxRegions)
            return;
        var peer = leader.Shell.Peer!;
        var voters = peer.Region.Peers.Where(p => p.Role == PeerRole.Voter && p.Id != peer.Self.Id).ToList();
        if (voters.Count < 2 || peer.Raft.Followers.Any(f => f.State != Raft.ReplicationState.Replicate))
            return;
        Count("removal of a peer during a split");
        var removed = _world.Pick(voters);
        var store = _cluster.Store(removed.StoreId);
        store.ApplierSlowness = 1000;
        SplitRegion(leader.RegionId);
        Later(0.2, 0.6, () =>
        {
            if (_cluster.LeaderOf(leader.RegionId) is not { } now || now.Store == store)
                return;
            _cluster.Network.Cut(now.Store.Id, store.Id);
            Ask(now, context => new MembersRequest([Change(ConfChangeType.RemoveNode, removed)], context, _world));
        });
        Later(2, 5, () =>
        {
            store.ApplierSlowness = 1;
            _cluster.Network.Heal();
        });
    }

    private void Merge() => TryMerge();

    /// <summary>
    /// Merges a region into a neighbour. Sometimes the neighbour is described as PD knows it, which may be out of date.
    /// </summary>
    private (SimPeer Leader, Region Target)? TryMerge()
    {
        var leaders = _cluster.Leaders();
        var regions = leaders.Select(l => l.Shell.Peer!.Region).ToList();
        if (_world.Chance(0.2))
            regions = [.. _cluster.Pd.Regions.All.Select(r => r.Region)];
        var pairs = leaders
            .SelectMany(l => regions.Select(r => (Leader: l, Target: r)))
            .Where(p => RegionTransitions.CheckMerge(p.Leader.Shell.Peer!.Region, p.Target) is null)
            .ToList();
        if (pairs.Count == 0)
            return null;
        var (leader, target) = _world.Pick(pairs);
        Count("merge");
        Ask(leader, context => new MergeInto(target, context, _world));
        return (leader, target);
    }

    /// <summary>Starts a merge, and injects a fault while it runs.</summary>
    private void DisturbMerge()
    {
        var slow = _world.Chance(0.3) ? AnyLive() : null;
        if (slow is not null)
        {
            slow.ApplierSlowness = 300;
            Later(1, 4, () => slow.ApplierSlowness = 1);
        }

        if (TryMerge() is not var (leader, target))
            return;
        Count("trouble during a merge");
        var way = _world.Random.Next(9);
        if (way > 6)
        {
            LoseFollower(leader.RegionId, target, attempts: 60);
            return;
        }

        Later(0, 0.4, () =>
        {
            switch (way)
            {
                case 0:
                    IsolateStore(leader.Store);
                    HealLater();
                    break;
                case 1:
                    IsolateStore(_world.Pick(_cluster.Stores));
                    HealLater();
                    break;
                case 2:
                    if (AnyLive() is { } store)
                        Crash(store, "a store");
                    break;
                case 3:
                    SplitRegion(target.Id);
                    break;
                case 4:
                    if (_cluster.LeaderOf(target.Id) is { } its)
                        BeginTransfer(its);
                    break;
                case 5:
                    leader.Store.Pause(_world.Between(TimeSpan.Zero, _timeout * 4), _world.Chance(0.5));
                    break;
                default:
                    // Peers of the source region fail. The merge may continue before they have restarted.
                    for (var n = 0; n < 3; n++)
                        _cluster.Hits.Add(null, MergeFailPoints.MergeCompared, PointFault.Throw, _world.Random.Next(4));
                    break;
            }
        });
    }

    /// <summary>
    /// Isolates a store that has prepared the merge, and removes its peer from the target region. If the merge is
    /// committed nevertheless, the store keeps a peer of the source region that no peer of the target takes over.
    /// </summary>
    private void LoseFollower(ulong sourceId, Region target, int attempts)
    {
        if (IsDone || attempts == 0 || _cluster.LeaderOf(target.Id) is not { } leader || target.Peers.Count < 3)
            return;
        var ready = target
            .Peers.Where(p =>
                p.StoreId != leader.Store.Id
                && _cluster.Store(p.StoreId).Data.State.Regions.GetValueOrDefault(sourceId)
                    is { State: PeerState.Merging }
            )
            .ToList();
        if (ready.Count == 0)
        {
            Later(0.005, 0.02, () => LoseFollower(sourceId, target, attempts - 1));
            return;
        }

        var lost = _world.Pick(ready);
        Later(0.02, 0.1, () => IsolateStore(_cluster.Store(lost.StoreId)));
        Later(0.5, 2, () =>
        {
            if (_cluster.LeaderOf(target.Id) is { } now && now.Shell.Peer!.Region.Peers.Contains(lost))
                Ask(now, context => new MembersRequest([Change(ConfChangeType.RemoveNode, lost)], context, _world));
        });
        Later(2.5, 5, _cluster.Network.Heal);
    }

    private void ChangeMembers()
    {
        if (AnyLeader() is not { } leader)
            return;
        var region = leader.Shell.Peer!.Region;
        if (region.Peers.Any(p => p.Role is PeerRole.IncomingVoter or PeerRole.DemotingVoter))
            return;
        Count("membership change");
        var changes = Enumerable
            .Range(0, _world.Chance(0.6) ? 1 : 2)
            .Select(_ => DrawChange(leader, region))
            .OfType<ChangePeerRequest>()
            .DistinctBy(c => c.Peer.StoreId)
            .ToList();
        if (changes.Count > 0)
            Ask(leader, context => new MembersRequest(changes, context, _world));
    }

    private ChangePeerRequest? DrawChange(SimPeer leader, Region region)
    {
        var free = _cluster.Stores.Where(s => region.Peers.All(p => p.StoreId != s.Id)).ToList();
        var voters = region.Peers.Where(p => p.Role == PeerRole.Voter).ToList();
        var learners = region.Peers.Where(p => p.Role == PeerRole.Learner).ToList();
        if (free.Count > 0 && _world.Chance(0.5))
            return Change(
                ConfChangeType.AddLearnerNode,
                new MetaPeer { Id = _cluster.Pd.NextId(), StoreId = _world.Pick(free).Id }
            );
        if (learners.Count > 0 && _world.Chance(0.6))
        {
            var learner = _world.Pick(learners);
            // Promote a learner only when it replicates the log: a peer without data cannot vote yet.
            var follows = leader.Shell.Peer!.Raft.Followers.Any(f =>
                f.Id == learner.Id && f.State == Raft.ReplicationState.Replicate
            );
            return Change(follows ? ConfChangeType.AddNode : ConfChangeType.RemoveNode, learner);
        }

        // Like an operator, remove or demote a voter only while all voters replicate the log.
        var followers = leader.Shell.Peer!.Raft.Followers;
        if (voters.Count < 3 || followers.Any(f => !f.IsLearner && f.State != Raft.ReplicationState.Replicate))
            return null;
        return Change(
            _world.Chance(0.5) ? ConfChangeType.AddLearnerNode : ConfChangeType.RemoveNode,
            _world.Pick(voters)
        );
    }

    private static ChangePeerRequest Change(ConfChangeType type, MetaPeer peer) =>
        new() { ChangeType = type, Peer = peer };

    private static readonly TimeSpan NoDeadline = TimeSpan.MaxValue;

    private sealed class TransferRequest(MetaPeer to, Context context)
        : Regions.TransferLeaderRequest(context, NoDeadline)
    {
        public override MetaPeer To => to;

        public override void Succeed() { }

        public override void Fail(Error error) { }
    }

    private sealed class SplitAt(IReadOnlyList<ByteString> keys, Context context, World world)
        : Regions.SplitRequest(context, NoDeadline)
    {
        public override IReadOnlyList<ByteString> SplitKeys => keys;

        public override void Succeed(IReadOnlyList<Region> regions) => world.Coverage.Count("splits done");

        public override void Fail(Error error) => world.Coverage.Count("splits refused");
    }

    private sealed class MergeInto(Region target, Context context, World world)
        : Regions.MergeRequest(context, NoDeadline)
    {
        public override Region Target => target;

        public override void Succeed() => world.Coverage.Count("merges: prepared");

        public override void Fail(Error error) => world.Coverage.Count("merges: refused");
    }

    private sealed class MembersRequest(IReadOnlyList<ChangePeerRequest> changes, Context context, World world)
        : ChangePeersRequest(context, NoDeadline)
    {
        public override ChangePeerV2Request Changes { get; } = new() { Changes = { changes } };

        public override void Succeed(Region region) => world.Coverage.Count("membership changes done");

        public override void Fail(Error error) => world.Coverage.Count("membership changes refused");
    }
}

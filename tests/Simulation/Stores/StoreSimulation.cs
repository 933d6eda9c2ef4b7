using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Stress.Check;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Simulation.Stores;

/// <summary>
/// Runs one seed with whole stores: first a phase with faults, then a phase without, in which every region must
/// recover.
/// </summary>
internal sealed class StoreSimulation
{
    public const int MinFaults = 5;

    /// <summary>The default length of the phase with faults, in steps.</summary>
    public const int DefaultSteps = 12_000;

    private readonly World _world;
    private readonly int _steps;
    private readonly StoreProfile _profile;
    private readonly StoreCluster _cluster;
    private readonly StoreNemesis _nemesis;
    private readonly NarrowLinkRun? _links;

    private StoreSimulation(int seed, StoreProfile profile, int steps, TextWriter? trace)
    {
        _steps = steps;
        _world = new World(seed, trace);
        _profile = profile;
        _cluster = new StoreCluster(_world, _profile);
        _nemesis = new StoreNemesis(_cluster);
        _links = profile.HasLinks ? new NarrowLinkRun(_cluster, _nemesis) : null;
    }

    public static SimResult Run(int seed, string? profile = null, int steps = DefaultSteps, TextWriter? trace = null) =>
        Run(seed, StoreProfile.For(seed, profile, StoreProfile.All), steps, trace);

    public static SimResult RunWithMerges(
        int seed,
        string? profile = null,
        int steps = DefaultSteps,
        TextWriter? trace = null
    ) => Run(seed, StoreProfile.For(seed, profile, StoreProfile.Merges), steps, trace);

    public static SimResult Run(int seed, StoreProfile profile, int steps, TextWriter? trace)
    {
        // Under xUnit's context, the real client would continue on other threads.
        var context = SynchronizationContext.Current;
        SynchronizationContext.SetSynchronizationContext(null);
        try
        {
            return RunOnThisThread(seed, profile, steps, trace);
        }
        finally
        {
            SynchronizationContext.SetSynchronizationContext(context);
        }
    }

    private static SimResult RunOnThisThread(int seed, StoreProfile profile, int steps, TextWriter? trace)
    {
        var simulation = new StoreSimulation(seed, profile, steps, trace);
        var failure = SimResult.FailureOf(() =>
        {
            simulation.MakeTrouble();
            simulation.Recover();
            simulation.Conclude();
            simulation.SaturateLinks();
        });
        simulation._cluster.Hits.CountInto(simulation._world.Coverage);
        return new SimResult(
            seed,
            simulation._profile.Name,
            simulation._world.Steps,
            simulation._nemesis.Faults,
            simulation._world.Coverage,
            failure
        );
    }

    private void Step()
    {
        World.Check(_world.Step(), () => "nothing happens any more");
        if (_cluster.Violation is { } violation)
            throw new ViolationException(violation);
    }

    private void MakeTrouble()
    {
        _nemesis.Start();
        _links?.Start();
        while (_world.Steps < _steps || _nemesis.Faults < MinFaults)
            Step();
    }

    private void Recover()
    {
        _nemesis.HealEverything();
        if (_profile.HasSlowDisks)
            new SlowDiskRun(_cluster, RunUntil).Run();
        var before = _cluster.Clients.Select(c => c.Completed).ToList();
        RunUntil("every client completes an operation", () =>
            _cluster.Clients.Zip(before).All(c => c.First.Completed > c.Second)
        );
        _cluster.ClientsAreDone = true;
        for (var key = 0; key < _cluster.Keys.Count; key++)
            _cluster.Clients[key % _cluster.Clients.Count].Audit.Enqueue(key);
        RunUntil("every key can be read", () => _cluster.Clients.All(c => c.IsIdle));
        RunUntil("every client with transactions reads everything once more", () =>
            _cluster.TransactionClients.All(c => c.IsDone)
        );
        RunUntil("the last import ends", () => _cluster.Imports?.IsDone != false);
        if (_cluster.Ingestions is { } ingestions)
        {
            RunUntil("the last ingestion ends", () => ingestions.IsDone);
            var now = _cluster.Pd.NextTimestamp(1);
            RunUntil("the watch of the ingestions catches up", () => ingestions.HasReached(now));
            ingestions.Check();
        }

        if (_cluster.Watches is { } watches)
        {
            var now = _cluster.Pd.NextTimestamp(1);
            RunUntil("every watch catches up", () => watches.HaveReached(now));
            watches.Stop();
            RunUntil("no store keeps anything for watchers", () =>
                _cluster.Stores.All(s => s.Feeds!.Totals is { Bytes: 0, Subscriptions: 0 })
            );
        }

        RunUntil("all replicas agree", AllAgree);
        RunUntil("no peer is left that is no member", OnlyMembersAreLeft);
        LoseStoreWhileIdle();
    }

    /// <summary>
    /// Loses a store while all regions are idle. The regions that it led get other leaders, although no client sends a
    /// request.
    /// </summary>
    private void LoseStoreWhileIdle()
    {
        RunUntilIdle("every region is idle");
        var lost = _world.Pick(_cluster.Stores);
        var orphans = _cluster
            .Leaders()
            .Where(l => l.Store == lost && l.Shell.Peer!.Region.Peers.Count(IsVoter) > 2)
            .ToList();
        lost.IsGone = true;
        lost.Crash(powerFails: true);
        RunUntil(
            "what a dead store led is led elsewhere",
            () => orphans.All(o => _cluster.LeaderOf(o.RegionId) is { } now && now.Store != lost),
            timeouts: 25
        );
        lost.IsGone = false;
        lost.Start();
        RunUntilIdle("every region is idle again");
        RunUntil("all replicas agree again", AllAgree);
    }

    private static bool IsVoter(Protocol.Metapb.Peer peer) => peer.Role != Protocol.Metapb.PeerRole.Learner;

    /// <summary>Runs until no region has got a tick or sent a message for three election timeouts.</summary>
    private void RunUntilIdle(string goal)
    {
        var count = -1L;
        var since = _world.Now;
        RunUntil(goal, () =>
        {
            var activity = _cluster.Network.RegionMessages + _cluster.Stores.Sum(s => s.Counters.Ticks.Value);
            if (activity != count)
                since = _world.Now;
            count = activity;
            return _world.Now - since > _cluster.Timeout * 3;
        });
        RunUntil(
            "every idle leader has a lease",
            () => _cluster.Leaders().All(l => l.Shell.Peer!.Raft.HasLease(l.Store.Now)),
            timeouts: 25
        );
    }

    private void SaturateLinks()
    {
        if (_links is null)
            return;
        RunUntilIdle("every region is idle before the burst");
        _links.StartBurst();
        RunUntil("every write of the burst is answered", () => _links.IsDone, timeouts: 25);
        RunUntil("all replicas agree after the burst", AllAgree);
        _links.Check();
    }

    private void Conclude()
    {
        _world.Coverage.Count($"regions at the end: {_cluster.Leaders().Count}");
        _cluster.Imports?.CheckSnapshots();
        _cluster.Watches?.Check();
        if (_cluster.History.Check() is { } failure)
            throw new ViolationException(failure);
        if (SerialHistory.Check(_cluster.SerialTransactions) is { } outdated)
            throw new ViolationException($"serializability: {outdated}");
        if (IsolationChecker.Check(_cluster.Transactions) is not { } finding)
            return;
        if (!finding.IsAllowed)
            throw new ViolationException($"isolation: {finding}");
        _world.Coverage.Count("history: write skew");
    }

    /// <summary>Returns whether all removed peers are gone, including those that never had data.</summary>
    private bool OnlyMembersAreLeft()
    {
        var members = _cluster.Leaders().SelectMany(l => l.Shell.Peer!.Region.Peers).Select(p => p.Id).ToHashSet();
        return _cluster.Stores.All(s => s.Peers.All(p => members.Contains(p.Start.Self.Id)));
    }

    private bool AllAgree()
    {
        var leaders = _cluster.Leaders();
        if (
            leaders.Count != _cluster.Pd.Regions.Count
            || !CoverEveryKeyOnce([.. leaders.Select(l => l.Shell.Peer!.Region)])
        )
            return false;
        foreach (var leader in leaders)
        {
            var peer = leader.Shell.Peer!;
            if (peer.Replica.AppliedIndex != peer.Raft.LastIndex)
                return false;
            var hash = leader.Store.Data.State.HashOf(peer.Region);
            foreach (var member in peer.Region.Peers)
            {
                var store = _cluster.Store(member.StoreId);
                if (
                    store.PeerOf(leader.RegionId)?.Shell.Peer is not { } replica
                    || replica.Self.Id != member.Id
                    || replica.Replica.AppliedIndex != peer.Replica.AppliedIndex
                )
                    return false;
                if (
                    store.Data.State.Regions.GetValueOrDefault(leader.RegionId) is not { State: PeerState.Normal }
                    || store.Data.State.HashOf(replica.Region) != hash
                )
                    return false;
            }
        }

        return true;
    }

    private static bool CoverEveryKeyOnce(List<Region> regions)
    {
        regions.Sort((a, b) => KeyRanges.Compare(a.StartKey, b.StartKey));
        return regions.Count > 0
            && regions[0].StartKey.IsEmpty
            && regions[^1].EndKey.IsEmpty
            && regions.Zip(regions.Skip(1)).All(p => p.First.EndKey.Equals(p.Second.StartKey));
    }

    private void RunUntil(string goal, Func<bool> isReached, int timeouts = 300)
    {
        var deadline = _world.Now + _cluster.Timeout * timeouts;
        for (var next = 0L; ; next++)
        {
            // Evaluating the goal costs more than a step.
            if (next % 16 == 0 && isReached())
                return;
            World.Check(_world.Now < deadline, () =>
                $"liveness: after peace was made, not within {timeouts} election timeouts: {goal} ({Describe()})"
            );
            Step();
        }
    }

    private string Describe()
    {
        var stores = _cluster.Stores.Select(s => $"store {s.Id}: {string.Join(", ", s.Peers.Select(Describe))}");
        var regions = _cluster.Pd.Regions.All.Select(r => $"{r.Region.Id} {r.Region.RegionEpoch}");
        return $"{string.Join("; ", stores)}; PD: {string.Join(", ", regions)}";
    }

    private static string Describe(SimPeer peer) =>
        peer.Shell.Peer is { } p
            ? $"region {peer.RegionId} peer {p.Self.Id} {p.Replica.State} {p.Raft.Role} term {p.Raft.Term} committed "
                + $"{p.Raft.CommittedIndex} applied {p.Replica.AppliedIndex} last {p.Raft.LastIndex} epoch "
                + $"{p.Region.RegionEpoch} promised to {p.Liveness.PromisedLeader} idle {peer.Shell.Status?.IsIdle}"
            : $"region {peer.RegionId} recovering";
}

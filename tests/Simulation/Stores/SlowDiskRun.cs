using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Simulation.Stores;

/// <summary>Checks that a cluster makes progress while one disk is slow or hangs, and while all are slow.</summary>
/// <param name="runUntil">Runs until a named goal is reached. Fails after a number of election timeouts.</param>
internal sealed class SlowDiskRun(StoreCluster cluster, Action<string, Func<bool>, int> runUntil)
{
    private readonly World _world = cluster.World;

    public void Run()
    {
        Settle();
        SlowOneDisk();
        Settle();
        SlowAllDisks();
        Settle();
        LoseLeaderBesideSlowVoter();
    }

    private void SlowOneDisk()
    {
        var victim = _world.Pick(cluster.Leaders()).Store;
        // A region with fewer than three voters has no majority without the victim.
        if (cluster.Leaders().Exists(leader => VotersOf(leader) < 3))
            return;
        var hangsReads = _world.Chance(0.3);
        if (hangsReads)
            victim.HangReads(true);
        else
            victim.SyncDelay = cluster.Timeout * _world.Pick([0.5, 2.2, 5, 60]);
        _world.Coverage.Count(hangsReads ? "health: hung reads" : "health: slow syncs");

        runUntil("the leaders leave the slow store", () => HaveLeaders && !Leads(victim), 12);
        ExpectProgress(operations: 5, timeouts: 40, () =>
        {
            World.Check(!Leads(victim), () => "a leader has returned to the slow store");
            World.Check(Degraded.SequenceEqual([victim]), () => "the slow store is not the only degraded one");
        });
        victim.HangReads(false);
        victim.SyncDelay = TimeSpan.Zero;
    }

    private void SlowAllDisks()
    {
        var terms = Terms;
        var delay = cluster.Timeout * _world.Pick([0.3, 1]);
        cluster.Stores.ForEach(store => store.SyncDelay = delay);
        ExpectProgress(operations: 3, timeouts: 200, () =>
        {
            World.Check(!Degraded.Any(), () => "a store is degraded, although all are equally slow");
            World.Check(Terms.SequenceEqual(terms), () => "slow disks have caused an election");
        });

        var lost = _world.Pick(cluster.Leaders()).Store;
        lost.Crash(powerFails: false);
        lost.Start();
        runUntil("elections end on slow disks", () => HaveLeaders, 100);
        cluster.Stores.ForEach(store => store.SyncDelay = TimeSpan.Zero);
    }

    private void LoseLeaderBesideSlowVoter()
    {
        if (cluster.Leaders().Find(leader => VotersOf(leader) == 3) is not { } lost)
            return;
        var voter = lost.Shell.Peer!.Region.Peers.First(p => p.Role == PeerRole.Voter && p.StoreId != lost.Store.Id);
        var slow = cluster.Store(voter.StoreId);
        slow.SyncDelay = cluster.Timeout * 2.2;
        lost.Store.Crash(powerFails: false);
        runUntil("an election that needs a slow voter ends", () => cluster.LeaderOf(lost.RegionId) is not null, 100);
        slow.SyncDelay = TimeSpan.Zero;
        lost.Store.Start();
    }

    private IEnumerable<SimStore> Degraded => cluster.Stores.Where(store => store.Health.IsDegraded);

    private List<ulong> Terms => cluster.Leaders().ConvertAll(leader => leader.Shell.Peer!.Raft.Term);

    private bool HaveLeaders =>
        cluster.Leaders().Count(leader => leader.Shell.Peer!.Raft.HasAppliedInTerm) == cluster.Pd.Regions.Count;

    private bool Leads(SimStore store) => cluster.Leaders().Exists(leader => leader.Store == store);

    private static int VotersOf(SimPeer leader) => leader.Shell.Peer!.Region.Peers.Count(p => p.Role == PeerRole.Voter);

    /// <summary>Runs until all stores have been healthy, and all regions have kept their leaders, for a while.</summary>
    private void Settle()
    {
        var since = _world.Now;
        var terms = Terms;
        runUntil("the cluster settles", IsSettled, 500);

        bool IsSettled()
        {
            if (Degraded.Any() || !HaveLeaders || !Terms.SequenceEqual(terms))
                since = _world.Now;
            terms = Terms;
            return _world.Now - since > cluster.Timeout * 12;
        }
    }

    private void ExpectProgress(int operations, int timeouts, Action checkInvariants)
    {
        var before = cluster.Clients.Select(client => client.Completed).ToList();
        runUntil("every client completes operations in spite of slow disks", HasProgressed, timeouts);

        bool HasProgressed()
        {
            checkInvariants();
            return cluster.Clients.Zip(before).All(pair => pair.First.Completed >= pair.Second + operations);
        }
    }
}

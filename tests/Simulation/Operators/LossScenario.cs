using TiKvActors.Cluster.Membership;
using TiKvActors.Protocol;

namespace TiKvActors.Simulation.Operators;

/// <summary>
/// Runs one seed with an operator who kills whatever <c>diagnose</c> or <c>safe-to-stop</c> says that the cluster would
/// survive. Clients write all the time, so replicas fall behind, and some disks have no room to catch up.
/// </summary>
internal sealed class LossScenario(World world)
{
    public const string Profile = "operators-losses";

    private const string Survived = "losses: the cluster survived what diagnose had promised";
    private const string Stopped = "losses: a node that was safe to stop was killed";
    private const string RefusedForLag = "losses: diagnose warned of a lagging replica";
    private const string RefusedForSpace = "losses: a node was needed because another was full";

    public static readonly IReadOnlyList<string> Probes = [Survived, Stopped, RefusedForLag, RefusedForSpace];

    private readonly Fleet _fleet = new(world);
    private int _losses;

    private List<Machine> Machines => _fleet.Machines;

    private SimCluster Cluster => _fleet.Production!;

    public SimResult Run(int seed, int steps)
    {
        var failure = SimResult.FailureOf(() => Operate(steps));
        return new SimResult(seed, Profile, world.Steps, _losses, world.Coverage, failure);
    }

    private void Operate(int steps)
    {
        Install();
        _fleet.HasLoad = true;
        Action[] tasks = [Restart, ChangeDisk, TrustDiagnose, TrustDiagnose, TrustSafeToStop, TrustSafeToStop];
        while (world.Steps < steps || _losses < Simulation.MinFaults)
        {
            _fleet.WaitUntil("PD serves", () => Cluster.IsServing);
            world.Pick(tasks)();
            _fleet.Pause(maxSeconds: world.Pick([0, 2, 10]));
        }
    }

    private void Install()
    {
        string[] addresses = [.. Enumerable.Range(1, world.Random.Next(3, 6)).Select(n => $"n{n}:2551")];
        foreach (var (index, address) in addresses.Index())
            Machines.Add(new Machine(_fleet, new JoinSettings(address, addresses)) { Site = $"s{index % 3}" });
        Machines.ForEach(m => m.Start());
        _fleet.WaitUntil("the new cluster is ready", () => Machines.TrueForAll(m => m.IsReady));
        if (Machines.Count == 5)
            Cluster.AskPd<ChangeSettingResponse>(new ChangeSettingRequest { Name = "max-replicas", Value = "5" });
    }

    /// <summary>Restarts a node without asking anyone.</summary>
    private void Restart()
    {
        var machine = world.Pick(Machines);
        _losses++;
        machine.Kill();
        _fleet.Pause(maxSeconds: 10);
        machine.Start();
    }

    private void ChangeDisk()
    {
        Machines.FindAll(_ => world.Chance(0.7)).ForEach(m => m.Disk = DiskSpace.Ample);
        var machine = world.Pick(Machines);
        machine.Disk = world.Pick(Enum.GetValues<DiskSpace>());
        world.Trace($"the disk of {machine.Address} is {machine.Disk}");
    }

    private void TrustDiagnose()
    {
        var answers = Promises.Diagnose(Cluster).Survival;
        if (answers.Any(answer => answer.IsDueToLag))
            world.Coverage.Count(RefusedForLag);
        var survived = answers.Where(answer => answer.Stops.Length == 0).Select(answer => answer.Failure).ToList();
        var allowed = Promises.Failures([.. Cluster.Nodes]).Where(loss => survived.Contains(loss.Name)).ToList();
        if (allowed.Count == 0)
            return;
        var (failure, lost) = world.Pick(allowed);
        Lose(lost, $"diagnose allows the loss of {failure}");
        world.Coverage.Count(Survived);
    }

    private void TrustSafeToStop()
    {
        var node = world.Pick(Machines).Process!;
        if (Promises.CheckRestart(Cluster, node).Length == 0)
        {
            Lose([node], "safe-to-stop succeeds");
            world.Coverage.Count(Stopped);
        }
        else if (Cluster.Groups.All(g => !g.Lagging.Any()) && Machines.Exists(m => m.Disk == DiskSpace.Full))
        {
            world.Coverage.Count(RefusedForSpace);
        }
    }

    /// <summary>Kills nodes. Each group must commit in its next tick, and take data if it did before.</summary>
    private void Lose(NodeProcess[] nodes, string promise)
    {
        var before = Cluster.Groups.Select(group => (group, group.Commits, group.TakesData)).ToList();
        var victims = Machines.FindAll(m => nodes.Contains(m.Process));
        _losses++;
        victims.ForEach(m => m.Kill());
        var nextTick = world.Now + NodeProcess.TickInterval;
        while (world.Now <= nextTick)
            world.Step();
        foreach (var (group, commits, tookData) in before)
        {
            World.Check(group.Commits > commits && (group.TakesData || !tookData), () =>
                $"{promise}, but {group} has stopped: {_fleet}"
            );
        }

        _fleet.Pause(maxSeconds: 10);
        victims.ForEach(m => m.Start());
    }
}

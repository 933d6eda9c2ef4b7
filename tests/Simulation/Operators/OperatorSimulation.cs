using TiKvActors.Cluster.Membership;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Simulation.Operators;

/// <summary>
/// Runs one seed with an operator who makes every kind of mistake, but loses, reverts or clones only one directory at a
/// time, does what error messages say, and waits between steps until all nodes are ready.
/// </summary>
internal sealed class OperatorSimulation(World world)
{
    public const int DefaultSteps = 4_000;
    public const string MemberReplaced = "operators: a member was replaced";
    public const string NodeNeeded = "operators: a node could not be spared";

    private const string GrowthRefused = "operators: a single node refused to grow";
    private const string VolumeAccepted = "operators: the real volume came back in time";
    private const string VolumeRefused = "operators: the real volume came back too late";
    private const int Replicas = 3;
    private const int MaxNodes = 5;

    public static readonly IReadOnlyList<string> Profiles = ["operators", ChangeScenario.Profile, LossScenario.Profile];

    public static readonly IReadOnlyList<string> Probes =
    [
        MemberReplaced,
        NodeNeeded,
        GrowthRefused,
        VolumeAccepted,
        VolumeRefused,
        .. ChangeScenario.Probes,
        .. LossScenario.Probes,
    ];

    private readonly Fleet _fleet = new(world);
    private int _addresses;
    private int _faults;

    private List<Machine> Machines => _fleet.Machines;

    private SimCluster Cluster => _fleet.Production!;

    public static SimResult Run(int seed, string? profile = null, int steps = DefaultSteps, TextWriter? trace = null)
    {
        var world = new World(seed, trace);
        profile ??= Profiles[seed % Profiles.Count];
        if (profile == ChangeScenario.Profile)
            return new ChangeScenario(world).Run(seed, steps);
        if (profile == LossScenario.Profile)
            return new LossScenario(world).Run(seed, steps);
        var simulation = new OperatorSimulation(world);
        var failure = SimResult.FailureOf(() => simulation.Operate(steps));
        return new SimResult(seed, Profiles[0], world.Steps, simulation._faults, world.Coverage, failure);
    }

    private void Operate(int steps)
    {
        Install();
        Promises.CheckRepeatedly(_fleet);
        Action<Machine>[] tasks =
        [
            Disturb,
            Wipe,
            Wipe,
            MountEmptyVolume,
            Revert,
            Clone,
            Move,
            ChangeList,
            StartAlone,
            AddNode,
            RemoveNode,
        ];
        while (world.Steps < steps || _faults < Simulation.MinFaults)
        {
            var task = world.Pick(tasks);
            var machine = world.Pick(Machines);
            world.Trace($"operator: {task.Method.Name} {machine.Address}");
            world.Coverage.Count($"operators: {task.Method.Name}");
            _faults++;
            task(machine);
            _fleet.WaitUntil("all nodes are ready", () => Machines.TrueForAll(m => m.IsReady));
        }

        _fleet.WaitUntil("the wanted voters are back", () => Cluster.Groups.All(HasItsVoters));
    }

    /// <summary>Starts three nodes, in one of the ways that a newcomer might choose.</summary>
    private void Install()
    {
        string[] all = [NewAddress(), NewAddress(), NewAddress()];
        var configure = world.Pick<Func<string, JoinSettings>>([
            self => new(self, all),
            self => new(self, [all[0]]),
            self => new(self, self == all[0] ? [] : all),
            self => new(self, self == all[0] ? all : [all[0]]),
            self => new(self, []) { Service = "tkv", InitialStores = Replicas },
            self => new(self, []) { Service = "tkv", InitialStores = self == all[0] ? 1 : null },
        ]);
        foreach (var address in all)
        {
            Machines.Add(new Machine(_fleet, configure(address)));
            Machines[^1].Start();
            _fleet.Pause(maxSeconds: world.Pick([3, 15]));
        }

        Disturb(world.Pick(Machines));
        _fleet.WaitUntil("the new cluster is ready, or refuses to grow", () =>
            IsGrowthRefused() || Machines.TrueForAll(m => m.IsReady)
        );
        if (IsGrowthRefused())
        {
            world.Coverage.Count(GrowthRefused);
            var first = Machines[0];
            first.Settings = first.Settings with
            {
                Addresses = first.Settings.Service is null ? all : [],
                InitialStores = null,
            };
            first.Start();
        }

        _fleet.WaitUntil("the new cluster is ready", () => Machines.TrueForAll(m => m.IsReady));

        bool IsGrowthRefused() => _fleet.Processes.Any(p => p.Blocker.Contains("cannot grow"));
    }

    /// <summary>Kills or cuts off the machine, all others, or random ones, for a while.</summary>
    private void Disturb(Machine machine)
    {
        var victims = world.Pick<List<Machine>>([
            [machine],
            [.. Machines.Where(m => m != machine)],
            [.. Machines.Where(_ => world.Chance(0.6))],
        ]);
        var killed = victims.FindAll(m => m.Process is not null && world.Chance(0.6));
        killed.ForEach(m => m.Kill());
        foreach (var victim in victims.Except(killed))
            victim.Side = world.Random.Next(1, 3);
        _fleet.Pause(maxSeconds: 30);
        victims.ForEach(m => m.Side = 0);
        killed.ForEach(m => m.Start());
    }

    private void Wipe(Machine machine)
    {
        Replace(machine, new Volume());
        _fleet.Pause(maxSeconds: world.Pick([0, 30]));
        if (world.Chance(0.5))
            Disturb(machine);
    }

    private void MountEmptyVolume(Machine machine)
    {
        var real = machine.Volume;
        Replace(machine, new Volume());
        _fleet.Pause(maxSeconds: 40);
        Replace(machine, real);
        _fleet.WaitUntil("the real volume serves, or is refused", () => machine.IsReady || machine.Process is null);
        world.Coverage.Count(machine.Process is null ? VolumeRefused : VolumeAccepted);
        if (machine.Process is null)
            Wipe(machine);
    }

    private void Revert(Machine machine)
    {
        Replace(machine, CopyOf(machine));
        ExpectExit(machine);
        Wipe(machine);
    }

    private void Clone(Machine machine)
    {
        var clone = new Machine(_fleet, machine.Settings with { Self = NewAddress() }) { Volume = CopyOf(machine) };
        Machines.Add(clone);
        clone.Start();
        ExpectExit(clone);
        Machines.Remove(clone);
    }

    private void Move(Machine machine)
    {
        var address = NewAddress();
        EditLists(machine.Address, address);
        machine.Settings = machine.Settings with { Self = address };
        machine.Start();
    }

    private void ChangeList(Machine machine)
    {
        machine.Settings = new JoinSettings(machine.Address, RandomList(machine.Address));
        machine.Start();
    }

    /// <summary>Starts a wiped node without its list, and later adds the list.</summary>
    private void StartAlone(Machine machine)
    {
        var settings = machine.Settings;
        machine.Settings = new JoinSettings(machine.Address, []);
        machine.IsStray = true;
        Replace(machine, new Volume());
        var others = Machines.FindAll(m => m != machine);
        _fleet.WaitUntil("the stray node serves", () => machine.IsReady);
        others.ForEach(m => m.Start());
        _fleet.WaitUntil("the cluster restarts beside the stray node", () => others.TrueForAll(m => m.IsReady));

        machine.Settings = settings;
        if (settings.MayBootstrap && world.Chance(0.5))
        {
            machine.Side = 1;
            machine.Start();
            _fleet.WaitUntil("the stray node serves while it is cut off", () => machine.IsReady);
            machine.Side = 0;
            _fleet.WaitUntil("the stray node warns", () =>
                machine.Process!.Warnings.Any(w => w.Contains("different data"))
            );
        }

        machine.IsStray = false;
        machine.Start();
        ExpectExit(machine);
        Wipe(machine);
    }

    private void AddNode(Machine _)
    {
        if (Machines.Count == MaxNodes)
            return;
        var address = NewAddress();
        Machines.Add(new Machine(_fleet, new JoinSettings(address, RandomList(address))));
        Machines[^1].Start();
    }

    /// <summary>Takes a node out of service. If it is a PD node, another node takes its place.</summary>
    private void RemoveNode(Machine machine)
    {
        if (Machines.Count == Replicas)
            return;
        Cluster.AskPd<RemoveStoreResponse>(new RemoveStoreRequest { StoreId = machine.Volume.StoreId });
        _fleet.WaitUntil("the removed node ends", () => machine.Process is null);
        // A supervisor starts it once more.
        machine.Start();
        ExpectExit(machine);
        Machines.Remove(machine);
        EditLists(machine.Address, [.. Machines.Select(m => m.Address)]);
    }

    /// <summary>Restarts a node with another directory, which must leave a majority of everything.</summary>
    private void Replace(Machine machine, Volume volume)
    {
        foreach (var group in Cluster.Groups)
        {
            var survives = group.Region.IsMajority(peer =>
                Machines.Exists(m => m != machine && group.IsOn(m.Volume, peer))
            );
            World.Check(survives, () => $"all nodes were ready, but {group} is lost with the directory of {machine}");
        }

        machine.Volume = volume;
        machine.Start();
    }

    private Volume CopyOf(Machine machine)
    {
        var copy = machine.Volume;
        _fleet.WaitUntil("the original has further writes", () => machine.Volume.Writes > copy.Writes);
        return copy;
    }

    private void ExpectExit(Machine machine)
    {
        _fleet.WaitUntil($"{machine.Address} ends", () => machine.Process is null || machine.IsReady);
        World.Check(machine.Process is null, () => $"a node with a wrong directory is ready: {machine}");
    }

    /// <summary>Returns a list with at least one other node of the cluster.</summary>
    private List<string> RandomList(string self)
    {
        var others = Machines.Select(m => m.Address).Except([self]).ToList();
        return [.. others.Append(self).Where(_ => world.Chance(0.5)).Union([world.Pick(others)])];
    }

    /// <summary>Replaces an address in all lists. Running nodes keep their old one.</summary>
    private void EditLists(string old, params string[] replacements)
    {
        foreach (var machine in Machines.Where(m => m.Settings.Addresses.Contains(old)))
            machine.Settings = machine.Settings with
            {
                Addresses = [.. machine.Settings.Addresses.Except([old]).Union(replacements)],
            };
    }

    private string NewAddress() => $"n{++_addresses}:2551";

    private static bool HasItsVoters(RaftGroup group) =>
        group.Region.Peers.Count == Replicas
        && group.LeaderNode is { } leader
        && group.Region.Peers.All(peer => peer.Role == PeerRole.Voter && group.Serves(peer, leader));
}

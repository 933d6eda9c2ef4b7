using Google.Protobuf;
using TiKvActors.Client.Admin;
using TiKvActors.Cluster.Membership;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using Entry = TiKvActors.Protocol.MetaMemberTable.Types.Member;

namespace TiKvActors.Simulation.Operators;

/// <summary>
/// Runs one seed with operators who change nodes, members, replica counts and placement rules, and wait for nothing:
/// their commands overlap, are repeated and cancelled, and follow seconds after a death. Once the dead nodes have
/// returned and the cluster has settled, it must be as safe as its nodes allow, or <c>diagnose</c> must warn.
/// </summary>
internal sealed class ChangeScenario(World world)
{
    public const string Profile = "operators-changes";
    public const string ChangeRefused = "changes: a leader refused a change";
    public const string MemberWithdrawn = "changes: a node stopped a withdrawn member";

    private const string VacancyFilled = "changes: PD filled a vacancy";
    private const string MemberReplaced = "changes: PD replaced a member";
    private const string NodeRemoved = "changes: a removed node ended";
    private const string Warned = "changes: diagnose warned of a weak cluster";
    private const int MaxNodes = 7;

    public static readonly IReadOnlyList<string> Probes =
    [
        ChangeRefused,
        MemberWithdrawn,
        VacancyFilled,
        MemberReplaced,
        NodeRemoved,
        Warned,
    ];

    /// <summary>A cluster that has not changed for this long has settled.</summary>
    private static readonly TimeSpan _quietTime = TimeSpan.FromSeconds(30);

    private readonly Fleet _fleet = new(world);
    private readonly string[] _sites = world.Pick<string[]>([
        [""],
        ["a", "b", "c"],
    ]);

    /// <summary>The nodes whose members an operator has removed or replaced, and not added again.</summary>
    private readonly HashSet<Machine> _declined = [];
    private int _addresses;
    private int _commands;

    private List<Machine> Machines => _fleet.Machines;

    private SimCluster Cluster => _fleet.Production!;

    private IEnumerable<Entry> Members => Cluster.MemberList.Table.Members.Where(m => !m.Removed);

    private ulong NextMemberId => Cluster.MemberList.Table.Members.Max(m => m.Id) + 1;

    public SimResult Run(int seed, int steps)
    {
        var failure = SimResult.FailureOf(() => Operate(steps));
        return new SimResult(seed, Profile, world.Steps, _commands, world.Coverage, failure);
    }

    private void Operate(int steps)
    {
        string[] first = [NewAddress(), NewAddress(), NewAddress()];
        foreach (var address in first)
            Start(new JoinSettings(address, first));
        _fleet.WaitUntil("the new cluster is ready", () => Machines.TrueForAll(m => m.IsReady));
        _fleet.OnPdChange = CheckPdChange;
        Promises.CheckRepeatedly(_fleet);
        while (world.Steps < 2 * steps || _commands < Simulation.MinFaults)
        {
            Grow();
            RunCommands();
            Settle();
            CheckTolerance();
        }
    }

    /// <summary>Mostly gives the commands a cluster with spare nodes, and often one with five replicas.</summary>
    private void Grow()
    {
        var size = world.Random.Next(3, MaxNodes + 1);
        while (Machines.Count < size)
            AddNode(Machines[0]);
        _fleet.Pause(maxSeconds: 20);
        if (Cluster.IsServing && world.Chance(0.5))
            Set("max-replicas", world.Pick(["3", "5"]));
        _fleet.Pause(maxSeconds: 40);
    }

    private void RunCommands()
    {
        Action<Machine>[] commands =
        [
            AddNode,
            RemoveNode,
            RemoveNode,
            CancelRemoval,
            RemoveAndCancel,
            RemoveAndCancel,
            SetReplicas,
            SetReplicas,
            ChangeMember,
            ChangeRules,
            MoveReplica,
        ];
        for (var deaths = world.Random.Next(3); deaths > 0; deaths--)
            world.Pick(Machines).Kill();
        _fleet.Pause(maxSeconds: world.Pick([2, 15, 40]));
        var earlier = new List<(Action<Machine> Command, Machine Target)>();
        for (var left = world.Random.Next(1, 6); left > 0; left--)
        {
            var (command, target) = (world.Pick(commands), world.Pick(Machines));
            if (earlier.Count > 0 && world.Chance(0.4))
                (command, target) = world.Chance(0.5)
                    ? world.Pick(earlier)
                    : (CancelRemoval, world.Pick(earlier).Target);
            earlier.Add((command, target));
            world.Trace($"operator: {command.Method.Name} {target.Address}");
            _commands++;
            if (Cluster.IsServing)
                command(target);
            if (world.Chance(0.1))
                world.Pick(Machines).Kill();
            _fleet.Pause(maxSeconds: world.Pick([0, 1, 10]));
        }

        _fleet.Pause(maxSeconds: 40);
    }

    // ---- commands

    private void AddNode(Machine _)
    {
        if (Machines.Count == MaxNodes)
            return;
        var settings = new JoinSettings(NewAddress(), [.. Machines.Select(m => m.Address)]);
        Start(
            world.Pick([
                settings,
                settings,
                settings,
                settings with
                {
                    MayRunPd = false,
                },
                settings with
                {
                    HasStore = false,
                },
            ])
        );
    }

    private void RemoveNode(Machine machine)
    {
        if (machine.Settings.HasStore)
        {
            var request = new RemoveStoreRequest
            {
                StoreId = machine.Volume.StoreId,
                PhysicallyDestroyed = world.Chance(0.3),
            };
            Cluster.AskPd<RemoveStoreResponse>(request);
        }
        else if (MemberOf(machine) is { } member)
        {
            Cluster.AskGroup(new MetaMembersRequest { Retire = new() { Id = member.Id } });
        }
    }

    private void CancelRemoval(Machine machine)
    {
        if (machine.Settings.HasStore)
            Cluster.AskPd<CancelStoreRemovalResponse>(
                new CancelStoreRemovalRequest { StoreId = machine.Volume.StoreId }
            );
        else if (MemberOf(machine) is { } member)
            Cluster.AskGroup(MemberActions.Add(member.Id, member.Address));
    }

    /// <summary>Cancels the removal of a PD node at any of the steps in which PD replaces its member.</summary>
    private void RemoveAndCancel(Machine _)
    {
        var member = world.Pick(Members.ToList());
        if (Machines.Find(m => m.Address == member.Address) is not { } machine)
            return;
        var revision = Cluster.MemberList.Revision;
        var isReached = world.Pick<Func<bool>>([
            () => Cluster.MemberList.Revision > revision,
            () => _fleet.Processes.Any(p => p.AwaitsAdmission),
            () => Cluster.MemberList.Revision > revision + 1,
            () => Cluster.MemberList.Revision > revision + 2,
        ]);
        var deadline = world.Now + _quietTime;
        RemoveNode(machine);
        _fleet.WaitUntil("PD takes a step", () => isReached() || world.Now > deadline);
        _fleet.Pause(maxSeconds: world.Pick([0, 4]));
        if (Cluster.IsServing)
            CancelRemoval(machine);
        _fleet.Pause(maxSeconds: 10);
        if (Cluster.IsServing && world.Chance(0.5))
            RemoveNode(machine);
    }

    private void SetReplicas(Machine _) =>
        Set("max-replicas", world.Pick(["1", "2", "3", "3", "3", "4", "5", "5", "5", ""]));

    private void ChangeMember(Machine machine)
    {
        var other = world.Pick(Machines);
        var member = MemberOf(machine);
        if (member is null && machine.Settings.MayRunPd)
            Ask(MemberActions.Add(NextMemberId, machine.Address), added: machine);
        else if (member is not null && other.Settings.MayRunPd && world.Chance(0.5))
            Ask(MemberActions.Replace(member.Id, NextMemberId, other.Address), machine, added: other);
        else if (member is not null)
            Ask(MemberActions.Remove(member.Id), machine);

        void Ask(MetaMembersRequest request, Machine? removed = null, Machine? added = null)
        {
            world.Trace($"{request}");
            if (Cluster.AskGroup(request).Verdict != MetaMembersResponse.Types.Verdict.Accepted)
                return;
            if (removed is not null)
                _declined.Add(removed);
            _declined.RemoveWhere(m => m == added);
        }
    }

    private void ChangeRules(Machine _)
    {
        if (world.Chance(0.3))
        {
            Set("location-labels", Sites.Label);
            Set("isolation-level", world.Pick([Sites.Label, ""]));
            return;
        }

        var known = Cluster
            .AskPd<ListPlacementRulesResponse>(new ListPlacementRulesRequest())
            .Rules.Select(r => r.Rule);
        var request = new ChangePlacementRuleRequest
        {
            Changes =
            {
                known.Where(r => !r.IsDefault).Select(r => new PlacementRuleChanged { Rule = r, Removed = true }),
            },
        };
        var site = world.Pick(_sites);
        var rules = world.Pick<IEnumerable<PlacementRule>>([
            [],
            [new PlacementRule { Id = "count", Count = world.Pick<uint>([1, 3, 5]) }],
            new SitePlan(_sites, site, SurvivalGoal.Site, world.Pick([3, 5])).ToRules(
                "",
                ByteString.Empty,
                ByteString.Empty
            ),
            new SitePlan([site], site, SurvivalGoal.Node, 3).ToRules("", ByteString.Empty, ByteString.Empty),
        ]);
        request.Changes.AddRange(rules.Select(rule => new PlacementRuleChanged { Rule = rule }));
        Cluster.AskPd<ChangePlacementRuleResponse>(request);
    }

    private void MoveReplica(Machine target) =>
        Cluster.AskPd<AddOperatorResponse>(
            new AddOperatorRequest
            {
                RegionId = Cluster.Data!.Region.Id,
                FromStoreId = world.Pick(Cluster.Data.Region.Peers).StoreId,
                ToStoreId = target.Volume.StoreId,
            }
        );

    private void Set(string name, string value) =>
        Cluster.AskPd<ChangeSettingResponse>(new ChangeSettingRequest { Name = name, Value = value });

    // ---- checks

    /// <summary>Returns whether a group works now, and would not without the machine.</summary>
    private static bool Needs(RaftGroup group, Machine machine) =>
        group.WorksWithout() && !group.WorksWithout(machine.Process!);

    private void CheckPdChange(MetaMembersRequest change)
    {
        var removedId = change.Remove?.Id ?? change.Replace?.OldId ?? 0;
        if (Members.FirstOrDefault(m => m.Id == removedId) is { } removed)
        {
            var isVoter = Cluster.Meta.Region.Peers.Any(p => p.Id == removedId && p.Role != PeerRole.Learner);
            var isAsked = removed.IsRetiring || !IsStaying(removed.Address);
            World.Check(isAsked || (removed.IsAutomatic && !isVoter), () => $"PD removes {removed} unasked");
        }

        if ((change.Join?.Address ?? change.Replace?.Address) is not { } address)
            return;
        world.Coverage.Count(change.Join is null ? MemberReplaced : VacancyFilled);
        var machine = Machines.Single(m => m.Address == address);
        World.Check(IsEligible(machine), () => $"PD gives a member to {machine}, which must not get one");
        World.Check(!Cluster.Groups.Any(group => Needs(group, machine)), () =>
            $"PD restarts {address}, which a group needs: {_fleet}"
        );
    }

    /// <summary>Starts the dead nodes, and waits until nothing changes any more.</summary>
    private void Settle()
    {
        Machines.FindAll(m => m.Process is null).ForEach(m => m.Start());
        var state = "";
        var changedAt = world.Now;
        _fleet.WaitUntil("the cluster has settled", () =>
        {
            if (state != Describe() || !Cluster.IsServing)
                changedAt = world.Now;
            state = Describe();
            return world.Now - changedAt > _quietTime;
        });
        // The operator cancels its own additions that no node has taken, as PD's message advises.
        foreach (var untaken in Members.Where(m => !m.IsAutomatic && !MemberTableRules.IsKnown(m)).ToList())
        {
            Cluster.AskGroup(MemberActions.Remove(untaken.Id));
            _declined.UnionWith(Machines.Where(m => m.Address == untaken.Address));
        }

        foreach (var gone in Machines.FindAll(m => m.Process is null || (!m.Settings.HasStore && MemberOf(m) is null)))
        {
            world.Coverage.Count(NodeRemoved);
            World.Check(!gone.Settings.HasStore || !IsStaying(gone.Address), () => $"a node has ended: {gone}");
            gone.Kill();
            Machines.Remove(gone);
            World.Check(MemberOf(gone) is null, () => $"{gone.Address} has ended with its member: {_fleet}");
        }

        foreach (var machine in Machines)
            machine.Settings = machine.Settings with { Addresses = [.. Machines.Select(m => m.Address)] };
        if (state != Describe())
            Settle();
        World.Check(!_fleet.Processes.Any(p => p.AwaitsAdmission), () => $"a member waits for ever: {_fleet}");

        string Describe() =>
            $"{Cluster.MemberList.Revision} {string.Join(' ', Cluster.Groups)} {_fleet.Processes.Count()}";
    }

    /// <summary>
    /// Checks that a settled cluster survives what its replica count promises, or says that it doesn't.
    /// </summary>
    private void CheckTolerance()
    {
        var report = Promises.Diagnose(Cluster);
        var needed = MetaMemberCounts.NeededFor(report.Replication.Replicas);
        var voters = Cluster.Meta.Region.Peers.Count(p => p.Role == PeerRole.Voter);
        var hasRules = Cluster.AskPd<ListPlacementRulesResponse>(new ListPlacementRulesRequest()).Rules.Count > 1;
        var isIsolated = Cluster
            .AskPd<GetSettingsResponse>(new GetSettingsRequest())
            .Settings.Any(s => s is { Name: "isolation-level", Value.Length: > 0 });
        // With fewer than three replicas, a node that has one can never restart safely.
        if (!hasRules && !isIsolated && report.Replication is { Replicas: >= 3, Incomplete: 0 })
        {
            var idle = Machines.Find(m =>
                IsEligible(m) && MemberOf(m) is null && !Cluster.Groups.Any(g => Needs(g, m))
            );
            var lacksMember = voters < needed || Members.Any(m => m.IsRetiring || !IsStaying(m.Address));
            World.Check(idle is null || !lacksMember, () => $"PD needs a member, and ignores {idle}: {_fleet}");
        }

        var staying = Machines.Count(m => IsStaying(m.Address) && MemberOf(m) is not { IsRetiring: true });
        var weak = Cluster.Groups.FirstOrDefault(g =>
            g.Region.Peers.Count(p => g.Serves(p, g.LeaderNode!) && p.Role == PeerRole.Voter) < needed
        );
        if (weak is null || staying < needed)
            return;
        world.Coverage.Count(Warned);
        World.Check(report.Findings.Any(f => f.Severity > Finding.Types.Severity.Note), () =>
            $"diagnose has no warning, but {weak} has fewer than {needed} voters: {_fleet}"
        );
    }

    private bool IsEligible(Machine machine) =>
        machine.Settings is { MayRunPd: true, HasStore: true }
        && IsStaying(machine.Address)
        && !_declined.Contains(machine);

    private bool IsStaying(string address) =>
        Cluster
            .AskPd<GetStoreStatusResponse>(new GetStoreStatusRequest())
            .Stores.All(s => s.Store.Address != address || s.Store.State == StoreState.Up);

    private Entry? MemberOf(Machine machine) => Members.FirstOrDefault(m => m.Address == machine.Address);

    private void Start(JoinSettings settings)
    {
        Machines.Add(
            new Machine(_fleet, settings)
            {
                Site = Machines.Count < _sites.Length ? _sites[Machines.Count] : world.Pick(_sites),
            }
        );
        Machines[^1].Start();
    }

    private string NewAddress() => $"n{++_addresses}:2551";
}

using TiKvActors.Placement.Operators;
using TiKvActors.Placement.Rules;
using TiKvActors.Placement.Versions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Metapb;
using Member = TiKvActors.Protocol.MetaMembersResponse.Types.Member;
using Role = TiKvActors.Protocol.MetaMembersResponse.Types.Role;

namespace TiKvActors.Placement.Members;

/// <summary>
/// Decides the next change of the meta group's member table, so that PD survives as many failures as the regions do.
/// It fills vacancies, and replaces or removes the members of nodes that an administrator is removing, one change at a
/// time. No other voter is ever removed. Each decision depends only on the current state, so commands may overlap,
/// be repeated or be cancelled.
/// </summary>
internal sealed class MemberChecker(
    ClusterView view,
    PlacementRuleService rules,
    ClusterVersionTable versions,
    MemberObservation observed
)
{
    private readonly List<Member> _present = [.. observed.Members.Where(m => !m.Removed)];
    private readonly int _needed = MetaMemberCounts.NeededFor(rules.GeneralVoters);

    private string Need => $"PD needs {Plurals.Count(_needed, "member")}";

    private string NoCandidate =>
        $"{Need}, and no other healthy node may run PD. "
        + "Add a node with the role pd, or choose one that has it: tkv ctl member add";

    public MemberStep Next()
    {
        if (observed.Members.FirstOrDefault(m => m is { Removed: true, Role: not Role.Removed }) is { } removed)
            return new MemberStep($"member {removed.Id} is leaving the group");
        if (_present.Find(IsUseless) is { } useless)
            return Remove(useless);
        if (_present.Find(IsJoining) is { } joining)
            return Await(joining);
        if (_present.Count < _needed)
            return Add(replaced: null);
        if (_present.Where(MustLeave).MinBy(m => m.Responds) is not { } leaving)
            return MemberStep.None;
        if (_present.Count == _needed)
            return Add(replaced: leaving);
        if (leaving.Responds && _present.Find(m => !m.Responds) is { } silent)
            return new MemberStep($"PD keeps member {leaving.Id} until {Describe(silent)} responds, or is removed");
        return Remove(leaving);
    }

    /// <returns>Null if the other members are enough, or a node could take this one's place.</returns>
    public string? CheckCanLeave(ulong memberId)
    {
        var staying = _present.FindAll(m => m.Id != memberId && !MustLeave(m));
        return staying.Count >= _needed || FindBestStores(staying, isUrgent: true).Count > 0 ? null : NoCandidate;
    }

    private bool MustLeave(Member member) =>
        member.IsRetiring || view.Stores.At(member.Address) is { State: StoreState.Offline };

    /// <summary>Returns whether the member can go without a successor, because it does not vote.</summary>
    private bool IsUseless(Member member)
    {
        var store = view.Stores.At(member.Address);
        if (store is { PhysicallyDestroyed: true })
            return true;
        if (member.Role is not (Role.Waiting or Role.Learner) || _present.Exists(m => m.Replaces == member.Id))
            return false;
        // PD withdraws its own choice if the node has failed since, or the removal behind it was cancelled.
        var isCancelled = _present.Exists(m => m.Id == member.Replaces && !MustLeave(m));
        var hasFailed = store is null || !view.Stores.IsAlive(store.Id, view.Now) || MayRunPd(member.Address) == false;
        return MustLeave(member) || (member is { IsAutomatic: true, Responds: false } && (hasFailed || isCancelled));
    }

    /// <summary>The second of two members has finished joining as a learner: it stands by for a third.</summary>
    private bool IsJoining(Member member) =>
        _present.Exists(m => m.Id == member.Replaces)
        || member.Role is Role.Waiting or Role.Incoming
        || (member.Role == Role.Learner && _present.Count > 2);

    private static MemberStep Await(Member joining) =>
        new(
            joining.Responds
                ? $"{Describe(joining)} is catching up"
                : $"PD waits for the new {Describe(joining)}; tkv ctl member remove {joining.Id} cancels its addition"
        );

    private static MemberStep Remove(Member member) =>
        new($"PD removes {Describe(member)}")
        {
            Change = new MetaMembersRequest
            {
                Remove = new() { Id = member.Id },
                IsAutomatic = true,
            },
        };

    /// <param name="replaced">The member whose place the new one takes; null for a vacancy.</param>
    private MemberStep Add(Member? replaced)
    {
        // Restarts for a new role would collide with those of a rolling upgrade.
        if (FindNodeToUpgrade() is { } old)
        {
            return versions.ReportOf(old) is null
                ? new MemberStep($"PD has yet to hear from {old}")
                : new MemberStep($"{Need}, and adds none until {old} is upgraded") { IsStuck = true };
        }

        var staying = _present.FindAll(m => !MustLeave(m));
        var candidates = FindBestStores(staying, isUrgent: replaced is not { Responds: true });
        if (candidates.Count == 0)
            return new MemberStep(NoCandidate) { IsStuck = true };
        if (candidates.Find(store => string.IsNullOrEmpty(CheckNode(store))) is not { } chosen)
            return new MemberStep($"{candidates[0].Address} cannot become a PD node yet: {CheckNode(candidates[0])}");
        var progress = replaced is null
            ? $"{Need}, and adds one on {chosen.Address}"
            : $"PD replaces {Describe(replaced)} by one on {chosen.Address}";
        if (CheckNode(chosen) is null)
            return new MemberStep(progress) { NodeToAsk = chosen.Address };
        return new MemberStep(progress) { Change = Addition(chosen.Address, replaced) };
    }

    /// <summary>The group ignores or refuses the request if another node has been added meanwhile.</summary>
    private MetaMembersRequest Addition(string address, Member? replaced)
    {
        var request = new MetaMembersRequest { IsAutomatic = true };
        if (replaced is null)
            request.Join = new() { Address = address, MaxMembers = (uint)_needed };
        else
            request.Replace = new()
            {
                OldId = replaced.Id,
                NewId = observed.Members.Max(m => m.Id) + 1,
                Address = address,
            };
        return request;
    }

    /// <returns>Why the node can't take a member now; empty if it can, and null if it has yet to be asked.</returns>
    private string? CheckNode(Store store) =>
        view.CheckAcceptsPeers(store.Id) is { Length: > 0 } reason
            ? reason
            : observed.RestartErrors.GetValueOrDefault(store.Address);

    /// <summary>
    /// Returns the stores that the rules for all keys allow beside the remaining members, and that are farthest from
    /// them. PD never moves a member, so it waits for the best place unless it lacks a voter.
    /// </summary>
    private List<Store> FindBestStores(List<Member> staying, bool isUrgent)
    {
        var others = staying.Select(m => view.Stores.At(m.Address)?.Id).OfType<ulong>().ToList();
        var sites = staying.ToLookup(m => SiteOf(m.Address));
        var fit = view.GeneralVoterFit;
        return view.Stores.All.Where(store => store.State == StoreState.Up && MayRunPd(store.Address) == true)
            .Where(store => IsVacant(store.Address) && fit.Takes(store.Id, others))
            .Where(store =>
                isUrgent ? view.CheckAcceptsPeers(store.Id).Length == 0 : !view.Stores.IsDown(store.Id, view.Now)
            )
            .GroupBy(store => (-fit.Distance(store.Id, others), sites[SiteOf(store.Address)].Count()))
            .MinBy(equal => equal.Key)
            ?.ToList()
            ?? [];
    }

    /// <summary>Returns whether the node has no member, and no administrator has taken its last one away.</summary>
    private bool IsVacant(string address)
    {
        var last = observed.Members.Where(m => m.Address == address).MaxBy(m => (!m.Removed, m.Id));
        return last is null or { Removed: true, IsAutomatic: true, IsRetiring: false };
    }

    private string SiteOf(string address) =>
        view.Stores.At(address) is { } store
            ? view.Stores.LabelOf(store.Id, Sites.Label)
            : Sites.OfRoles(versions.RolesOf(address));

    /// <returns>Null if the node has not reported to this PD, or runs release 1.0.0-rc.1.</returns>
    private bool? MayRunPd(string address) =>
        versions.ReportOf(address) is { HasMayRunPd: true } report ? report.MayRunPd : null;

    /// <summary>Returns a node that may still run release 1.0.0-rc.1; null if none.</summary>
    private string? FindNodeToUpgrade() =>
        versions
            .LastReports()
            .Where(node => node.Report is not { HasMayRunPd: true } && Counts(node.Address, node.Report is not null))
            .Select(node => node.Address)
            .FirstOrDefault();

    /// <summary>A dead node must not keep PD from replacing it.</summary>
    private bool Counts(string address, bool hasReported)
    {
        if (view.Stores.At(address) is not { } store)
            return _present.Exists(m => m.Address == address && m.Responds);
        return view.Stores.IsAlive(store.Id, view.Now) || (hasReported && store.State == StoreState.Up);
    }

    private static string Describe(Member member) => $"member {member.Id} ({member.Address})";
}

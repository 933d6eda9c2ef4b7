using TiKvActors.Protocol;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Regions;
using Answered = TiKvActors.Protocol.MetaMembersResponse.Types;
using Entry = TiKvActors.Protocol.MetaMemberTable.Types.Member;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Cluster.Membership;

/// <summary>The state of the meta group as its leader sees it.</summary>
/// <param name="Region">The applied configuration.</param>
/// <param name="Self">The leader's id.</param>
/// <param name="Matches">For each follower, the index up to which its log is known to match the leader's.</param>
/// <param name="Alive">The leader, and the members that it has recently heard from in this term.</param>
internal sealed record MetaLeaderView(
    Region Region,
    ulong Self,
    ulong LastIndex,
    IReadOnlyDictionary<ulong, ulong> Matches,
    IReadOnlySet<ulong> Alive
)
{
    public bool IsJoint => Region.IsJoint();

    /// <summary>
    /// The ids of the voters. In a joint configuration these are the voters of the new configuration.
    /// </summary>
    public IEnumerable<ulong> Voters =>
        Region.Peers.Where(p => p.Role is PeerRole.Voter or PeerRole.IncomingVoter).Select(p => p.Id);

    public bool IsVoter(ulong id) => Voters.Contains(id);

    /// <summary>Returns the member's role; null if it isn't in the configuration.</summary>
    public PeerRole? RoleOf(ulong id) => Region.Peers.FirstOrDefault(p => p.Id == id)?.Role;

    public bool HasQuorum(IReadOnlyCollection<ulong> voters) => 2 * voters.Count(Alive.Contains) > voters.Count;

    /// <summary>Returns how many log entries the member lacks.</summary>
    public ulong LagOf(ulong id) => id == Self ? 0 : LastIndex - Math.Min(LastIndex, Matches.GetValueOrDefault(id));
}

/// <summary>A step that brings the configuration closer to the member table.</summary>
internal closed record MetaConfChangeStep
{
    public sealed record Change(ChangePeerV2Request Changes) : MetaConfChangeStep;

    /// <summary>Transfers the leadership, because the leader itself is to leave, or is not in PD's site.</summary>
    public sealed record Transfer(ulong To) : MetaConfChangeStep;

    /// <summary>Stores a new table. It must replace the revision from which the step was planned.</summary>
    public sealed record Record(MetaMemberTable Table) : MetaConfChangeStep;
}

/// <summary>
/// Plans how the group's configuration follows the member table. The leader asks for the next step until there is none.
/// Each step depends only on the table and the state of the group, so a new leader can continue where the last one
/// stopped. Does no I/O.
/// </summary>
internal static class MetaConfChangePlanner
{
    /// <summary>
    /// How many log entries a learner may lack when it becomes a voter. That many are replicated before its vote is
    /// needed.
    /// </summary>
    public const ulong MaxLag = 100;

    /// <returns>The next step; null if there is nothing to do, or a member has to respond or catch up first.</returns>
    public static MetaConfChangeStep? Next(MetaMemberTable table, MetaLeaderView view)
    {
        // The leader leaves a joint configuration on its own.
        if (view.IsJoint)
            return null;
        var members = table.Members;
        return First(members.Where(m => !m.Removed), m => Bring(m, table, view))
            ?? First(members.Where(m => m.Removed), m => PlanRemoval(m, table, view));
    }

    /// <summary>
    /// Returns whether a member has nothing to wait for: it is a voter, or the second member, which stands by until
    /// there is a third. In a joint configuration the group still depends on the old voters.
    /// </summary>
    /// <param name="table">Null if the members have never changed.</param>
    public static bool HasItsRole(ulong id, Region region, MetaMemberTable? table) =>
        RegionTransitions.FindPeer(region, id)?.Role switch
        {
            PeerRole.Voter or PeerRole.DemotingVoter => true,
            PeerRole.Learner => table?.Members.Where(m => !m.Removed).ElementAtOrDefault(1)
                is { IsStandby: true } second
                && second.Id == id
                && region.Peers.Count(p => p.Role != PeerRole.Learner) == 1,
            _ => false,
        };

    private static MetaConfChangeStep? First(IEnumerable<Entry> members, Func<Entry, MetaConfChangeStep?> step) =>
        members.Select(step).FirstOrDefault(s => s is not null);

    private static MetaConfChangeStep? Bring(Entry member, MetaMemberTable table, MetaLeaderView view)
    {
        var old = member.Replaces == 0 ? null : MemberTableRules.Find(table, member.Replaces);
        var replaces = old is { Removed: false };
        return view.RoleOf(member.Id) switch
        {
            null => MemberTableRules.IsKnown(member) ? Changes((ConfChangeType.AddLearnerNode, member.Id)) : null,
            PeerRole.Learner when IsBeingReplaced(member, table, view) || !HasCaughtUp(member.Id, view) => null,
            PeerRole.Learner when replaces && view.IsVoter(old!.Id) => Exchange(old.Id, member.Id, view),
            PeerRole.Learner when !IsStandingBy(member, table, view) => Changes((ConfChangeType.AddNode, member.Id)),
            _ when replaces => new MetaConfChangeStep.Record(
                MemberTableRules.Replaced(table, old!.Id, member.Id, view.IsVoter(old.Id))
            ),
            _ => null,
        };
    }

    /// <summary>Returns whether a learner waits for a third member, and the only voter stays.</summary>
    private static bool IsStandingBy(Entry learner, MetaMemberTable table, MetaLeaderView view) =>
        learner.IsStandby
        && view.Voters.ToList() is [var voter]
        && MemberTableRules.Find(table, voter) is { Removed: false }
        && !table.Members.Any(m => !m.Removed && m.Id != voter && m.Id != learner.Id && HasCaughtUp(m.Id, view));

    /// <summary>
    /// Returns whether the member's replacement is already a voter, but the table doesn't say so yet.
    /// </summary>
    private static bool IsBeingReplaced(Entry member, MetaMemberTable table, MetaLeaderView view) =>
        table.Members.Any(m => !m.Removed && m.Replaces == member.Id && view.IsVoter(m.Id));

    private static bool HasCaughtUp(ulong id, MetaLeaderView view) =>
        view.Alive.Contains(id) && view.LagOf(id) <= MaxLag;

    private static MetaConfChangeStep? Exchange(ulong oldId, ulong newId, MetaLeaderView view)
    {
        var others = view.Voters.Where(v => v != oldId).ToList();
        if (!view.HasQuorum([.. others, newId]))
            return null;
        if (oldId != view.Self)
            return Changes((ConfChangeType.AddNode, newId), (ConfChangeType.AddLearnerNode, oldId));
        // If the leader is the only voter, no other member could lead meanwhile. So add the new voter first.
        return others.Count == 0 ? Changes((ConfChangeType.AddNode, newId)) : TransferTo(others, view);
    }

    private static MetaConfChangeStep? PlanRemoval(Entry member, MetaMemberTable table, MetaLeaderView view)
    {
        if (view.RoleOf(member.Id) is not { } role)
            return member.IsLeaving ? new MetaConfChangeStep.Record(MemberTableRules.Left(table, member)) : null;
        if (role == PeerRole.Learner)
            return Changes((ConfChangeType.RemoveNode, member.Id));
        var others = view.Voters.Where(v => v != member.Id).ToList();
        if (!view.HasQuorum(others))
            return null;
        return member.Id == view.Self ? TransferTo(others, view) : Changes((ConfChangeType.RemoveNode, member.Id));
    }

    /// <summary>Plans a transfer to the voter that lacks the fewest log entries.</summary>
    public static MetaConfChangeStep? TransferTo(IEnumerable<ulong> voters, MetaLeaderView view) =>
        voters
            .Where(v => HasCaughtUp(v, view))
            .OrderBy(view.LagOf)
            .ThenBy(v => v)
            .Select(v => new MetaConfChangeStep.Transfer(v))
            .FirstOrDefault();

    private static MetaConfChangeStep.Change Changes(params (ConfChangeType Type, ulong Id)[] changes) =>
        new(
            new ChangePeerV2Request
            {
                Changes =
                {
                    changes.Select(c => new ChangePeerRequest
                    {
                        ChangeType = c.Type,
                        Peer = new Peer { Id = c.Id, StoreId = c.Id },
                    }),
                },
            }
        );

    /// <summary>Describes the members for an administrator, ascending by id.</summary>
    public static IEnumerable<Answered.Member> Describe(MetaMemberTable table, MetaLeaderView view) =>
        table.Members.Select(m => new Answered.Member
        {
            Id = m.Id,
            Address = m.Address,
            Role = RoleOf(m, view),
            Leads = m.Id == view.Self,
            Responds = view.Alive.Contains(m.Id),
            Behind = view.RoleOf(m.Id) is null ? 0 : view.LagOf(m.Id),
            Removed = m.Removed,
            Replaces = m.Replaces,
            Known = MemberTableRules.IsKnown(m),
            IsAutomatic = m.IsAutomatic,
            IsRetiring = m.IsRetiring,
        });

    private static Answered.Role RoleOf(Entry member, MetaLeaderView view) =>
        view.RoleOf(member.Id) switch
        {
            PeerRole.Voter => Answered.Role.Voter,
            PeerRole.Learner => Answered.Role.Learner,
            PeerRole.IncomingVoter => Answered.Role.Incoming,
            PeerRole.DemotingVoter => Answered.Role.Outgoing,
            _ => member.Removed ? Answered.Role.Removed : Answered.Role.Waiting,
        };
}

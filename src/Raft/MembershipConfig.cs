using TiKvActors.Protocol.Eraftpb;

namespace TiKvActors.Raft;

/// <summary>
/// The members of the group. The configuration is joint while <see cref="Outgoing"/> is not empty: every decision then
/// needs a majority of both halves (Raft paper, section 6). Immutable; all lists are sorted.
/// </summary>
/// <remarks>Members that were lost permanently can be ignored: see <see cref="Ignoring"/>.</remarks>
internal sealed class MembershipConfig
{
    // The voters of each half that are not ignored.
    private readonly ulong[] _counted;
    private readonly ulong[] _countedOutgoing;

    /// <summary>
    /// The learner that decides alone, because all voters were lost; 0 if none, or once it is a voter.
    /// </summary>
    private readonly ulong _successor;

    private MembershipConfig(
        IEnumerable<ulong> voters,
        IEnumerable<ulong> outgoing,
        IEnumerable<ulong> learners,
        IEnumerable<ulong> learnersNext,
        bool autoLeave,
        IReadOnlyList<ulong> ignored,
        ulong successor
    )
    {
        Voters = Sorted(voters);
        Outgoing = Sorted(outgoing);
        Learners = Sorted(learners);
        LearnersNext = Sorted(learnersNext);
        AutoLeave = autoLeave;
        Members = Sorted(Voters.Concat(Outgoing).Concat(Learners).Concat(LearnersNext));
        Ignored = ignored.Count == 0 ? [] : Sorted(ignored.Intersect(Members));
        _successor = Learners.Contains(successor) ? successor : 0;
        if (_successor != 0)
        {
            _counted = [_successor];
            _countedOutgoing = [];
        }
        else
        {
            _counted = Ignored.Length == 0 ? Voters : Sorted(Voters.Except(Ignored));
            _countedOutgoing = Ignored.Length == 0 ? Outgoing : Sorted(Outgoing.Except(Ignored));
        }
    }

    public ulong[] Voters { get; }
    public ulong[] Outgoing { get; }
    public ulong[] Learners { get; }

    /// <summary>Outgoing voters that become learners when the joint configuration is left.</summary>
    public ulong[] LearnersNext { get; }

    public bool AutoLeave { get; }

    public ulong[] Members { get; }

    /// <summary>The members that don't count for a majority, because they were lost permanently.</summary>
    public ulong[] Ignored { get; }

    public bool IsJoint => Outgoing.Length > 0;

    public bool IsEmpty => Members.Length == 0;

    public static MembershipConfig From(ConfState state) =>
        new(state.Voters, state.VotersOutgoing, state.Learners, state.LearnersNext, state.AutoLeave, [], 0);

    /// <summary>
    /// Returns the same configuration in which these members don't count. Later configurations ignore them until they
    /// are removed.
    /// </summary>
    public MembershipConfig Ignoring(IEnumerable<ulong> members, ulong successor = 0) =>
        new(Voters, Outgoing, Learners, LearnersNext, AutoLeave, [.. members], successor);

    public ConfState ToConfState() =>
        new()
        {
            Voters = { Voters },
            VotersOutgoing = { Outgoing },
            Learners = { Learners },
            LearnersNext = { LearnersNext },
            AutoLeave = AutoLeave,
        };

    public bool IsVoter(ulong id) =>
        Voters.Contains(id) || Outgoing.Contains(id) || (_successor != 0 && id == _successor);

    /// <summary>Returns the largest value that a quorum of the group has reached.</summary>
    public ulong Reached(Func<ulong, ulong> value) =>
        Math.Min(Quorum.Reached(_counted, value), Quorum.Reached(_countedOutgoing, value));

    public VoteOutcome Count(Func<ulong, bool?> vote)
    {
        var incoming = Quorum.Count(_counted, vote);
        var outgoing = Quorum.Count(_countedOutgoing, vote);
        if (incoming == outgoing)
            return incoming;
        return incoming == VoteOutcome.Lost || outgoing == VoteOutcome.Lost ? VoteOutcome.Lost : VoteOutcome.Pending;
    }

    /// <summary>
    /// Returns the configuration after <paramref name="change"/>, or null and the reason why the change is impossible.
    /// </summary>
    public MembershipConfig? With(ConfChangeV2 change, out string problem)
    {
        problem = "";
        if (change.Changes.Count == 0)
            return Leave(change.KeepsOutgoing, out problem);
        if (IsJoint)
        {
            problem = "the group is in a joint configuration, which it must leave first";
            return null;
        }
        var joint = change.Transition != ConfChangeTransition.Auto || change.Changes.Count > 1;
        var next = joint
            ? EnterJoint(change.Changes, change.Transition != ConfChangeTransition.Explicit, out problem)
            : Changed(change.Changes, [], false, out problem);
        if (next is not null && next.Voters.Length == 0)
        {
            problem = "the group would have no voter left";
            return null;
        }
        return next;
    }

    private MembershipConfig? EnterJoint(IEnumerable<ConfChangeSingle> changes, bool autoLeave, out string problem)
    {
        problem = "the group has no voters";
        return Voters.Length == 0 ? null : Changed(changes, Voters, autoLeave, out problem);
    }

    /// <param name="keepsOutgoing">
    /// True to return to the outgoing voters. The voters that only the incoming half has become learners.
    /// </param>
    private MembershipConfig? Leave(bool keepsOutgoing, out string problem)
    {
        problem = IsJoint ? "" : "the group is not in a joint configuration, so it cannot leave one";
        if (!IsJoint)
            return null;
        return keepsOutgoing
            ? new MembershipConfig(
                Outgoing,
                [],
                Learners.Concat(Voters.Except(Outgoing)),
                [],
                false,
                Ignored,
                _successor
            )
            : new MembershipConfig(Voters, [], Learners.Concat(LearnersNext), [], false, Ignored, _successor);
    }

    private MembershipConfig? Changed(
        IEnumerable<ConfChangeSingle> changes,
        IReadOnlyList<ulong> outgoing,
        bool autoLeave,
        out string problem
    )
    {
        var voters = new SortedSet<ulong>(Voters);
        var learners = new SortedSet<ulong>(Learners);
        var learnersNext = new SortedSet<ulong>();
        foreach (var change in changes)
        {
            var id = change.NodeId;
            if (id == 0)
            {
                problem = "peer id 0 is not allowed";
                return null;
            }
            voters.Remove(id);
            learners.Remove(id);
            learnersNext.Remove(id);
            if (change.ChangeType == ConfChangeType.AddNode)
                voters.Add(id);
            // A peer that still votes in the outgoing half cannot be a learner yet.
            else if (change.ChangeType == ConfChangeType.AddLearnerNode)
                (outgoing.Contains(id) ? learnersNext : learners).Add(id);
        }
        problem = "";
        return new MembershipConfig(voters, outgoing, learners, learnersNext, autoLeave, Ignored, _successor);
    }

    private static ulong[] Sorted(IEnumerable<ulong> ids) => [.. ids.Distinct().Order()];
}

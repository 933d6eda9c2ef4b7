using Google.Protobuf;
using TiKvActors.Cluster.Membership;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Regions;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Cluster.Tests.Membership;

/// <summary>Tests how the configuration of the meta group follows its member table.</summary>
public sealed class MetaConfChangePlannerTests
{
    [Fact]
    public void New_member_is_a_learner_until_it_has_caught_up_and_then_a_voter()
    {
        var group = new Group(3);
        group.Ask(MemberActions.Add(4, "host-4:1"));
        Assert.Null(group.Next());
        group.Come(4);
        Assert.Equal("AddLearnerNode 4", group.Step());
        group.CatchUp(4);
        group.Matches[4] -= MetaConfChangePlanner.MaxLag + 1;
        Assert.Null(group.Next());
        group.Matches[4]++;
        group.Alive.Remove(4);
        Assert.Null(group.Next());
        group.Alive.Add(4);
        Assert.Equal("AddNode 4", group.Step());
        Assert.Null(group.Next());
    }

    [Fact]
    public void Second_node_to_join_stands_by_until_the_third_has_caught_up_and_the_fourth_gets_no_member()
    {
        var group = new Group(1);
        Join(group, 2);
        Assert.Null(group.Next());

        Join(group, 3);
        Assert.Equal(("AddNode 2", "AddNode 3"), (group.Step(), group.Step()));

        Assert.Equal("accepted", group.Ask(MemberActions.Join("host-4:1")));
        Assert.Equal(3, group.Table.Members.Count);
    }

    [Fact]
    public void Member_that_stands_by_takes_over_when_the_only_voter_is_removed()
    {
        var group = new Group(1);
        Join(group, 2);

        group.Ask(MemberActions.Remove(1));

        Assert.Equal(("AddNode 2", "transfer to 2", "RemoveNode 1"), (group.Step(), group.Step(), group.Step()));
    }

    [Fact]
    public void Node_that_lost_its_directory_replaces_its_member_once_however_often_it_asks()
    {
        var group = new Group(3);
        var request = MemberActions.Join("host-3:1", lostId: 3);

        group.Ask(request);
        group.Ask(request);
        group.Come(4);
        group.Ask(request);

        Assert.Equal([(1ul, 0ul), (2, 0), (3, 0), (4, 3)], group.Table.Members.Select(m => (m.Id, m.Replaces)));
    }

    [Fact]
    public void Node_that_loses_its_directory_again_while_it_catches_up_still_replaces_its_first_member()
    {
        var group = new Group(3);
        group.Alive.Remove(3);
        group.Ask(MemberActions.Join("host-3:1", lostId: 3));
        group.Come(4);
        group.Step();

        Assert.Equal("accepted", group.Ask(MemberActions.Join("host-3:1", lostId: 4)));

        group.Come(5);
        group.CatchUp(5);
        while (group.Step() is not null)
            group.LeaveJoint();
        Assert.Equal([1ul, 2, 5], group.Region.Peers.Select(peer => peer.Id));
    }

    private static void Join(Group group, ulong id)
    {
        group.Ask(MemberActions.Join($"host-{id}:1"));
        group.Come(id);
        Assert.Equal($"AddLearnerNode {id}", group.Step());
        group.CatchUp(id);
    }

    [Fact]
    public void Replacement_swaps_both_voters_in_one_joint_change_after_the_new_one_has_caught_up()
    {
        var group = new Group(3);
        group.Ask(MemberActions.Replace(3, 4, "host-4:1"));
        group.Come(4);
        Assert.Equal("AddLearnerNode 4", group.Step());
        group.CatchUp(4);
        Assert.Equal("AddNode 4, AddLearnerNode 3", group.Step());
        Assert.Null(group.Next());
        group.LeaveJoint();
        Assert.Equal("record", group.Step());
        Assert.True(MemberTableRules.Find(group.Table, 3)!.Removed);
        Assert.Equal("RemoveNode 3", group.Step());
        Assert.Null(group.Next());
        Assert.Equal([1, 2, 4], group.Voters);
    }

    [Fact]
    public void Leader_transfers_its_leadership_before_it_is_removed()
    {
        var group = new Group(3);
        group.Ask(MemberActions.Remove(1));
        group.Matches[2]--;
        Assert.Equal("transfer to 3", group.Step());
        Assert.Equal("RemoveNode 1", group.Step());
        Assert.Equal([2, 3], group.Voters);
    }

    [Fact]
    public void Only_voter_transfers_its_leadership_to_its_replacement_before_it_is_removed()
    {
        var group = new Group(1);
        group.Ask(MemberActions.Replace(1, 2, "host-2:1"));
        group.Come(2);
        group.Step();
        group.CatchUp(2);
        Assert.Equal("AddNode 2", group.Step());
        Assert.Equal("record", group.Step());
        Assert.Equal("transfer to 2", group.Step());
        Assert.Equal("RemoveNode 1", group.Step());
        Assert.Equal([2], group.Voters);
    }

    /// <summary>The removal was accepted while the other voters were alive.</summary>
    [Fact]
    public void Removal_waits_while_the_remaining_voters_have_no_majority()
    {
        var group = new Group(3);
        group.Ask(MemberActions.Remove(2));
        group.Alive.Remove(3);
        Assert.Null(group.Next());
        group.Alive.Add(3);
        Assert.Equal("RemoveNode 2", group.Step());
    }

    [Fact]
    public void Cancelled_addition_restores_the_previous_configuration()
    {
        var group = new Group(3);
        group.Ask(MemberActions.Replace(2, 4, "host-4:1"));
        group.Come(4);
        Assert.Equal("AddLearnerNode 4", group.Step());
        group.Ask(MemberActions.Remove(4));
        Assert.Equal(("RemoveNode 4", "record"), (group.Step(), group.Step()));
        Assert.Null(group.Next());
        Assert.Equal([1, 2, 3], group.Voters);
    }

    [Fact]
    public void Description_shows_the_role_and_the_lag_of_each_member()
    {
        var group = new Group(3);
        group.Ask(MemberActions.Replace(3, 4, "host-4:1"));
        group.Ask(MemberActions.Remove(2));
        group.Matches[2] = 90;
        group.Alive.Remove(2);
        var seen = MetaConfChangePlanner.Describe(group.Table, group.View).ToList();
        Assert.Equal(["Voter", "Voter", "Voter", "Waiting"], seen.Select(m => m.Role.ToString()));
        Assert.Equal([true, false, false, false], seen.Select(m => m.Leads));
        Assert.Equal([true, false, true, false], seen.Select(m => m.Responds));
        Assert.Equal([0UL, Group.LastIndex - 90, 0, 0], seen.Select(m => m.Behind));
        Assert.Equal([false, true, false, false], seen.Select(m => m.Removed));
        Assert.Equal([true, true, true, false], seen.Select(m => m.Known));
        Assert.Equal(3UL, seen[3].Replaces);
    }

    /// <summary>
    /// Operators retry their requests and contradict each other. Members join, lag, fail and return, and the leader
    /// changes. Some decisions are made from an outdated state.
    /// </summary>
    [Fact]
    public void Configuration_converges_to_the_member_table_in_random_histories()
    {
        var done = new Dictionary<string, int>();
        for (var seed = 0; seed < 1500; seed++)
        {
            try
            {
                History(new Random(seed), done);
            }
            catch (Exception e)
            {
                throw new InvalidOperationException($"seed {seed}: {e.Message}", e);
            }
        }

        // Fails if the random histories don't cover every kind of step.
        string[] kinds =
        [
            "AddLearnerNode",
            "AddNode",
            "RemoveNode",
            "AddNode, AddLearnerNode",
            "transfer",
            "record",
            "stale",
            "refused",
        ];
        foreach (var what in kinds)
            Assert.True(done.GetValueOrDefault(what) > 40, $"{what}: {done.GetValueOrDefault(what)}");
    }

    private static void History(Random random, Dictionary<string, int> done)
    {
        var group = new Group(1 + random.Next(3));
        var gone = new HashSet<ulong>();
        Group? then = null;
        for (var i = 0; i < 120; i++)
        {
            switch (random.Next(12))
            {
                case 0 or 1:
                    var a = (ulong)random.Next(1, 9);
                    var b = (ulong)random.Next(1, 9);
                    Count(
                        group.Ask(
                            random.Next(4) switch
                            {
                                0 => MemberActions.Remove(a),
                                1 or 2 => MemberActions.Replace(a, b, $"host-{b}:1"),
                                _ => MemberActions.Add(a, $"host-{a}:1"),
                            },
                            decidedFrom: random.Next(4) == 0 ? then : null
                        )
                    );
                    break;
                case 2:
                    group.Come((ulong)random.Next(1, 9));
                    break;
                case 3:
                    var id = (ulong)random.Next(1, 9);
                    if (!group.Alive.Remove(id))
                        group.Alive.Add(id);
                    break;
                case 4:
                    group.Matches[(ulong)random.Next(1, 9)] = random.Next(3) == 0 ? 1 : Group.LastIndex;
                    break;
                case 5:
                    group.Elect(random);
                    break;
                case 6:
                    group.LeaveJoint();
                    break;
                case 7:
                    then = group.Copy();
                    break;
                default:
                    group.Elect(null);
                    if (group.Alive.Contains(group.Leader))
                        Count(group.Step(decidedFrom: random.Next(4) == 0 ? then : null) ?? "");
                    break;
            }

            Check();
        }

        foreach (var member in group.Table.Members)
        {
            group.Come(member.Id);
            group.CatchUp(member.Id);
        }

        for (var steps = 0; ; steps++)
        {
            group.LeaveJoint();
            group.Elect(null);
            if (group.Step() is null)
                break;
            Check();
            Assert.True(steps < 60, "it never ends");
        }

        var wanted = group.Table.Members.Where(m => !m.Removed).Select(m => m.Id);
        Assert.Equal(wanted, group.Region.Peers.Select(p => p.Id).Order());
        Assert.Equal(wanted, MemberTableRules.Present(group.Table).Select(m => m.Id));
        Assert.All(group.Region.Peers, p => Assert.Equal(PeerRole.Voter, p.Role));

        void Check()
        {
            Assert.NotEmpty(group.Voters);
            // PD lets the node of a removed store stop as soon as its member is not present.
            Assert.Empty(group.Voters.Except(MemberTableRules.Present(group.Table).Select(m => m.Id)));
            foreach (var peer in group.Region.Peers)
            {
                Assert.True(
                    MemberTableRules.IsKnown(MemberTableRules.Find(group.Table, peer.Id)!),
                    $"{peer.Id} takes part with an unknown directory"
                );
                // A removed member may have lost its data since it voted, so it must not vote again.
                Assert.False(gone.Contains(peer.Id) && peer.Role != PeerRole.Learner, $"{peer.Id} is back");
            }

            gone.UnionWith(
                group
                    .Table.Members.Where(m => m.Removed && RegionTransitions.FindPeer(group.Region, m.Id) is null)
                    .Select(m => m.Id)
            );
        }

        void Count(string what)
        {
            var kind = string.Concat(what.Where(c => !char.IsDigit(c)))
                .Replace(" to", "", StringComparison.Ordinal)
                .Trim()
                .Replace(" ,", ",", StringComparison.Ordinal);
            done[kind] = done.GetValueOrDefault(kind) + 1;
        }
    }

    /// <summary>
    /// The member table with its revision, the configuration of the group, and the leader's view of its members.
    /// </summary>
    private sealed class Group
    {
        public const ulong LastIndex = 1000;

        private ulong _revision;

        public Group(int members)
        {
            var first = Enumerable
                .Range(1, members)
                .Select(i => new MetaMember { Id = (ulong)i, Address = $"host-{i}:1" })
                .ToList();
            Table = MemberTableRules.Of(first);
            Region = MetaAdmission.FirstConfiguration(first);
            foreach (var member in first)
            {
                Alive.Add(member.Id);
                Matches[member.Id] = LastIndex;
            }
        }

        private Group(Group other)
        {
            Table = other.Table;
            Region = other.Region;
            Leader = other.Leader;
            _revision = other._revision;
            Alive = [.. other.Alive];
            Matches = new Dictionary<ulong, ulong>(other.Matches);
        }

        public MetaMemberTable Table { get; private set; }

        public Region Region { get; private set; }

        public ulong Leader { get; private set; } = 1;

        public HashSet<ulong> Alive { get; } = [];

        public Dictionary<ulong, ulong> Matches { get; } = [];

        public MetaLeaderView View => new(Region, Leader, LastIndex, Matches, new HashSet<ulong>(Alive) { Leader });

        public IEnumerable<ulong> Voters => View.Voters;

        public Group Copy() => new(this);

        public MetaConfChangeStep? Next() => MetaConfChangePlanner.Next(Table, View);

        /// <returns>"accepted", "refused", or "stale" if the table has changed since the decision.</returns>
        public string Ask(MetaMembersRequest request, Group? decidedFrom = null)
        {
            var from = decidedFrom ?? this;
            var decision = MemberTableRules.Change(request, from.Table, from.View);
            if (decision.Verdict != MetaMembersResponse.Types.Verdict.Accepted)
                return "refused";
            return ReferenceEquals(decision.Table, from.Table) || Put(decision.Table, from._revision)
                ? "accepted"
                : "stale";
        }

        public void Come(ulong id)
        {
            if (MemberTableRules.Find(Table, id) is not { } member)
                return;
            var admitted = MemberTableRules.Admit(id, ByteString.CopyFromUtf8($"token {id}"), member.Address, Table);
            if (!ReferenceEquals(admitted.Table, Table))
                Put(admitted.Table, _revision);
        }

        public void CatchUp(ulong id)
        {
            Alive.Add(id);
            Matches[id] = LastIndex;
        }

        /// <returns>The step that was done; null if there is nothing to do.</returns>
        public string? Step(Group? decidedFrom = null)
        {
            var from = decidedFrom ?? this;
            switch (from.Next())
            {
                case MetaConfChangeStep.Change when !from.Region.RegionEpoch.Equals(Region.RegionEpoch):
                    return "stale";
                case MetaConfChangeStep.Change change:
                    Apply(change.Changes);
                    return string.Join(", ", change.Changes.Changes.Select(c => $"{c.ChangeType} {c.Peer.Id}"));
                case MetaConfChangeStep.Record record:
                    return Put(record.Table, from._revision) ? "record" : "stale";
                case MetaConfChangeStep.Transfer transfer:
                    if (Alive.Contains(transfer.To) && Voters.Contains(transfer.To))
                        Leader = transfer.To;
                    return $"transfer to {transfer.To}";
                default:
                    return null;
            }
        }

        public void LeaveJoint()
        {
            if (View.IsJoint)
                Apply(new ChangePeerV2Request());
        }

        /// <param name="random">
        /// Chooses any live voter as the leader. If null, the leader changes only if it is dead or no longer a voter.
        /// </param>
        public void Elect(Random? random)
        {
            var candidates = Voters.Where(Alive.Contains).ToList();
            if (candidates.Count > 0 && (random is not null || !candidates.Contains(Leader)))
                Leader = candidates[random?.Next(candidates.Count) ?? 0];
        }

        private bool Put(MetaMemberTable table, ulong revision)
        {
            if (revision != _revision)
                return false;
            Table = MetaMemberTable.Parser.ParseFrom(table.ToByteArray());
            _revision = revision + 1;
            return true;
        }

        private void Apply(ChangePeerV2Request changes)
        {
            var (error, next) = RegionTransitions.ChangePeers(Region, changes);
            Assert.Null(error);
            Region = next;
        }
    }
}

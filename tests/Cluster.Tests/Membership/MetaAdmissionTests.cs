using Google.Protobuf;
using TiKvActors.Cluster.Membership;
using TiKvActors.Protocol;

namespace TiKvActors.Cluster.Tests.Membership;

public sealed class MetaAdmissionTests
{
    private static readonly MetaMember[] Members = [Member(1), Member(2), Member(3)];

    /// <summary>
    /// The content of each member's directory. A member that has lost its directory gets another token.
    /// </summary>
    private readonly Dictionary<ulong, MetaMembership> _directories = Members.ToDictionary(
        m => m.Id,
        m => NewDirectory(m.Id, $"token {m.Id}")
    );

    [Fact]
    public void Member_is_admitted_when_all_other_members_have_its_token()
    {
        var first = Open(1);
        var second = Open(2);
        var third = Open(3);
        Assert.Null(Exchange(first, second));
        Assert.False(first.IsComplete);
        Assert.Null(Exchange(first, second));
        Assert.Single(second.Membership.Recorded);
        Assert.Null(Exchange(first, third));
        Assert.Empty(first.Hellos("", []));
        // The first member has sent its token to the other members, but has not received theirs.
        Assert.False(first.IsComplete || second.IsComplete || third.IsComplete);
        Assert.Null(Exchange(second, first));
        Assert.Null(Exchange(third, first));
        Assert.True(first.IsComplete);
        Assert.False(second.IsComplete || third.IsComplete);
    }

    [Fact]
    public void Members_of_a_group_derive_one_id_that_no_other_group_has()
    {
        var id = GroupIdOfAll();
        Assert.NotEqual(0ul, id);
        _directories[3] = NewDirectory(3, "another token");
        foreach (var other in new ulong[] { 1, 2 })
            _directories[other] = NewDirectory(other, $"token {other}");
        Assert.NotEqual(id, GroupIdOfAll());

        ulong GroupIdOfAll()
        {
            MetaAdmission[] all = [Open(1), Open(2), Open(3)];
            foreach (var one in all)
            {
                foreach (var other in all.Where(o => o != one))
                    Exchange(one, other);
            }

            return Assert.Single(all.Select(m => m.Bootstrap().GroupId).Distinct());
        }
    }

    [Fact]
    public void Member_with_a_new_directory_is_refused_by_members_that_know_the_lost_one()
    {
        Exchange(Open(3), Open(1));
        _directories[3] = NewDirectory(3, "another token");
        var refusal = Exchange(Open(3), Open(1));
        Assert.Contains("a different directory", refusal);
        // The refusal does not change what the members have recorded.
        Assert.Equal("token 3", _directories[1].Recorded.Single().Token_.ToStringUtf8());
        Assert.Null(Exchange(Open(3), Open(2)));
        var lost = Open(3);
        Exchange(lost, Open(1));
        Exchange(lost, Open(2));
        Assert.False(lost.IsComplete);
    }

    [Fact]
    public void Refusal_of_a_different_member_list_names_both_lists()
    {
        var other = new MetaAdmission([Member(1), Member(2)], _directories[2]);
        var refusal = Exchange(other, Open(1));
        Assert.Contains("[1@node-1:1, 2@node-2:1]", refusal);
        Assert.Contains("[1@node-1:1, 2@node-2:1, 3@node-3:1]", refusal);
        Assert.Empty(_directories[1].Recorded);
    }

    [Fact]
    public void Invalid_or_misdirected_messages_change_nothing()
    {
        var first = Open(1);
        var second = Open(2);
        var hello = second.Hellos("", []).Single(h => h.To.Id == 1).Hello;
        foreach (
            var spoil in new Action<MetaHello>[]
            {
                h => h.Header = null,
                h => h.Header.ToStoreId = 3,
                h => h.Header.FromStoreId = 9,
                h => h.Header.FromStoreId = 1,
                h => h.Header.ProtocolVersion++,
                h => h.Token = ByteString.Empty,
            }
        )
        {
            var spoilt = hello.Clone();
            spoil(spoilt);
            Assert.NotEmpty(first.Receive(spoilt).Refused);
        }

        Assert.Empty(first.Membership.Recorded);
        var response = first.Receive(hello);
        response.Header.ToStoreId = 3;
        Assert.Null(second.Receive(response));
        response.Header.ToStoreId = 2;
        response.Token = ByteString.CopyFromUtf8("of an earlier directory");
        Assert.Null(second.Receive(response));
        Assert.Equal(2, second.Hellos("", []).Count());
    }

    /// <summary>
    /// Initial members know each other from their lists of members. Any other member has to be admitted by the group,
    /// whatever its own list says.
    /// </summary>
    [Fact]
    public void Added_member_is_admitted_by_the_group_and_not_by_its_own_list()
    {
        MetaMember[] listed = [.. Members, Member(4)];
        var four = new MetaAdmission(listed, NewDirectory(4, "token 4"));
        var initialMember = Open(1);
        initialMember.Bootstrap();
        var hello = four.Hellos("node-4:1", [Member(1), Member(7)]).Single(h => h.To.Id == 1).Hello;
        Assert.Contains(four.Hellos("node-4:1", [Member(7)]), h => h.To.Id == 7);
        Assert.DoesNotContain(four.Hellos(Member(7).Address, [Member(7)]), h => h.To.Id == 7);
        Assert.Equal("node-4:1", hello.Address);
        Assert.Null(initialMember.CheckRecipient(hello));
        Assert.False(initialMember.IsFromInitialMember(hello));
        Assert.True(initialMember.IsFromInitialMember(Open(2).Hellos("", []).Single(h => h.To.Id == 1).Hello));

        var table = MemberTableRules.Of(Members);
        Assert.Contains(
            "has no member 4 yet",
            four.Receive(initialMember.Respond(hello, new MemberAdmissionResult(null, "has no member 4 yet", table)))
        );
        Assert.Contains(
            "lost",
            four.Receive(initialMember.Respond(hello, new MemberAdmissionResult("lost", null, table)))
        );
        Assert.False(four.Membership.Added || four.IsComplete);
        Assert.Null(four.Receive(initialMember.Respond(hello, new MemberAdmissionResult(null, null, table))));
        Assert.True(four.Membership.Added);

        // A member that was added earlier does not take the new member for an initial member, although both have a list
        // of all members.
        var five = new MetaAdmission([.. listed, Member(5)], NewDirectory(5, "token 5"));
        var added = new MetaAdmission([.. listed, Member(5)], four.Membership);
        Assert.False(added.IsFromInitialMember(five.Hellos("", []).Single(h => h.To.Id == 4).Hello));
        // A member that is not in its own list must not be complete, either.
        Assert.False(new MetaAdmission([], NewDirectory(9, "token 9")).IsComplete);
    }

    [Fact]
    public void Removed_initial_member_is_refused()
    {
        var table = MemberTableRules.Of(Members);
        table.Members[1].Removed = true;
        var hello = Open(2).Hellos("", []).Single(h => h.To.Id == 1).Hello;
        Assert.Contains("cannot be used again", Open(1).Receive(hello, table).Refused, StringComparison.Ordinal);
        Assert.Empty(Open(1).Receive(hello, MemberTableRules.Of(Members)).Refused);
    }

    [Fact]
    public void First_configuration_does_not_depend_on_the_order_of_the_member_list()
    {
        var region = MetaAdmission.FirstConfiguration(Members);
        Assert.Equal(region, MetaAdmission.FirstConfiguration([.. Members.Reverse()]));
        Assert.Equal([1, 2, 3], region.Peers.Select(p => p.Id));
    }

    [Theory]
    [InlineData(7, 101, true)]
    [InlineData(8, 101, false)]
    [InlineData(7, 1, false)]
    public void Member_is_superseded_only_by_a_later_group_of_its_own_cluster(
        ulong clusterId,
        ulong initialMemberId,
        bool expected
    ) =>
        Assert.Equal(
            expected,
            Open(2)
                .IsSupersededBy(
                    new()
                    {
                        ClusterId = clusterId,
                        GroupId = 99,
                        InitialMemberId = initialMemberId,
                    },
                    clusterId: 7
                )
        );

    private static MetaMember Member(ulong id) => new() { Id = id, Address = $"node-{id}:1" };

    private static MetaMembership NewDirectory(ulong id, string token) =>
        new() { MemberId = id, Token = ByteString.CopyFromUtf8(token) };

    /// <summary>Opens a member as after a restart, with only what its directory contains.</summary>
    private MetaAdmission Open(ulong id) => new(Members, _directories[id]);

    /// <returns>The reason why <paramref name="from"/> was refused; null if it was not.</returns>
    private string? Exchange(MetaAdmission from, MetaAdmission to)
    {
        var self = to.Membership.MemberId;
        var hello = from.Hellos("", []).Where(h => h.To.Id == self).Select(h => h.Hello).FirstOrDefault();
        if (hello is null)
            return null;
        var response = to.Receive(MetaHello.Parser.ParseFrom(hello.ToByteArray()));
        _directories[self] = to.Membership;
        return from.Receive(response);
    }
}

using Google.Protobuf;
using TiKvActors.Cluster.Membership;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage;
using Region = TiKvActors.Protocol.Metapb.Region;
using Verdict = TiKvActors.Protocol.MetaMembersResponse.Types.Verdict;

namespace TiKvActors.Cluster.Tests.Membership;

/// <summary>Tests how requests of operators and nodes change the member table.</summary>
public sealed class MemberTableRulesTests
{
    private static readonly MetaMemberTable _three = MemberTableRules.Of(
        Enumerable.Range(1, 3).Select(i => new MetaMember { Id = (ulong)i, Address = $"host-{i}:1" })
    );

    private MetaMemberTable _table = _three;
    private ulong[] _voters = [1, 2, 3];
    private ulong[] _living = [1, 2, 3];

    [Fact]
    public void Ids_of_the_members_that_a_survivor_gives_up_cannot_be_used_again()
    {
        Accepted(MemberActions.Replace(2, 4, "host-4:1"));
        var survivor = new MetaMember { Id = 2, Address = "moved:1" };
        _table = MemberTableRules.WithOnly(survivor, _table);
        _voters = [2];
        _living = [2];
        Assert.Equal([survivor], MemberTableRules.Present(_table));
        foreach (var id in new ulong[] { 1, 3, 4 })
            Assert.Contains("cannot be used again", Refused(MemberActions.Add(id, "host-1:1")));
        Accepted(MemberActions.Add(5, "host-1:1"));
    }

    [Fact]
    public void Entries_record_whether_PD_or_an_administrator_has_changed_them()
    {
        Accepted(new(MemberActions.Replace(3, 4, "host-4:1")) { IsAutomatic = true });
        Assert.Equal([4ul], _table.Members.Where(m => m.IsAutomatic).Select(m => m.Id));
        _table = MemberTableRules.Replaced(_table, 3, 4, oldIsVoter: false);
        Accepted(MemberActions.Remove(4));
        Assert.Equal([3ul], _table.Members.Where(m => m.IsAutomatic).Select(m => m.Id));
    }

    [Fact]
    public void Retiring_member_stays_until_PD_removes_it_and_can_be_kept()
    {
        Accepted(new MetaMembersRequest { Retire = new() { Id = 3 } });
        Assert.True(MemberTableRules.Find(_table, 3) is { IsRetiring: true, Removed: false });
        Accepted(MemberActions.Add(3, "host-3:1"));
        Assert.Equal(_three, _table);
    }

    [Fact]
    public void Running_member_cannot_be_replaced_on_its_own_node() =>
        Assert.Contains("still runs at host-3:1", Refused(MemberActions.Replace(3, 4, "host-3:1")));

    [Fact]
    public void Repeated_addition_changes_nothing()
    {
        Accepted(MemberActions.Add(4, "host-4:1"));
        var once = _table;
        Accepted(MemberActions.Add(4, "host-4:1"));
        Assert.Same(once, _table);
        Assert.False(MemberTableRules.IsKnown(MemberTableRules.Find(_table, 4)!));
        // Other members must neither ask the new member nor count it before it has contacted them.
        Assert.DoesNotContain(MemberTableRules.Present(_table), m => m.Id == 4);
    }

    [Theory]
    [InlineData(0, "host-4:1", "ids begin with 1")]
    [InlineData(2, "host-4:1", "member 2 already exists, at host-2:1")]
    [InlineData(4, "host-2:1", "host-2:1 is the address of member 2")]
    [InlineData(4, "host-4", "HOST:PORT")]
    [InlineData(4, "host-4:0", "HOST:PORT")]
    [InlineData(4, "a b:1", "HOST:PORT")]
    public void Invalid_addition_is_refused(ulong id, string address, string reason) =>
        Assert.Contains(reason, Refused(MemberActions.Add(id, address)), StringComparison.Ordinal);

    [Fact]
    public void Removed_member_id_is_never_used_again()
    {
        Accepted(MemberActions.Remove(3));
        Accepted(MemberActions.Remove(3));
        Assert.Contains("cannot be used again", Refused(MemberActions.Add(3, "host-3:1")), StringComparison.Ordinal);
        Assert.Contains(
            "cannot be used again",
            Refused(MemberActions.Replace(2, 3, "host-3:1")),
            StringComparison.Ordinal
        );
        Assert.Contains(
            "already removed: add member 4 instead",
            Refused(MemberActions.Replace(3, 4, "host-4:1")),
            StringComparison.Ordinal
        );
        Assert.Contains(
            "removed",
            MemberTableRules.Admit(3, Token("x"), "host-3:1", _table).Refused,
            StringComparison.Ordinal
        );
        // The address of the removed member is free.
        Accepted(MemberActions.Add(4, "host-3:1"));
        Assert.Equal(Verdict.NotFound, Decide(MemberActions.Remove(9)).Verdict);
        Assert.Equal(Verdict.NotFound, Decide(MemberActions.Replace(9, 5, "host-5:1")).Verdict);
    }

    [Fact]
    public void Removal_needs_a_live_majority_of_the_remaining_voters()
    {
        _living = [1, 2];
        Assert.Contains(
            "no majority would be left: of the voters 1, 3 only [1]",
            Refused(MemberActions.Remove(2)),
            StringComparison.Ordinal
        );
        // With the new member, two of three voters are alive.
        Accepted(MemberActions.Replace(3, 4, "host-3:1"));
        _table = _three;
        Accepted(MemberActions.Remove(3));
        // A removal that was accepted counts even before it is executed.
        Assert.Contains(
            "last voter",
            RefusedAfter(MemberActions.Remove(2), MemberActions.Remove(1)),
            StringComparison.Ordinal
        );
        _living = [1];
        _voters = [1, 2, 3, 5];
        _table = _three;
        Assert.Contains("no majority", Refused(MemberActions.Replace(3, 4, "host-4:1")), StringComparison.Ordinal);
        _voters = [1];
        Assert.Contains("last voter", Refused(MemberActions.Remove(1)), StringComparison.Ordinal);
        Accepted(MemberActions.Replace(1, 4, "host-4:1"));
    }

    [Fact]
    public void Repeated_replacement_changes_nothing_even_after_it_is_complete()
    {
        Accepted(MemberActions.Replace(3, 4, "host-4:1"));
        var once = _table;
        Accepted(MemberActions.Replace(3, 4, "host-4:1"));
        Accepted(MemberActions.Add(4, "host-4:1"));
        Assert.Same(once, _table);
        Assert.Contains(
            "member 4 is already taking the place of member 3",
            Refused(MemberActions.Replace(3, 5, "host-5:1")),
            StringComparison.Ordinal
        );
        Assert.Contains("needs a new id", Refused(MemberActions.Replace(3, 3, "host-5:1")), StringComparison.Ordinal);
        _table = MemberTableRules.Replaced(_table, 3, 4, oldIsVoter: false);
        once = _table;
        Accepted(MemberActions.Replace(3, 4, "host-4:1"));
        Accepted(MemberActions.Remove(3));
        Assert.Same(once, _table);
    }

    [Fact]
    public void Added_member_is_admitted_only_with_the_directory_that_asked_first()
    {
        var waits = MemberTableRules.Admit(4, Token("a"), "host-4:1", _table);
        Assert.Contains("tkv ctl member add 4 host-4:1", waits.Waits, StringComparison.Ordinal);
        Accepted(MemberActions.Add(4, "host-4:1"));
        Assert.Contains(
            "at host-5:1",
            MemberTableRules.Admit(4, Token("a"), "host-5:1", _table).Refused,
            StringComparison.Ordinal
        );
        Assert.NotNull(MemberTableRules.Admit(4, ByteString.Empty, "host-4:1", _table).Refused);
        var admitted = MemberTableRules.Admit(4, Token("a"), "host-4:1", _table);
        Assert.Equal((null, null), (admitted.Refused, admitted.Waits));
        _table = admitted.Table;
        Assert.Same(_table, MemberTableRules.Admit(4, Token("a"), "host-4:1", _table).Table);
        var other = MemberTableRules.Admit(4, Token("b"), "host-4:1", _table);
        Assert.Contains("it asks for a new id", other.Refused, StringComparison.Ordinal);
        Assert.Same(_table, other.Table);
        Assert.Contains(MemberTableRules.Present(_table), m => m.Id == 4);
    }

    /// <summary>
    /// The other initial members have recorded this member's token, so an initial member that lost its directory cannot
    /// return as an added member.
    /// </summary>
    [Fact]
    public void Initial_member_is_not_admitted_as_an_added_one()
    {
        var initialMember = MemberTableRules.Admit(2, Token("a"), "host-2:1", _table);
        Assert.NotNull(initialMember.Waits);
        Assert.Same(_table, initialMember.Table);
    }

    [Fact]
    public void Member_keeps_its_id_when_its_address_changes()
    {
        Assert.Same(_table, MemberTableRules.Moved(_table, 2, "host-2:1"));
        _table = MemberTableRules.Moved(_table, 2, "elsewhere:1");
        Assert.Equal("elsewhere:1", MemberTableRules.Find(_table, 2)!.Address);
        Accepted(MemberActions.Remove(2));
        Assert.Same(_table, MemberTableRules.Moved(_table, 2, "host-2:1"));
    }

    [Fact]
    public void Unknown_request_is_refused() => Refused(new MetaMembersRequest());

    private static ByteString Token(string text) => ByteString.CopyFromUtf8(text);

    private MemberChangeResult Decide(MetaMembersRequest request)
    {
        var region = new Region
        {
            Id = MetaRegion.Id,
            RegionEpoch = MetaAdmission.Epoch,
            Peers = { _voters.Select(v => new Peer { Id = v, StoreId = v }) },
        };
        return MemberTableRules.Change(
            request,
            _table,
            new MetaLeaderView(region, 1, 10, new Dictionary<ulong, ulong>(), _living.ToHashSet())
        );
    }

    private void Accepted(MetaMembersRequest request)
    {
        var decision = Decide(request);
        Assert.Equal((Verdict.Accepted, ""), (decision.Verdict, decision.Reason));
        _table = decision.Table;
    }

    private string Refused(MetaMembersRequest request)
    {
        var decision = Decide(request);
        Assert.Equal(Verdict.Refused, decision.Verdict);
        Assert.Same(_table, decision.Table);
        return decision.Reason;
    }

    private string RefusedAfter(MetaMembersRequest first, MetaMembersRequest second)
    {
        _living = [1, 2, 3];
        Accepted(first);
        return Refused(second);
    }
}

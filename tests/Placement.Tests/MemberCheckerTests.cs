using Google.Protobuf;
using TiKvActors.Placement.Members;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using Member = TiKvActors.Protocol.MetaMembersResponse.Types.Member;
using Role = TiKvActors.Protocol.MetaMembersResponse.Types.Role;

namespace TiKvActors.Placement.Tests;

/// <summary>
/// Tests PD's decisions about the meta group.
/// Node N has store N and the address nN:1, and the first three have members.
/// </summary>
public sealed class MemberCheckerTests
{
    private readonly List<Member> _members = [Voter(1), Voter(2), Voter(3)];
    private readonly List<ClusterMember> _nodes = [];
    private readonly Dictionary<string, string> _unsafe = [];
    private readonly PdState _pd;
    private TimeSpan _now;

    public MemberCheckerTests()
    {
        var config = new PdConfig(3, APIVersion.V2);
        _pd = new PdState(config, ByteString.CopyFromUtf8("pd"), clusterMembers: () => _nodes);
        _pd.Start(ClusterInitialization.New(config, 42)).ToList().ForEach(_pd.Apply);
        Start(1, site: "a");
        Start(2, site: "b");
        Start(3, site: "c");
    }

    [Theory]
    [InlineData(0, 1)]
    [InlineData(2, 1)]
    [InlineData(4, 3)]
    [InlineData(5, 5)]
    [InlineData(9, 7)]
    public void Group_needs_the_fewest_members_that_survive_as_much_as_the_regions(uint replicas, int members) =>
        Assert.Equal(members, MetaMemberCounts.NeededFor(replicas));

    [Fact]
    public void Two_removed_nodes_are_replaced_one_at_a_time_by_nodes_that_stay()
    {
        Start(4);
        Start(5);
        Remove(1);
        Remove(2);
        Assert.Equal("replace 1 on n4:1", Next());
        _members.Add(new Member(Voter(4)) { Role = Role.Learner, Replaces = 1 });
        Assert.Equal("member 4 (n4:1) is catching up", Next());
        _members[0] = Removed(1, byPd: true);
        _members[3] = Voter(4);
        Assert.Equal("replace 2 on n5:1", Next());
    }

    [Fact]
    public void Member_of_a_dead_node_stays_without_a_successor_so_that_the_removal_can_be_cancelled()
    {
        Kill(3);
        Remove(3);
        Assert.StartsWith("stuck: PD needs 3 members, and no other", Next());
        Ask(new CancelStoreRemovalRequest { StoreId = 3 });
        Assert.Equal("", Next());
    }

    [Fact]
    public void Cancelled_removal_withdraws_a_successor_that_has_not_started()
    {
        Start(4);
        Remove(3);
        _members.Add(
            new Member(Voter(4))
            {
                Role = Role.Waiting,
                Responds = false,
                Replaces = 3,
                IsAutomatic = true,
            }
        );
        Assert.StartsWith("PD waits for the new member 4", Next());
        Ask(new CancelStoreRemovalRequest { StoreId = 3 });
        Assert.Equal("remove 4", Next());
    }

    [Fact]
    public void Member_of_a_dead_node_goes_only_on_request()
    {
        Start(4);
        Kill(3);
        Assert.Equal("", Next());
        Ask(new RemoveStoreRequest { StoreId = 3, PhysicallyDestroyed = true });
        Assert.Equal("remove 3", Next());
    }

    [Fact]
    public void Vacancy_is_filled_but_not_on_a_node_whose_member_an_administrator_has_removed()
    {
        _members[2] = Removed(3, byPd: true);
        Assert.Equal("add n3:1", Next());
        _members[2] = Removed(3, byPd: false);
        Start(4, mayRunPd: false);
        Assert.StartsWith("stuck: ", Next());
        Start(5);
        Assert.Equal("add n5:1", Next());
    }

    [Fact]
    public void Surplus_member_stays_until_its_node_is_removed_and_all_others_respond()
    {
        Start(4);
        _members.Add(Voter(4));
        Assert.Equal("", Next());
        Remove(1);
        _members[1].Responds = false;
        Assert.StartsWith("PD keeps member 1 until member 2", Next());
        _members[1].Responds = true;
        Assert.Equal("remove 1", Next());
    }

    [Fact]
    public void Retiring_member_without_a_store_is_replaced_first()
    {
        _members[2] = new Member(Voter(3)) { Address = "pd:1", IsRetiring = true };
        Assert.Equal("replace 3 on n3:1", Next());
    }

    [Fact]
    public void Live_member_waits_for_a_successor_in_the_best_site_that_is_safe_to_restart()
    {
        Start(4, site: "a");
        Start(5, site: "c");
        Remove(3);
        _unsafe["n5:1"] = "region 7 would have no majority";
        Assert.Equal("n5:1 cannot become a PD node yet: region 7 would have no majority", Next());
        Start(6, site: "c");
        Assert.Equal("replace 3 on n6:1", Next());
    }

    [Fact]
    public void Isolation_level_applies_to_members()
    {
        Ask(new ChangeSettingRequest { Name = "location-labels", Value = Sites.Label });
        Ask(new ChangeSettingRequest { Name = "isolation-level", Value = Sites.Label });
        _members[2] = Removed(3, byPd: false);
        Start(4, site: "a");
        Assert.StartsWith("stuck: ", Next());
        Start(5, site: "d");
        Assert.Equal("add n5:1", Next());
    }

    [Fact]
    public void No_member_is_added_until_all_nodes_are_upgraded()
    {
        Start(4);
        Start(5, mayRunPd: null);
        Ask(new ChangeSettingRequest { Name = "max-replicas", Value = "5" });
        Assert.Equal("stuck: PD needs 5 members, and adds none until n5:1 is upgraded", Next());
        Kill(5);
        Assert.StartsWith("stuck: ", Next());
        Start(5);
        Assert.Equal("add n4:1", Next());
    }

    [Fact]
    public void Node_that_restarts_for_its_new_member_does_not_make_PD_look_stuck()
    {
        Start(4);
        Start(5);
        _members.Add(Voter(4));
        Ask(new ChangeSettingRequest { Name = "max-replicas", Value = "5" });
        Assert.Equal("add n5:1", Next());
        Ask(
            new StoreHeartbeatRequest
            {
                Stats = new StoreStats { StoreId = 5 },
                IsStopping = true,
            }
        );

        var status = ((GetStoreStatusResponse)Ask(new GetStoreStatusRequest())).Replication;

        Assert.Equal("PD needs 5 members, and adds one on n5:1", status.MembersProgress);
        Assert.False(status.AreMembersStuck);
        Assert.StartsWith("stuck: ", Next());
    }

    [Theory]
    [InlineData(true, "remove 4")]
    [InlineData(false, "PD waits for the new member 4")]
    public void Addition_on_a_node_that_has_died_is_withdrawn_only_if_it_was_PDs_choice(bool byPd, string expected)
    {
        Start(4);
        _members.Add(new Member(Voter(4)) { Role = Role.Waiting, IsAutomatic = byPd });
        Kill(4);
        Assert.StartsWith(expected, Next());
    }

    private static Member Voter(ulong id) =>
        new()
        {
            Id = id,
            Address = $"n{id}:1",
            Role = Role.Voter,
            Responds = true,
        };

    private static Member Removed(ulong id, bool byPd) =>
        new(Voter(id))
        {
            Role = Role.Removed,
            Removed = true,
            IsAutomatic = byPd,
        };

    private string Next()
    {
        var asked = new Dictionary<string, string>();
        var step = _pd.CheckMembers(new MemberObservation(_members, asked), _now);
        while (step.NodeToAsk is { } node)
        {
            asked.Add(node, _unsafe.GetValueOrDefault(node, ""));
            step = _pd.CheckMembers(new MemberObservation(_members, asked), _now);
        }

        return step switch
        {
            { Change.Join: { } join } => $"add {join.Address}",
            { Change.Replace: { } replace } => $"replace {replace.OldId} on {replace.Address}",
            { Change.Remove: { } remove } => $"remove {remove.Id}",
            { IsStuck: true } => $"stuck: {step.Progress}",
            _ => step.Progress,
        };
    }

    /// <param name="mayRunPd">Null for a node of release 1.0.0-rc.1.</param>
    private void Start(ulong id, string site = "", bool? mayRunPd = true)
    {
        var address = $"n{id}:1";
        var store = new Store { Id = id, Address = address };
        if (site.Length > 0)
            store.Labels.Add(new StoreLabel { Key = Sites.Label, Value = site });
        Ask(new PutStoreRequest { Store = store });
        _nodes.Add(new ClusterMember { Address = address, Status = "Up" });
        var report = new ReportVersionRequest { Address = address };
        if (mayRunPd is { } may)
            report.MayRunPd = may;
        Ask(report);
    }

    private void Kill(ulong id)
    {
        _nodes.RemoveAll(node => node.Address == $"n{id}:1");
        _members.Find(m => m.Id == id)?.Responds = false;
        _now += TimeSpan.FromSeconds(20);
        foreach (var store in _pd.Stores.Where(s => s.Id != id).ToList())
            Ask(new StoreHeartbeatRequest { Stats = new StoreStats { StoreId = store.Id } });
    }

    private void Remove(ulong id) => Ask(new RemoveStoreRequest { StoreId = id });

    private IMessage Ask(IPdRequest request)
    {
        request.Header = new RequestHeader { ClusterId = 42 };
        var decision = _pd.Process(request, _now, wall: 0)!.Value;
        Assert.Null(((IPdResponse)decision.Response).Header.Error);
        decision.Events.ToList().ForEach(_pd.Apply);
        return decision.Response;
    }
}

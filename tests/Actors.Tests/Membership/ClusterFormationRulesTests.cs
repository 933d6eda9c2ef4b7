using TiKvActors.Cluster.Membership;
using TiKvActors.Protocol;

namespace TiKvActors.Actors.Tests.Membership;

/// <summary>Tests the decisions of a single node, which is voter a of a, b and c.</summary>
public sealed class ClusterFormationRulesTests
{
    private static readonly FormationSettings Settings = new()
    {
        RetryInterval = TimeSpan.FromSeconds(0.5),
        ForgottenTimeout = TimeSpan.FromSeconds(20),
    };

    private static readonly SystemAddress Self = Id("a", 1);

    private readonly ClusterFormation _formation = new(Settings, Self, ["a", "b", "c"], () => 42);
    private AkkaClusterView _view = AkkaClusterView.None;
    private TimeSpan _now;
    private ulong _round;

    [Fact]
    public void Leader_forms_a_cluster_after_all_voters_answered_or_a_timeout()
    {
        Ask(newest: 0, initiator: null);
        Assert.Empty(Receive("b", MembershipStatus.Outside));
        Assert.Equal(Forms(0), Assert.Single(Receive("c", MembershipStatus.Outside)));

        var other = new ClusterFormationRulesTests();
        other.Ask(newest: 3, initiator: Id("b", 9));
        Assert.Empty(other.Receive("b", MembershipStatus.Outside));
        Assert.Empty(other.TickAfter(2.9));
        Assert.Equal(Forms(3), Assert.Single(other.TickAfter(0.2)));
    }

    [Fact]
    public void Node_forms_no_cluster_without_a_majority_or_without_leadership()
    {
        Ask(newest: 0, initiator: null);
        Assert.Empty(TickAfter(3));
        Assert.IsType<FormationAction.ReadRecord>(Assert.Single(TickAfter(0.5)));

        var follower = new ClusterFormationRulesTests();
        follower.Ask(newest: 0, initiator: null);
        follower.Receive("b", MembershipStatus.Outside, leads: false);
        Assert.Empty(follower.Receive("c", MembershipStatus.Outside, leads: false));
    }

    /// <summary>One of three voters is dead, and so is the learner that was to become the fourth voter.</summary>
    [Fact]
    public void Learners_are_asked_but_do_not_count_towards_the_majority()
    {
        _formation.Voters = ["a", "b", "c", "learner"];
        _formation.IsMajority = addresses => addresses.Intersect(["a", "b", "c"]).Count() >= 2;
        Ask(newest: 3, initiator: Id("b", 9));
        Receive("learner", MembershipStatus.Outside);
        Assert.Empty(TickAfter(3));

        _now += TimeSpan.FromSeconds(1);
        Ask(newest: 3, initiator: Id("b", 9));
        Receive("b", MembershipStatus.Outside);
        Receive("learner", MembershipStatus.Joining);
        Assert.Empty(TickAfter(3));

        _now += TimeSpan.FromSeconds(1);
        Ask(newest: 3, initiator: Id("b", 9));
        Receive("b", MembershipStatus.Outside);
        Assert.Equal(Forms(3), Assert.Single(TickAfter(3)));
    }

    [Theory]
    [InlineData(MembershipStatus.Forming, 3)]
    [InlineData(MembershipStatus.Joining, 3)]
    [InlineData(MembershipStatus.Leaving, 3)]
    [InlineData(MembershipStatus.Up, 0)]
    [InlineData(MembershipStatus.Up, 4)]
    internal void Leader_forms_no_cluster_while_a_voter_may_belong_to_the_newest_one(
        MembershipStatus membershipStatus,
        ulong incarnation
    )
    {
        Ask(newest: 3, initiator: Id("b", 9));
        Receive("b", MembershipStatus.Outside);
        Assert.Empty(Receive("c", membershipStatus, incarnation));
        Assert.Equal(ClusterFormation.Step.Idle, _formation.Current);
    }

    [Fact]
    public void Members_of_an_old_cluster_incarnation_do_not_keep_the_leader_from_forming()
    {
        Ask(newest: 3, initiator: Id("b", 9));
        Receive("b", MembershipStatus.Up, 2);
        Assert.Equal(Forms(3), Assert.Single(Receive("c", MembershipStatus.Outside)));
    }

    [Fact]
    public void Node_joins_one_member_of_the_newest_cluster_immediately_and_tries_another_one_later()
    {
        Ask(newest: 3, initiator: Id("b", 9));
        Assert.Equal(new FormationAction.Join("b"), Assert.Single(Receive("b", MembershipStatus.Up, 3)));
        while (_now < TimeSpan.FromSeconds(5))
        {
            Ask(newest: 3, initiator: Id("b", 9));
            Assert.Empty(Receive("c", MembershipStatus.Up, 3));
            _now += TimeSpan.FromSeconds(1);
        }

        Ask(newest: 3, initiator: Id("b", 9));
        Assert.Equal(new FormationAction.Join("c"), Assert.Single(Receive("c", MembershipStatus.Up, 3)));
    }

    /// <summary>
    /// The outcome of the commit does not matter, because the initial member reads the record again afterwards.
    /// </summary>
    [Fact]
    public void Initiator_joins_itself_after_it_has_read_its_own_record()
    {
        Ask(newest: 0, initiator: null);
        Receive("b", MembershipStatus.Outside);
        Receive("c", MembershipStatus.Outside);
        _formation.CommitEnded(_now);
        _round = Assert.IsType<FormationAction.ReadRecord>(Assert.Single(Take())).Round;
        Assert.Equal(new FormationAction.Join("a"), Assert.Single(Read(1, Self)));
        Assert.Equal(MembershipStatus.Forming, Respond(Id("b", 2)).MembershipStatus);

        BecomeMember(AkkaMemberPhase.Up, Self);
        var response = Respond(Id("b", 2));
        Assert.Equal(
            (MembershipStatus.Up, 1ul, false),
            (response.MembershipStatus, response.Incarnation, response.KnowsRequester)
        );
        Assert.True(Respond(Self).KnowsRequester);
    }

    [Fact]
    public void Record_that_was_read_before_a_pause_is_read_again()
    {
        Ask(newest: 0, initiator: null);
        TickAfter(3);
        _round = Assert.IsType<FormationAction.ReadRecord>(Assert.Single(TickAfter(0.5))).Round;
        _now += TimeSpan.FromSeconds(60);
        Assert.IsType<FormationAction.ReadRecord>(Assert.Single(Read(1, Self)));
    }

    [Fact]
    public void Responses_from_before_a_pause_are_ignored()
    {
        Ask(newest: 0, initiator: null);
        Receive("b", MembershipStatus.Outside);
        _now += TimeSpan.FromSeconds(60);
        Assert.IsType<FormationAction.ReadRecord>(Assert.Single(Receive("c", MembershipStatus.Outside)));
    }

    [Fact]
    public void Member_learns_its_cluster_incarnation_from_a_member_that_knows_it()
    {
        var b = Id("b", 2);
        BecomeMember(AkkaMemberPhase.Up, Self, b);
        Ask(newest: 3, initiator: Id("c", 9));
        Receive("b", MembershipStatus.Up, 3, knows: true, uid: 1);
        Receive("b", MembershipStatus.Up, 3, knows: false, uid: 2);
        Receive("c", MembershipStatus.Up, 3, knows: true);
        Assert.Equal((ClusterFormation.Step.Idle, 0ul), (_formation.Current, _formation.Incarnation));
        _now += TimeSpan.FromSeconds(1);
        Ask(newest: 3, initiator: Id("c", 9));
        Receive("b", MembershipStatus.Up, 3, knows: true, uid: 2);
        Assert.Equal(3ul, _formation.Incarnation);
    }

    [Fact]
    public void Member_of_an_old_cluster_incarnation_restarts_and_counts_as_outside()
    {
        var b = Id("b", 2);
        BecomeMember(AkkaMemberPhase.Up, Self, b);
        Ask(newest: 3, initiator: Id("c", 9));
        Assert.Equal(
            RestartCause.OutdatedIncarnation,
            CauseOf(Receive("b", MembershipStatus.Up, 2, knows: true, uid: 2))
        );
        Assert.Equal((MembershipStatus.Outside, false), (Respond(b).MembershipStatus, Respond(b).KnowsRequester));
        Assert.Empty(TickAfter(100));
    }

    [Theory]
    [InlineData(AkkaMemberPhase.Up, 3, false, 3, true)]
    [InlineData(AkkaMemberPhase.Up, 3, true, 3, false)]
    [InlineData(AkkaMemberPhase.Joining, 3, true, 3, false)]
    [InlineData(AkkaMemberPhase.Joining, 3, true, 0, true)]
    [InlineData(AkkaMemberPhase.Joining, 3, false, 3, true)]
    public void Member_restarts_when_its_cluster_has_forgotten_it(
        object phase,
        ulong incarnation,
        bool known,
        ulong up,
        bool restarts
    )
    {
        var b = Id("b", 2);
        BecomeMember((AkkaMemberPhase)phase, Self, b);
        Ask(newest: incarnation, initiator: Id("c", 9));
        Receive("b", MembershipStatus.Leaving, incarnation, knows: true, uid: 2);
        var until = _now + TimeSpan.FromSeconds(30);
        List<FormationAction> actions = [];
        while (actions.Count == 0 && _now < until)
        {
            Receive("b", up > 0 ? MembershipStatus.Up : MembershipStatus.Joining, incarnation, known, uid: 2);
            actions = [.. Receive("c", up > 0 ? MembershipStatus.Up : MembershipStatus.Joining, incarnation, known)];
            if (actions.Count > 0)
                break;
            _now += TimeSpan.FromSeconds(5);
            Ask(incarnation, Id("c", 9));
        }

        if (restarts)
            Assert.Equal(RestartCause.Forgotten, CauseOf(actions));
        else
            Assert.Empty(actions);
    }

    /// <summary>The node that admitted this member died before it told the only other running voter.</summary>
    [Fact]
    public void Joining_member_restarts_when_no_other_voter_has_heard_of_it()
    {
        var b = Id("b", 2);
        BecomeMember(AkkaMemberPhase.Joining, Self, b);
        Ask(newest: 3, initiator: Id("c", 9));
        Receive("b", MembershipStatus.Up, 3, knows: true, uid: 2);
        for (var i = 0; i < 10; i++)
        {
            _now += TimeSpan.FromSeconds(3);
            Ask(newest: 3, initiator: Id("c", 9));
            Receive("c", MembershipStatus.Up, 3, knows: false);
            if (TickAfter(3) is [FormationAction.Restart restart])
            {
                Assert.Equal(RestartCause.Forgotten, restart.Reason.Cause);
                return;
            }
        }

        Assert.Fail("it waits for ever");
    }

    [Theory]
    [InlineData("b", true)]
    [InlineData("store", true)]
    [InlineData("client", false)]
    [InlineData("stranger", false)]
    public void Node_restarts_only_when_a_voter_or_a_store_has_quarantined_it(string by, bool restarts)
    {
        var store = Id("store", 5);
        var client = Id("client", 6);
        BecomeMember(AkkaMemberPhase.Up, Self, store, client);
        _view = _view with { Clients = new HashSet<SystemAddress> { client } };
        _formation.Quarantined(by, _view);
        if (restarts)
            Assert.Equal(RestartCause.Quarantined, CauseOf(Take()));
        else
            Assert.Empty(Take());
    }

    /// <param name="otherMember">The other member of this node's cluster.</param>
    /// <param name="interval">The seconds between two refused connections.</param>
    [Theory]
    [InlineData("b", "store", 1, true)]
    [InlineData("b", "c", 1, false)]
    [InlineData("client", "store", 1, false)]
    [InlineData("b", "store", 60, false)]
    public void Node_without_a_majority_restarts_if_a_voter_that_it_has_quarantined_does_not(
        string refused,
        string otherMember,
        int interval,
        bool restarts
    )
    {
        BecomeMember(AkkaMemberPhase.Up, Self, Id(otherMember, 5));
        for (var i = 0; i <= 5; i++)
        {
            Assert.Empty(Take());
            _formation.ConnectionRefused(refused, _view, TimeSpan.FromSeconds(i * interval));
        }

        if (restarts)
            Assert.Equal(RestartCause.Isolated, CauseOf(Take()));
        else
            Assert.Empty(Take());
    }

    [Fact]
    public void Isolated_node_asks_the_voters_often_enough_to_notice_it()
    {
        BecomeMember(AkkaMemberPhase.Up, Self);
        List<FormationAction> actions = [];
        while (actions.Count == 0 && _now < TimeSpan.FromSeconds(30))
        {
            Ask(newest: 3, initiator: Self);
            _formation.ConnectionRefused("b", _view, _now);
            actions = TickAfter(3);
        }

        Assert.Equal(RestartCause.Isolated, CauseOf(actions));
    }

    [Fact]
    public void Outnumbered_member_says_that_it_is_unconfirmed()
    {
        BecomeMember(AkkaMemberPhase.Up, Self);
        Ask(newest: 3, initiator: Self);
        Assert.False(Respond(Id("store", 5)).IsUnconfirmed);
        Receive("b", MembershipStatus.Up, 3);
        Receive("c", MembershipStatus.Up, 3);
        Assert.True(Respond(Id("store", 5)).IsUnconfirmed);
    }

    [Fact]
    public void Node_does_not_join_through_an_unconfirmed_member()
    {
        Ask(newest: 3, initiator: Id("b", 9));
        Assert.Empty(Receive("b", MembershipStatus.Up, 3, isUnconfirmed: true));
        Assert.Equal([new FormationAction.Join("c")], Receive("c", MembershipStatus.Up, 3));
    }

    /// <summary>The third voter is gone, and each of the other two is its own cluster.</summary>
    [Theory]
    [InlineData("0", true)]
    [InlineData("b", false)]
    public void Only_the_part_with_the_lowest_address_continues_when_a_cluster_has_split_evenly(
        string other,
        bool restarts
    )
    {
        _formation.Voters = ["a", other, "c"];
        BecomeMember(AkkaMemberPhase.Up, Self);
        List<FormationAction> actions = [];
        while (actions.Count == 0 && _now < TimeSpan.FromSeconds(60))
        {
            Ask(newest: 3, initiator: Self);
            Receive(other, MembershipStatus.Up, 3, knows: false);
            actions = TickAfter(3);
        }

        Assert.Equal(restarts ? [RestartCause.Forgotten] : [], actions.Select(a => CauseOf([a])));
    }

    [Fact]
    public void Downed_node_restarts_once_and_a_node_that_left_does_not()
    {
        Ask(newest: 3, initiator: Id("b", 9));
        _view = _view with { Phase = AkkaMemberPhase.Downed };
        Assert.Empty(Receive("b", MembershipStatus.Up, 3));
        // While the meta group does not respond, the node could not join a cluster after a restart, so it keeps
        // running.
        _round = Assert.IsType<FormationAction.ReadRecord>(Assert.Single(TickAfter(0.5))).Round;
        _formation.RecordReadFailed(_round, _now);
        Assert.Equal(MembershipStatus.Outside, Respond(Id("b", 2)).MembershipStatus);
        _round = Assert.IsType<FormationAction.ReadRecord>(Assert.Single(TickAfter(0.5))).Round;
        Assert.Equal(RestartCause.Downed, CauseOf(Read(3, Id("b", 9))));
        Assert.Empty(TickAfter(1));

        var left = new ClusterFormationRulesTests();
        left._view = left._view with { Phase = AkkaMemberPhase.Left };
        Assert.Empty(left.TickAfter(0));
    }

    [Fact]
    public void Invalid_responses_are_ignored()
    {
        Assert.Null(_formation.Respond(new MembershipRequest { Round = 1 }, _view));
        Ask(newest: 0, initiator: null);
        _formation.Receive(new MembershipResponse { Round = _round }, _view, true, _now);
        Receive("a", MembershipStatus.Outside);
        Receive("stranger", MembershipStatus.Outside);
        _round--;
        Receive("b", MembershipStatus.Outside);
        Receive("c", MembershipStatus.Outside);
        Assert.Equal(ClusterFormation.Step.Asking, _formation.Current);
    }

    private static SystemAddress Id(string address, long uid) => new() { Address = address, Uid = uid };

    private static FormationAction.CommitRecord Forms(ulong after) =>
        new(after, new ClusterIncarnation { Id = 42, Initiator = Self });

    private static RestartCause CauseOf(IEnumerable<FormationAction> actions) =>
        Assert.IsType<FormationAction.Restart>(Assert.Single(actions)).Reason.Cause;

    private void BecomeMember(AkkaMemberPhase phase, params SystemAddress[] members) =>
        _view = new AkkaClusterView(phase, members.ToHashSet(), new HashSet<SystemAddress>());

    private MembershipResponse Respond(SystemAddress to) =>
        _formation.Respond(new MembershipRequest { Round = 1, From = to }, _view)!;

    private List<FormationAction> TickAfter(double seconds)
    {
        _now += TimeSpan.FromSeconds(seconds);
        _formation.Tick(_view, leads: true, _now);
        return Take();
    }

    /// <summary>Starts a new round, in which the node reads this record and then asks the voters.</summary>
    private void Ask(ulong newest, SystemAddress? initiator)
    {
        while (_formation.Current != ClusterFormation.Step.Reading)
        {
            if (TickAfter(0.5) is [FormationAction.ReadRecord read])
                _round = read.Round;
        }

        Assert.Equal(
            _formation.Voters.Except(["a"]),
            Read(newest, initiator).Select(a => Assert.IsType<FormationAction.Ask>(a).Address)
        );
    }

    private List<FormationAction> Read(ulong newest, SystemAddress? initiator)
    {
        var record = newest == 0 ? null : new MetaRecord { Revision = newest };
        _formation.RecordRead(
            _round,
            record,
            record is null ? null : new ClusterIncarnation { Initiator = initiator },
            _view,
            _now
        );
        return Take();
    }

    private List<FormationAction> Receive(
        string from,
        MembershipStatus membershipStatus,
        ulong incarnation = 0,
        bool knows = false,
        long uid = 9,
        bool leads = true,
        bool isUnconfirmed = false
    )
    {
        _formation.Receive(
            new MembershipResponse
            {
                Round = _round,
                From = Id(from, uid),
                MembershipStatus = membershipStatus,
                Incarnation = incarnation,
                KnowsRequester = knows,
                IsUnconfirmed = isUnconfirmed,
            },
            _view,
            leads,
            _now
        );
        return Take();
    }

    private List<FormationAction> Take()
    {
        var actions = _formation.Actions.ToList();
        _formation.Actions.Clear();
        return actions;
    }
}

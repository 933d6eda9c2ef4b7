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
    private ClusterView _view = ClusterView.None;
    private TimeSpan _now;
    private ulong _round;

    [Fact]
    public void Leader_founds_a_cluster_after_all_voters_answered_or_a_timeout()
    {
        Ask(newest: 0, founder: null);
        Assert.Empty(Receive("b", ClusterStanding.Outside));
        Assert.Equal(Founds(0), Assert.Single(Receive("c", ClusterStanding.Outside)));

        var other = new ClusterFormationRulesTests();
        other.Ask(newest: 3, founder: Id("b", 9));
        Assert.Empty(other.Receive("b", ClusterStanding.Outside));
        Assert.Empty(other.TickAfter(2.9));
        Assert.Equal(Founds(3), Assert.Single(other.TickAfter(0.2)));
    }

    [Fact]
    public void Node_founds_no_cluster_without_a_majority_or_without_leadership()
    {
        Ask(newest: 0, founder: null);
        Assert.Empty(TickAfter(3));
        Assert.IsType<FormationAction.ReadRecord>(Assert.Single(TickAfter(0.5)));

        var follower = new ClusterFormationRulesTests();
        follower.Ask(newest: 0, founder: null);
        follower.Receive("b", ClusterStanding.Outside, leads: false);
        Assert.Empty(follower.Receive("c", ClusterStanding.Outside, leads: false));
    }

    /// <summary>One of three voters is dead, and so is the learner that was to become the fourth voter.</summary>
    [Fact]
    public void Learners_are_asked_but_do_not_count_towards_the_majority()
    {
        _formation.Voters = ["a", "b", "c", "learner"];
        _formation.IsMajority = addresses => addresses.Intersect(["a", "b", "c"]).Count() >= 2;
        Ask(newest: 3, founder: Id("b", 9));
        Receive("learner", ClusterStanding.Outside);
        Assert.Empty(TickAfter(3));

        _now += TimeSpan.FromSeconds(1);
        Ask(newest: 3, founder: Id("b", 9));
        Receive("b", ClusterStanding.Outside);
        Receive("learner", ClusterStanding.Joining);
        Assert.Empty(TickAfter(3));

        _now += TimeSpan.FromSeconds(1);
        Ask(newest: 3, founder: Id("b", 9));
        Receive("b", ClusterStanding.Outside);
        Assert.Equal(Founds(3), Assert.Single(TickAfter(3)));
    }

    [Theory]
    [InlineData(ClusterStanding.Founding, 3)]
    [InlineData(ClusterStanding.Joining, 3)]
    [InlineData(ClusterStanding.Leaving, 3)]
    [InlineData(ClusterStanding.Up, 0)]
    [InlineData(ClusterStanding.Up, 4)]
    internal void Leader_founds_no_cluster_while_a_voter_may_belong_to_the_newest_one(
        ClusterStanding standing,
        ulong incarnation
    )
    {
        Ask(newest: 3, founder: Id("b", 9));
        Receive("b", ClusterStanding.Outside);
        Assert.Empty(Receive("c", standing, incarnation));
        Assert.Equal(ClusterFormation.Step.Idle, _formation.Current);
    }

    [Fact]
    public void Members_of_an_old_cluster_incarnation_do_not_keep_the_leader_from_founding()
    {
        Ask(newest: 3, founder: Id("b", 9));
        Receive("b", ClusterStanding.Up, 2);
        Assert.Equal(Founds(3), Assert.Single(Receive("c", ClusterStanding.Outside)));
    }

    [Fact]
    public void Node_joins_one_member_of_the_newest_cluster_at_once_and_tries_another_one_later()
    {
        Ask(newest: 3, founder: Id("b", 9));
        Assert.Equal(new FormationAction.Join("b"), Assert.Single(Receive("b", ClusterStanding.Up, 3)));
        while (_now < TimeSpan.FromSeconds(5))
        {
            Ask(newest: 3, founder: Id("b", 9));
            Assert.Empty(Receive("c", ClusterStanding.Up, 3));
            _now += TimeSpan.FromSeconds(1);
        }

        Ask(newest: 3, founder: Id("b", 9));
        Assert.Equal(new FormationAction.Join("c"), Assert.Single(Receive("c", ClusterStanding.Up, 3)));
    }

    /// <summary>
    /// The outcome of the commit does not matter, because the initial member reads the record again afterwards.
    /// </summary>
    [Fact]
    public void Founder_joins_itself_after_it_has_read_its_own_record()
    {
        Ask(newest: 0, founder: null);
        Receive("b", ClusterStanding.Outside);
        Receive("c", ClusterStanding.Outside);
        _formation.CommitEnded(_now);
        _round = Assert.IsType<FormationAction.ReadRecord>(Assert.Single(Take())).Round;
        Assert.Equal(new FormationAction.Join("a"), Assert.Single(Read(1, Self)));
        Assert.Equal(ClusterStanding.Founding, Answer(Id("b", 2)).Standing);

        BecomeMember(MemberPhase.Up, Self);
        var answer = Answer(Id("b", 2));
        Assert.Equal((ClusterStanding.Up, 1ul, false), (answer.Standing, answer.Incarnation, answer.KnowsAsker));
        Assert.True(Answer(Self).KnowsAsker);
    }

    [Fact]
    public void Record_that_was_read_before_a_pause_is_read_again()
    {
        Ask(newest: 0, founder: null);
        TickAfter(3);
        _round = Assert.IsType<FormationAction.ReadRecord>(Assert.Single(TickAfter(0.5))).Round;
        _now += TimeSpan.FromSeconds(60);
        Assert.IsType<FormationAction.ReadRecord>(Assert.Single(Read(1, Self)));
    }

    [Fact]
    public void Answers_from_before_a_pause_are_ignored()
    {
        Ask(newest: 0, founder: null);
        Receive("b", ClusterStanding.Outside);
        _now += TimeSpan.FromSeconds(60);
        Assert.IsType<FormationAction.ReadRecord>(Assert.Single(Receive("c", ClusterStanding.Outside)));
    }

    [Fact]
    public void Member_learns_its_cluster_incarnation_from_a_member_that_knows_it()
    {
        var b = Id("b", 2);
        BecomeMember(MemberPhase.Up, Self, b);
        Ask(newest: 3, founder: Id("c", 9));
        Receive("b", ClusterStanding.Up, 3, knows: true, uid: 1);
        Receive("b", ClusterStanding.Up, 3, knows: false, uid: 2);
        Receive("c", ClusterStanding.Up, 3, knows: true);
        Assert.Equal((ClusterFormation.Step.Idle, 0ul), (_formation.Current, _formation.Incarnation));
        _now += TimeSpan.FromSeconds(1);
        Ask(newest: 3, founder: Id("c", 9));
        Receive("b", ClusterStanding.Up, 3, knows: true, uid: 2);
        Assert.Equal(3ul, _formation.Incarnation);
    }

    [Fact]
    public void Member_of_an_old_cluster_incarnation_restarts_and_counts_as_outside()
    {
        var b = Id("b", 2);
        BecomeMember(MemberPhase.Up, Self, b);
        Ask(newest: 3, founder: Id("c", 9));
        Assert.Equal(
            RestartCause.OutdatedIncarnation,
            CauseOf(Receive("b", ClusterStanding.Up, 2, knows: true, uid: 2))
        );
        Assert.Equal((ClusterStanding.Outside, false), (Answer(b).Standing, Answer(b).KnowsAsker));
        Assert.Empty(TickAfter(100));
    }

    [Theory]
    [InlineData(MemberPhase.Up, 3, false, 3, true)]
    [InlineData(MemberPhase.Up, 3, true, 3, false)]
    [InlineData(MemberPhase.Joining, 3, true, 3, false)]
    [InlineData(MemberPhase.Joining, 3, true, 0, true)]
    [InlineData(MemberPhase.Joining, 3, false, 3, true)]
    public void Member_restarts_when_its_cluster_has_forgotten_it(
        object phase,
        ulong incarnation,
        bool known,
        ulong up,
        bool restarts
    )
    {
        var b = Id("b", 2);
        BecomeMember((MemberPhase)phase, Self, b);
        Ask(newest: incarnation, founder: Id("c", 9));
        Receive("b", ClusterStanding.Leaving, incarnation, knows: true, uid: 2);
        var until = _now + TimeSpan.FromSeconds(30);
        List<FormationAction> actions = [];
        while (actions.Count == 0 && _now < until)
        {
            Receive("b", up > 0 ? ClusterStanding.Up : ClusterStanding.Joining, incarnation, known, uid: 2);
            actions = [.. Receive("c", up > 0 ? ClusterStanding.Up : ClusterStanding.Joining, incarnation, known)];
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
        BecomeMember(MemberPhase.Joining, Self, b);
        Ask(newest: 3, founder: Id("c", 9));
        Receive("b", ClusterStanding.Up, 3, knows: true, uid: 2);
        for (var i = 0; i < 10; i++)
        {
            _now += TimeSpan.FromSeconds(3);
            Ask(newest: 3, founder: Id("c", 9));
            Receive("c", ClusterStanding.Up, 3, knows: false);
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
        BecomeMember(MemberPhase.Up, Self, store, client);
        _view = _view with { Clients = new HashSet<SystemAddress> { client } };
        _formation.Quarantined(by, _view);
        if (restarts)
            Assert.Equal(RestartCause.Quarantined, CauseOf(Take()));
        else
            Assert.Empty(Take());
    }

    /// <param name="fellow">The other member of this node's cluster.</param>
    /// <param name="interval">The seconds between two refused connections.</param>
    [Theory]
    [InlineData("b", "store", 1, true)]
    [InlineData("b", "c", 1, false)]
    [InlineData("client", "store", 1, false)]
    [InlineData("b", "store", 60, false)]
    public void Node_without_a_majority_restarts_if_a_voter_that_it_has_quarantined_does_not(
        string refused,
        string fellow,
        int interval,
        bool restarts
    )
    {
        BecomeMember(MemberPhase.Up, Self, Id(fellow, 5));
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
        BecomeMember(MemberPhase.Up, Self);
        List<FormationAction> actions = [];
        while (actions.Count == 0 && _now < TimeSpan.FromSeconds(30))
        {
            Ask(newest: 3, founder: Self);
            _formation.ConnectionRefused("b", _view, _now);
            actions = TickAfter(3);
        }

        Assert.Equal(RestartCause.Isolated, CauseOf(actions));
    }

    [Fact]
    public void Outnumbered_member_says_that_it_is_unconfirmed()
    {
        BecomeMember(MemberPhase.Up, Self);
        Ask(newest: 3, founder: Self);
        Assert.False(Answer(Id("store", 5)).IsUnconfirmed);
        Receive("b", ClusterStanding.Up, 3);
        Receive("c", ClusterStanding.Up, 3);
        Assert.True(Answer(Id("store", 5)).IsUnconfirmed);
    }

    [Fact]
    public void Node_does_not_join_through_an_unconfirmed_member()
    {
        Ask(newest: 3, founder: Id("b", 9));
        Assert.Empty(Receive("b", ClusterStanding.Up, 3, isUnconfirmed: true));
        Assert.Equal([new FormationAction.Join("c")], Receive("c", ClusterStanding.Up, 3));
    }

    /// <summary>The third voter is gone, and each of the other two is its own cluster.</summary>
    [Theory]
    [InlineData("0", true)]
    [InlineData("b", false)]
    public void Only_the_part_with_the_lowest_address_goes_on_when_a_cluster_has_split_evenly(
        string other,
        bool restarts
    )
    {
        _formation.Voters = ["a", other, "c"];
        BecomeMember(MemberPhase.Up, Self);
        List<FormationAction> actions = [];
        while (actions.Count == 0 && _now < TimeSpan.FromSeconds(60))
        {
            Ask(newest: 3, founder: Self);
            Receive(other, ClusterStanding.Up, 3, knows: false);
            actions = TickAfter(3);
        }

        Assert.Equal(restarts ? [RestartCause.Forgotten] : [], actions.Select(a => CauseOf([a])));
    }

    [Fact]
    public void Downed_node_restarts_once_and_a_node_that_left_does_not()
    {
        Ask(newest: 3, founder: Id("b", 9));
        _view = _view with { Phase = MemberPhase.Downed };
        Assert.Empty(Receive("b", ClusterStanding.Up, 3));
        // While the meta group does not respond, the node could not join a cluster after a restart, so it keeps
        // running.
        _round = Assert.IsType<FormationAction.ReadRecord>(Assert.Single(TickAfter(0.5))).Round;
        _formation.RecordReadFailed(_round, _now);
        Assert.Equal(ClusterStanding.Outside, Answer(Id("b", 2)).Standing);
        _round = Assert.IsType<FormationAction.ReadRecord>(Assert.Single(TickAfter(0.5))).Round;
        Assert.Equal(RestartCause.Downed, CauseOf(Read(3, Id("b", 9))));
        Assert.Empty(TickAfter(1));

        var left = new ClusterFormationRulesTests();
        left._view = left._view with { Phase = MemberPhase.Left };
        Assert.Empty(left.TickAfter(0));
    }

    [Fact]
    public void Invalid_answers_are_ignored()
    {
        Assert.Null(_formation.Answer(new MembershipRequest { Round = 1 }, _view));
        Ask(newest: 0, founder: null);
        _formation.Receive(new MembershipResponse { Round = _round }, _view, true, _now);
        Receive("a", ClusterStanding.Outside);
        Receive("stranger", ClusterStanding.Outside);
        _round--;
        Receive("b", ClusterStanding.Outside);
        Receive("c", ClusterStanding.Outside);
        Assert.Equal(ClusterFormation.Step.Asking, _formation.Current);
    }

    private static SystemAddress Id(string address, long uid) => new() { Address = address, Uid = uid };

    private static FormationAction.CommitRecord Founds(ulong after) =>
        new(after, new ClusterIncarnation { Id = 42, Founder = Self });

    private static RestartCause CauseOf(IEnumerable<FormationAction> actions) =>
        Assert.IsType<FormationAction.Restart>(Assert.Single(actions)).Reason.Cause;

    private void BecomeMember(MemberPhase phase, params SystemAddress[] members) =>
        _view = new ClusterView(phase, members.ToHashSet(), new HashSet<SystemAddress>());

    private MembershipResponse Answer(SystemAddress to) =>
        _formation.Answer(new MembershipRequest { Round = 1, From = to }, _view)!;

    private List<FormationAction> TickAfter(double seconds)
    {
        _now += TimeSpan.FromSeconds(seconds);
        _formation.Tick(_view, leads: true, _now);
        return Take();
    }

    /// <summary>Starts a new round, in which the node reads this record and then asks the voters.</summary>
    private void Ask(ulong newest, SystemAddress? founder)
    {
        while (_formation.Current != ClusterFormation.Step.Reading)
        {
            if (TickAfter(0.5) is [FormationAction.ReadRecord read])
                _round = read.Round;
        }

        Assert.Equal(
            _formation.Voters.Except(["a"]),
            Read(newest, founder).Select(a => Assert.IsType<FormationAction.Ask>(a).Address)
        );
    }

    private List<FormationAction> Read(ulong newest, SystemAddress? founder)
    {
        var record = newest == 0 ? null : new MetaRecord { Revision = newest };
        _formation.RecordRead(
            _round,
            record,
            record is null ? null : new ClusterIncarnation { Founder = founder },
            _view,
            _now
        );
        return Take();
    }

    private List<FormationAction> Receive(
        string from,
        ClusterStanding standing,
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
                Standing = standing,
                Incarnation = incarnation,
                KnowsAsker = knows,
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

using TiKvActors.Protocol.Eraftpb;

namespace TiKvActors.Raft.Tests;

/// <summary>
/// Tests the reasons that a node reports to <see cref="RaftConfig.OnEvent"/>. Each situation below leads to one reason.
/// </summary>
public class RaftDebugEventTests
{
    private static readonly Dictionary<(RaftDebugEventKind Kind, string Reason), Action<TestGroup>> _situations = new()
    {
        [(RaftDebugEventKind.VoteRefused, "it has no data yet")] = group =>
        {
            group.AddUninitialised(5);
            Step(group, VoteRequest(from: 1, to: 5, term: 6));
        },
        [(RaftDebugEventKind.VoteRefused, "it was started a moment ago and may have forgotten a promise")] = group =>
        {
            group.Elect(1);
            group[2].Restart();
            Step(group, VoteRequest(from: 3, to: 2, term: 7));
        },
        [(RaftDebugEventKind.VoteRefused, "it leads the group")] = group =>
        {
            group.Elect(1);
            Step(group, VoteRequest(from: 2, to: 1, term: 7));
        },
        [(RaftDebugEventKind.VoteRefused, "it has promised to follow its leader")] = group =>
        {
            group.Elect(1);
            Step(group, VoteRequest(from: 3, to: 2, term: 7));
        },
        [(RaftDebugEventKind.VoteRefused, "the message is from an earlier term")] = group =>
            Step(group, VoteRequest(from: 3, to: 2, term: 4)),
        [(RaftDebugEventKind.VoteRefused, "it has voted for another peer in this term")] = group =>
        {
            Step(group, VoteRequest(from: 1, to: 2, term: 6));
            Step(group, VoteRequest(from: 3, to: 2, term: 6));
        },
        [(RaftDebugEventKind.VoteRefused, "the term already has a leader")] = group =>
        {
            Step(group, Append(from: 1, to: 2, term: 6, previous: 5, previousTerm: 5));
            group.PassElectionTimeout();
            Step(group, VoteRequest(from: 3, to: 2, term: 6));
        },
        [(RaftDebugEventKind.VoteRefused, "the candidate's log is behind")] = group =>
            Step(group, VoteRequest(from: 3, to: 2, term: 6, lastIndex: 4)),
        [(RaftDebugEventKind.VoteRefused, "the candidate has a lower priority")] = group =>
            Step(group, VoteRequest(from: 3, to: 1, term: 6)),
        [(RaftDebugEventKind.MessageIgnored, "the message is from an earlier term")] = group =>
            Step(group, Append(from: 3, to: 2, term: 4, previous: 5, previousTerm: 4)),
        [(RaftDebugEventKind.CampaignRefused, "it is not a voter")] = group =>
            Assert.False(group[4].Node.Campaign(group.Now)),
        [(RaftDebugEventKind.CampaignRefused, "it is still installing a snapshot")] = group =>
        {
            var metadata = new SnapshotMetadata
            {
                Index = 9,
                Term = 6,
                ConfState = group[2].Node.ConfState,
            };
            Step(
                group,
                new Message
                {
                    MsgType = MessageType.MsgSnapshot,
                    From = 1,
                    To = 2,
                    Term = 6,
                    Snapshot = new Snapshot { Metadata = metadata },
                }
            );
            Assert.False(group[2].Node.Campaign(group.Now));
        },
        [(RaftDebugEventKind.CampaignRefused, "it has not applied a committed configuration change yet")] = group =>
        {
            group.Elect(1);
            group[2].HoldApplying = true;
            group.ProposeConfChange(1, (ConfChangeType.AddLearnerNode, 5));
            group.Stabilize();
            Assert.False(group[2].Node.Campaign(group.Now));
        },
        [(RaftDebugEventKind.CampaignRefused, "it was started a moment ago and may have forgotten a promise")] =
            group =>
            {
                group.Elect(1);
                group[2].Restart();
                Assert.False(group[2].Node.Campaign(group.Now));
            },
        [(RaftDebugEventKind.CampaignRefused, "it has promised to follow its leader")] = group =>
        {
            group.Elect(1);
            Assert.False(group[2].Node.Campaign(group.Now));
        },
        [(RaftDebugEventKind.AppendRejected, "its log ends before that entry")] = group =>
            Step(group, Append(from: 1, to: 2, term: 6, previous: 9, previousTerm: 6)),
        [(RaftDebugEventKind.AppendRejected, "its log has another entry there")] = group =>
        {
            Step(
                group,
                Append(from: 1, to: 2, term: 6, previous: 5, previousTerm: 5, new Entry { Index = 6, Term = 6 })
            );
            Step(group, Append(from: 3, to: 2, term: 7, previous: 6, previousTerm: 7));
        },
        [(RaftDebugEventKind.SteppedDown, "another peer has a higher term")] = group =>
        {
            group.Elect(1);
            Step(group, Append(from: 2, to: 1, term: 9, previous: 5, previousTerm: 5));
        },
        [(RaftDebugEventKind.SteppedDown, "another peer leads this term")] = group =>
        {
            Assert.True(group[1].Node.Campaign(group.Now));
            Step(group, Append(from: 2, to: 1, term: 5, previous: 5, previousTerm: 5));
        },
        [(RaftDebugEventKind.SteppedDown, "a majority refused its vote")] = group =>
        {
            Assert.True(group[1].Node.Campaign(group.Now));
            Step(group, Refusal(from: 2, to: 1, term: 5));
            Step(group, Refusal(from: 3, to: 1, term: 5));
        },
        [
            (
                RaftDebugEventKind.SteppedDown,
                "it has learned of a committed configuration change that it has not applied yet"
            )
        ] = group =>
        {
            var change = new Entry
            {
                Index = 6,
                Term = 6,
                EntryType = EntryType.EntryConfChangeV2,
            };
            Step(group, Append(from: 1, to: 2, term: 6, previous: 5, previousTerm: 5, change));
            group.PassElectionTimeout();
            Assert.True(group[2].Node.Campaign(group.Now));
            var refusal = Refusal(from: 3, to: 2, term: 6);
            refusal.Commit = 6;
            refusal.LogTerm = 6;
            Step(group, refusal);
        },
        [(RaftDebugEventKind.SteppedDown, "it has not heard from a majority for an election timeout")] = group =>
        {
            group.Elect(1);
            group.CutOff(1);
            group.Tick(1, 2 * group[1].Config.ElectionTimeoutTicks);
        },
        [(RaftDebugEventKind.SteppedDown, "its store has released its followers, because it hung")] = group =>
        {
            group.Elect(1);
            group[1].Liveness.IsDeposed = true;
            group.Tick(1);
        },
        [(RaftDebugEventKind.SteppedDown, "a peer with a lower id campaigns too")] = group =>
        {
            Assert.True(group[3].Node.Campaign(group.Now));
            Step(group, new Message(VoteRequest(from: 2, to: 3, term: 6)) { MsgType = MessageType.MsgRequestPreVote });
        },
        [(RaftDebugEventKind.SteppedDown, "it is no longer a voter")] = group =>
        {
            group.Elect(1);
            group.ProposeConfChange(1, (ConfChangeType.RemoveNode, 1));
            group.Stabilize();
        },
        [(RaftDebugEventKind.SteppedDown, "it needs a new term to get its lease back after a failed transfer")] =
            group =>
            {
                group.Elect(1);
                group[1].Node.TransferLeader(3);
                group.Tick(1, group[1].Config.ElectionTimeoutTicks);
            },
        [(RaftDebugEventKind.TransferAborted, "it took longer than an election timeout")] = group =>
        {
            group.Elect(1);
            group.Cut(1, 3);
            group.Propose(1, "x");
            group.Stabilize();
            group[1].Node.TransferLeader(3);
            group.Tick(1, group[1].Config.ElectionTimeoutTicks);
        },
        [(RaftDebugEventKind.TransferAborted, "its target is no longer a voter")] = group =>
        {
            group.Elect(1);
            group.CutOff(3);
            group.ProposeConfChange(1, (ConfChangeType.RemoveNode, 3));
            group[1].Node.TransferLeader(3);
            group.Stabilize();
        },
    };

    public static IEnumerable<ITheoryDataRow> Reasons
    {
        get
        {
            var reasons = new TheoryData<RaftDebugEventKind, string>();
            foreach (var (kind, reason) in _situations.Keys)
                reasons.Add(kind, reason);
            return reasons;
        }
    }

    [Theory, MemberData(nameof(Reasons))]
    internal void Node_explains_its_decision(RaftDebugEventKind kind, string reason)
    {
        var events = new List<RaftDebugEvent>();
        _situations[(kind, reason)](Group(events));
        Assert.Equal((kind, reason), (events[^1].Kind, events[^1].Reason));
    }

    [Fact]
    public void Event_names_the_sender_and_the_state_before_the_decision()
    {
        var events = new List<RaftDebugEvent>();
        var group = Group(events);
        group.Elect(1);
        var message = Append(from: 2, to: 1, term: 9, previous: 5, previousTerm: 5);
        Step(group, message);
        Assert.Equal(
            new RaftDebugEvent(
                RaftDebugEventKind.SteppedDown,
                "another peer has a higher term",
                new SoftState(1, RaftRole.Leader, 6),
                2,
                message
            ),
            events[^1]
        );
    }

    [Fact]
    public void Peer_that_may_not_campaign_reports_it_once_in_an_election_timeout()
    {
        var events = new List<RaftDebugEvent>();
        var group = Group(events);
        group.Tick(4, 10 * group[4].Config.ElectionTimeoutTicks);
        Assert.InRange(events.Count, 5, 10);
    }

    /// <summary>Voters 1 to 3, of which the first has the highest priority, and learner 4.</summary>
    private static TestGroup Group(List<RaftDebugEvent> events) =>
        new(3, c => c with { OnEvent = events.Add, Priority = c.Id == 1 ? 1 : 0 }, learners: [4]);

    private static void Step(TestGroup group, Message message) => group[message.To].Node.Step(message, group.Now);

    private static Message VoteRequest(ulong from, ulong to, ulong term, ulong lastIndex = 5) =>
        new()
        {
            MsgType = MessageType.MsgRequestVote,
            From = from,
            To = to,
            Term = term,
            Index = lastIndex,
            LogTerm = 5,
        };

    private static Message Refusal(ulong from, ulong to, ulong term) =>
        new()
        {
            MsgType = MessageType.MsgRequestPreVoteResponse,
            From = from,
            To = to,
            Term = term,
            Reject = true,
        };

    private static Message Append(
        ulong from,
        ulong to,
        ulong term,
        ulong previous,
        ulong previousTerm,
        params Entry[] entries
    ) =>
        new()
        {
            MsgType = MessageType.MsgAppend,
            From = from,
            To = to,
            Term = term,
            Index = previous,
            LogTerm = previousTerm,
            Commit = 5,
            Entries = { entries },
        };
}

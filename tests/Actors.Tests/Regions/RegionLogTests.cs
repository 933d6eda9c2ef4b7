using Akka.Event;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Raft;

namespace TiKvActors.Actors.Tests.Regions;

public sealed class RegionLogTests
{
    [Theory, InlineData(LogLevel.DebugLevel, true), InlineData(LogLevel.InfoLevel, false)]
    public void Decisions_of_the_Raft_node_are_logged_at_debug_level_only(LogLevel level, bool isLogged)
    {
        var log = new LinesLog(level);
        new RegionLog(log).RaftDecided(
            1,
            11,
            new RaftDebugEvent(
                RaftDebugEventKind.CampaignRefused,
                "reason",
                new SoftState(0, RaftRole.Follower, 6),
                0,
                null
            )
        );
        Assert.Equal(isLogged, log.Lines.Count > 0);
    }

    [Fact]
    public void Log_has_a_message_for_every_kind_of_decision()
    {
        var log = new LinesLog(LogLevel.DebugLevel);
        var message = new Message
        {
            MsgType = MessageType.MsgAppend,
            Term = 5,
            Index = 8,
            LogTerm = 4,
        };
        foreach (var kind in Enum.GetValues<RaftDebugEventKind>())
            new RegionLog(log).RaftDecided(
                1,
                11,
                new RaftDebugEvent(kind, "reason", new SoftState(0, RaftRole.Candidate, 6), 12, message)
            );
        Assert.Equal(
            [
                "TKA214 Region 1: peer 11 refused MsgAppend of term 5 from peer 12: reason",
                "TKA215 Region 1: peer 11 in term 6 ignored MsgAppend of term 5 from peer 12",
                "TKA216 Region 1: peer 11 did not campaign in term 6: reason",
                "TKA217 Region 1: peer 11 rejected entries from peer 12 that follow entry 8 of term 4: reason",
                "TKA218 Region 1: peer 11 stepped down as Candidate of term 6 after a message from peer 12: reason",
                "TKA219 Region 1: peer 11 aborted the leader transfer to peer 12 in term 6: reason",
            ],
            log.Lines
        );
    }

    /// <summary>Keeps what is logged at a level or above.</summary>
    private sealed class LinesLog(LogLevel level) : LoggingAdapterBase(SemanticLogMessageFormatter.Instance)
    {
        public List<string> Lines { get; } = [];

        public override bool IsDebugEnabled => level <= LogLevel.DebugLevel;

        public override bool IsInfoEnabled => level <= LogLevel.InfoLevel;

        public override bool IsWarningEnabled => level <= LogLevel.WarningLevel;

        public override bool IsErrorEnabled => level <= LogLevel.ErrorLevel;

        protected override void NotifyLog(LogLevel logLevel, object message, Exception? cause = null) =>
            Lines.Add($"{message}");
    }
}

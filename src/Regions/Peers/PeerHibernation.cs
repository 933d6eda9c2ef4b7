using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;

namespace TiKvActors.Regions.Peers;

/// <summary>What <see cref="PeerHibernation"/> needs from its peer.</summary>
public interface IPeerForHibernation
{
    /// <summary>True if no request waits in the peer and nothing is left to do.</summary>
    bool IsIdle { get; }

    /// <summary>
    /// Proposes to compact the log although it is small, so that a hibernating region keeps few entries.
    /// </summary>
    void CompactIdleLog();

    /// <summary>Notes that the peer gets ticks again.</summary>
    void OnWoken();
}

/// <summary>
/// Lets an idle region hibernate: its peers get no ticks, and no heartbeats are sent. Safety does not depend on any of
/// this: a lease expires by the clock, with or without ticks.
/// <para>
/// The leader goes to sleep last, after all other members have agreed to the same log in the same term, so that no
/// member is awake that would miss its heartbeats. It doesn't wait for voters that have been absent for a while. It
/// looks for them again every minute, and when their store has restarted.
/// </para>
/// <para>
/// A peer is woken by a request, by a message of the region, and by its store: when the store loses contact with
/// another member's store, and once in a while. A leader that wakes sends heartbeats to all members at once. A follower
/// that is woken by anything but its leader wakes the leader.
/// </para>
/// </summary>
public sealed class PeerHibernation(IPeerForHibernation peer, Replica replica, RaftNode raft, PeerConfig config)
{
    /// <summary>
    /// A region stays awake this many times as long if sites are far apart, because the first read has to cross them.
    /// </summary>
    private const int FarFactor = 10;

    /// <summary>
    /// The followers that have agreed to the leader's hibernate request <see cref="_requestNumber"/>.
    /// </summary>
    private readonly HashSet<ulong> _agreed = [];

    private ulong _requestNumber;

    /// <summary>
    /// The number of ticks since the last activity, or since the leader last asked its followers to hibernate.
    /// </summary>
    private int _quietTicks;

    private int _ticksWithoutHeartbeat;

    /// <summary>Whether a request has come since the peer was last asleep.</summary>
    private bool _hadActivity;

    /// <summary>True if the leader is to ask its followers to hibernate, after everything else in the output.</summary>
    private bool _isRequestDue;

    /// <summary>
    /// True while the leader waits for its followers to agree, as long as it has done nothing since but send
    /// heartbeats.
    /// </summary>
    private bool _awaitsResponses;

    /// <summary>Whether this peer has asked its followers to hibernate, and has not woken them since.</summary>
    private bool _followersMaySleep;

    /// <summary>Whether <see cref="KeepAwake"/> forbids this leader to hibernate.</summary>
    private bool _isKeptAwake;

    /// <summary>
    /// True while the peer hibernates and needs no ticks. Invariant: no request waits in the peer then.
    /// </summary>
    public bool IsAsleep { get; private set; }

    /// <summary>True if <see cref="SendRequestsIfDue"/> has something to do.</summary>
    public bool HasOutput => _isRequestDue;

    /// <summary>
    /// The number of coming ticks in which <see cref="Tick"/> would only count, unless something else happens.
    /// </summary>
    public int IdleTicks
    {
        get
        {
            if (config.HibernateAfterTicks == 0)
                return int.MaxValue;
            if (raft.IsLeader)
                return QuietTicksBeforeSleep - _quietTicks - 1;
            return _ticksWithoutHeartbeat >= TicksBeforeWakingLeader
                ? int.MaxValue
                : TicksBeforeWakingLeader - _ticksWithoutHeartbeat - 1;
        }
    }

    private int TicksBeforeWakingLeader => config.Raft.ElectionTimeoutTicks - 1;

    /// <summary>
    /// A region that was woken without a request sleeps again soon. When a store fails or starts, all of its regions
    /// wake, and together their heartbeats would keep the other stores busy.
    /// </summary>
    private int QuietTicksBeforeSleep =>
        _hadActivity
            ? config.HibernateAfterTicks * (config.Topology.ExtraTicks > 0 ? FarFactor : 1)
            : Math.Min(config.HibernateAfterTicks, config.Raft.QuietHeartbeatTicks);

    private bool IsIdle => peer.IsIdle && !_isKeptAwake;

    // ---- falling asleep

    public void Tick()
    {
        if (config.HibernateAfterTicks == 0)
            return;
        if (!raft.IsLeader)
        {
            // The leader may hibernate although this peer does not, because messages get lost. Wake it in the last tick
            // before this peer could campaign.
            _ticksWithoutHeartbeat++;
            if (_ticksWithoutHeartbeat == TicksBeforeWakingLeader)
                WakeLeader();
            return;
        }

        _quietTicks = IsIdle && raft.IsQuiet ? _quietTicks + 1 : 0;
        if (_quietTicks < QuietTicksBeforeSleep)
            return;
        // The next request would make the answers from far sites void.
        _quietTicks = -config.Topology.ExtraTicks;
        peer.CompactIdleLog();
        _isRequestDue = true;
    }

    /// <summary>
    /// Asks the followers to hibernate, if the last tick has decided so and the leader is still idle.
    /// </summary>
    public void SendRequestsIfDue()
    {
        if (!_isRequestDue)
            return;
        _isRequestDue = false;
        if (!IsIdle || !raft.IsQuiet)
            return;
        _awaitsResponses = _followersMaySleep = true;
        _agreed.Clear();
        SendToOthers(ExtraMessageType.MsgHibernateRequest, raft.LastIndex, ++_requestNumber);
        SleepIfAllAgree();
    }

    /// <summary>Handles another peer's request to hibernate or to wake up, or its response.</summary>
    public void Step(MetaPeer from, ExtraMessage extra, TimeSpan now)
    {
        switch (extra.Type)
        {
            case ExtraMessageType.MsgRegionWakeUp:
                _awaitsResponses = false;
                Wake(now, wakeLeader: from.Id != raft.LeaderId);
                break;
            case ExtraMessageType.MsgHibernateRequest when MayFollowToSleep(from, extra):
                IsAsleep = true;
                Send(from, ExtraMessageType.MsgHibernateResponse, extra.Index, extra.Number);
                break;
            case ExtraMessageType.MsgHibernateRequest when IsAsleep:
                // The leader has entries that this peer has missed.
                Wake(now, wakeLeader: true);
                break;
            case ExtraMessageType.MsgHibernateResponse
                when _awaitsResponses && extra.Number == _requestNumber && extra.Term == raft.Term:
                _agreed.Add(from.Id);
                SleepIfAllAgree();
                break;
        }
    }

    /// <summary>
    /// Notes that the peer sends a Raft message. Anything but a heartbeat makes the followers' agreement void.
    /// </summary>
    public void OnSend(Message message) => _awaitsResponses &= message.MsgType == MessageType.MsgHeartbeat;

    /// <summary>Notes that a leader is awake: it has sent entries, a heartbeat or a snapshot.</summary>
    public void OnLeaderHeard() => _ticksWithoutHeartbeat = 0;

    /// <summary>
    /// Returns whether this follower may hibernate. It may only if its state is exactly what its leader believes.
    /// </summary>
    private bool MayFollowToSleep(MetaPeer from, ExtraMessage extra) =>
        config.HibernateAfterTicks > 0
        && raft.Role == RaftRole.Follower
        && raft.LeaderId == from.Id
        && raft.Term == extra.Term
        && raft.LastIndex == extra.Index
        && raft.IsSettled
        && IsIdle;

    private void SleepIfAllAgree()
    {
        if (
            !_awaitsResponses
            || IsAsleep
            || !IsIdle
            || !raft.IsQuiet
            || !replica.Region.Peers.All(p => HasAgreed(p) || raft.IsAbsent(p.Id))
        )
            return;
        // The removal of a peer may have left a region of which a majority is absent. The leader will step down.
        if (!replica.Region.IsMajority(HasAgreed))
            return;
        _awaitsResponses = false;
        IsAsleep = true;
    }

    private bool HasAgreed(MetaPeer member) => member.Id == replica.Self.Id || _agreed.Contains(member.Id);

    // ---- waking up

    /// <summary>
    /// Wakes the peer because it has something to do. A leader that was about to hibernate stays awake.
    /// </summary>
    public void NoteActivity(TimeSpan now)
    {
        _quietTicks = 0;
        _awaitsResponses = false;
        Wake(now, wakeLeader: true);
        // A single read is over before the followers would be awake.
        if (_hadActivity)
            WakeFollowers();
        _hadActivity = true;
    }

    /// <summary>
    /// Wakes the peer because its store has lost contact with <paramref name="lostStoreId"/>, or for a check (0).
    /// </summary>
    public void WakeByStore(ulong lostStoreId, TimeSpan now)
    {
        if (!IsAsleep)
            return;
        Wake(now, wakeLeader: true);
        if (replica.Leader?.StoreId == lostStoreId)
            raft.NoteLeaderSilence();
    }

    /// <summary>Wakes the peer if a Raft message requires it.</summary>
    /// <returns>False if the message should be treated as lost.</returns>
    public bool WakeByMessage(Message message, TimeSpan now)
    {
        // A leader still sends heartbeats while it asks its followers to hibernate. Neither a heartbeat nor its answer
        // wakes a peer that hibernates already.
        if (
            !IsAsleep
            || (
                message.Term == raft.Term
                && (raft.IsLeader ? IsAcknowledgement(message) : IsRedundantHeartbeat(message))
            )
        )
            return true;
        Wake(now, wakeLeader: message.From != raft.LeaderId);
        if (raft.IsLeader || message.MsgType != MessageType.MsgRequestPreVote)
            return true;
        // The leader may well be alive, and this peer has just woken it. If it is dead, the candidate asks again, and
        // this peer campaigns as well.
        raft.NoteLeaderSilence();
        return false;
    }

    /// <summary>
    /// Keeps this leader from hibernating while its shell needs ticks to repeat a split, and wakes it if it is asleep.
    /// </summary>
    public void KeepAwake(bool isNeeded, TimeSpan now)
    {
        _isKeptAwake = isNeeded;
        if (isNeeded)
            Wake(now, wakeLeader: false);
    }

    /// <summary>Wakes the peer if it hibernates.</summary>
    /// <param name="wakeLeader">Whether a follower wakes its leader, too.</param>
    public void Wake(TimeSpan now, bool wakeLeader)
    {
        if (!IsAsleep)
            return;
        IsAsleep = _hadActivity = false;
        _quietTicks = _ticksWithoutHeartbeat = 0;
        peer.OnWoken();
        raft.ResumeTicks(now);
        if (wakeLeader)
            WakeLeader();
    }

    /// <summary>Ends the hibernation of a peer that is being destroyed. No other peer is woken.</summary>
    public void OnTombstone() => IsAsleep = false;

    private static bool IsAcknowledgement(Message message) =>
        message.MsgType == MessageType.MsgHeartbeatResponse
        || message is { MsgType: MessageType.MsgAppendResponse, Reject: false };

    /// <summary>Returns whether this follower already knows everything that the message tells.</summary>
    private bool IsRedundantHeartbeat(Message message) =>
        message.MsgType == MessageType.MsgHeartbeat
        && message.From == raft.LeaderId
        && message.Commit <= raft.CommittedIndex;

    private void WakeLeader()
    {
        if (!raft.IsLeader && replica.Leader is { } leader)
            Send(leader, ExtraMessageType.MsgRegionWakeUp, 0, 0);
    }

    /// <summary>
    /// Wakes the followers that this leader has asked to hibernate. They have to notice if it fails while it is busy.
    /// </summary>
    private void WakeFollowers()
    {
        if (!raft.IsLeader || !_followersMaySleep)
            return;
        _followersMaySleep = false;
        SendToOthers(ExtraMessageType.MsgRegionWakeUp, 0, 0);
    }

    private void SendToOthers(ExtraMessageType type, ulong index, ulong number)
    {
        foreach (var member in replica.Region.Peers)
        {
            if (member.Id != replica.Self.Id)
                Send(member, type, index, number);
        }
    }

    private void Send(MetaPeer to, ExtraMessageType type, ulong index, ulong number) =>
        replica.Out.Messages.Add(
            new RaftMessage
            {
                RegionId = replica.Region.Id,
                FromPeer = replica.Self,
                ToPeer = to,
                RegionEpoch = replica.Region.RegionEpoch,
                ExtraMsg = new ExtraMessage
                {
                    Type = type,
                    Term = raft.Term,
                    Index = index,
                    Number = number,
                },
            }
        );
}

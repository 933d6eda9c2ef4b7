using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// Lets idle regions hibernate: their peers get no ticks, and no heartbeats are sent. The leader goes to sleep last, after all other members have
/// agreed to the same log in the same term, so that no member is awake that would miss its heartbeats. It doesn't wait for voters that have been absent for
/// a while. It looks for them again every minute, and when their store has restarted. A peer is woken by a request, by a message of
/// the region, and by its store: when the store loses contact with another member's store, and once in a while. A leader that wakes sends heartbeats
/// to all members at once. A follower that is woken by anything but its leader calls the leader. Safety does not depend on any of this: a lease
/// expires by the clock, with or without ticks.
/// </summary>
internal sealed partial class Peer
{
    /// <summary>The number of ticks since the last activity, or since the leader last asked its followers to hibernate.</summary>
    private int _quietTicks;

    private int _ticksWithoutHeartbeat;

    /// <summary>Whether a request has come since the peer was last asleep.</summary>
    private bool _isUsed;

    /// <summary>True if the leader is to ask its followers to hibernate, after everything else in the output.</summary>
    private bool _mustAsk;

    /// <summary>
    /// True while the leader waits for the answers to question <see cref="_questionNumber"/>, as long as it has done nothing since but send heartbeats.
    /// </summary>
    private bool _isAsking;

    /// <summary>Whether this peer has asked its followers to hibernate, and has not woken them since.</summary>
    private bool _hasAsked;

    /// <summary>Whether <see cref="KeepAwake"/> forbids this leader to hibernate.</summary>
    private bool _isKeptAwake;

    private ulong _questionNumber;
    private readonly HashSet<ulong> _agreed = [];

    /// <summary>True while the peer hibernates and needs no ticks. Invariant: no request waits here then.</summary>
    public bool IsAsleep { get; private set; }

    /// <summary>Wakes the peer, because its store has lost contact with <paramref name="lostStoreId"/>, or for a regular check (0).</summary>
    public void WakeUp(ulong lostStoreId, TimeSpan now)
    {
        if (!IsAsleep)
            return;
        Wake(now, callLeader: true);
        if (Leader?.StoreId == lostStoreId)
            _raft.MissLeader();
    }

    /// <summary>Keeps this leader from hibernating while its shell needs ticks to repeat a split, and wakes it if it hibernates already.</summary>
    public void KeepAwake(bool isNeeded, TimeSpan now)
    {
        _isKeptAwake = isNeeded;
        if (isNeeded)
            Wake(now, callLeader: false);
    }

    private void TickHibernation()
    {
        if (_config.HibernateAfterTicks == 0)
            return;
        if (!IsLeader)
        {
            // The leader may hibernate although this peer does not, because messages get lost. Call it in the last tick before this peer could
            // campaign.
            if (++_ticksWithoutHeartbeat == TicksBeforeCall)
                CallLeader();
            return;
        }

        _quietTicks = IsIdle && _raft.IsQuiet ? _quietTicks + 1 : 0;
        if (_quietTicks < QuietTicksBeforeSleep)
            return;
        _quietTicks = 0;
        ProposeCompaction(isIdle: true);
        _mustAsk = true;
    }

    private int TicksBeforeCall => _config.Raft.ElectionTimeoutTicks - 1;

    /// <summary>The number of ticks before the one in which this follower calls its leader.</summary>
    private int TicksUntilCall => _config.HibernateAfterTicks == 0 || _ticksWithoutHeartbeat >= TicksBeforeCall
        ? int.MaxValue
        : TicksBeforeCall - _ticksWithoutHeartbeat - 1;

    /// <summary>
    /// A region that was woken without a request sleeps again soon. When a store fails or starts, all of its regions wake, and together their heartbeats would
    /// keep the other stores busy.
    /// </summary>
    private int QuietTicksBeforeSleep => _isUsed ? _config.HibernateAfterTicks : Math.Min(_config.HibernateAfterTicks, _config.Raft.QuietHeartbeatTicks);

    /// <summary>The number of ticks before the one in which this leader asks its followers to hibernate, if nothing happens until then.</summary>
    private int TicksUntilAsk => _config.HibernateAfterTicks == 0 ? int.MaxValue : QuietTicksBeforeSleep - _quietTicks - 1;

    /// <summary>True if no request waits here and nothing is left to do.</summary>
    private bool IsIdle =>
        IsInitialized && State == PeerState.Normal && !_handsOver && AppliedIndex == _raft.LastIndex && _pulling is null && MergeToStore == 0
        && Scheduler.IsIdle && _proposals.Count == 0 && _pendingWrites == 0 && _pendingReads == 0 && _splitsWithoutIds + _mergesToCheck == 0
        && !_isKeptAwake;

    private void Ask()
    {
        _mustAsk = false;
        if (!IsIdle || !_raft.IsQuiet)
            return;
        _isAsking = _hasAsked = true;
        _agreed.Clear();
        _questionNumber++;
        foreach (var peer in Region.Peers)
        {
            if (peer.Id != Self.Id)
                SendExtra(peer, ExtraMessageType.MsgHibernateRequest, _raft.LastIndex, _questionNumber);
        }

        SleepIfAllAgree();
    }

    private void OnExtra(MetaPeer from, ExtraMessage extra, TimeSpan now)
    {
        switch (extra.Type)
        {
            case ExtraMessageType.MsgRegionWakeUp:
                _isAsking = false;
                Wake(now, callLeader: from.Id != _raft.LeaderId);
                break;
            case ExtraMessageType.MsgHibernateRequest when MayFollowToSleep(from, extra):
                IsAsleep = true;
                SendExtra(from, ExtraMessageType.MsgHibernateResponse, extra.Index, extra.Number);
                break;
            case ExtraMessageType.MsgHibernateRequest when IsAsleep:
                // The leader has entries that this peer has missed.
                Wake(now, callLeader: true);
                break;
            case ExtraMessageType.MsgHibernateResponse when _isAsking && extra.Number == _questionNumber && extra.Term == Term:
                _agreed.Add(from.Id);
                SleepIfAllAgree();
                break;
        }
    }

    /// <summary>Returns whether this follower may hibernate. It may only if its state is exactly what its leader believes it to be.</summary>
    private bool MayFollowToSleep(MetaPeer from, ExtraMessage extra) =>
        _config.HibernateAfterTicks > 0 && _raft.Role == RaftRole.Follower && _raft.LeaderId == from.Id && Term == extra.Term
        && _raft.LastIndex == extra.Index && _raft.IsSettled && IsIdle;

    private void SleepIfAllAgree()
    {
        if (!_isAsking || IsAsleep || !IsIdle || !_raft.IsQuiet || !Region.Peers.All(p => HasAgreed(p) || _raft.IsAbsent(p.Id)))
            return;
        // The removal of a peer may have left a region of which a majority is absent. The leader will step down.
        if (!RegionState.IsMajority(Region, HasAgreed))
            return;
        _isAsking = false;
        IsAsleep = true;
    }

    /// <summary>Whether this peer leads and a voter has not responded for a while.</summary>
    public bool HasAbsentMember => Region.Peers.Any(p => _raft.IsAbsent(p.Id));

    private bool HasAgreed(MetaPeer peer) => peer.Id == Self.Id || _agreed.Contains(peer.Id);

    /// <summary>Wakes the peer because it has something to do. A leader that was about to hibernate stays awake.</summary>
    private void Stir(TimeSpan now)
    {
        _quietTicks = 0;
        _isAsking = false;
        Wake(now, callLeader: true);
        // A single read is over before the followers would be awake.
        if (_isUsed)
            WakeFollowers();
        _isUsed = true;
    }

    /// <summary>Wakes the followers that this leader has asked to hibernate. If the leader fails while it serves requests, they have to notice it.</summary>
    private void WakeFollowers()
    {
        if (!IsLeader || !_hasAsked)
            return;
        _hasAsked = false;
        foreach (var peer in Region.Peers)
        {
            if (peer.Id != Self.Id)
                SendExtra(peer, ExtraMessageType.MsgRegionWakeUp, 0, 0);
        }
    }

    /// <summary>Wakes the peer if a message requires it.</summary>
    /// <returns>False if the message should be treated as lost.</returns>
    private bool WakeBy(Message message, TimeSpan now)
    {
        // A leader still sends heartbeats while it asks its followers to hibernate. Neither a heartbeat nor its answer wakes a peer that hibernates already.
        if (!IsAsleep || (message.Term == Term && (IsLeader ? IsMereAnswer(message) : IsMereHeartbeat(message))))
            return true;
        var leads = message.From == _raft.LeaderId;
        Wake(now, callLeader: !leads);
        if (IsLeader || message.MsgType != MessageType.MsgRequestPreVote)
            return true;
        // The leader may well be alive, and this peer has just called it. If it is dead, the candidate asks again, and this peer campaigns as well.
        _raft.MissLeader();
        return false;
    }

    private static bool IsMereAnswer(Message message) =>
        message.MsgType == MessageType.MsgHeartbeatResponse || message is { MsgType: MessageType.MsgAppendResponse, Reject: false };

    /// <summary>Returns whether this follower already knows everything that the message tells.</summary>
    private bool IsMereHeartbeat(Message message) =>
        message.MsgType == MessageType.MsgHeartbeat && message.From == _raft.LeaderId && message.Commit <= CommittedIndex;

    private void Wake(TimeSpan now, bool callLeader)
    {
        if (!IsAsleep)
            return;
        IsAsleep = _isUsed = false;
        _quietTicks = _ticksWithoutHeartbeat = _ticksWithoutLeader = 0;
        _raft.ResumeTicks(now);
        if (callLeader)
            CallLeader();
    }

    private void CallLeader()
    {
        if (!IsLeader && Leader is { } leader)
            SendExtra(leader, ExtraMessageType.MsgRegionWakeUp, 0, 0);
    }

    private void SendExtra(MetaPeer to, ExtraMessageType type, ulong index, ulong number) => Out.Messages.Add(new RaftMessage
    {
        RegionId = Region.Id,
        FromPeer = Self,
        ToPeer = to,
        RegionEpoch = Region.RegionEpoch,
        ExtraMsg = new ExtraMessage { Type = type, Term = Term, Index = index, Number = number },
    });
}

namespace TiKvActors.Raft;

/// <summary>
/// What the leader knows about one peer, and how it sends entries to that peer. Invariant: Match &lt; Next. Compare
/// etcd/raft's tracker/progress.go.
/// </summary>
internal sealed class Progress(ulong id, ulong next, Inflights inflights)
{
    public ulong Id { get; } = id;

    /// <summary>Last index known to be durable on the peer.</summary>
    public ulong Match { get; private set; }

    /// <summary>Index of the next entry to send.</summary>
    public ulong Next { get; private set; } = next;

    public ReplicationState State { get; private set; } = ReplicationState.Probe;

    /// <summary>Index of the snapshot that is on its way to the peer; 0 while the snapshot is only requested.</summary>
    public ulong PendingSnapshot { get; private set; }

    /// <summary>Index of the snapshot that the peer has received, until it answers an append; otherwise 0.</summary>
    public ulong DeliveredSnapshot { get; private set; }

    /// <summary>The number of quorum checks that the peer has missed.</summary>
    public int SilentChecks { get; set; }

    /// <summary>The epoch of the peer's promise to this leader; 0 if it has made none.</summary>
    public ulong PromisedEpoch { get; set; }

    /// <summary><see cref="Match"/> at the leader's last follow-up.</summary>
    public ulong MatchAtFollowUp { get; set; }

    /// <summary>The highest heartbeat round that the peer has acknowledged.</summary>
    public ulong AckedRound { get; set; }

    /// <summary>The highest commit index that the peer was told.</summary>
    public ulong SentCommit { get; set; }

    /// <summary>
    /// True if the peer's last acknowledgement came when enough other followers had those entries already.
    /// </summary>
    public bool IsSpare { get; set; }

    /// <summary>The journal read in progress for this peer.</summary>
    public LogReadRequest? PendingRead { get; set; }

    /// <summary>
    /// True if an append must be sent although there is nothing new: the follower's response shows where its log is.
    /// </summary>
    public bool NeedsEmptyAppend { get; private set; }

    private Inflights Inflights { get; } = inflights;
    private bool _probeSent;
    private bool _readFailed;

    /// <summary>True if no append may be sent now.</summary>
    public bool IsPaused =>
        State switch
        {
            ReplicationState.Probe => _probeSent,
            ReplicationState.Replicate => Inflights.IsFull,
            _ => true,
        };

    public long InflightBytes => Inflights.Bytes;

    public bool CanRead => PendingRead is null && !_readFailed;

    /// <summary>
    /// Records that an append with entries up to <paramref name="last"/> was sent; <paramref name="bytes"/> is 0 for an
    /// empty append.
    /// </summary>
    public void Sent(ulong last, long bytes)
    {
        NeedsEmptyAppend = false;
        if (State == ReplicationState.Probe)
        {
            _probeSent = true;
            return;
        }
        if (bytes == 0)
            return;
        Next = last + 1;
        Inflights.Add(last, bytes);
    }

    /// <summary>
    /// Records that the peer has acknowledged <paramref name="index"/>. Returns true if its match index has advanced.
    /// </summary>
    public bool Acknowledge(ulong index)
    {
        var isUpdate = index > Match || (index == Match && State == ReplicationState.Probe);
        Match = Math.Max(Match, index);
        Next = Math.Max(Next, Match + 1);
        if (!isUpdate)
            return false;
        _probeSent = false;
        if (State == ReplicationState.Replicate)
            Inflights.FreeTo(Match);
        else if (State == ReplicationState.Probe)
            BecomeReplicate();
        else if (PendingSnapshot != 0 && Match >= PendingSnapshot)
            BecomeReplicate();
        return true;
    }

    /// <summary>
    /// Records that the follower's log does not match the leader's at <paramref name="rejected"/>. Returns false if the
    /// rejection is outdated.
    /// </summary>
    /// <param name="hint">The last index at which the logs may agree.</param>
    public bool Reject(ulong rejected, ulong hint)
    {
        if (State is ReplicationState.Snapshot or ReplicationState.Suspended)
            return false;
        if (State == ReplicationState.Replicate)
        {
            if (rejected <= Match)
                return false;
            BecomeProbe(Math.Max(Match + 1, Math.Min(rejected, hint + 1)));
            return true;
        }
        if (Next - 1 != rejected)
            return false;
        DeliveredSnapshot = 0;
        Next = Math.Max(Match + 1, Math.Min(rejected, hint + 1));
        _probeSent = false;
        return true;
    }

    /// <summary>
    /// Records that a heartbeat was answered. A probe may then be repeated, in case it was lost, and a follower that
    /// makes no progress is sent an append.
    /// </summary>
    public void HeartbeatAnswered(ulong lastIndex)
    {
        _probeSent = false;
        _readFailed = false;
        NeedsEmptyAppend = State == ReplicationState.Replicate && Match < lastIndex && Match == MatchAtFollowUp;
    }

    public void ReadFailed() => _readFailed = true;

    public void BecomeProbe(ulong next)
    {
        State = ReplicationState.Probe;
        Next = next;
        PendingSnapshot = 0;
        _probeSent = false;
        Inflights.Clear();
    }

    public void BecomeSnapshot()
    {
        State = ReplicationState.Snapshot;
        DeliveredSnapshot = 0;
        PendingSnapshot = 0;
        Inflights.Clear();
    }

    public void BecomeSuspended()
    {
        State = ReplicationState.Suspended;
        DeliveredSnapshot = 0;
    }

    public void SnapshotSent(ulong index) => PendingSnapshot = index;

    /// <summary>
    /// Ends the transfer of a snapshot. The leader waits for the next liveness signal before it probes, so that it does
    /// not request another snapshot for a dead peer.
    /// </summary>
    public void SnapshotDone(bool delivered)
    {
        DeliveredSnapshot = delivered ? PendingSnapshot : 0;
        BecomeProbe(delivered ? Math.Max(Match, PendingSnapshot) + 1 : Match + 1);
        _probeSent = true;
    }

    private void BecomeReplicate()
    {
        State = ReplicationState.Replicate;
        DeliveredSnapshot = 0;
        Next = Match + 1;
        PendingSnapshot = 0;
        Inflights.Clear();
    }
}

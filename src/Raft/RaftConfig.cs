namespace TiKvActors.Raft;

/// <summary>The settings of one <see cref="RaftNode"/>. Immutable; checked by <see cref="Validate"/>.</summary>
internal sealed record RaftConfig
{
    /// <summary>The peer's id, unique in its group forever; never 0.</summary>
    public required ulong Id { get; init; }

    /// <summary>Names the peer in exceptions, for example <c>region 7, peer 3</c>.</summary>
    public string Name { get; init; } = "";

    /// <summary>
    /// The minimum number of ticks without a leader until a peer campaigns. The actual number is drawn again each time
    /// from [this, twice this).
    /// </summary>
    public int ElectionTimeoutTicks { get; init; } = 10;

    /// <summary>
    /// Returns how many more ticks elections, quorum checks and transfers wait, because members are far away. Peers
    /// need not agree on it: leases and promises don't depend on it. Null: none.
    /// </summary>
    public Func<int>? ExtraTicks { get; init; }

    /// <summary><see cref="ElectionTimeoutTicks"/> with the current <see cref="ExtraTicks"/>.</summary>
    public int TimeoutTicks => ElectionTimeoutTicks + (ExtraTicks?.Invoke() ?? 0);

    /// <summary>
    /// Ticks between follow-ups, in which a leader sends heartbeats to the followers whose response is outstanding.
    /// </summary>
    public int HeartbeatTicks { get; init; } = 2;

    /// <summary>
    /// Ticks until a follow-up that nothing waits for: twice <see cref="HeartbeatTicks"/>, but at most half an election
    /// timeout.
    /// </summary>
    public int LazyFollowUpTicks => Math.Max(HeartbeatTicks, Math.Min(2 * HeartbeatTicks, ElectionTimeoutTicks / 2));

    /// <summary>
    /// Real time between two ticks, as the shell schedules them; <see cref="ElectionTimeout"/> follows from it.
    /// </summary>
    public TimeSpan TickInterval { get; init; } = TimeSpan.FromMilliseconds(100);

    /// <summary>
    /// How far two peers' clocks may differ in rate, as a fraction; a lease is shorter than the election timeout by
    /// this.
    /// </summary>
    public double ClockDriftBound { get; init; } = 0.1;

    /// <summary>
    /// Payload bytes of the entries in one append message. A larger entry travels alone. A fast link sends this much
    /// without copying it into chunks.
    /// </summary>
    public int MaxMessageBytes { get; init; } = 256 << 10;

    /// <summary>The maximum number of unacknowledged append messages per follower.</summary>
    public int MaxInflightMessages { get; init; } = 256;

    /// <summary>The maximum bytes of unacknowledged entries per follower.</summary>
    public long MaxInflightBytes { get; init; } = 16L << 20;

    /// <summary>
    /// Bytes of entries that a leader may defer for the followers that a commit doesn't wait for, to send them
    /// together. They wait at most until the next follow-up, and at most one tick if they are not committed. 0: all
    /// followers get each entry immediately.
    /// </summary>
    public long MaxDeferredBytes { get; init; }

    /// <summary>Bytes of one entry's data and context; a larger proposal is refused.</summary>
    public int MaxEntryBytes { get; init; } = 8 << 20;

    /// <summary>Bytes of entries proposed and not yet applied on the leader; beyond it proposals are refused.</summary>
    public long MaxPendingBytes { get; init; } = 32L << 20;

    /// <summary>Reads that wait for a read-index round; beyond it reads are refused.</summary>
    public int MaxPendingReads { get; init; } = 16_384;

    /// <summary>
    /// Bytes of entries that are durable and handed out for application but still held in memory for slow followers.
    /// </summary>
    public long MaxCachedLogBytes { get; init; } = 8L << 20;

    /// <summary>
    /// A second limit for the same entries, which depends on the other groups of the store; null if none.
    /// </summary>
    public EntryCacheBudget? EntryCacheBudget { get; init; }

    /// <summary>
    /// Bytes of committed entries in one <see cref="Ready"/>, and in all that are handed out and not yet applied.
    /// </summary>
    public long MaxApplyingBytes { get; init; } = 8L << 20;

    /// <summary>
    /// The peer's priority in elections. A peer refuses its vote to a candidate of lower priority, unless the
    /// candidate's log is longer than its own.
    /// </summary>
    public long Priority { get; init; }

    /// <summary>
    /// Whether a peer asks a majority if it could win an election before it raises the term (thesis 9.6).
    /// </summary>
    public bool PreVote { get; init; } = true;

    /// <summary>
    /// Receives the reasons for the node's decisions, in the middle of a call to the node. It must not call the node
    /// itself. Null if they are not needed.
    /// </summary>
    public Action<RaftDebugEvent>? OnEvent { get; init; }

    /// <summary>How long a store's liveness support for another store lasts after a heartbeat.</summary>
    public TimeSpan ElectionTimeout => TickInterval * ElectionTimeoutTicks;

    /// <summary>
    /// The time until which the support of the store's previous process may last, if its election timeout was longer.
    /// A peer that has run before neither votes nor campaigns until then.
    /// </summary>
    public TimeSpan FormerSupportUntil { get; init; } = TimeSpan.MinValue;

    /// <exception cref="ArgumentException">A setting is out of range; the message names it and its value.</exception>
    public void Validate()
    {
        Require(Id != 0, nameof(Id), Id);
        Require(HeartbeatTicks > 0, nameof(HeartbeatTicks), HeartbeatTicks);
        Require(ElectionTimeoutTicks > HeartbeatTicks, nameof(ElectionTimeoutTicks), ElectionTimeoutTicks);
        Require(TickInterval > TimeSpan.Zero, nameof(TickInterval), TickInterval);
        Require(ClockDriftBound is > 0 and < 1, nameof(ClockDriftBound), ClockDriftBound);
        Require(MaxMessageBytes > 0, nameof(MaxMessageBytes), MaxMessageBytes);
        Require(MaxInflightMessages > 0, nameof(MaxInflightMessages), MaxInflightMessages);
        Require(MaxInflightBytes > 0, nameof(MaxInflightBytes), MaxInflightBytes);
        Require(MaxDeferredBytes >= 0, nameof(MaxDeferredBytes), MaxDeferredBytes);
        Require(MaxEntryBytes > 0, nameof(MaxEntryBytes), MaxEntryBytes);
        Require(MaxPendingBytes > 0, nameof(MaxPendingBytes), MaxPendingBytes);
        Require(MaxPendingReads > 0, nameof(MaxPendingReads), MaxPendingReads);
        Require(MaxCachedLogBytes >= 0, nameof(MaxCachedLogBytes), MaxCachedLogBytes);
        Require(MaxApplyingBytes > 0, nameof(MaxApplyingBytes), MaxApplyingBytes);
    }

    private static void Require(bool holds, string setting, object value)
    {
        if (!holds)
            throw new ArgumentException($"{setting} = {value} is out of range", setting);
    }
}

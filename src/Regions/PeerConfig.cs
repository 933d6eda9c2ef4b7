using TiKvActors.Raft;

namespace TiKvActors.Regions;

/// <summary>
/// The settings of a region's peer. They are read from the configuration once; reference.conf says what each of them
/// costs.
/// </summary>
internal sealed record PeerConfig
{
    public required ulong StoreId { get; init; }

    /// <summary>The settings of the Raft node. The peer sets id, name and listener.</summary>
    public required RaftConfig Raft { get; init; }

    /// <summary>The maximum size of one write, in bytes of keys and values.</summary>
    public int MaxEntryBytes { get; init; } = 8 << 20;

    /// <summary>
    /// The maximum number of requests that are accepted and not done yet; a blind write is done when it is applied.
    /// Beyond it a peer answers <c>server_is_busy</c>.
    /// </summary>
    public int MaxPendingRequests { get; init; } = 16_384;

    /// <summary>The maximum size of all writes that are accepted and not applied yet.</summary>
    public long MaxPendingBytes { get; init; } = 32L << 20;

    /// <summary>
    /// The maximum size of an entry that combines several waiting writes. A larger write gets its own entry.
    /// </summary>
    public int MaxProposalBytes { get; init; } = 256 << 10;

    /// <summary>When the log has reached this size, the leader compacts the entries that all followers have.</summary>
    public long LogCompactionThresholdBytes { get; init; } = 1L << 20;

    /// <summary>
    /// Beyond this log size the leader compacts entries that followers still need, down to half of this size.
    /// Those followers get a snapshot.
    /// </summary>
    public long LogLimitBytes { get; init; } = 8L << 20;

    /// <summary>
    /// Replaces <see cref="LogLimitBytes"/> with this fraction of the region's size, if that is higher.
    /// </summary>
    public double LogLimitRatio { get; init; }

    /// <summary>
    /// Replaces <see cref="LogLimitBytes"/>, if it is higher, for the entries that a follower needs while it responds
    /// or receives a snapshot.
    /// </summary>
    public long CatchUpLogLimitBytes { get; init; } = 1L << 30;

    /// <summary>How often the leader looks at a small log that has more than <see cref="IdleLogEntries"/>.</summary>
    public TimeSpan IdleCompactionInterval { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>The number of entries that a small log keeps when the leader compacts it.</summary>
    public ulong IdleLogEntries { get; init; } = 64;

    /// <summary>
    /// How long a peer that has lost its leadership waits to learn the outcome of its proposals.
    /// After that it reports them as undetermined.
    /// </summary>
    public int UndeterminedAfterTicks { get; init; } = 40;

    /// <summary>
    /// The maximum time that a request waits for another transaction's lock. Requests that set no timeout wait this
    /// long.
    /// </summary>
    public TimeSpan LockWaitLimit { get; init; } = TimeSpan.FromSeconds(1);

    /// <summary>How often the deadlock detector is told again of waits that continue, in ticks.</summary>
    public int LockWaitReportTicks { get; init; } = 10;

    /// <summary>
    /// The maximum size of the pessimistic locks that a leader keeps in memory. Further locks are replicated.
    /// </summary>
    public int MaxLockBytes { get; init; } = 512 << 10;

    /// <summary>
    /// How far the timestamp of a read may be ahead of PD's clock. After a read further ahead, transactions fall back
    /// to two-phase commit until PD has caught up.
    /// </summary>
    public TimeSpan MaxReadAhead { get; init; } = TimeSpan.FromSeconds(2);

    /// <summary>
    /// How long an async or one-phase commit waits for a timestamp from PD before it falls back to two phases.
    /// </summary>
    public TimeSpan TimestampWaitLimit { get; init; } = TimeSpan.FromMilliseconds(500);

    /// <summary>
    /// A pessimistic lock that has been in memory for one to two times this many ticks is replicated.
    /// </summary>
    public int LastingLockTicks { get; init; } = 300;

    public SplitSettings Split { get; init; } = new();

    /// <summary>How long a split waits for its ids from PD.</summary>
    public TimeSpan SplitIdsTimeout { get; init; } = TimeSpan.MaxValue;

    /// <summary>
    /// How long a region that has prepared a merge waits for its replicas and for the other region, in ticks. Then the
    /// merge is rolled back. The region serves no requests meanwhile.
    /// </summary>
    public int MergeTimeoutTicks { get; init; } = 50;

    /// <summary>
    /// How long a write may wait for a region or store that is behind. Well below the timeouts of clients.
    /// </summary>
    public TimeSpan MaxThrottleTime { get; init; } = TimeSpan.FromSeconds(1);

    /// <summary>How long a busy peer asks clients to wait before they retry.</summary>
    public static TimeSpan BusyBackoff { get; } = TimeSpan.FromMilliseconds(50);
}

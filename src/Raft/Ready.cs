using TiKvActors.Protocol.Eraftpb;

namespace TiKvActors.Raft;

/// <summary>
/// The work that the shell has to do now, as returned by <see cref="RaftNode.TakeReady"/>. These rules apply:
/// <list type="number">
/// <item><see cref="Messages"/> may be sent immediately, also while the write below is in flight.</item>
/// <item>
/// If <see cref="MustPersist"/>: <see cref="Snapshot"/> (if any) is installed, then <see cref="HardState"/> and
/// <see cref="Entries"/> are written and synced, as one record. Then, and only then, <see cref="MessagesAfterPersist"/>
/// are sent and <see cref="RaftNode.Advance"/> is called. Until that call no other Ready asks for a write.
/// </item>
/// <item><see cref="CommittedEntries"/> are applied in order; they are durable here already.
/// <see cref="RaftNode.ApplyConfChange"/> for each configuration change among them,
/// <see cref="RaftNode.AdvanceApplied"/> as they are done.</item>
/// </list>
/// </summary>
internal sealed record Ready
{
    /// <summary>Rises by one with every Ready of a node.</summary>
    public required ulong Number { get; init; }

    /// <summary>Messages that may be sent immediately: everything that they depend on is durable.</summary>
    public Message[] Messages { get; init; } = [];

    /// <summary>
    /// The whole hard state; null if there is nothing to write. A new commit index alone needs no write, unless it has
    /// passed a configuration change.
    /// </summary>
    public HardState? HardState { get; init; }

    /// <summary>
    /// Entries to append to the durable log. The first may have the index of an earlier entry: it then replaces that
    /// entry and all that follow it.
    /// </summary>
    public IReadOnlyList<Entry> Entries { get; init; } = [];

    /// <summary>
    /// A snapshot that replaces log and state machine. Never set together with <see cref="Entries"/> or
    /// <see cref="CommittedEntries"/>.
    /// </summary>
    public Snapshot? Snapshot { get; init; }

    /// <summary>
    /// Messages that depend on the write of this Ready, such as votes and acknowledgements. Empty if there is nothing
    /// to write.
    /// </summary>
    public Message[] MessagesAfterPersist { get; init; } = [];

    /// <summary>Committed entries to apply. They are durable here, and each is handed out once, in order.</summary>
    public IReadOnlyList<Entry> CommittedEntries { get; init; } = [];

    /// <summary>Reads that may be served once the state machine has applied their index.</summary>
    public ReadState[] ReadStates { get; init; } = [];

    /// <summary>The ids of reads that will get no response, because this peer no longer leads.</summary>
    public ulong[] DroppedReads { get; init; } = [];

    /// <summary>Old entries to read from the journal; answered with <see cref="RaftNode.ProvideEntries"/>.</summary>
    public LogReadRequest[] LogReads { get; init; } = [];

    /// <summary>
    /// Followers that need a snapshot, or, on a peer without a leader, voters that have no data; answered with
    /// <see cref="RaftNode.ProvideSnapshot"/>.
    /// </summary>
    public SnapshotRequest[] SnapshotRequests { get; init; } = [];

    /// <summary>Set if the leader, the term or this peer's role has changed since the last Ready.</summary>
    public SoftState? SoftState { get; init; }

    public bool MustPersist => HardState is not null;
}

/// <summary>The peer's volatile state: its role and its leader.</summary>
/// <param name="LeaderId">0 while there is no known leader.</param>
internal readonly record struct SoftState(ulong LeaderId, RaftRole Role, ulong Term);

/// <summary>The role of a peer in its group.</summary>
internal enum RaftRole
{
    Follower,
    PreCandidate,
    Candidate,
    Leader,
}

/// <summary>
/// The read <paramref name="RequestId"/> is linearizable from a state machine that has applied <paramref name="Index"/>
/// or more.
/// </summary>
internal readonly record struct ReadState(ulong RequestId, ulong Index);

/// <summary>
/// Requests a range of durable entries that are no longer in memory. At most one request for each
/// <paramref name="For"/> is outstanding.
/// </summary>
/// <param name="For">The follower that needs them; this peer's own id if they are to be applied.</param>
/// <param name="FirstIndex">First index wanted; the response must begin with it.</param>
/// <param name="LastIndex">Last index wanted, inclusive; the response may end earlier.</param>
/// <param name="MaxBytes">The response may stop at this size, but holds at least one entry.</param>
internal readonly record struct LogReadRequest(ulong For, ulong FirstIndex, ulong LastIndex, long MaxBytes);

/// <summary>
/// Requests a snapshot for the peer <paramref name="To"/>, which needs entries that are already compacted, or has no
/// data.
/// </summary>
/// <param name="MinIndex">
/// The lowest index that the snapshot may have. Any index from there up to the applied index is right.
/// </param>
internal readonly record struct SnapshotRequest(ulong To, ulong MinIndex);

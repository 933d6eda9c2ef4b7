using TiKvActors.Protocol.Eraftpb;

namespace TiKvActors.Raft;

/// <summary>The durable state of a peer from which its <see cref="RaftNode"/> is built.</summary>
internal sealed record RaftInitialState
{
    /// <summary>
    /// The last durable hard state. If its commit index is below <see cref="AppliedIndex"/>, the latter counts.
    /// </summary>
    public HardState HardState { get; init; } = new();

    /// <summary>
    /// The configuration as of <see cref="AppliedIndex"/>. Without voters and learners the peer is uninitialised.
    /// </summary>
    public ConfState ConfState { get; init; } = new();

    /// <summary>Index of the last entry whose effect is in the state machine.</summary>
    public ulong AppliedIndex { get; init; }

    /// <summary>Index of the last entry removed from the log by compaction or a snapshot; 0 for none.</summary>
    public ulong TruncatedIndex { get; init; }

    /// <summary>Term of the entry at <see cref="TruncatedIndex"/>.</summary>
    public ulong TruncatedTerm { get; init; }

    /// <summary>
    /// Every durable entry after <see cref="TruncatedIndex"/>, without holes. Applied ones need no data.
    /// </summary>
    public IReadOnlyList<Entry> Entries { get; init; } = [];

    /// <summary>
    /// True only for a peer that has never persisted anything (an empty journal). Any other peer may have forgotten
    /// that it acknowledged a leader's lease, so it neither votes nor campaigns for one election timeout.
    /// </summary>
    public bool NeverRan { get; init; }

    /// <summary>
    /// The ticks by which the last leader may campaign before the other peers, unless a request needs a leader. If
    /// thousands of groups start together, competing campaigns would delay each other, and be repeated.
    /// </summary>
    public int HeadStartTicks { get; init; }
}

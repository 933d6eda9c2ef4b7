using TiKvActors.Protocol.Eraftpb;

namespace TiKvActors.Raft;

/// <summary>
/// Explains a decision of a <see cref="RaftNode"/> that its other outputs don't explain, for a log at debug level.
/// </summary>
/// <param name="Reason">A constant text that completes the sentence "It did so because ...".</param>
/// <param name="State">The leader, role and term of the node before the decision.</param>
/// <param name="PeerId">
/// The sender of <paramref name="Message"/>, or the target of a leader transfer; 0 if no other peer is concerned.
/// </param>
/// <param name="Message">The message that led to the decision, if there is one.</param>
internal readonly record struct RaftDebugEvent(
    RaftDebugEventKind Kind,
    string Reason,
    SoftState State,
    ulong PeerId,
    Message? Message
);

/// <summary>What a <see cref="RaftNode"/> decided.</summary>
internal enum RaftDebugEventKind
{
    /// <summary>It refused a vote or a pre-vote.</summary>
    VoteRefused,

    /// <summary>It ignored a message of an earlier term.</summary>
    MessageIgnored,

    /// <summary>It did not campaign, although its election timeout had passed or it was asked to.</summary>
    CampaignRefused,

    /// <summary>It rejected entries that don't continue its log.</summary>
    AppendRejected,

    /// <summary>It became a follower after it had been a leader or a candidate.</summary>
    SteppedDown,

    /// <summary>The leader gave up transferring its leadership to another peer.</summary>
    TransferAborted,
}

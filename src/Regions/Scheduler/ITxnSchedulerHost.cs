using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Raft;
using TiKvActors.Regions.Peers;

namespace TiKvActors.Regions.Scheduler;

/// <summary>
/// What a region's <see cref="TxnScheduler"/> needs from the region's replication. A method may call the scheduler back
/// before it returns, for example because a proposal is refused.
/// </summary>
internal interface ITxnSchedulerHost
{
    /// <summary>The region as of the applied index.</summary>
    Region Region { get; }

    ulong Term { get; }

    bool IsLeader { get; }

    /// <summary>True while the leadership is being transferred. Proposals are refused meanwhile.</summary>
    bool IsTransferring { get; }

    /// <summary>
    /// True from the proposal of a split, or of a merge into another region, until it is applied or refused.
    /// </summary>
    bool IsSplitting { get; }

    /// <summary>True if there are writes in the open batch or in the log that a read may not see yet.</summary>
    bool HasUncommitted { get; }

    /// <summary>True if an unapplied entry, such as a split or a merge, may make the appliers refuse the next one.</summary>
    bool MayRefuseNextEntry { get; }

    /// <summary>
    /// Waits for a read index. Completes with <see cref="TxnScheduler.PrepareDecision"/>, or
    /// <see cref="TxnScheduler.EndStep"/> with an error.
    /// </summary>
    void Read(LatchedRequest request);

    /// <summary>
    /// Adds the writes of a step to the open batch, which becomes the next entry. The request's
    /// <see cref="RegionRequest.MinAppliedIndex"/> is 0 until that entry is in the log, and its index from then on.
    /// Completes with <see cref="TxnScheduler.EndStep"/>.
    /// </summary>
    void Write(LatchedRequest request, LatchedDecision.Write step);

    /// <summary>Adds a blind write, which has waited for latches, to the open batch.</summary>
    void Write(WriteRequest request);

    /// <summary>Fails a blind write that has waited for latches.</summary>
    void Refuse(WriteRequest request, Error error);

    /// <summary>Proposes the writes that wait to share an entry, now instead of with the next output.</summary>
    void ProposeOpenBatch();

    /// <summary>
    /// Proposes a command as its own entry. Completes with <see cref="TxnScheduler.EndStep"/> or
    /// <see cref="TxnScheduler.EndTransfer"/>.
    /// </summary>
    /// <param name="term">The term in which the command was decided. In any other term it is refused.</param>
    void Propose(RegionRequest request, RaftCmdRequest command, ulong term);

    Error ErrorOf(Refusal refusal);

    /// <param name="result">What <see cref="PendingReply"/> forwards to the request.</param>
    void Reply(RegionRequest request, Error? error, object? result = null);
}

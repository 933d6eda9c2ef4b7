using TiKvActors.Protocol;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;
using TiKvActors.Regions.Scheduler;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// The work that a <see cref="Peer"/> asks its shell to do now, as returned by <see cref="Peer.TakeOutput"/>. No part
/// of it has to wait for another part. The rare parts are arrays, which cost nothing while they are empty.
/// </summary>
internal sealed class PeerOutput
{
    /// <summary>Messages that may be sent immediately: everything that they depend on is durable.</summary>
    public List<RaftMessage> Messages { get; } = [];

    /// <summary>
    /// An event to write to the journal; then call <see cref="Peer.Persisted"/>. At most one write is in flight,
    /// counting <see cref="Install"/>.
    /// </summary>
    public RaftAdvanced? Persist { get; set; }

    /// <summary>A snapshot to install; then call <see cref="Peer.Installed"/>.</summary>
    public InstallSnapshotTask? Install { get; set; }

    /// <summary>
    /// Committed entries to apply in order, after all earlier ones; then call <see cref="Peer.Applied"/>. They are
    /// durable on this store.
    /// </summary>
    public IReadOnlyList<Entry> Apply { get; set; } = [];

    /// <summary>
    /// True if a request waits until all entries handed out so far are applied. Otherwise they may be applied later,
    /// together.
    /// </summary>
    public bool AwaitsApplication { get; set; }

    /// <summary>Reads to answer from a snapshot of the data engine that is taken now.</summary>
    public List<ReadTask> Reads { get; } = [];

    /// <summary>
    /// Latched requests to decide on a snapshot that is taken now; then call <see cref="TxnScheduler.Decided"/>.
    /// </summary>
    public List<EvaluateCommandTask> Decisions { get; } = [];

    /// <summary>What the region's transactions need from PD; null if they need nothing.</summary>
    public TxnSchedulerOutput? Transactions { get; set; }

    public List<PendingReply> Replies { get; } = [];

    /// <summary>Old entries to read from the journal; then call <see cref="PeerStorage.ProvideEntries"/>.</summary>
    public LogReadTask[] LogReads { get; set; } = [];

    /// <summary>
    /// Followers that need a snapshot of the region; then call <see cref="OutgoingSnapshots.Provide"/>.
    /// </summary>
    public SnapshotRequest[] SnapshotRequests { get; set; } = [];

    /// <summary>
    /// An announced snapshot whose data has to be pulled from the sender's store; then call
    /// <see cref="IncomingSnapshot.Staged"/>, or <see cref="IncomingSnapshot.PullFailed"/>.
    /// </summary>
    public RaftMessage? PullSnapshot { get; set; }

    /// <summary>True if the snapshot that is being pulled has become urgent.</summary>
    public bool ExpeditePull { get; set; }

    /// <summary>True if the snapshot that is being pulled is no longer of use.</summary>
    public bool CancelPull { get; set; }

    /// <summary>
    /// A staged snapshot that will not be installed. Its rows have to be deleted; then call
    /// <see cref="IncomingSnapshot.UnusedDeleted"/>, and its range is free again.
    /// </summary>
    public RaftMessage? UnusedSnapshot { get; set; }

    /// <summary>
    /// If not null, the data engine has to be synced before a truncation; then call
    /// <see cref="PeerStorage.DataSynced"/> with this number.
    /// </summary>
    public long? SyncData { get; set; }

    /// <summary>
    /// A truncation of the journal: save its snapshot, delete the events up to the snapshot's number; then call
    /// <see cref="PeerStorage.Truncated"/>.
    /// </summary>
    public TruncateLogTask? Truncate { get; set; }

    /// <summary>Valid parts of uploads; after the last one, <see cref="Proposer.ProposeIngestion"/>.</summary>
    public SstUploadRequest[] Uploads { get; set; } = [];

    /// <summary>Splits for which PD has to be asked for ids; then call <see cref="PeerSplit.Propose"/>.</summary>
    public SplitRequest[] SplitIdsWanted { get; set; } = [];

    /// <summary>
    /// Requested merges for which the other region's state on this store has to be read; then call
    /// <see cref="PeerMerge.Propose"/>.
    /// </summary>
    public MergeRequest[] MergesWanted { get; set; } = [];

    /// <summary>
    /// The splits, and the merges of other regions into this one, that were applied here, in their order.
    /// </summary>
    public SplitOrMergeResult[] RangeChanges { get; set; } = [];

    /// <summary>
    /// If not null, the data engine has to be synced because a merge has been applied; then call
    /// <see cref="PeerMerge.Stored"/> with this index.
    /// </summary>
    public ulong? SyncMerge { get; set; }

    /// <summary>
    /// A merge of this region. The states of the region and of the target have to be read from one snapshot of the data
    /// engine; then call <see cref="PeerMerge.Compare"/>.
    /// </summary>
    public MergeState? MergeToCompare { get; set; }

    /// <summary>
    /// True if the peer was removed from the region: its data and its journal have to be deleted, and a tombstone
    /// stays.
    /// </summary>
    public bool Destroy { get; set; }

    /// <summary>
    /// True if the peer should stop, because it has never received data and no leader contacts it any more.
    /// A later message creates it again.
    /// </summary>
    public bool GiveUp { get; set; }

    /// <summary>True if leadership, range or membership has changed, so that PD should get a full report now.</summary>
    public bool ReportToPd { get; set; }
}

internal readonly record struct PendingReply(RegionRequest Request, Error? Error, object? Result = null)
{
    public void Deliver()
    {
        if (Error is not null)
        {
            Request.Fail(Error);
            return;
        }

        switch (Request)
        {
            case WriteRequest write:
                write.Succeed();
                break;
            case ReadIndexOnlyRequest read:
                read.Succeed((ulong)Result!);
                break;
            case LatchedRequest latched when Result is ReadFailure failure:
                latched.FailRead(failure.Reason);
                break;
            case LatchedRequest latched:
                latched.Complete();
                break;
            case MetaWriteRequest meta:
                meta.Complete((MetaResult)Result!);
                break;
            case SplitRequest split:
                split.Succeed((IReadOnlyList<Region>)Result!);
                break;
            case MergeRequest merge:
                merge.Succeed();
                break;
            case ChangePeersRequest change:
                change.Succeed((Region)Result!);
                break;
            case SstUploadRequest upload:
                upload.Succeed();
                break;
            case ImportFenceRequest fence:
                fence.Succeed();
                break;
            case TransferLeaderRequest transfer:
                transfer.Succeed();
                break;
        }
    }
}

/// <param name="Record">The record that is written to the data engine and synced before the journal is changed.</param>
/// <param name="Region">The region as of the snapshot.</param>
/// <param name="Message">The <c>MsgSnapshot</c> whose data is staged.</param>
internal sealed record InstallSnapshotTask(ApplyingSnapshot Record, Region Region, RaftMessage Message);

/// <param name="SequenceNr">The sequence number of the journal's snapshot, and of the last event to delete.</param>
internal sealed record TruncateLogTask(RaftTruncated Snapshot, long SequenceNr);

internal readonly record struct LogReadTask(LogReadRequest Read, long FromSequenceNr, long ToSequenceNr);

internal closed record SplitOrMergeResult;

/// <param name="Region">The region after the merge.</param>
/// <param name="Source">The region that was merged into it. Its peer on this store has to end.</param>
/// <param name="PreparedAt">The index of PrepareMerge in the source's log.</param>
internal sealed record MergeResult(Region Region, Region Source, ulong PreparedAt) : SplitOrMergeResult;

/// <param name="Created">The new regions whose peers start on this store now.</param>
/// <param name="Campaign">
/// True if this peer led the parent region: the new peers then campaign immediately instead of after an election
/// timeout.
/// </param>
internal sealed record SplitResult(
    Region Derived,
    IReadOnlyList<Region> Regions,
    IReadOnlyList<Region> Created,
    bool Campaign
) : SplitOrMergeResult;

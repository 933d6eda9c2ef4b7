using TiKvActors.Protocol;
using TiKvActors.Protocol.Deadlockpb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Scheduler;
using TiKvActors.Regions.Stores;
using TiKvActors.Storage.Data;
using Region = TiKvActors.Protocol.Metapb.Region;
using RegionEpoch = TiKvActors.Protocol.Metapb.RegionEpoch;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// The messages that a peer receives: from clients and from its store, and the results of the jobs that others do for
/// it.
/// </summary>
internal static class PeerMessage
{
    /// <summary>Requests of clients, all for this region.</summary>
    public sealed record Submit(IReadOnlyList<RegionRequest> Requests)
    {
        /// <summary>See <see cref="RequestValidator.DiskFull"/>.</summary>
        public string? DiskFull { get; init; }

        /// <summary>See <see cref="TxnScheduler.TxnSafePoint"/>.</summary>
        public ulong TxnSafePoint { get; init; }
    }

    /// <summary>A request that this node makes on its own, without knowing the region's epoch.</summary>
    /// <param name="Build">
    /// Builds the request from a context with the current epoch; called on the peer's thread.
    /// </param>
    public sealed record SubmitInternal(Func<Context, RegionRequest> Build);

    /// <summary>
    /// Tells the peer that its store has reached the tick that the peer has asked for, or that support or a promise has
    /// changed.
    /// </summary>
    public sealed class Tick
    {
        public static readonly Tick Instance = new();
    }

    /// <summary>Asks a leader to compact its log although it is small. The peer sends this to itself.</summary>
    public sealed class CheckLog
    {
        public static readonly CheckLog Instance = new();
    }

    /// <summary>Asks a leader to halve its region, because a feed cannot catch up with it.</summary>
    public sealed record Shrink;

    /// <summary>Asks a leader to estimate its size again if that is due. The peer sends this to itself.</summary>
    public sealed class CheckSize
    {
        public static readonly CheckSize Instance = new();
    }

    /// <summary>
    /// Asks a leader, for its store, for a step towards the next safe timestamp: see <see cref="PeerReads.Resolve"/>.
    /// The applier sends the response to the store.
    /// </summary>
    public sealed record Resolve(ulong Timestamp);

    /// <summary>
    /// Tells the peer that its region can continue only if it ignores stores that are lost: see
    /// <see cref="PeerMembership.IgnoreStores"/>.
    /// </summary>
    public sealed record IgnoreStores(
        RegionEpoch Epoch,
        IReadOnlyCollection<ulong> StoreIds,
        ulong MinVersion,
        bool IsSuccessor
    );

    /// <summary>
    /// Tells the peer that its region doesn't exist any more, or has removed it: see
    /// <see cref="StalePeerDetector.GiveUp"/>.
    /// </summary>
    public sealed record GiveUp(RegionEpoch Epoch);

    /// <summary>Tells a leader that a link has room for its waiting writes.</summary>
    public sealed record LinkDrained;

    /// <summary>Stops the peer, because its store closes. All requests that still wait fail.</summary>
    public sealed class Stop
    {
        public static readonly Stop Instance = new();
    }

    /// <summary>
    /// Asks the peer to transfer its leadership, because the store is about to shut down. The peer responds with a
    /// message to its supervisor when it no longer leads.
    /// </summary>
    public sealed class HandOver
    {
        public static readonly HandOver Instance = new();
    }

    /// <summary>
    /// Stops the peer, because its region was merged into another one, which has taken over the rows.
    /// </summary>
    public sealed class MergedAway
    {
        public static readonly MergedAway Instance = new();
    }

    /// <summary>Asks a leader for a full report to PD, because PD's record of the region is out of date.</summary>
    public sealed class ReportToPd
    {
        public static readonly ReportToPd Instance = new();
    }

    /// <summary>Tells a leader that its store has counted the region's rows.</summary>
    /// <param name="Version">The version of the region's epoch for which the size is true.</param>
    /// <param name="Size">An upper bound: rows that were overwritten since the count are included.</param>
    public sealed record Counted(ulong Version, RangeSize Size);

    public sealed class GetStatus
    {
        public static readonly GetStatus Instance = new();
    }

    // ---- results of jobs

    /// <summary>All entries up to the index are written to the data engine.</summary>
    /// <param name="Locks">See <see cref="RegionApplier.LockCount"/>.</param>
    public sealed record Applied(
        ulong AppliedIndex,
        IReadOnlyList<ApplyEffect> Effects,
        int? Locks,
        WrittenTotals Written
    );

    public sealed record LogEntriesRead(LogReadRequest Read, IReadOnlyList<Protocol.Eraftpb.Entry> Entries);

    /// <summary>A batch could not be written, or an entry can't be applied. The peer must stop.</summary>
    internal sealed record ApplyFailed(Exception Cause);

    /// <summary>The applier no longer knows the region. Nothing more of it is applied.</summary>
    public sealed record ApplierReleased(ulong RegionId);

    /// <summary>
    /// Latched requests were decided, in the order in which they were sent. A failure means that the request could not
    /// be read.
    /// </summary>
    public sealed record Decided(IReadOnlyList<(LatchedRequest Request, Exception? Failure)> Requests);

    /// <summary>
    /// The disk has failed a read for a client or a follower. Another replica should lead the region.
    /// </summary>
    public sealed record ReadFailed(Exception Cause);

    /// <summary>A job that no client waits for has encountered a damaged file, and has no result.</summary>
    public sealed record DamageFound(Exception Cause);

    /// <summary>
    /// The rows were hashed for a consistency check, or <paramref name="Hash"/> says why they were not.
    /// </summary>
    /// <param name="Failure">The disk error; null if none.</param>
    public sealed record Hashed(ApplyEffect.HashWanted Wanted, ReplicaHash Hash, Exception? Failure);

    /// <param name="Region">The region as of <paramref name="Index"/>; null if there is no snapshot.</param>
    internal sealed record SnapshotMade(ulong ToPeer, Region? Region, ulong Index, MvccStats? MvccStats = null);

    /// <summary>A snapshot for a follower was dropped.</summary>
    /// <param name="Succeeded">Whether the follower has pulled the last chunk.</param>
    internal sealed record SnapshotDelivered(ulong ToPeer, bool Succeeded);

    /// <summary>All rows of an announced snapshot are staged durably.</summary>
    public sealed record SnapshotStaged(RaftMessage Announcement);

    public sealed record SnapshotPullFailed(RaftMessage Announcement, string Reason);
}

/// <summary>The response to <see cref="PeerMessage.GetStatus"/>.</summary>
internal sealed record PeerStatus(
    Region Region,
    MetaPeer Self,
    MetaPeer? Leader,
    ulong Term,
    ulong AppliedIndex,
    ulong CommittedIndex,
    ulong LastIndex,
    ulong TruncatedIndex,
    long LogBytes,
    PeerState State
)
{
    /// <summary>Writes and commands that were accepted and not answered.</summary>
    public int PendingWrites { get; init; }

    public long PendingWriteBytes { get; init; }

    /// <summary>Reads that wait for a read index, or for its application.</summary>
    public int PendingReads { get; init; }

    /// <summary>Requests that wait for locks of other transactions.</summary>
    public IReadOnlyList<WaitForEntry> WaitsForLocks { get; init; } = [];

    /// <summary>True if nothing is outstanding, so that the peer gets no ticks.</summary>
    public bool IsIdle { get; init; }

    /// <summary>The followers that this leader replicates to; empty if this peer does not lead.</summary>
    public IReadOnlyList<FollowerStatus> Followers { get; init; } = [];
}

/// <summary>
/// Asks an applier for the safe timestamp of a region. Its leader guarantees that nothing more is committed at or below
/// <paramref name="Bound"/>, except by transactions that already hold locks.
/// </summary>
/// <param name="Timestamp">The timestamp of the <see cref="SafeTsAdvancer"/> round that needs the response.</param>
/// <param name="Term">The term in which the leader was elected.</param>
internal sealed record ResolveTsRequest(ulong RegionId, ulong Timestamp, ulong Term, ulong Bound);

/// <summary>See <see cref="EntryApplier{TPeer}.Resolve"/>.</summary>
internal sealed record ResolveTsResponse(ResolveTsRequest Request, Protocol.Kvrpcpb.ReadState Limit);

/// <summary>A job that waits for disk I/O has failed.</summary>
/// <param name="What">The name of the job in error messages.</param>
internal sealed record JobFailed(string What, Exception Cause);

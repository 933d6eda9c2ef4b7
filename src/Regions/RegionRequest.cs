using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Regions.Monitoring;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;
using TiKvActors.Storage.Sst;
using Request = TiKvActors.Protocol.RaftCmdpb.Request;

namespace TiKvActors.Regions;

/// <summary>
/// A request that a peer is processing. The peer checks and orders requests and decides when they run; the subclass
/// knows the response. Every request is completed exactly once, with <see cref="Fail"/> or with the subclass's own
/// method.
/// </summary>
/// <param name="context">The region, epoch and peer that the caller sent the request to.</param>
/// <param name="deadline">The monotonic time at which the caller stops waiting for a response.</param>
internal abstract class RegionRequest(Context context, TimeSpan deadline)
{
    public Context Context { get; } = context;

    public TimeSpan Deadline { get; } = deadline;

    /// <summary>Records the request's stages. Null if the request is not monitored.</summary>
    public RequestTimeline? Timeline { get; set; }

    /// <summary>Set by the peer: the request must read a snapshot in which at least this index is applied.</summary>
    public ulong MinAppliedIndex { get; set; }

    /// <summary>
    /// The size of the data that the request may add. An overloaded store throttles it, unless this is 0.
    /// </summary>
    public virtual int AddedBytes => 0;

    /// <summary>The size of the keys and values for which the links to the followers need room.</summary>
    public virtual int ReplicatedBytes => AddedBytes;

    /// <returns>Null if every key that the request touches lies in the region, else <c>key_not_in_region</c>.</returns>
    public virtual Error? CheckKeys(Region region) => null;

    /// <returns>
    /// Null if the region accepts the request. During a flashback or an import it accepts only their requests.
    /// </returns>
    public virtual Error? CheckOpen(Region region) =>
        RegionTransitions.CheckFlashback(region, flags: 0) ?? ImportFence.CheckOpen(region);

    /// <summary>
    /// Returns one of the region keys that the request reads or writes, to determine where the region's load is.
    /// </summary>
    /// <returns>Null or empty if none.</returns>
    public virtual ByteString? PickKey(Random random) => null;

    /// <summary>Completes the request with an error. Thread-safe.</summary>
    public abstract void Fail(Error error);

    protected static Error? CheckKey(Region region, ByteString regionKey) =>
        KeyRanges.Contains(region, regionKey) ? null : RegionErrors.KeyNotInRegion(regionKey, region);

    protected static Error? CheckKeys(Region region, IReadOnlyList<ByteString> regionKeys)
    {
        for (var i = 0; i < regionKeys.Count; i++)
        {
            if (CheckKey(region, regionKeys[i]) is { } error)
                return error;
        }

        return null;
    }
}

/// <summary>A read. It is answered from a snapshot of the data engine that is known to be linearizable.</summary>
internal abstract class ReadRequest(Context context, TimeSpan deadline) : RegionRequest(context, deadline)
{
    /// <summary>A request for more keys counts as a scan, so that it doesn't delay the readers of gets.</summary>
    protected const int ManyKeys = 256;

    /// <summary>The highest limit of a scan that may run inline. It covers the first page of a client.</summary>
    protected const int MaxInlineRows = 256;

    /// <summary>How long a scan keeps its reader at a time.</summary>
    protected static readonly TimeSpan SliceTime = TimeSpan.FromMilliseconds(5);

    /// <summary>
    /// True if the request reads many rows. Scans run on readers of their own, so that a get never waits behind one.
    /// </summary>
    public abstract bool IsScan { get; }

    /// <summary>
    /// True if the read doesn't count as load, because moving or splitting the region for it would be pointless.
    /// </summary>
    public virtual bool IsBackground => false;

    /// <summary>
    /// True if the request reads few rows, so that the peer may answer it on its own thread if they are in memory.
    /// After an exception, such a request can be executed again.
    /// </summary>
    public virtual bool CanRunInline => false;

    /// <summary>True while the peer executes the request on its own thread, where it gets no further slice.</summary>
    public bool IsInline { get; set; }

    /// <summary>
    /// True if the last <see cref="Execute"/> has done only a slice of a scan. The reader then calls it again with the
    /// same snapshot, after the reads that have arrived meanwhile. The request keeps no cursor open in between.
    /// </summary>
    public bool HasNextSlice { get; set; }

    /// <inheritdoc cref="IResponder.IsCanceled"/>
    public virtual bool IsCanceled => false;

    /// <summary>The timestamp at which transactional rows are read; 0 = none, 2^64-1 = the latest.</summary>
    public virtual ulong ReadTs => 0;

    /// <summary>Commits that the read doesn't see get timestamps above this one; 0 and 2^64-1 = any.</summary>
    public virtual ulong FenceTs => ReadTs;

    /// <summary>The size and the number of rows of the response; 0 if none.</summary>
    public virtual (int Bytes, int Rows) Sent => default;

    /// <summary>True if the request also reads keys that its rows name. It doesn't wait for their commits.</summary>
    public virtual bool MapsKeys => false;

    /// <summary>
    /// Set by the leader if the request <see cref="MapsKeys"/>: the keys of the commits at or below
    /// <see cref="FenceTs"/> that were in progress when it arrived. The snapshot may lack their values.
    /// </summary>
    public IReadOnlyList<SortedKeys> PendingCommits { get; set; } = [];

    /// <summary>True if the request reads only data that was committed at or below <see cref="ReadTs"/>.</summary>
    public virtual bool IsOfSnapshot => false;

    public abstract override Error? CheckKeys(Region region);

    /// <summary>
    /// Also accepts reads from before the flashback or import, which don't change the versions that these reads see.
    /// </summary>
    public override Error? CheckOpen(Region region) =>
        ReadTs != 0 && ReadTs < (region.IsImporting ? region.ImportId : region.FlashbackStartTs)
            ? null
            : base.CheckOpen(region);

    /// <summary>
    /// Returns whether this request, if it reads at a timestamp, may read one of the keys. The peer asks for every
    /// commit in progress, so a large request returns true without a search.
    /// </summary>
    public virtual bool MayReadAny(SortedKeys keys) => false;

    /// <summary>
    /// Reads and answers. On a reader's thread, an exception fails the request. See <see cref="CanRunInline"/> for the
    /// peer's thread.
    /// </summary>
    public abstract void Execute(IDataSnapshot snapshot, PeerView peer, MonotonicClock clock);

    /// <summary>
    /// Completes the request because no replica could answer it. The client should report this instead of retrying.
    /// Thread-safe.
    /// </summary>
    public abstract void FailRead(string reason);
}

/// <summary>
/// Asks for a read index: the index that a replica must have applied before the caller's read there is linearizable.
/// The caller waits for that and reads on its own.
/// </summary>
internal abstract class ReadIndexOnlyRequest(Context context, TimeSpan deadline) : ReadRequest(context, deadline)
{
    public override bool IsScan => false;

    public abstract void Succeed(ulong readIndex);

    public override Error? CheckKeys(Region region) => null;

    public sealed override void Execute(IDataSnapshot snapshot, PeerView peer, MonotonicClock clock) =>
        throw new InvalidOperationException("a request for a read index reads no data: the peer itself answers it");
}

/// <summary>
/// Blind writes: they are proposed without reading anything, and answered once they are certain to be applied.
/// </summary>
internal abstract class WriteRequest(Context context, TimeSpan deadline) : RegionRequest(context, deadline)
{
    /// <summary>
    /// The writes. Keys and values are as the data engine stores them, but keys have no <c>z</c> prefix.
    /// </summary>
    public abstract IReadOnlyList<Request> Mutations { get; }

    /// <summary>The total size of keys and values.</summary>
    public abstract int Bytes { get; }

    /// <summary>
    /// True for the packed rows of an import. They need no latches, because the region is fenced against all other
    /// writes.
    /// </summary>
    public virtual bool IsImport => false;

    public override int AddedBytes => IsImport || Mutations.Any(m => m.Put is not null) ? Bytes : 0;

    public override int ReplicatedBytes => Bytes;

    public abstract void Succeed();

    public override ByteString? PickKey(Random random)
    {
        if (Mutations.Count == 0)
            return null;
        var picked = Mutations[random.Next(Mutations.Count)];
        return picked.Put?.Key ?? picked.Delete?.Key ?? picked.DeleteRange?.StartKey;
    }

    public override Error? CheckKeys(Region region)
    {
        foreach (var mutation in Mutations)
        {
            if (mutation.DeleteRange is { } range)
            {
                if (!KeyRanges.Contains(region, range.StartKey))
                    return RegionErrors.KeyNotInRegion(range.StartKey, region);
                var isEmpty = !range.EndKey.IsEmpty && range.EndKey.Equals(range.StartKey);
                if (!isEmpty && !KeyRanges.ContainsAsEnd(region, range.EndKey))
                    return RegionErrors.KeyNotInRegion(range.EndKey, region);
            }
            else
            {
                var key = mutation.Put?.Key ?? mutation.Delete.Key;
                if (!KeyRanges.Contains(region, key))
                    return RegionErrors.KeyNotInRegion(key, region);
            }
        }

        return null;
    }
}

/// <summary>
/// Deletes ranges of transactional keys with all their versions. It is proposed once it has a timestamp.
/// </summary>
internal abstract class RangeDeletionRequest(Context context, TimeSpan deadline) : WriteRequest(context, deadline)
{
    /// <summary>Writes the timestamp of the deletion into its mutations.</summary>
    public abstract void Stamp(ulong timestamp);
}

/// <summary>
/// Reads keys, decides what to write, and writes it, atomically with respect to all other writes to these keys. A
/// request has one step or several. Each step latches its keys, reads and writes again.
/// </summary>
internal abstract class LatchedRequest(Context context, TimeSpan deadline) : RegionRequest(context, deadline)
{
    protected const int MaxPointKeys = 1024;
    private const int InlineKeys = 8;

    /// <summary>The region keys that the current step reads and writes, ascending and without duplicates.</summary>
    public abstract IReadOnlyList<ByteString> Keys { get; }

    /// <summary>Null unless the current step can choose its <see cref="Keys"/>.</summary>
    public virtual IKeyChooser? KeyChooser => null;

    /// <summary>Set by a commit that can give its key to the next owner. The scheduler may ignore it.</summary>
    public LockHandover? Handover { get; protected set; }

    /// <summary>
    /// Further region keys, ascending, that must not change until the step ends. Requests share their latches.
    /// </summary>
    public virtual IReadOnlyList<ByteString> ReadKeys => [];

    /// <summary>
    /// The timestamp at which the request reads; 0 if it reads at none. Commit timestamps that this leader chooses from
    /// now on are above it.
    /// </summary>
    public virtual ulong ReadTs => 0;

    /// <summary>
    /// True if a <see cref="WriteRequest"/> may write keys of this kind. The request then reads a snapshot in which
    /// everything proposed before it is applied.
    /// </summary>
    public abstract bool MayConflictWithBlindWrites { get; }

    /// <summary>
    /// True if the current step looks up only a few keys. The peer then decides it on its own thread, if the keys are
    /// in memory.
    /// </summary>
    public virtual bool CanRunInline => Keys.Count > 0 && Keys.Count + ReadKeys.Count <= InlineKeys;

    /// <summary>
    /// True if the current step reads many rows, for example to find its keys. Such steps run on the readers for scans,
    /// so that a get never waits behind one.
    /// </summary>
    public virtual bool IsScan => Keys.Count is 0 or > MaxPointKeys;

    /// <summary>
    /// Reads the keys, decides, and keeps the decision for <see cref="Conclude"/>. Runs on any thread. An exception
    /// fails the request, except in a first attempt that reads only from memory: then this method is called again.
    /// </summary>
    public abstract void Decide(IDataSnapshot snapshot, LeaderView peer, MonotonicClock clock);

    /// <summary>
    /// True if the decision chooses a commit timestamp, for which <see cref="Conclude"/> needs to know earlier reads.
    /// </summary>
    public virtual bool CommitsAboveReads => false;

    /// <summary>
    /// Returns what the request wants to do. Runs on the peer's thread, so that no other request gets between the
    /// decision and its proposal.
    /// </summary>
    /// <param name="highestReadTs">The highest timestamp at which the region was ever read; null if unknown.</param>
    public abstract LatchedDecision Conclude(ulong? highestReadTs);

    /// <summary>
    /// Moves on to the next step, if there is one. Called when the writes that <see cref="Conclude"/> returned are
    /// certain to be applied, or when it returned none.
    /// </summary>
    /// <returns>True if another step follows. <see cref="Keys"/> are then the keys of that step.</returns>
    public virtual bool HasNextStep() => false;

    /// <summary>
    /// Answers the caller: the last step is done, or the request has waited for a lock and not got it.
    /// </summary>
    public abstract void Complete();

    /// <summary>
    /// Tells the request that its wait for a lock is part of a deadlock. <see cref="Complete"/> follows.
    /// </summary>
    public virtual void Deadlocked(Deadlock deadlock) =>
        throw new InvalidOperationException($"{GetType().Name} never waits for locks");

    /// <summary>Tells a waiting request that it has got its lock. <see cref="Complete"/> follows.</summary>
    public virtual void Granted(LockHandover handover) =>
        throw new InvalidOperationException($"{GetType().Name} never waits for locks");

    /// <summary>
    /// True if the response tells the client to send the request again. The client gets a moment to do so before the
    /// next request that waits for the lock is woken.
    /// </summary>
    public virtual bool ClientWillRetry => false;

    /// <summary>
    /// False if the request's transaction holds no locks, so that its waits need no deadlock detection.
    /// </summary>
    public virtual bool MayDeadlock => true;

    /// <summary>How long a wait may last at least, once its lock has passed to another transaction.</summary>
    public virtual TimeSpan TimeoutAfterNewOwner => TimeSpan.Zero;

    /// <summary>
    /// If not 0, the start timestamp of a transaction that releases <see cref="Keys"/>. Its requests that still wait
    /// for locks on these keys stop waiting.
    /// </summary>
    public virtual ulong ReleasingStartTs => 0;

    /// <summary>
    /// False if the request only removes rows or releases locks. Such requests are accepted even if the disk is full.
    /// </summary>
    public virtual bool AddsData => true;

    /// <summary>True if what the request adds may lead to free space, as a transaction's deletion does after GC.</summary>
    public virtual bool MayUseReserve => false;

    /// <summary>
    /// Completes the request because no replica could decide it. The client should report this instead of retrying.
    /// Thread-safe.
    /// </summary>
    public abstract void FailRead(string reason);

    public override ByteString? PickKey(Random random) => Keys.Count == 0 ? null : Keys[random.Next(Keys.Count)];

    public override Error? CheckKeys(Region region) => CheckKeys(region, Keys) ?? CheckKeys(region, ReadKeys);
}

/// <summary>What a <see cref="LatchedRequest"/> wants to do after it has decided.</summary>
internal closed record LatchedDecision
{
    /// <param name="Mutations">Empty if the step has nothing to write.</param>
    /// <param name="Bytes">The total size of keys and values.</param>
    public sealed record Write(IReadOnlyList<Request> Mutations, int Bytes) : LatchedDecision
    {
        /// <summary>
        /// If not 0, a commit timestamp, or a lower bound of one, that was chosen above all earlier reads. A later read
        /// at or above it has to see these writes.
        /// </summary>
        public ulong AsyncCommitTs { get; init; }

        /// <summary>Keys whose locks the mutations delete.</summary>
        public IReadOnlyList<ByteString> Unlocked { get; init; } = [];

        /// <summary>Locks that the mutations set or change.</summary>
        public IReadOnlyList<TakenLock> Locked { get; init; } = [];

        /// <summary>
        /// If not empty, the mutations only set these pessimistic locks. Losing them is harmless, so that the leader
        /// may keep them in memory.
        /// </summary>
        public IReadOnlyList<TakenLock> Pessimistic { get; init; } = [];

        /// <summary>If not 0, the mutations delete old versions that a read below this timestamp may need.</summary>
        public ulong GcSafePoint { get; init; }
    }

    /// <summary>
    /// Starts a flashback, during which the region accepts only the flashback's own requests, or ends it.
    /// </summary>
    /// <param name="StartTs">The start timestamp of the flashback; 0 ends it.</param>
    internal sealed record SetFlashback(ulong StartTs) : LatchedDecision;

    /// <summary>
    /// Ends an import in the region. Refused if the import may have written rows that one of the request's steps has
    /// missed.
    /// </summary>
    internal sealed record Unfence(Fence Fence) : LatchedDecision;

    /// <summary>
    /// Waits for the lock of another transaction. The request decides again when the lock is released.
    /// </summary>
    /// <param name="StartTs">The start timestamp of the transaction that waits.</param>
    /// <param name="LockTs">The start timestamp of the transaction that holds the lock.</param>
    /// <param name="Timeout">How long to wait; null for the region's default.</param>
    internal sealed record Wait(ByteString Key, ulong StartTs, ulong LockTs, TimeSpan? Timeout) : LatchedDecision;
}

/// <summary>
/// A command for PD's Raft group. It gets its own log entry and is answered with the result that the group's state
/// machine computed.
/// </summary>
internal abstract class MetaWriteRequest(Context context, TimeSpan deadline, MetaCommand command)
    : RegionRequest(context, deadline)
{
    public MetaCommand Command => command;

    public int Bytes { get; } = command.CalculateSize();

    public abstract void Complete(MetaResult result);
}

/// <summary>
/// Splits the region at keys as the data engine stores them. A key at which the region already begins is skipped, so
/// the request may safely be retried.
/// </summary>
internal abstract class SplitRequest(Context context, TimeSpan deadline) : RegionRequest(context, deadline)
{
    /// <summary>Ascending, without duplicates.</summary>
    public abstract IReadOnlyList<ByteString> SplitKeys { get; }

    public virtual Protocol.Pdpb.SplitReason Reason => Protocol.Pdpb.SplitReason.Admin;

    /// <summary>Also accepts a split during an import. All parts are fenced then.</summary>
    public override Error? CheckOpen(Region region) => RegionTransitions.CheckFlashback(region, flags: 0);

    /// <param name="regions">All regions that resulted from the split, in key order.</param>
    public abstract void Succeed(IReadOnlyList<Region> regions);

    public override Error? CheckKeys(Region region) => CheckKeys(region, SplitKeys);
}

/// <summary>
/// Merges the region into an adjacent one. Success means only that the merge is prepared. It is rolled back if the
/// other region has changed, or if a replica doesn't respond.
/// </summary>
internal abstract class MergeRequest(Context context, TimeSpan deadline) : RegionRequest(context, deadline)
{
    /// <summary>The other region, as the caller knows it.</summary>
    public abstract Region Target { get; }

    public abstract void Succeed();
}

/// <summary>
/// Changes the region's members: one change directly, several through joint consensus. A request without changes leaves
/// a joint configuration.
/// </summary>
internal abstract class ChangePeersRequest(Context context, TimeSpan deadline) : RegionRequest(context, deadline)
{
    public abstract Protocol.RaftCmdpb.ChangePeerV2Request Changes { get; }

    public abstract void Succeed(Region region);

    public override Error? CheckOpen(Region region) => null;
}

/// <summary>
/// Starts a leader transfer. Success means only that the transfer has started; the region's next leader shows whether
/// it worked.
/// </summary>
internal abstract class TransferLeaderRequest(Context context, TimeSpan deadline) : RegionRequest(context, deadline)
{
    public abstract MetaPeer To { get; }

    public abstract void Succeed();

    public override Error? CheckOpen(Region region) => null;
}

/// <summary>Fences or unfences the region for an import. The appliers decide: see <see cref="ImportFence"/>.</summary>
internal abstract class ImportFenceRequest(Context context, TimeSpan deadline, Fence fence)
    : RegionRequest(context, deadline)
{
    public Fence Fence => fence;

    public abstract void Succeed();

    public override Error? CheckOpen(Region region) => null;
}

/// <summary>The first and the last region key of an upload. Both are empty until it has a row.</summary>
internal sealed class UploadKeyRange
{
    public byte[] First { get; private set; } = [];

    public byte[] Last { get; private set; } = [];

    public void Add(byte[] key)
    {
        if (First.Length == 0)
            First = key;
        Last = key;
    }
}

/// <summary>A part of the rows from which the leader builds SST files for an import.</summary>
internal abstract class SstUploadRequest(Context context, TimeSpan deadline, UploadPart part, ulong commitTs)
    : RegionRequest(context, deadline)
{
    public UploadPart Part => part;

    public ulong CommitTs => commitTs;

    /// <summary>True if no import has fenced the region. Its watchers then have to be told of the rows.</summary>
    public abstract bool IsToOpenRegion { get; }

    /// <summary>Checks the rows, and adds them to the files and the keys. Runs on a worker's thread.</summary>
    /// <exception cref="InvalidDataException">A row is invalid, out of order, or not in the region.</exception>
    public abstract void WriteTo(SstBuilder files, Region region, UploadKeyRange keys);

    public abstract void Succeed();

    /// <summary>Responds with an error for invalid rows.</summary>
    public abstract void Refuse(string reason);
}

/// <summary>
/// Proposes an entry at which all replicas hash their rows. It is not answered: the replicas report to PD, or PD asks
/// again.
/// </summary>
internal sealed class ProposeHashRequest(Context context, RegionToVerify wanted, IRegionEventListener events)
    : RegionRequest(context, TimeSpan.MaxValue)
{
    public Protocol.RaftCmdpb.ComputeHashRequest Command =>
        new() { VerificationId = wanted.VerificationId, ExpiredAt = wanted.ExpiredAt };

    public override Error? CheckOpen(Region region) => null;

    public override void Fail(Error error) => events.PdStepFailed(Context.RegionId, "hash the replicas", error.Message);
}

/// <param name="IsNew">The key had no lock before.</param>
internal readonly record struct TakenLock(ByteString Key, LockRecord Lock, bool IsNew);

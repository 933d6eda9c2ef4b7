using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Protocol.Rows;
using TiKvActors.Raft;
using TiKvActors.Regions.Monitoring;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Transactions.Commands;
using TiKvActors.Storage;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Scheduler;

/// <summary>
/// Runs the requests of one region that read, decide and write. Each step latches its keys, reads them at a read index,
/// decides on a reader's thread, proposes its writes in the term in which the keys were read, and releases the latches
/// when the entry is committed. Meanwhile all other writes to these keys wait. A write between the read and the
/// proposal would be overwritten by a decision that never saw it. Compare TiKV's src/storage/txn/scheduler.rs.
/// <para>
/// The scheduler also keeps what only a leader knows: locks in memory, lock waits, and the timestamps of reads. Like
/// <see cref="Peer"/>, it is pure and deterministic. Not thread-safe.
/// </para>
/// </summary>
internal sealed partial class TxnScheduler(ITxnSchedulerHost region, PeerConfig config, SharedPeerResources store)
{
    private static readonly string _writeFamily = ColumnFamilies.NameOf(ColumnFamily.Write);
    private static readonly string _lockFamily = ColumnFamilies.NameOf(ColumnFamily.Lock);

    private readonly Latches<RegionRequest> _latches = new();

    /// <summary>All latched requests, from admission to response.</summary>
    private readonly Dictionary<LatchedRequest, LatchedState> _latched = new(ReferenceEqualityComparer.Instance);

    private readonly LeaderLockCache _ownLocks = new();
    private readonly InMemoryPessimisticLocks _memoryLocks = new(config, store.LockMemory);
    private readonly CommitTsCalculator _timestamps = new(config, store.ProposedWrites);
    private readonly TsoWaitQueue _timestampWaits = new(config.TimestampWaitLimit);
    private readonly RegionSafePoint _safePoint = new();
    private readonly PendingRangeDeletions _rangeDeletions = new();
    private TxnSchedulerOutput? _output;

    /// <summary>The last entry that ingests rows into the unfenced region; 0 once it is applied.</summary>
    private ulong _ingestionIndex;

    private sealed class LatchedState
    {
        /// <summary>The term in which the keys were read.</summary>
        public ulong Term { get; set; }

        /// <summary>The region's last import when the keys were read.</summary>
        public ulong ImportId { get; set; }

        /// <summary>Whether rows were ingested that the step may not have seen. They take no latches.</summary>
        public bool MayMissIngestion { get; set; }

        /// <summary>Whether an import may have written rows into the fenced region that a step has not seen.</summary>
        public bool MayMissImport { get; set; }

        public LatchedDecision.Write? Proposed { get; set; }

        /// <summary>Keys whose locks the step deletes.</summary>
        public IReadOnlyList<ByteString> Unlocked { get; set; } = [];

        /// <summary>Locks that the step sets or changes.</summary>
        public IReadOnlyList<TakenLock> Locked { get; set; } = [];

        /// <summary>Keys whose in-memory locks end when the step is applied.</summary>
        public IReadOnlyList<ByteString> Replaced { get; set; } = [];
    }

    /// <summary>
    /// The number of requests that are not answered yet. Does not count blind writes that wait for latches.
    /// </summary>
    public int Pending => _latched.Count;

    /// <summary>The size of the writes of these requests that are in the open batch or in the log.</summary>
    public long PendingBytes { get; private set; }

    /// <summary>True if no request waits here and no lock is only in memory.</summary>
    public bool IsIdle => _latched.Count == 0 && _memoryLocks.IsEmpty && !_rangeDeletions.HasUnstamped;

    public bool HasOutput => _output is not null;

    private TxnSchedulerOutput Out => _output ??= new TxnSchedulerOutput();

    internal TxnSchedulerOutput? TakeOutput()
    {
        var output = _output;
        _output = null;
        return output;
    }

    /// <summary>Starts a request, which the peer has checked.</summary>
    public void Submit(LatchedRequest request)
    {
        _latched.Add(request, new LatchedState { MayMissImport = region.HasUncommitted });
        Latch(request);
    }

    private void Latch(LatchedRequest request, bool isNext = false)
    {
        request.Timeline?.Enter(RequestStage.Latch);
        _timestamps.NoteRead(request.ReadTs);
        request.KeyChooser?.Choose(_latched.Keys.Take(IKeyChooser.MaxCompetitors).Count(ChoosesKeys), IsTaken);
        if (_latches.Acquire(request, request.Keys, readKeys: request.ReadKeys, isNext: isNext))
            Read(request);
    }

    private static bool ChoosesKeys(RegionRequest request) => request is LatchedRequest { KeyChooser: not null };

    private bool IsTaken(ByteString key) =>
        _memoryLocks.In(region.Term).ContainsKey(key) || _latches.OwnersOf(key).Any(ChoosesKeys);

    private void Read(LatchedRequest request)
    {
        var state = _latched[request];
        state.Term = region.Term;
        state.ImportId = region.Region.ImportId;
        state.MayMissIngestion = _ingestionIndex != 0;
        region.Read(request);
    }

    /// <summary>
    /// Returns the task to decide a request on a snapshot that is taken now. Its keys are latched and its read index is
    /// applied.
    /// </summary>
    public EvaluateCommandTask PrepareDecision(LatchedRequest request, EmptyRangeCache? cleared)
    {
        // The reader doesn't touch the timeline, because this peer may answer the request meanwhile.
        request.Timeline?.Enter(RequestStage.Read);
        var mayHandOver = _lockWaits.Count > 0 && !request.AddsData;
        return new EvaluateCommandTask(request, _safePoint.Apply(region.Region))
        {
            InMemoryPessimisticLocks = _memoryLocks.In(region.Term),
            Cleared = cleared,
            RecentWriteFilter = _timestamps.KnownWritesIn(region.Term),
            KnownLocks = _ownLocks.Of(request.Keys),
            NextOwner = mayHandOver ? request.Keys.Select(_lockWaits.PeekOldest).FirstOrDefault(r => r != null) : null,
        };
    }

    /// <summary>
    /// Executes what a request has decided. Called in response to <see cref="PeerOutput.Decisions"/>.
    /// </summary>
    public void Decided(LatchedRequest request, TimeSpan now) => Conclude(request, now, mayWait: true);

    /// <param name="mayWait">Whether the request may wait for a timestamp from PD.</param>
    private void Conclude(LatchedRequest request, TimeSpan now, bool mayWait)
    {
        if (!_latched.TryGetValue(request, out var state))
            return;
        if (!region.IsLeader)
        {
            EndStep(request, region.ErrorOf(Refusal.NotLeader));
            return;
        }

        EndWaitsOf(request.ReleasingStartTs, new SortedKeys(request.Keys));
        var highestReadTs = _timestamps.HighestReadTs(region.Term, now);
        if (highestReadTs is null)
        {
            Out.WantsTimestamp = true;
            if (mayWait && request.CommitsAboveReads && _timestampWaits.TryAdd(request, now))
            {
                request.Timeline?.Enter(RequestStage.TimestampWait);
                return;
            }
        }

        var mustFallBack = state.MayMissIngestion && request.ReadKeys.Count > 0;
        switch (request.Conclude(mustFallBack ? null : highestReadTs))
        {
            case LatchedDecision.Write { Mutations.Count: 0 }:
                EndStep(request, null);
                break;
            case LatchedDecision.Write write when request.Handover is { } handover && MayAppend(handover, write):
                ProposeStep(request, state, handover.AppendTo(write));
                Grant(handover, request);
                break;
            case LatchedDecision.Write write:
                ProposeStep(request, state, write);
                break;
            case LatchedDecision.Wait wait:
                WaitForLock(request, wait, now);
                break;
            case LatchedDecision.SetFlashback flashback:
                region.ProposeOpenBatch();
                region.Propose(request, FlashbackCommand(flashback.StartTs), state.Term);
                break;
            case LatchedDecision.Unfence when state.MayMissImport:
                EndStep(request, RegionErrors.StaleCommand("the aborted import is still writing"));
                break;
            case LatchedDecision.Unfence unfence:
                var unfencing = new AdminRequest { CmdType = AdminCmdType.FenceRegion, Fence = unfence.Fence };
                region.Propose(request, new RaftCmdRequest { AdminRequest = unfencing }, state.Term);
                break;
        }
    }

    private void EndTimestampWaits(IReadOnlyList<LatchedRequest> requests, TimeSpan now)
    {
        foreach (var request in requests)
            Conclude(request, now, mayWait: false);
    }

    private static RaftCmdRequest FlashbackCommand(ulong flashbackStartTs) =>
        new()
        {
            AdminRequest =
                flashbackStartTs == 0
                    ? new AdminRequest
                    {
                        CmdType = AdminCmdType.FinishFlashback,
                        FinishFlashback = new FinishFlashbackRequest(),
                    }
                    : new AdminRequest
                    {
                        CmdType = AdminCmdType.PrepareFlashback,
                        PrepareFlashback = new PrepareFlashbackRequest { StartTs = flashbackStartTs },
                    },
        };

    /// <summary>Fails a request because the store could not read its keys. Nothing was proposed.</summary>
    public void DecisionFailed(LatchedRequest request, string reason) =>
        EndRequest(request, null, new ReadFailure(reason));

    private void ProposeStep(LatchedRequest request, LatchedState state, LatchedDecision.Write write)
    {
        if (
            (request.CheckKeys(region.Region) ?? request.CheckOpen(region.Region) ?? CheckNoImportSince(state)) is
            { } moved
        )
        {
            EndStep(request, moved);
            return;
        }

        if (state.Term != region.Term)
        {
            EndStep(request, region.ErrorOf(Refusal.StaleTerm));
            return;
        }

        if (write.Bytes > config.MaxEntryBytes)
        {
            EndStep(
                request,
                RegionErrors.RaftEntryTooLarge(region.Region.Id, (ulong)write.Bytes, (ulong)config.MaxEntryBytes)
            );
            return;
        }

        state.Locked = write.Locked;
        if (KeepInMemory(write))
        {
            EndStep(request, null);
            return;
        }

        state.Proposed = write;
        state.Unlocked = write.Unlocked;
        state.Replaced = _memoryLocks.ReplacedBy(write.Mutations, region.Term);
        NoteWriteRecords(write.Mutations);
        PendingBytes += write.Bytes;
        region.Write(request, write);
        // The versions below the safe point may be gone before this peer hears that the entry is applied, so it holds
        // for all reads from now on.
        _safePoint.Raise(write.GcSafePoint);
        if (write.AsyncCommitTs != 0)
            _timestamps.Add(request, write.AsyncCommitTs);
    }

    /// <summary>
    /// Refuses a decision that is older than an import. The import may have deleted what was read, without the latches.
    /// </summary>
    private Error? CheckNoImportSince(LatchedState state) =>
        state.ImportId == region.Region.ImportId
            ? null
            : RegionErrors.StaleCommand("an import has changed the region meanwhile");

    /// <summary>
    /// Makes the write records among mutations known to later checks for conflicts. Called before they are proposed.
    /// </summary>
    public void NoteWriteRecords(IReadOnlyList<Request> mutations)
    {
        foreach (var mutation in mutations)
        {
            if (mutation.Put is { } put && put.Cf == _writeFamily)
                store.ProposedWrites.Add(put.Key.Span);
            if (mutation.PutRows?.Cf != _writeFamily)
                continue;
            foreach (var row in PackedRow.All(mutation.PutRows.Rows.Span))
                store.ProposedWrites.Add(row.Key);
        }
    }

    /// <summary>Called before the rows of an import are proposed, and when another leader may propose some.</summary>
    public void NoteImportedRows()
    {
        foreach (var state in _latched.Values)
            state.MayMissImport = true;
    }

    /// <inheritdoc cref="CommitTsCalculator.NoteUnknownWrites"/>
    public void NoteUnknownWrites(ulong commitTs) => _timestamps.NoteUnknownWrites(commitTs);

    /// <summary>
    /// Chooses the timestamp at which watchers see an ingestion. It is above all earlier reads, and below all commit
    /// timestamps that this leader chooses later. The caller proposes immediately, and calls
    /// <see cref="NoteIngestion"/>.
    /// </summary>
    /// <returns>Null if PD has to issue a timestamp first. It is asked for one.</returns>
    public ulong? TakeTimestampAbove(ulong minimum, TimeSpan now)
    {
        if (_timestamps.HighestReadTs(region.Term, now) is not { } highestReadTs)
        {
            Out.WantsTimestamp = true;
            return null;
        }

        var timestamp = Math.Max(minimum, highestReadTs) + 1;
        _timestamps.NoteRead(timestamp);
        return timestamp;
    }

    /// <summary>Makes reads and the safe timestamp wait until the entry of an ingestion is applied.</summary>
    public void NoteIngestion(ulong index)
    {
        _ingestionIndex = index;
        foreach (var state in _latched.Values)
            state.MayMissIngestion = true;
    }

    /// <returns>False if the step has to be proposed.</returns>
    private bool KeepInMemory(LatchedDecision.Write write) =>
        write.Pessimistic.Count > 0
        && !region.IsSplitting
        && !region.IsTransferring
        && _memoryLocks.TryTake(write.Pessimistic, region.Term);

    /// <summary>
    /// Returns whether a blind write, or the current step of a request, may end when its entry is committed, before it
    /// is applied. If it replaces locks in memory, those locks have to stay until then.
    /// </summary>
    public bool MayEndEarly(RegionRequest request) =>
        request switch
        {
            RangeDeletionRequest => false,
            WriteRequest write => !ChangesLocks(write),
            LatchedRequest latched => _latched.TryGetValue(latched, out var state)
                && state is { Proposed: not null, Replaced.Count: 0 },
            _ => false,
        };

    private static bool ChangesLocks(WriteRequest write) =>
        write.Mutations.Any(m => (m.Put?.Cf ?? m.PutRows?.Cf ?? m.Delete?.Cf ?? m.DeleteRange.Cf) == _lockFamily);

    /// <summary>
    /// Ends a step that is certain to be applied, was refused, or wrote nothing. The request continues with its next
    /// step or is answered.
    /// </summary>
    public void EndStep(LatchedRequest request, Error? error)
    {
        if (!_latched.TryGetValue(request, out var state))
            return;
        if (state.Proposed is { } proposed)
        {
            state.Proposed = null;
            PendingBytes -= proposed.Bytes;
            if (error is null && region.IsLeader && state.Term == region.Term)
                _ownLocks.Record(proposed);
        }

        if (error is null)
            _memoryLocks.Remove(state.Replaced, region.Term);
        state.Replaced = [];
        _timestamps.Remove(request);
        if (error is not null || !request.HasNextStep())
        {
            EndRequest(request, error);
            return;
        }

        var ready = _latches.Release(request);
        if (region.IsLeader)
            Latch(request);
        else
            EndRequest(request, region.ErrorOf(Refusal.NotLeader));
        OnLatchesAcquired(ready);
        WakeWaiters(state);
    }

    private void EndRequest(LatchedRequest request, Error? error, object? result = null)
    {
        if (!_latched.Remove(request, out var state))
            return;
        region.Reply(request, error, result);
        // Wake requests that wait for locks before the latches are released: they have waited longer than those that
        // wait for a latch.
        var locked = error is null ? state.Locked : [];
        RedirectWaits(locked);
        EndWoken(request, locked);
        WakeWaiters(state);
        OnLatchesAcquired(_latches.Release(request));
    }

    private void WakeWaiters(LatchedState state)
    {
        var unlocked = state.Unlocked;
        state.Unlocked = [];
        foreach (var key in unlocked)
            WakeNext(key);
    }

    /// <summary>
    /// Continues requests that have got their latches. A latched request keeps them. A blind write releases them
    /// immediately, because whatever comes later is proposed after it.
    /// </summary>
    private void OnLatchesAcquired(List<RegionRequest> ready)
    {
        var next = new Queue<RegionRequest>(ready);
        while (next.TryDequeue(out var request))
        {
            if (request is LatchedRequest latched)
            {
                Read(latched);
                continue;
            }

            if (request is RangeDeletionRequest rangeDeletion)
            {
                AwaitTimestamp(rangeDeletion);
                continue;
            }

            region.Write((WriteRequest)request);
            foreach (var later in _latches.Release(request))
                next.Enqueue(later);
        }
    }

    /// <summary>
    /// Makes a blind write wait if one of its keys or ranges is latched. The write then queues for all of them, also
    /// for free ones. Otherwise a later request could latch a free key, decide on a value from before the write, and be
    /// proposed after it.
    /// </summary>
    /// <returns>
    /// True if the write now waits. Completes with <see cref="ITxnSchedulerHost.Write(WriteRequest)"/>.
    /// </returns>
    public bool WaitsForLatch(WriteRequest write)
    {
        if (!_latches.HasHolders && write is not RangeDeletionRequest)
            return false;
        var keys = new List<ByteString>();
        var ranges = new List<LatchRange>();
        var mustWait = false;
        foreach (var mutation in write.Mutations)
        {
            if (mutation.DeleteRange is { } deletion)
            {
                var range = new LatchRange(deletion.StartKey, deletion.EndKey);
                ranges.Add(range);
                mustWait |= _latches.IsHeld(range);
                continue;
            }

            var key = mutation.Put?.Key ?? mutation.Delete.Key;
            keys.Add(key);
            mustWait |= _latches.IsHeld(key);
        }

        if (write is RangeDeletionRequest rangeDeletion)
        {
            if (_latches.Acquire(write, [], ranges))
                AwaitTimestamp(rangeDeletion);
            return true;
        }

        if (mustWait)
            write.Timeline?.Enter(RequestStage.Latch);
        return mustWait && !_latches.Acquire(write, RequestKeys.Sorted([.. keys]), ranges);
    }

    /// <summary>True while a range deletion has its latches, and is not applied.</summary>
    public bool IsDeletingRange => !_rangeDeletions.IsEmpty;

    /// <summary>Asks PD for the timestamp of a range deletion that has its latches.</summary>
    private void AwaitTimestamp(RangeDeletionRequest rangeDeletion)
    {
        rangeDeletion.Timeline?.Enter(RequestStage.TimestampWait);
        _rangeDeletions.Add(rangeDeletion);
        Out.WantsNewTimestamp = true;
    }

    /// <summary>
    /// Proposes the next range deletion. Watchers tell deletions apart by their timestamps, so no two share one.
    /// </summary>
    private void ProposeRangeDeletion(ulong timestamp)
    {
        if (_rangeDeletions.TakeNextUnstamped() is not { } rangeDeletion)
            return;
        rangeDeletion.Stamp(timestamp);
        // Feeds read the values of earlier commits before the entry of a deletion is applied.
        region.ProposeOpenBatch();
        region.Write(rangeDeletion);
        Out.WantsNewTimestamp |= _rangeDeletions.HasUnstamped;
    }

    private void RefuseExpiredRangeDeletions(TimeSpan now)
    {
        foreach (var rangeDeletion in _rangeDeletions.TakeExpired(now))
            region.Refuse(
                rangeDeletion,
                RegionErrors.ServerIsBusy("PD has issued no timestamp for the deletion", PeerConfig.BusyBackoff)
            );
    }

    /// <summary>
    /// Releases the latches of a range deletion that was applied or has failed. Any earlier, a commit could still read
    /// its lock, and would then write a record whose value is gone.
    /// </summary>
    internal void EndRangeDeletion(RangeDeletionRequest rangeDeletion)
    {
        _rangeDeletions.Remove(rangeDeletion);
        OnLatchesAcquired(_latches.Release(rangeDeletion));
    }

    /// <summary>
    /// Discards what only a leader knows. Removes and returns all requests that hold latches, or wait for latches or
    /// locks, and are in no log. Requests that are in the log continue waiting for their entry. They lose their
    /// latches, because a follower accepts no writes anyway.
    /// </summary>
    /// <param name="inLog">The requests whose proposals are in the log.</param>
    public List<RegionRequest> StepDown(IReadOnlySet<RegionRequest> inLog)
    {
        _memoryLocks.Clear(region.Term);
        _ownLocks.Clear();
        // Don't ask PD for a timestamp any more: it would not be above the reads that the next leader serves.
        if (_output is not null)
            _output.WantsTimestamp = _output.WantsNewTimestamp = false;
        var requests = new List<RegionRequest>(
            _latches.ReleaseAll().OfType<WriteRequest>().Except(_rangeDeletions.Proposed)
        );
        foreach (var (request, state) in _latched.Where(l => !inLog.Contains(l.Key)).ToList())
        {
            _latched.Remove(request);
            PendingBytes -= state.Proposed?.Bytes ?? 0;
            requests.Add(request);
        }

        NoteImportedRows();
        ForgetLockWaits();
        _timestampWaits.TakeAll();
        _rangeDeletions.Clear();
        _ingestionIndex = 0;
        return requests;
    }

    // ---- reads

    /// <summary>The safe point from PD, below which no transaction may read any more. Never decreases.</summary>
    public ulong TxnSafePoint
    {
        set => _safePoint.Raise(value);
    }

    /// <summary>
    /// Records the timestamp of a read, and makes the read wait until the commits in progress that it has to see are
    /// applied.
    /// </summary>
    public void BeginRead(ReadRequest read)
    {
        _timestamps.NoteRead(read.FenceTs);
        read.MinAppliedIndex = Math.Max(read.MinAppliedIndex, _ingestionIndex);
        var visible = _timestamps.VisibleTo(read);
        if (visible.Any(c => c.MinAppliedIndex == 0))
            region.ProposeOpenBatch();
        foreach (var commit in visible)
            read.MinAppliedIndex = Math.Max(read.MinAppliedIndex, commit.MinAppliedIndex);
        if (read.MapsKeys)
            read.PendingCommits =
            [
                .. _timestamps
                    .AtOrBelow(read.FenceTs)
                    .Where(commit => commit.MinAppliedIndex == 0 || commit.MinAppliedIndex > read.MinAppliedIndex)
                    .Select(commit => new SortedKeys(commit.Keys)),
            ];
    }

    /// <summary>Returns the task to answer a read from a snapshot that is taken now.</summary>
    public ReadTask PrepareRead(ReadRequest read, ulong appliedIndex, EmptyRangeCache? cleared, RegionLoad? load)
    {
        read.Timeline?.Enter(RequestStage.ReaderWait);
        return new ReadTask(read, _safePoint.Apply(region.Region), load)
        {
            InMemoryPessimisticLocks = _memoryLocks.In(region.Term),
            Cleared = cleared,
            AppliedIndex = appliedIndex,
        };
    }

    /// <param name="term">
    /// A term in which this peer already led when it asked PD for <paramref name="timestamp"/>.
    /// </param>
    public void TimestampIssued(ulong term, ulong timestamp, TimeSpan now)
    {
        if (region.IsLeader && region.Term == term)
        {
            _timestamps.Issued(term, timestamp, now);
            if (_output is not { WantsNewTimestamp: true })
                ProposeRangeDeletion(timestamp);
            EndTimestampWaits(_timestampWaits.TakeAll(), now);
        }
        else if (!_timestampWaits.IsEmpty)
        {
            Out.WantsTimestamp = true;
        }
    }

    /// <summary>Makes this leader choose only commit timestamps above <paramref name="timestamp"/>.</summary>
    public void CommitAbove(ulong timestamp) => _timestamps.NoteRead(timestamp);

    /// <inheritdoc cref="CommitTsCalculator.Resolve"/>
    public ulong? Resolve(ulong timestamp) =>
        _rangeDeletions.IsEmpty && _ingestionIndex == 0 ? _timestamps.Resolve(timestamp) : null;

    // ---- locks

    /// <summary>
    /// Proposes all in-memory locks as rows, because their loss can be foreseen: the leadership is to be transferred,
    /// or the region is to be split or merged. A prewrite that misses its lock is refused if the key has been written
    /// since.
    /// </summary>
    public void ProposeMemoryLocks() => Propose(_memoryLocks.In(region.Term));

    /// <summary>
    /// Counts a tick of a leader. Proposes in-memory locks that last long, because the locks of dead clients are looked
    /// for in the rows.
    /// </summary>
    public void ProposeLongLivedLocks()
    {
        if (_memoryLocks.Tick())
            Propose(_memoryLocks.TakeLongLived(region.Term));
    }

    /// <summary>
    /// The locks stay in memory until the entry is applied. Everything that is proposed from now on comes after them.
    /// </summary>
    private void Propose(IEnumerable<KeyValuePair<ByteString, LockRecord>> locks)
    {
        if (_memoryLocks.In(region.Term).IsEmpty || region.IsTransferring)
            return;
        region.ProposeOpenBatch();
        // Skip locks that an entry in the log already replaces or deletes: writing them again would undo that.
        var ended = _latched.Values.SelectMany(l => l.Replaced).ToHashSet(SeededHashComparer.Instance);
        var left = locks.Where(l => !ended.Contains(l.Key)).ToList();
        if (left.Count == 0)
            return;
        var command = new RaftCmdRequest();
        command.Requests.AddRange(
            left.Select(l => new Request
            {
                CmdType = CmdType.Put,
                Put = new PutRequest
                {
                    Cf = _lockFamily,
                    Key = l.Key,
                    Value = UnsafeByteOperations.UnsafeWrap(l.Value.Encode()),
                },
            })
        );
        region.Propose(new PersistLocksRequest(left), command, region.Term);
    }

    /// <summary>Removes the locks from memory that the rows now have, except those that have changed since.</summary>
    internal void EndTransfer(PersistLocksRequest transfer, Error? error)
    {
        if (error is not null)
            return;
        _ownLocks.Clear();
        _memoryLocks.RemoveUnchanged(transfer.Locks, region.Term);
    }

    /// <summary>
    /// Discards locks that a blind write has changed. Deleting a range deletes its locks too, without regard to
    /// transactions. In API mode v1 a raw write may change the lock column family.
    /// </summary>
    public void Written(WriteRequest write)
    {
        if (_ownLocks.IsInUse && ChangesLocks(write))
            _ownLocks.Clear();
        if (_memoryLocks.IsEmpty)
            return;
        foreach (var range in write.Mutations.Select(m => m.DeleteRange).Where(r => r?.Cf == _lockFamily))
        {
            var isGone = (ByteString k) => RegionKeys.Contains(range.StartKey.Span, range.EndKey.Span, k.Span);
            _memoryLocks.Remove(_memoryLocks.In(region.Term).Keys.Where(isGone), region.Term);
        }
    }

    /// <summary>
    /// Records that another region was merged into this one. Its locks, and the timestamps at which its keys were read,
    /// are not known here. Timestamps that were requested before must not be passed to <see cref="TimestampIssued"/>:
    /// later reads of the other region may be above them.
    /// </summary>
    public void Merged()
    {
        _ownLocks.Clear();
        _timestamps.Forget();
    }

    /// <summary>Records that entries were applied, after the steps in them have ended.</summary>
    /// <param name="index">The last of these entries.</param>
    /// <param name="isSplit">
    /// True if one of them has split the region. The locks of the other parts are no longer known here.
    /// </param>
    /// <param name="locks">
    /// The number of locks in the region's rows; null if it is not known, or if further writes are committed.
    /// </param>
    public void Applied(ulong index, bool isSplit, int? locks)
    {
        if (index >= _ingestionIndex)
            _ingestionIndex = 0;
        if (isSplit)
        {
            _ownLocks.Clear();
            _memoryLocks.Remove(
                _memoryLocks.In(region.Term).Keys.Where(k => !KeyRanges.Contains(region.Region, k)),
                region.Term
            );
        }

        _ownLocks.Compare(locks);
    }
}

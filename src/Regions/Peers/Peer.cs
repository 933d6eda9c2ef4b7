using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Liveness;
using TiKvActors.Regions.Monitoring;
using TiKvActors.Storage;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// One replica of one region: a <see cref="RaftNode"/> plus what a region adds to it (range, epoch, requests,
/// snapshots, compaction). Pure and deterministic: no actor, no clock, no disk. Inputs are method calls with a
/// monotonic <c>now</c>; <see cref="TakeOutput"/> returns everything that the caller has to do. Not thread-safe.
/// Compare TiKV's components/raftstore/src/store/peer.rs.
/// <code>
///              append to an uninitialised or far-behind peer
///   Normal  ────────────── snapshot staged ──────────────►  Applying
///     │     ◄───────────────── Installed ─────────────────     │
///     └── own removal applied ──►  Tombstone  ◄── told to go ──┘
/// </code>
/// This class passes each event to the parts that it concerns, in the right order. The parts own the state.
/// </summary>
internal sealed class Peer
{
    private readonly RaftSender _sender;
    private readonly PeerBacklog _backlog;

    private SoftState _soft;

    /// <param name="onRaftEvent">
    /// Receives the reasons for the decisions of the Raft node; null if they are not needed.
    /// </param>
    public Peer(
        PeerConfig config,
        SharedPeerResources store,
        PeerInitialState initial,
        StoreLiveness liveness,
        Random random,
        TimeSpan now,
        Action<RaftDebugEvent>? onRaftEvent = null
    )
    {
        Liveness = new PeerLiveness(liveness, initial.Region.Id, initial.Self.Id, id =>
            _sender!.Find(id)?.StoreId ?? 0
        );
        Raft = new RaftNode(
            store.Bind(config.Raft) with
            {
                Id = initial.Self.Id,
                Name = $"{MetaRegion.Describe(initial.Region.Id)}, peer {initial.Self.Id}",
                OnEvent = onRaftEvent,
            },
            new RaftInitialState
            {
                HardState = initial.HardState,
                ConfState = RegionTransitions.ToConfState(initial.Region),
                AppliedIndex = initial.AppliedIndex,
                TruncatedIndex = initial.TruncatedIndex,
                TruncatedTerm = initial.TruncatedTerm,
                Entries = initial.Entries,
                NeverRan = initial.NeverRan,
                HeadStartTicks = initial.HeadStartTicks,
            },
            Liveness,
            random,
            now
        );
        _soft = new SoftState(Raft.LeaderId, Raft.Role, Raft.Term);
        Replica = new Replica(config, Raft, initial);
        OutgoingSnapshots = new OutgoingSnapshots(Replica, Raft, config, store.Topology);
        _sender = new RaftSender(Replica, Raft, OutgoingSnapshots, initial.Segments, id =>
            FollowerSpace!.MayUseReserve(id)
        );
        Storage = new PeerStorage(Replica, Raft, _sender, initial);
        _backlog = new PeerBacklog(Raft, store.Pressure, Storage.Segments, store.RaftLogSpace);
        Validator = new RequestValidator(Replica, Raft, Liveness, store.Space);
        Requests = new PeerRequestDispatcher(Replica, Raft, Liveness, Validator, _sender, store, random);
        Raft.Links = Requests.Links;
        IncomingSnapshot = new IncomingSnapshot(Replica, Raft, Requests);
        Transfer = new LeadershipTransfer(Replica, Raft, Requests, Liveness, store.Topology);
        Removal = new StalePeerDetector(Replica, Raft, Requests);
        Split = new PeerSplit(Replica, Validator, Requests.Proposer);
        Merge = new PeerMerge(Replica, Raft, Validator, Requests.Proposer, Removal, initial.Merge);
        Membership = new PeerMembership(Replica, Raft, Validator, Requests.Proposer, Merge, Liveness, Storage.Segments);
        Compaction = new LogCompaction(Replica, Raft, Storage.Segments, Merge, store.RaftLogSpace);
        FollowerSpace = new FollowerSpace(
            Replica,
            Raft,
            Liveness,
            Validator,
            Storage.Segments,
            Requests.Proposer,
            Merge,
            store
        );
    }

    public RaftNode Raft { get; }

    public Replica Replica { get; }

    public RequestValidator Validator { get; }

    public PeerRequestDispatcher Requests { get; }

    internal PeerStorage Storage { get; }

    internal IncomingSnapshot IncomingSnapshot { get; }

    public OutgoingSnapshots OutgoingSnapshots { get; }

    internal PeerSplit Split { get; }

    internal PeerMerge Merge { get; }

    internal PeerMembership Membership { get; }

    internal LeadershipTransfer Transfer { get; }

    internal StalePeerDetector Removal { get; }

    internal LogCompaction Compaction { get; }

    internal FollowerSpace FollowerSpace { get; }

    public PeerLiveness Liveness { get; }

    public Region Region => Replica.Region;

    public MetaPeer Self => Replica.Self;

    public bool IsLeader => Raft.IsLeader;

    public bool HasOutput => Replica.HasOutput || Raft.HasReady || Requests.HasOutput;

    internal PeerStatus Status =>
        new(
            Region,
            Self,
            Replica.Leader,
            Raft.Term,
            Replica.AppliedIndex,
            Raft.CommittedIndex,
            Raft.LastIndex,
            Raft.TruncatedIndex,
            Storage.Segments.TotalBytes,
            Replica.State
        )
        {
            PendingWrites = Requests.Proposals.PendingWrites,
            PendingWriteBytes = Requests.Proposals.PendingWriteBytes,
            PendingReads = Requests.Reads.Pending,
            Followers = Raft.Followers,
        };

    // ---- requests and messages

    /// <summary>Sets the conditions of the store and the region under which requests are admitted.</summary>
    internal void SetAdmission(string? diskFull, ulong txnSafePoint, double splitPressure)
    {
        Validator.DiskFull = diskFull;
        Requests.Scheduler.TxnSafePoint = txnSafePoint;
        Requests.Throttle.SplitPressure = splitPressure;
    }

    /// <summary>Gives up the peer's leadership and quotas, and fails all requests that still wait.</summary>
    internal void Stop(string reason)
    {
        Liveness.StepDown();
        _backlog.Stop();
        Membership.Stop();
        Requests.FailAll(reason);
    }

    public void Submit(RegionRequest request, TimeSpan now) => Submit(request, now, wasThrottled: false);

    /// <summary>
    /// Submits the writes whose wait is over. They are checked again, because the region may have changed.
    /// </summary>
    private void ReleaseThrottled(TimeSpan now)
    {
        while (Requests.Throttle.TakeNext(now) is { } write)
            Submit(write, now, wasThrottled: true);
    }

    private void Submit(RegionRequest request, TimeSpan now, bool wasThrottled)
    {
        if (PeerReads.IsStaleRead(request))
        {
            Requests.Reads.ReadStale((ReadRequest)request, now);
            return;
        }

        Raft.ExpediteElection(now);
        if (request.Deadline <= now)
        {
            Replica.Reply(request, RegionErrors.DeadlineExceeded());
            return;
        }

        var error = Validator.Check(request) ?? FollowerSpace.CheckRoom(request);
        if (Requests.Held.TryHold(request, error))
            return;
        if (error is not null)
        {
            Replica.Reply(request, error);
            return;
        }

        switch (request)
        {
            case ReadRequest read:
                Requests.Reads.Submit(read);
                break;
            case WriteRequest or LatchedRequest or MetaWriteRequest:
                var mayProceed = wasThrottled || Requests.Throttle.Admit(request, now);
                if (mayProceed)
                    Requests.SubmitWrite(request);
                break;
            case SplitRequest split:
                Split.Submit(split);
                break;
            case MergeRequest merge:
                Merge.Submit(merge);
                break;
            case ChangePeersRequest change:
                Membership.Submit(change);
                break;
            case TransferLeaderRequest transfer:
                Transfer.Submit(transfer);
                break;
            case SstUploadRequest upload:
                Replica.Out.Uploads = [.. Replica.Out.Uploads, upload];
                break;
            case ImportFenceRequest fence:
                var fencing = new AdminRequest { CmdType = AdminCmdType.FenceRegion, Fence = fence.Fence };
                Requests.Proposer.Propose([fence], new RaftCmdRequest { AdminRequest = fencing });
                break;
            case RecordGcRequest gc:
                Requests.Proposer.Propose([gc], new RaftCmdRequest { AdminRequest = gc.Command });
                break;
            case ProposeHashRequest hash:
                var command = new AdminRequest { CmdType = AdminCmdType.ComputeHash, ComputeHash = hash.Command };
                Requests.Proposer.Propose([hash], new RaftCmdRequest { AdminRequest = command });
                break;
            default:
                throw new InvalidOperationException($"{request.GetType().Name} is not a region request");
        }
    }

    /// <summary>Handles the store's messages that need no worker. Returns false for all others.</summary>
    internal bool Receive(object message, TimeSpan now)
    {
        switch (message)
        {
            case PeerMessage.IgnoreStores lost:
                Membership.IgnoreStores(lost.Epoch, lost.StoreIds, lost.MinVersion, lost.IsSuccessor);
                return true;
            case PeerMessage.GiveUp last:
                Removal.GiveUp(last.Epoch);
                return true;
            case PeerMessage.LogEntriesRead read:
                Storage.ProvideEntries(read.Read, read.Entries);
                return true;
            case PeerMessage.LinkDrained:
                ReleaseThrottled(now);
                return true;
            case PeerMessage.MergedAway:
                Removal.BecomeTombstone();
                return true;
            default:
                return false;
        }
    }

    /// <summary>
    /// Handles a message for this region. Any message may be lost, late, repeated or meant for an earlier peer.
    /// </summary>
    public void Step(RaftMessage message, TimeSpan now)
    {
        if (
            Replica.State == PeerState.Tombstone
            || message.FromPeer is null
            || message.ToPeer is null
            || message.ToPeer.StoreId != Replica.Config.StoreId
        )
            return;
        if (message.ToPeer.Id != Self.Id || message.IsTombstone)
        {
            Removal.CheckRemoved(message);
            return;
        }

        // Some of these come from a peer of another region.
        if (message.Merge is not null)
        {
            Merge.Step(message, Compaction.CompactedIndex);
            return;
        }

        if (Removal.IsFromStalePeer(message))
        {
            Removal.AnswerStalePeer(message);
            return;
        }

        if (message.DelegatedSnapshot is { } delegated)
            OutgoingSnapshots.Step(message.FromPeer, delegated);
        if (message.HasReplicaBytes)
            FollowerSpace.OnReplicaMeasured(message.FromPeer.Id, message.ReplicaBytes);
        // A message without content asks whether its sender is still a member. This one is, so it needs no response: it
        // will hear from the next leader.
        if (message.Message is null)
            return;
        if (message.Message.MsgType is MessageType.MsgAppend or MessageType.MsgHeartbeat or MessageType.MsgSnapshot)
            Removal.ResetLeaderSilence();

        _sender.Remember(message.FromPeer);
        if (_backlog.MustDrop(message.Message) || FollowerSpace.MustDrop(message))
            return;
        if (message.Message.MsgType == MessageType.MsgSnapshot)
            IncomingSnapshot.OnAnnounced(message, now);
        else if (!Requests.Reads.TryStep(message.Message, now))
            Raft.Step(message.Message, now);
        if (message.Message.MsgType == MessageType.MsgHeartbeatResponse)
            Membership.CheckWaiting();
        if (message.SnapshotIsUrgent && IncomingSnapshot.IsPulling)
            Replica.Out.ExpeditePull = true;
    }

    /// <summary>Returns the peer's part of a <see cref="Stores.ReplicaAvailability"/>.</summary>
    public Protocol.ReplicaReport Report() =>
        new()
        {
            RegionId = Region.Id,
            Peers = { Region.Peers },
            Term = Raft.Term,
            Leads = IsLeader,
            LaggingPeerIds = { Membership.FindLagging() },
            DegradedPeerIds = { Raft.Followers.Select(f => f.Id).Where(Liveness.IsDegraded) },
        };

    // ---- ticks

    /// <summary>
    /// Counts one tick and does what is due. After a pause of the process, the caller calls this once, however long the
    /// pause was. The caller may also skip ticks in which nothing is due (<see cref="IdleTicks"/>), and account for
    /// them later.
    /// </summary>
    public void Tick(TimeSpan now)
    {
        if (Replica.State == PeerState.Tombstone)
            return;
        Requests.Held.Tick();
        FollowerSpace.Update();
        Raft.Tick(now);
        Requests.Tick(now);
        ReleaseThrottled(now);
        Removal.CheckLeaderSilence(IncomingSnapshot.IsPulling);
        Transfer.Tick();
        Membership.Tick();
        if (IsLeader)
        {
            Requests.Scheduler.ProposeLongLivedLocks();
            Compaction.Tick();
        }

        OutgoingSnapshots.Tick();
        Merge.Tick();
    }

    /// <summary>
    /// The number of coming ticks that would only make counters larger, unless something else happens;
    /// <see cref="int.MaxValue"/> if nothing is outstanding.
    /// </summary>
    public int IdleTicks
    {
        get
        {
            // Each of these does something in every tick.
            if (
                Replica.State != PeerState.Normal
                || Removal.NeedsTicks
                || Transfer.NeedsTicks
                || Requests.NeedsTicks
                || !Merge.IsIdle
                || !Split.IsIdle
                || Membership.NeedsTicks
                || OutgoingSnapshots.NeedsTicks
                || Compaction.NeedsTick
            )
                return 0;
            return Requests.Proposals.IsEmpty
                ? Raft.IdleTicks
                : Math.Min(Raft.IdleTicks, Replica.Config.Raft.LazyFollowUpTicks);
        }
    }

    // ---- output

    /// <summary>Returns everything that the caller has to do, as accumulated since the last call.</summary>
    internal PeerOutput TakeOutput(TimeSpan now)
    {
        var released = Requests.Held.Release();
        if (released is not null)
        {
            foreach (var request in released)
                Submit(request, now);
        }

        Requests.Proposer.ProposeOpenBatch();
        Requests.Reads.RequestReadIndex(now);
        FollowerSpace.Update();
        var couldPersist = Storage.InFlight is null;
        if (Raft.HasReady)
            HandleReady(Raft.TakeReady(), now);
        IncomingSnapshot.ForgetIfUnused(couldPersist);

        _backlog.Update();
        var output = Replica.TakeOutput();
        output.Transactions = Requests.Scheduler.TakeOutput();
        return output;
    }

    private void HandleReady(Ready ready, TimeSpan now)
    {
        if (ready.SoftState is { } soft)
            OnSoftState(soft);
        foreach (var message in ready.Messages)
            _sender.Send(message);
        if (ready.MustPersist)
        {
            Storage.Persist(ready);
            Requests.Proposals.EnterStage(ready.Entries, RequestStage.Persist);
            if (ready.Snapshot is not null)
                IncomingSnapshot.BeginInstall(ready);
        }

        if (ready.CommittedEntries.Count > 0)
            Requests.OnCommitted(ready.CommittedEntries);
        foreach (var read in ready.ReadStates)
            Requests.Reads.OnReadState(read, now);
        foreach (var requestId in ready.DroppedReads)
            Requests.Reads.OnReadDropped(requestId);
        foreach (var read in ready.LogReads)
        {
            Requests.Links.Reserve(read, Storage.Segments.TotalBytes);
            Storage.ReadEntries(read);
        }

        foreach (var request in ready.SnapshotRequests)
        {
            OutgoingSnapshots.OnRequested(request);
            Merge.OnSnapshotNeeded(request.To);
        }
    }

    private void OnSoftState(SoftState soft)
    {
        var led = _soft.Role == RaftRole.Leader;
        var leads = soft.Role == RaftRole.Leader;
        if (!led && (soft.Term != _soft.Term || soft.LeaderId != _soft.LeaderId))
            Requests.Reads.FailReplicaReads();
        _soft = soft;
        Merge.OnLeaderChanged();
        if (led && !leads)
            Requests.OnStepDown();
        if (leads && !led)
        {
            Requests.Proposals.OnRoleChanged();
            Replica.Out.ReportToPd = true;
            Replica.Out.AwaitsApplication = true;
        }
    }

    // ---- results of the output

    /// <summary>
    /// Records that the write which <see cref="PeerOutput.Persist"/> asked for is durable, as event
    /// <paramref name="sequenceNr"/>.
    /// </summary>
    public void Persisted(long sequenceNr)
    {
        Requests.Proposals.EnterStage(Storage.InFlight?.Entries ?? [], RequestStage.Commit);
        Storage.Persisted(sequenceNr);
        _backlog.Update();
    }

    /// <summary>
    /// Records that the snapshot is installed in the journal and in the data engine. The journal's last event has the
    /// number <paramref name="sequenceNr"/>.
    /// </summary>
    public void Installed(Region region, long sequenceNr)
    {
        var snapshot = Storage.InFlight?.Snapshot;
        Invariant.Check(
            snapshot is not null,
            $"{Replica.RegionName}, peer {Self.Id}: a snapshot was installed, but no installation was requested"
        );
        Replica.Region = region;
        Replica.Self = RegionTransitions.FindPeer(region, Self.Id) ?? Self;
        Replica.State = PeerState.Normal;
        Replica.AppliedIndex = snapshot.Metadata.Index;
        Replica.Cleared = null;
        Merge.OnSnapshotInstalled();
        OutgoingSnapshots.OnSnapshotInstalled();
        Compaction.OnSnapshotInstalled();
        Requests.Proposals.OnSnapshotInstalled();
        IncomingSnapshot.OnInstalled();
        Storage.Installed(sequenceNr);
        _backlog.Update();
    }

    /// <summary>
    /// Records that all entries up to <paramref name="appliedIndex"/> are applied and written. The effects are those of
    /// the entries since the last call, in order.
    /// </summary>
    /// <param name="locks">The number of locks in the region's rows; null if unknown.</param>
    public void Applied(ulong appliedIndex, IReadOnlyList<ApplyEffect> effects, int? locks, TimeSpan now)
    {
        Invariant.Check(
            appliedIndex > Replica.AppliedIndex,
            $"{Replica.RegionName}, peer {Self.Id}: the applied index must increase, "
                + $"but changed from {Replica.AppliedIndex} to {appliedIndex}"
        );
        // The writes in the open batch were accepted under the old epoch, so they must be proposed with it.
        if (effects.Count > 0)
            Requests.Proposer.ProposeOpenBatch();
        foreach (var effect in effects)
            TakeEffect(effect);
        Replica.AppliedIndex = appliedIndex;
        Raft.AdvanceApplied(appliedIndex);
        Requests.OnApplied(effects, locks, now);
        _backlog.Update();
        ReleaseThrottled(now);
    }

    private void TakeEffect(ApplyEffect effect)
    {
        switch (effect)
        {
            case ApplyEffect.PeersChanged changed:
                Replica.Region = changed.Region;
                Raft.ApplyConfChange(changed.Index, changed.Change);
                Replica.Self = RegionTransitions.FindPeer(Region, Self.Id) ?? Self;
                Replica.Out.ReportToPd |= IsLeader;
                if (changed.RemovedSelf)
                    Removal.BecomeTombstone();
                break;
            case ApplyEffect.Split split:
                Replica.Region = split.Derived;
                Replica.Out.RangeChanges =
                [
                    .. Replica.Out.RangeChanges,
                    new SplitResult(split.Derived, split.Regions, split.Created, IsLeader),
                ];
                Replica.Out.ReportToPd |= IsLeader;
                break;
            case ApplyEffect.MergePrepared prepared:
                Replica.Region = prepared.Region;
                Merge.OnPrepared(prepared);
                Requests.OnMergePrepared();
                Replica.Out.ReportToPd |= IsLeader;
                break;
            case ApplyEffect.Merged merged:
                Replica.Region = merged.Region;
                Merge.OnMerged(merged);
                Replica.Out.ReportToPd |= IsLeader;
                break;
            case ApplyEffect.MergeEnded ended:
                Replica.Region = ended.Region;
                Merge.OnEnded();
                Replica.Out.ReportToPd |= IsLeader;
                break;
            case ApplyEffect.RegionUpdated updated:
                Replica.Region = updated.Region;
                break;
            case ApplyEffect.Fenced fenced:
                Replica.Region = fenced.Region;
                Replica.Out.ReportToPd |= IsLeader;
                break;
            case ApplyEffect.LogCompacted compacted:
                Compaction.OnCompacted(compacted.CompactIndex);
                Storage.WantTruncation(compacted.CompactIndex, compacted.CompactTerm);
                break;
        }
    }
}

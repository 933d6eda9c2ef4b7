using TiKvActors.Protocol;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Scheduler;
using TiKvActors.Regions.Splits;
using TiKvActors.Storage.Stores;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Regions.Peers.Shell;

/// <summary>
/// Drives a running <see cref="Peer"/>. <see cref="Receive"/> passes messages in. <see cref="Pump"/> takes one
/// output for many of them, and has it persisted, sent, applied and read, with a fail point between any two steps.
/// </summary>
internal sealed class PeerDriver
{
    private readonly PeerContext _context;
    private readonly IPeerJournal _journal;
    private readonly IPeerApplier _applier;
    private readonly IPeerWorkers _workers;
    private readonly IPeerTransport _transport;
    private readonly RegionLoad _load;
    private readonly RegionSizeTracker _size;
    private readonly SplitIdRequests _splitIds;
    private readonly SplitChecker _splitChecker;
    private readonly TxnPdRequests _transactions;
    private readonly PeerReporter _reporter;
    private readonly SplitMergeNotifier _rangeChanges;
    private readonly MergeJobs _merges;
    private readonly SnapshotTransfers _snapshots;
    private readonly LogTruncator _truncator;
    private readonly ImportedSstFiles _files;
    private readonly SstIngester _ingestions;
    private readonly SstUploads _uploads;
    private readonly ReplicaSizeReporter _replicaSize;

    // The peer, and those of its parts that the driver calls.
    private readonly Peer _peer;
    private readonly RaftNode _raft;
    private readonly Replica _replica;
    private readonly TxnScheduler _scheduler;
    private readonly PeerReads _reads;
    private readonly LeadershipTransfer _transfer;
    private readonly LogCompaction _compaction;

    /// <summary>The ranges without values that the region's applier knows; null if no applier is registered.</summary>
    private bool _isStopped;

    public PeerDriver(
        PeerContext context,
        Peer peer,
        LogTruncator truncator,
        IPeerJournal journal,
        IPeerApplier applier,
        IPeerWorkers workers,
        IPeerTransport transport
    )
    {
        var requests = peer.Requests;
        _peer = peer;
        _raft = peer.Raft;
        _replica = peer.Replica;
        _scheduler = requests.Scheduler;
        _reads = requests.Reads;
        _transfer = peer.Transfer;
        _compaction = peer.Compaction;
        _context = context;
        _journal = journal;
        _applier = applier;
        _workers = workers;
        _transport = transport;
        _load = new RegionLoad(context.Counters);
        _replica.Load = _load;
        _size = new RegionSizeTracker(context.Config.Split.Limits);
        _reporter = new PeerReporter(context, _replica, _raft, _size, _load, transport);
        _splitIds = new SplitIdRequests(context, _replica, peer.Split, transport);
        _splitChecker = new SplitChecker(context, peer, _replica, _size, _load, _splitIds, _reporter, workers);
        _transactions = new TxnPdRequests(context, _raft, _scheduler, transport);
        _rangeChanges = new SplitMergeNotifier(context, _raft, transport);
        _merges = new MergeJobs(context, peer.Merge, workers);
        _snapshots = new SnapshotTransfers(
            context,
            _replica,
            peer.IncomingSnapshot,
            peer.OutgoingSnapshots,
            workers,
            transport
        );
        _truncator = truncator;
        _replicaSize = new ReplicaSizeReporter(_replica, peer.Storage.Segments, workers);
        _files = new ImportedSstFiles(
            context,
            peer,
            _replica,
            _raft,
            peer.IncomingSnapshot,
            peer.Merge,
            workers,
            transport
        );
        _ingestions = new SstIngester(context, _replica, applier, workers);
        _uploads = new SstUploads(
            context,
            _replica,
            _raft,
            peer.Validator,
            requests,
            requests.Proposer,
            context.Resources.Pressure,
            _files,
            workers
        );
    }

    /// <inheritdoc cref="Peer.IdleTicks"/>
    public int IdleTicks => _splitChecker.NeedsTicks || _files.NeedsTicks || _uploads.NeedsTicks ? 0 : _peer.IdleTicks;

    /// <inheritdoc cref="SplitChecker.NeedsCheck"/>
    public bool NeedsSizeCheck => _splitChecker.NeedsCheck;

    public bool NeedsLogCheck => _compaction.NeedsCheck || _peer.FollowerSpace.NeedsCheck;

    /// <summary>Whether the peer has transferred its leadership, and has sent all messages for that.</summary>
    public bool HasHandedOver => _transfer.HasHandedOver && !_peer.HasOutput;

    public bool HasLockWaits => _scheduler.WaitsForLocks.Count > 0;

    public PeerStatus Status =>
        _peer.Status with
        {
            WaitsForLocks = [.. _scheduler.WaitsForLocks.Select(_transactions.ToEntry)],
            IsIdle = IdleTicks == int.MaxValue,
        };

    /// <summary>Registers the peer with its applier and its store, after which it gets requests.</summary>
    public void Start(StoredPeerState stored, PeerInitialState initial, IPeerActor actor, PeerTickFilter ticks)
    {
        _files.Start(initial.Entries, stored.ImportedFiles);
        if (stored.State is not null)
            RegisterApplier(initial.Region, stored.Apply!, initial.Merge);
        _context.FailPoints.Hit(RegionFailPoints.Started);
        _reads.PublishProgress();
        actor.Serve(_reads.Progress, ticks);
        _context.Events.PeerStarted(
            _context.RegionId,
            _context.PeerId,
            _raft.Term,
            initial.AppliedIndex,
            _raft.LastIndex
        );
        if (stored.Campaign)
            _raft.Campaign(_context.Now);
    }

    /// <inheritdoc cref="RegionLoad.AddPeerTime"/>
    public void AddPeerTime(TimeSpan time) => _load.AddPeerTime(time);

    public void HandOver() => _transfer.HandOver();

    /// <summary>Stops applying entries, before a snapshot is installed or the peer is destroyed.</summary>
    public void ReleaseApplier(bool isForSnapshot)
    {
        if (isForSnapshot)
            _ingestions.Clear();
        _uploads.AbortAll();
        _applier.Unregister();
    }

    public void RegisterApplier(Region region, RaftApplyState apply, MergeState? merge = null)
    {
        var applier = new RegionApplier(
            region,
            _context.PeerId,
            _context.StoreId,
            apply.AppliedIndex,
            apply.TruncatedState ?? new RaftTruncatedState(),
            merge
        );
        _replica.Cleared = applier.Cleared;
        _splitChecker.OnNewApplier();
        _applier.Register(applier);
    }

    // ---- output

    /// <summary>Collects the peer's pending output and executes it.</summary>
    /// <returns>The output, of which installation and destruction are left to the caller.</returns>
    public PeerOutput Pump()
    {
        var output = _peer.TakeOutput(_context.Now);
        _reads.PublishProgress();
        if (output.Persist is { } advanced)
        {
            _context.FailPoints.Hit(RegionFailPoints.BeforePersist);
            _journal.Persist(advanced);
        }

        if (output.Messages.Count > 0)
        {
            _context.FailPoints.Hit(RegionFailPoints.BeforeSend);
            _transport.Send(output.Messages);
        }

        if (output.Apply.Count > 0 || output.AwaitsApplication)
        {
            _context.FailPoints.Hit(RegionFailPoints.BeforeApply);
            _ingestions.Apply(output.Apply, output.AwaitsApplication);
        }

        if (output.Reads.Count > 0 || output.Decisions.Count > 0)
        {
            _context.FailPoints.Hit(RegionFailPoints.BeforeRead);
            _workers.Read(output.Reads, output.Decisions);
        }

        if (output.Transactions is { } transactions)
            _transactions.CarryOut(transactions);
        _rangeChanges.CarryOut(output);
        _merges.CarryOut(output);
        if (output.Replies.Count > 0)
        {
            _context.FailPoints.Hit(RegionFailPoints.BeforeReply);
            Deliver(output.Replies);
        }

        foreach (var read in output.LogReads)
        {
            _context.FailPoints.Hit(RegionFailPoints.BeforeLogRead);
            _journal.ReadLog(read);
        }

        _snapshots.CarryOut(output);
        if (output.SyncData is { } sync)
            _truncator.SyncData(sync);
        if (output.Truncate is { } truncate)
            _truncator.Truncate(truncate);
        foreach (var split in output.SplitIdsWanted)
            _splitIds.Add(split);
        foreach (var part in output.Uploads)
            _uploads.Add(part);
        _files.DeleteUnused();
        _reporter.Update(_scheduler);
        if (_reporter.CountsAsLeader != _peer.IsLeader)
            OnRoleChange();
        if (output.ReportToPd)
            _reporter.ReportRegion();
        return output;
    }

    private void Deliver(List<PendingReply> replies)
    {
        var acknowledged = 0;
        foreach (var reply in replies)
        {
            reply.Deliver();
            if (reply is { Error: null, Result: not ReadFailure })
                acknowledged += reply.Request switch
                {
                    WriteRequest write => write.Mutations.Count,
                    LatchedRequest => 1,
                    _ => 0,
                };
        }

        if (acknowledged > 0)
            _context.Counters.AcknowledgedWrites.Add(acknowledged);
    }

    private void OnRoleChange()
    {
        if (!_peer.IsLeader)
        {
            _reporter.EndLeadership();
            return;
        }

        _reporter.BeginLeadership();
        _context.Counters.ElectionsWon.Add(1);
        _context.Events.BecameLeader(
            _context.RegionId,
            _context.PeerId,
            _raft.Term,
            isFirst: _raft.Term <= RegionTransitions.InitialLogTerm + 1
        );
        _splitChecker.Reset();
        _splitChecker.MeasureIfDue();
    }

    /// <summary>Fails all requests that still wait.</summary>
    public void Stopped()
    {
        if (_isStopped)
            return;
        _isStopped = true;
        _peer.Stop($"store {_context.StoreId} stopped the peer before it could confirm the write");
        var left = _peer.TakeOutput(_context.Now);
        Deliver(left.Replies);
        var undone = left
            .Reads.Select(r => (RegionRequest)r.Request)
            .Concat(left.SplitIdsWanted)
            .Concat(_splitIds.Waiting)
            .Concat(left.Uploads)
            .Concat(left.MergesWanted)
            .Concat(_merges.Waiting);
        foreach (var request in undone)
            request.Fail(RegionErrors.NotLeader(_context.RegionId, null));
        _uploads.AbortAll();
        _reporter.Stop();
    }

    // ---- messages

    /// <returns>False if the message is not meant for a peer.</returns>
    public bool Receive(object message)
    {
        switch (message)
        {
            case PeerMessage.Submit submit:
                var now = _context.Now;
                _peer.SetAdmission(submit.DiskFull, submit.TxnSafePoint, _size.SplitPressure);
                _splitChecker.CountRequests(submit.Requests);
                foreach (var request in submit.Requests)
                    _peer.Submit(request, now);
                _splitChecker.SplitByLoad(now);
                break;
            case PeerMessage.SubmitInternal own:
                _peer.Submit(own.Build(_replica.CurrentContext()), _context.Now);
                break;
            case RaftMessage { Staging: { Files: not null } staging, FromPeer: { } from, ToPeer: { } to }
                when to.Id == _context.PeerId:
                _files.Step(from, staging);
                _uploads.Step(from, staging);
                break;
            case RaftMessage { WantsReplicaBytes: true, FromPeer: { } from } when from.Id == _raft.LeaderId:
                _files.AbandonWaiting();
                _replicaSize.OnRequested(from);
                break;
            case RaftMessage raft:
                _files.Step(raft);
                _reporter.FollowReplicas();
                break;
            case PeerMessage.Applied applied:
                OnApplied(applied);
                break;
            case SstIngester.Ingested:
                _ingestions.OnIngested();
                break;
            case PeerMessage.Tick:
                OnTick();
                break;
            case PeerMessage.CheckLog:
                _peer.FollowerSpace.Check();
                _compaction.CheckSmallLog();
                break;
            case PeerMessage.CheckSize:
                _splitChecker.MeasureIfDue();
                break;
            case PeerMessage.Shrink:
                _splitChecker.Shrink();
                break;
            case PeerMessage.Resolve when _ingestions.HoldsEntries:
                // The applier would answer without the committed entries that it lacks.
                break;
            case PeerMessage.Resolve resolve:
                if (_reads.Resolve(resolve.Timestamp) is { } bound)
                    _applier.Resolve(new ResolveTsRequest(_context.RegionId, resolve.Timestamp, _raft.Term, bound));
                break;
            case PeerMessage.Decided decided:
                OnDecided(decided);
                break;
            case SplitCheckResult measured:
                _replicaSize.OnMeasured(measured.Size.Bytes);
                _splitChecker.OnMeasured(measured);
                _reporter.UpdateLeadership();
                break;
            case PeerMessage.Counted counted:
                _splitChecker.OnCounted(counted);
                _reporter.UpdateLeadership();
                break;
            case LogTruncator.DataSynced synced:
                _truncator.OnDataSynced(synced);
                break;
            case PeerMessage.ReadFailed failed:
                OnReadFailed(failed.Cause);
                break;
            case RegionToVerify wanted:
                _peer.Submit(new ProposeHashRequest(_replica.CurrentContext(), wanted, _context.Events), _context.Now);
                break;
            case MergeJobs.MergeStored stored:
                _merges.OnStored(stored);
                break;
            case MergeJobs.MergeCompared compared:
                _merges.OnCompared(compared);
                break;
            case PeerMessage.MergedAway:
                _context.FailPoints.Hit(MergeFailPoints.MergedAway);
                _peer.Receive(message, _context.Now);
                break;
            default:
                var isKnown =
                    _peer.Receive(message, _context.Now)
                    || _files.Receive(message)
                    || _uploads.Receive(message)
                    || _snapshots.Receive(message)
                    || ReceiveFromPd(message);
                if (!isKnown)
                    return false;
                break;
        }

        _replica.RegionBytes = _size.IsKnown ? _size.Size.Bytes : null;
        _reads.PublishProgress();
        return true;
    }

    public bool ReceiveWhileInstalling(object message)
    {
        var isAboutImport = _files.Receive(message) || _uploads.Receive(message);
        if (isAboutImport)
            return true;

        switch (message)
        {
            case PeerMessage.Submit submit:
                foreach (var request in submit.Requests)
                    request.Fail(RegionErrors.NotLeader(_context.RegionId, _replica.Leader));
                return true;
            case PeerMessage.Applied last:
                _rangeChanges.Finish(last);
                return true;
            case MergeJobs.MergeCompared:
                _merges.DropComparison();
                return true;
            case PeerMessage.Decided or PeerMessage.ReadFailed or PeerMessage.LogEntriesRead or PeerMessage.ApplyFailed:
            case PeerMessage.SnapshotMade or PeerMessage.SnapshotDelivered or PeerMessage.SnapshotPullFailed:
            case LogTruncator.DataSynced or MergeJobs.MergeStored or SplitCheckResult or RegionToVerify:
            case PeerMessage.Shrink:
            case SstIngester.Ingested or PeerMessage.SubmitInternal or PeerMessage.Tick or RaftMessage:
                // Responses that the installation has made obsolete, and messages that Raft resends.
                return true;
            default:
                return ReceiveFromPd(message);
        }
    }

    /// <summary>
    /// Finishes the work that was in progress when the destruction began. Ignores all other messages.
    /// </summary>
    public void ReceiveWhileDestroying(object message)
    {
        if (message is PeerMessage.Applied last)
            _rangeChanges.Finish(last);
        else if (message is PeerMessage.SnapshotStaged { Announcement.Message.Snapshot: { } staged })
            _snapshots.DeleteUnused(staged.Metadata);
    }

    public void OnHashed(PeerMessage.Hashed hashed) => _reporter.ReportHash(hashed);

    public void OnMergeTargetRead(MergeJobs.MergeTargetRead read) => _merges.OnTargetRead(read);

    private bool ReceiveFromPd(object message)
    {
        switch (message)
        {
            case AskBatchSplitResponse response:
                _splitIds.OnResponse(response);
                return true;
            case RegionHeartbeatResponse response:
                RunPdStep(response);
                return true;
            case PeerMessage.ReportToPd:
                _reporter.ReportRegion();
                return true;
            case TsoResponse response:
                _transactions.OnTimestamp(response);
                return true;
            case ReportLockWaitsResponse response:
                _transactions.OnCycles(response);
                return true;
            case ReportBatchSplitResponse or ReportHashResponse:
                return true;
            default:
                return false;
        }
    }

    /// <summary>
    /// Executes a step that PD wants. A step that is refused or lost is not repeated here: PD decides again.
    /// </summary>
    private void RunPdStep(RegionHeartbeatResponse response)
    {
        if (response.Header?.Error is not null || response.Header?.ClusterId != _context.ClusterId)
            return;
        if (response.EarlySplit is { } early && _replica.Region.RegionEpoch.Equals(response.RegionEpoch))
            _splitChecker.OnRequested(early);
        var context = new Context
        {
            RegionId = _context.RegionId,
            RegionEpoch = response.RegionEpoch,
            Peer = response.TargetPeer,
        };
        RegionRequest? step = response switch
        {
            { TransferLeader.Peer: { } to } => new PdTransferLeaderRequest(context, to, _context.Events),
            { ChangePeerV2: { } changes } => new PdChangePeersRequest(context, changes, _context.Events),
            { SplitRegion: { } split } => new PdSplitRequest(context, split.Keys, _context.Events),
            { Merge.Target: { } target } => new PdMergeRequest(context, target, _context.Events),
            _ => null,
        };
        if (step is not null)
            _peer.Submit(step, _context.Now);
    }

    /// <summary>Runs the periodic work that is due after the shell has ticked the peer.</summary>
    private void OnTick()
    {
        _context.Counters.Ticks.Add(1);
        _reporter.FollowReplicas();
        _splitChecker.MeasureIfDue();
        _splitIds.Expire(_context.Now);
        _uploads.Tick();
        _files.DeleteUnused();
    }

    private void OnApplied(PeerMessage.Applied applied)
    {
        var version = _replica.Region.RegionEpoch.Version;
        _peer.Applied(applied.AppliedIndex, applied.Effects, applied.Locks, _context.Now);
        if (_replica.Region.RegionEpoch.Version != version)
        {
            // The region was split or merged, or the response to a measurement that is in progress will be ignored.
            _splitChecker.Reset();
            _context.Ranges.UpdateVersion(_replica.Region);
        }
        _splitChecker.CountWritten(applied.Written);
        _reporter.UpdateLeadership();
        _splitChecker.MeasureIfDue();
        foreach (var effect in applied.Effects)
            OnEffect(effect);
        _snapshots.OfferSnapshots();
        _ingestions.BeginIfDue();
    }

    private void OnEffect(ApplyEffect effect)
    {
        switch (effect)
        {
            case ApplyEffect.MergePrepared prepared when _peer.IsLeader:
                _context.Events.MergePrepared(_context.RegionId, prepared.Merge.Target.Id);
                break;
            case ApplyEffect.MergeEnded { IsRolledBack: true } when _peer.IsLeader:
                _context.Events.MergeRolledBack(_context.RegionId);
                break;
            case ApplyEffect.Merged:
                _transactions.OnMerged();
                break;
        }
    }

    private void OnDecided(PeerMessage.Decided decided)
    {
        _context.FailPoints.Hit(RegionFailPoints.Decided);
        Exception? broken = null;
        foreach (var (request, failure) in decided.Requests)
        {
            if (failure is null)
            {
                _scheduler.Decided(request, _context.Now);
            }
            else if (failure is ReadDeadlineException)
            {
                _scheduler.EndStep(request, RegionErrors.DeadlineExceeded());
            }
            else if (DiskErrors.IsLocal(failure))
            {
                _scheduler.EndStep(request, RegionErrors.Unreadable(_context.RegionId, failure.Message));
                broken = failure;
            }
            else
            {
                _scheduler.DecisionFailed(request, $"region {_context.RegionId} could not be read: {failure.Message}");
            }
        }

        if (broken is not null)
            OnReadFailed(broken);
    }

    /// <summary>
    /// Lets another replica serve the clients. This one keeps its vote, because its log is not affected.
    /// </summary>
    private void OnReadFailed(Exception cause)
    {
        _context.Counters.FailedReads.Add(1);
        if (_context.DamageOf(cause) is { } damage)
            _transport.TellStore(damage);
        _transfer.YieldLeadership();
    }
}

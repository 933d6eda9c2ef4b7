using TiKvActors.Protocol;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Scheduler;
using TiKvActors.Regions.Splits;
using TiKvActors.Storage.Mvcc;
using TiKvActors.Storage.Stores;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Regions.Peers.Shell;

/// <summary>
/// Drives a running <see cref="Peers.Peer"/>. <see cref="Receive"/> passes messages in. <see cref="Pump"/> takes one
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
    private readonly SizeWatch _size;
    private readonly PeerGauges _gauges;
    private readonly SplitIdRequests _splitIds;
    private readonly SplitChecker _splitChecker;
    private readonly TxnPdRequests _transactions;

    /// <summary>The ranges without values that the region's applier knows; null if no applier is registered.</summary>
    private ClearedRanges? _cleared;
    private bool _isStopped;

    public PeerDriver(
        PeerContext context,
        Peer peer,
        IPeerJournal journal,
        IPeerApplier applier,
        IPeerWorkers workers,
        IPeerTransport transport
    )
    {
        Peer = peer;
        _context = context;
        _journal = journal;
        _applier = applier;
        _workers = workers;
        _transport = transport;
        _load = new RegionLoad(context.Counters);
        _size = new SizeWatch(context.Config.Split);
        _gauges = new PeerGauges(context.Counters, context.Clock, peer.Replica, peer.Raft, _load);
        Reporter = new PdReporter(context, peer.Replica, peer.Raft, _size, _gauges, transport);
        _splitIds = new SplitIdRequests(context, peer.Replica, peer.Split, transport);
        _splitChecker = new SplitChecker(context, peer, _size, _load, _splitIds, Reporter, workers);
        _transactions = new TxnPdRequests(context, peer.Raft, peer.Requests.Scheduler, transport);
        RangeChanges = new RangeChanges(context, peer.Raft, transport);
        Merges = new MergeJobs(context, peer.Merge, workers);
        Snapshots = new SnapshotTransfers(
            context,
            peer.Replica,
            peer.IncomingSnapshot,
            peer.OutgoingSnapshots,
            workers,
            transport
        );
        Truncator = new LogTruncator(context, peer.Storage, journal, workers);
        Files = new EntryFiles(context, peer, workers, transport);
        Ingestions = new Ingestions(context, peer.Replica, applier, workers);
        Uploads = new Uploads(context, peer, Files, workers);
    }

    public Peer Peer { get; }

    public PdReporter Reporter { get; }

    public RangeChanges RangeChanges { get; }

    public MergeJobs Merges { get; }

    public SnapshotTransfers Snapshots { get; }

    public LogTruncator Truncator { get; }

    public EntryFiles Files { get; }

    public Ingestions Ingestions { get; }

    public Uploads Uploads { get; }

    /// <inheritdoc cref="Peer.IdleTicks"/>
    public int IdleTicks => _splitChecker.NeedsTicks || Files.NeedsTicks || Uploads.NeedsTicks ? 0 : Peer.IdleTicks;

    /// <inheritdoc cref="SplitChecker.NeedsCheck"/>
    public bool NeedsSizeCheck => _splitChecker.NeedsCheck;

    public PeerStatus Status =>
        new(
            Peer.Region,
            Peer.Self,
            Peer.Replica.Leader,
            Peer.Raft.Term,
            Peer.Replica.AppliedIndex,
            Peer.Raft.CommittedIndex,
            Peer.Raft.LastIndex,
            Peer.Raft.TruncatedIndex,
            Peer.Storage.Segments.TotalBytes,
            Peer.Replica.State
        )
        {
            PendingWrites = Peer.Requests.Proposals.PendingWrites,
            PendingWriteBytes = Peer.Requests.Proposals.PendingWriteBytes,
            PendingReads = Peer.Requests.Reads.Pending,
            WaitsForLocks = [.. Peer.Requests.Scheduler.WaitsForLocks.Select(_transactions.ToEntry)],
            IsIdle = IdleTicks == int.MaxValue,
            Followers = Peer.Raft.Followers,
        };

    public void RegisterApplier(Region region, RaftApplyState apply, MergeState? merge = null)
    {
        var applier = new RegionApplier(
            region,
            _context.PeerId,
            _context.Config.StoreId,
            apply.AppliedIndex,
            apply.TruncatedState ?? new RaftTruncatedState(),
            merge
        );
        _cleared = applier.Cleared;
        _splitChecker.OnNewApplier();
        _applier.Register(applier);
    }

    // ---- output

    /// <summary>Takes the output that has accumulated in the peer and has it carried out.</summary>
    /// <returns>The output, of which installation and destruction are left to the caller.</returns>
    public PeerOutput Pump()
    {
        var output = Peer.TakeOutput(_context.Now);
        Peer.Requests.Reads.PublishProgress();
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
            Ingestions.Apply(output.Apply, output.AwaitsApplication);
        }

        if (output.Reads.Count > 0 || output.Decisions.Count > 0)
        {
            _context.FailPoints.Hit(RegionFailPoints.BeforeRead);
            foreach (var read in output.Reads)
            {
                read.Request.Cleared = _cleared;
                read.Request.Load = _load;
            }
            _workers.Read(output.Reads, output.Decisions);
        }

        if (output.Transactions is { } transactions)
            _transactions.CarryOut(transactions);
        RangeChanges.CarryOut(output);
        Merges.CarryOut(output);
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

        Snapshots.CarryOut(output);
        if (output.SyncData is { } sync)
            Truncator.SyncData(sync);
        if (output.Truncate is { } truncate)
            Truncator.Truncate(truncate);
        foreach (var split in output.SplitIdsWanted)
            _splitIds.Add(split);
        foreach (var part in output.Uploads)
            Uploads.Add(part);
        Files.DeleteUnused();
        _gauges.Update(Peer.Requests.Scheduler);
        if (_gauges.CountsAsLeader != Peer.IsLeader)
            OnRoleChange();
        if (output.ReportToPd)
            Reporter.ReportRegion();
        return output;
    }

    private void Deliver(List<PeerReply> replies)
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
            _context.Counters.AddAcknowledgedWrites(acknowledged);
    }

    private void OnRoleChange()
    {
        if (!Peer.IsLeader)
        {
            _gauges.EndLeadership();
            return;
        }

        _gauges.BeginLeadership();
        _context.Counters.Raft.ElectionsWon.Add(1);
        _context.Events.BecameLeader(
            _context.RegionId,
            _context.PeerId,
            Peer.Raft.Term,
            isFirst: Peer.Raft.Term <= RegionState.InitialLogTerm + 1
        );
        _size.Reset();
        _splitChecker.MeasureIfDue();
    }

    /// <summary>Fails all requests that still wait.</summary>
    public void Stopped()
    {
        if (_isStopped)
            return;
        _isStopped = true;
        Peer.Liveness.StepDown();
        Peer.Backlog.Stop();
        Peer.Requests.FailAll($"store {_context.Config.StoreId} stopped the peer before it could confirm the write");
        var left = Peer.TakeOutput(_context.Now);
        Deliver(left.Replies);
        var undone = left
            .Reads.Select(r => (RegionRequest)r.Request)
            .Concat(left.SplitIdsWanted)
            .Concat(_splitIds.Waiting)
            .Concat(left.Uploads)
            .Concat(left.MergesWanted)
            .Concat(Merges.Waiting);
        foreach (var request in undone)
            request.Fail(RegionErrors.NotLeader(_context.RegionId, null));
        Uploads.AbortAll();
        _gauges.Stop();
    }

    // ---- messages

    /// <returns>False if the message is not meant for a peer.</returns>
    public bool Receive(object message)
    {
        switch (message)
        {
            case PeerMessage.Submit submit:
                var now = _context.Now;
                Peer.Validator.DiskFull = submit.DiskFull;
                Peer.Requests.Scheduler.TxnSafePoint = submit.TxnSafePoint;
                Peer.Requests.Throttle.SplitPressure = _size.SplitPressure;
                _splitChecker.CountRequests(submit.Requests);
                foreach (var request in submit.Requests)
                    Peer.Submit(request, now);
                _splitChecker.SplitByLoad(now);
                break;
            case PeerMessage.SubmitInternal own:
                Peer.Submit(own.Build(Peer.Replica.CurrentContext()), _context.Now);
                break;
            case RaftMessage { Staging: { Files: not null } staging, FromPeer: { } from, ToPeer: { } to }
                when to.Id == Peer.Self.Id:
                Files.Step(from, staging);
                Uploads.Step(from, staging);
                break;
            case RaftMessage raft:
                Files.Step(raft);
                Reporter.FollowReplicas();
                break;
            case PeerMessage.Applied applied:
                OnApplied(applied);
                break;
            case Ingestions.Ingested:
                Ingestions.OnIngested();
                break;
            case PeerMessage.Tick:
                OnTick();
                break;
            case PeerMessage.CheckLog:
                Peer.Compaction.CheckSmallLog();
                break;
            case PeerMessage.CheckSize:
                _splitChecker.MeasureIfDue();
                break;
            case PeerMessage.IgnoreStores lost:
                Peer.Membership.IgnoreStores(lost.Epoch, lost.StoreIds, lost.MinVersion, lost.IsHeir);
                break;
            case PeerMessage.GiveUp last:
                Peer.Removal.GiveUp(last.Epoch);
                break;
            case PeerMessage.Resolve when Ingestions.HoldsEntries:
                // The applier would answer without the committed entries that it lacks.
                break;
            case PeerMessage.Resolve resolve:
                if (Peer.Requests.Reads.Resolve(resolve.Timestamp) is { } bound)
                    _applier.Resolve(new SafeTsQuestion(_context.RegionId, resolve.Timestamp, Peer.Raft.Term, bound));
                break;
            case PeerMessage.Decided decided:
                OnDecided(decided);
                break;
            case RegionMeasured measured:
                _splitChecker.OnMeasured(measured);
                _gauges.UpdateLeadership(_size);
                break;
            case PeerMessage.Counted counted:
                _splitChecker.OnCounted(counted);
                _gauges.UpdateLeadership(_size);
                break;
            case LogTruncator.DataSynced synced:
                Truncator.OnDataSynced(synced);
                break;
            case PeerMessage.LogEntriesRead read:
                Peer.Storage.ProvideEntries(read.Read, read.Entries);
                break;
            case PeerMessage.ReadFailed failed:
                OnReadFailed(failed.Cause);
                break;
            case RegionToVerify wanted:
                Peer.Submit(new HashRequest(Peer.Replica.CurrentContext(), wanted, _context.Events), _context.Now);
                break;
            case MergeJobs.MergeStored stored:
                Merges.OnStored(stored);
                break;
            case MergeJobs.MergeCompared compared:
                Merges.OnCompared(compared);
                break;
            case PeerMessage.MergedAway:
                _context.FailPoints.Hit(MergeFailPoints.MergedAway);
                Peer.Removal.BecomeTombstone();
                break;
            default:
                var isKnown =
                    Files.Receive(message)
                    || Uploads.Receive(message)
                    || Snapshots.Receive(message)
                    || ReceiveFromPd(message);
                if (!isKnown)
                    return false;
                break;
        }

        Peer.Requests.Reads.PublishProgress();
        return true;
    }

    public bool ReceiveFromPd(object message)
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
                Reporter.ReportRegion();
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
    /// Carries out a step that PD wants. A step that is refused or lost is not repeated here: PD decides again.
    /// </summary>
    private void RunPdStep(RegionHeartbeatResponse response)
    {
        if (response.Header?.Error is not null || response.Header?.ClusterId != _context.ClusterId)
            return;
        var context = new Context
        {
            RegionId = _context.RegionId,
            RegionEpoch = response.RegionEpoch,
            Peer = response.TargetPeer,
        };
        if (response.TransferLeader?.Peer is { } to)
            Peer.Submit(new PdTransferLeaderRequest(context, to, _context.Events), _context.Now);
        else if (response.ChangePeerV2 is { } changes)
            Peer.Submit(new PdChangePeersRequest(context, changes, _context.Events), _context.Now);
        else if (response.SplitRegion is { } split)
            Peer.Submit(new PdSplitRequest(context, split.Keys, _context.Events), _context.Now);
        else if (response.Merge?.Target is { } target)
            Peer.Submit(new PdMergeRequest(context, target, _context.Events), _context.Now);
    }

    /// <summary>Does what is due after a tick, which the shell has passed to the peer.</summary>
    private void OnTick()
    {
        _context.Counters.Raft.Ticks.Add(1);
        Reporter.FollowReplicas();
        _splitChecker.MeasureIfDue();
        _splitIds.Expire(_context.Now);
        Uploads.Tick();
        Files.DeleteUnused();
    }

    private void OnApplied(PeerMessage.Applied applied)
    {
        var version = Peer.Region.RegionEpoch.Version;
        Peer.Applied(applied.AppliedIndex, applied.Effects, applied.Locks, _context.Now);
        if (Peer.Region.RegionEpoch.Version != version)
        {
            // The region was split or merged, or the answer to a measurement that is under way will be ignored.
            _size.Reset();
            _context.Ranges.UpdateVersion(Peer.Region);
        }
        _splitChecker.CountWritten(applied.Written);
        _gauges.UpdateLeadership(_size);
        _splitChecker.MeasureIfDue();
        foreach (var effect in applied.Effects)
            OnEffect(effect);
        Snapshots.OfferSnapshots();
        Ingestions.BeginIfDue();
    }

    private void OnEffect(ApplyEffect effect)
    {
        switch (effect)
        {
            case ApplyEffect.MergePrepared prepared when Peer.IsLeader:
                _context.Events.MergePrepared(_context.RegionId, prepared.Merge.Target.Id);
                break;
            case ApplyEffect.MergeEnded { IsRolledBack: true } when Peer.IsLeader:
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
                Peer.Requests.Scheduler.Decided(request, _context.Now);
            }
            else if (DiskErrors.IsLocal(failure))
            {
                Peer.Requests.Scheduler.EndStep(request, RegionErrors.Unreadable(_context.RegionId, failure.Message));
                broken = failure;
            }
            else
            {
                Peer.Requests.Scheduler.DecisionFailed(
                    request,
                    $"region {_context.RegionId} could not be read: {failure.Message}"
                );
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
        _context.Counters.AddFailedRead();
        if (_context.DamageOf(cause) is { } damage)
            _transport.TellStore(damage);
        Peer.Transfer.StepAside();
    }
}

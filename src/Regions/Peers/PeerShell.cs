using TiKvActors.Protocol;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Scheduler;
using TiKvActors.Regions.Splits;
using TiKvActors.Storage;
using TiKvActors.Storage.Mvcc;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// Determines the order of everything around one <see cref="Peer"/>. It passes messages in and takes one
/// <see cref="PeerOutput"/> for many of them. Then it has the output persisted, sent, applied and read, and takes
/// installation, truncation and destruction step by step, with a fail point between any two steps. The
/// <see cref="Peer"/> makes the decisions about Raft and the region, and the host does the work. Single-threaded,
/// deterministic.
/// <code>
///   Recovering ──► Running ◄──► Installing (a snapshot)
///       │             │
///       │             └──────► Destroying ──► stopped
///       ├──► FinishingInstall ──► Running        (a crash interrupted it)
///       ├──► Destroying                          (a crash interrupted it)
///       └──► Refusing ──► Destroying             (damaged: neither votes nor answers until it is replaced)
/// </code>
/// </summary>
internal sealed partial class PeerShell
{
    private enum Phase
    {
        Recovering,
        Running,
        Installing,
        FinishingInstall,
        Destroying,
        Refusing,
    }

    internal sealed record DataSynced(long Number);

    internal sealed record LogEntriesRead(Raft.LogRead Read, IReadOnlyList<Entry> Entries);

    private readonly IPeerHost _host;
    private readonly PeerStart _start;
    private readonly FailPoints _failPoints;
    private readonly PeerTicks _ticks;
    private readonly PeerGauges _gauges;

    private Phase _phase = Phase.Recovering;
    private Peer _peer = null!;
    private bool _pumping;
    private TimeSpan _lastReport;
    private bool _wasLeader;

    /// <summary>The ranges without values that the region's applier knows; null if no applier is registered.</summary>
    private ClearedRanges? _cleared;
    private bool _handsOver;

    /// <summary>Whether the peer hibernates, as last reported to the host.</summary>
    private bool _isAsleep;

    public PeerShell(IPeerHost host, PeerStart start)
    {
        _host = host;
        _start = start;
        _failPoints = host.Engine.FailPoints;
        _ticks = new PeerTicks(host.Ticks);
        _gauges = new PeerGauges(host.Counters);
        _load = new RegionLoad(host.Counters);
        _size = new SizeWatch(host.Config.Split);
        _loadSplitter = new LoadSplitter(host.Config.Split);
    }

    /// <summary>Returns the persistence id of a peer's journal.</summary>
    public static string PersistenceIdOf(ulong regionId, ulong peerId) => $"region/{regionId}/{peerId}";

    /// <summary>The peer's status; null unless it is running or installing a snapshot.</summary>
    public PeerStatus? Status =>
        _phase is Phase.Running or Phase.Installing
            ? new PeerStatus(
                _peer.Region,
                _peer.Self,
                _peer.Leader,
                _peer.Term,
                _peer.AppliedIndex,
                _peer.CommittedIndex,
                _peer.LastIndex,
                _peer.TruncatedIndex,
                _peer.LogBytes,
                _peer.State
            )
            {
                PendingWrites = _peer.PendingWrites,
                PendingWriteBytes = _peer.PendingWriteBytes,
                PendingReads = _peer.PendingReads,
                WaitsForLocks = [.. _peer.Scheduler.WaitsForLocks.Select(ToEntry)],
                IsAsleep = _peer.IsAsleep,
                Followers = _peer.Followers,
            }
            : null;

    /// <inheritdoc cref="Peer.Report"/>
    public ReplicaReport Report() =>
        _phase is Phase.Running or Phase.Installing
            ? _peer.Report()
            : new() { RegionId = _start.RegionId, IsOutOfService = true };

    /// <summary>The peer; null before it has started, and if it is damaged.</summary>
    internal Peer? Peer => _peer;

    /// <summary>Fails all requests that still wait. The host makes no further call after this one.</summary>
    public void Stopped()
    {
        if (_peer is not null)
        {
            _peer.FailAll($"store {_host.Config.StoreId} stopped the peer before it could confirm the write");
            var left = _peer.TakeOutput(_host.Now);
            Deliver(left.Replies);
            var undone = left
                .Reads.Select(r => (RegionRequest)r.Request)
                .Concat(left.SplitIdsWanted)
                .Concat(_splitsAtPd)
                .Concat(left.MergesWanted)
                .Concat(_mergesWanted);
            foreach (var request in undone)
                request.Fail(RegionErrors.NotLeader(_start.RegionId, null));
        }

        _gauges.Stop();
        if (_wasLeader)
            EndLeadership();
    }

    /// <returns>False if the message is not meant for a peer.</returns>
    /// <exception cref="PeerFailedException">This incarnation must stop.</exception>
    public bool Receive(object message)
    {
        CountTicks(isDue: message is PeerMessage.Tick);
        var isKnown = Handle(message);
        AskForTick();
        return isKnown;
    }

    private void CountTicks(bool isDue)
    {
        var ticks = isDue ? _ticks.TakeDue() : _ticks.TakePassed();
        if (ticks == 0 || _phase != Phase.Running)
            return;
        var now = _host.Now;
        for (; ticks > 0; ticks--)
            _peer.Tick(now);
    }

    private void AskForTick()
    {
        // While PD takes a replica for pending, each tick may be the one in which it has caught up.
        var isWaiting =
            _phase != Phase.Running || (_reportedPending.Count > 0 && _peer is { IsLeader: true, IsAsleep: false });
        _ticks.Skip(isWaiting ? 0 : _peer.IdleTicks);
    }

    private bool Handle(object message)
    {
        switch (message)
        {
            case PeerMessage.Stop:
                _host.Stop();
                return true;
            case PeerMessage.HandOver:
                BeginHandOver();
                return true;
            case JobFailed failed when _phase != Phase.Refusing:
                ReportIfDamage(failed.Cause);
                throw new PeerFailedException($"{Name}: {failed.What} failed", failed.Cause);
            case PeerMessage.DamageFound found:
                ReportIfDamage(found.Cause);
                return true;
            case PeerMessage.Hashed hashed:
                ReportHash(hashed);
                return true;
        }

        if (message is MergeTargetRead read)
        {
            // The request is answered in every phase.
            _mergesWanted.Remove(read.Request);
            _peer.Merge.Propose(read.Request, read.Target);
            PumpLater();
            return true;
        }

        return _phase switch
        {
            Phase.Running => Running(message),
            Phase.Installing => Installing(message),
            Phase.FinishingInstall => FinishingInstall(message),
            Phase.Destroying => Destroying(message),
            Phase.Refusing => Refusing(message),
            _ => throw new InvalidOperationException($"{Name} is still recovering"),
        };
    }

    private string Name => $"{MetaRegion.Describe(_start.RegionId)}, peer {_start.Self.Id}";

    private bool Running(object message)
    {
        switch (message)
        {
            case PeerMessage.Submit submit:
                var now = _host.Now;
                _peer.DiskFull = submit.DiskFull;
                _peer.Scheduler.TxnSafePoint = submit.TxnSafePoint;
                CountRequests(submit.Requests);
                foreach (var request in submit.Requests)
                    _peer.Submit(request, now);
                break;
            case PeerMessage.SubmitInternal own:
                _peer.Submit(own.Build(CurrentContext()), _host.Now);
                break;
            case RaftMessage raft:
                _peer.Step(raft, _host.Now);
                break;
            case PeerMessage.Applied applied:
                var version = _peer.Region.RegionEpoch.Version;
                _peer.Applied(applied.AppliedIndex, applied.Effects, applied.Locks, _host.Now);
                // The region was split or merged, or the answer to a measurement that is under way will be ignored.
                if (_peer.Region.RegionEpoch.Version != version)
                    _size.Reset();
                CountWritten(applied.Written);
                UpdateLeadership();
                MeasureIfDue();
                foreach (var effect in applied.Effects)
                    ReportMergeEvent(effect);
                OfferSnapshots();
                break;
            case PeerMessage.Tick:
                OnTick();
                break;
            case PeerMessage.WakeUp wake:
                _peer.Hibernation.WakeByStore(wake.LostStoreId, _host.Now);
                break;
            case PeerMessage.IgnoreStores lost:
                _peer.IgnoreStores(lost.Epoch, lost.StoreIds, lost.MinVersion, _host.Now, lost.IsHeir);
                break;
            case PeerMessage.GiveUp last:
                _peer.GiveUp(last.Epoch);
                break;
            case PeerMessage.Resolve resolve:
                if (_peer.Reads.Resolve(resolve.Timestamp) is { } bound)
                    _host.Resolve(new SafeTsQuestion(_start.RegionId, resolve.Timestamp, _peer.Term, bound));
                break;
            case PeerMessage.Decided decided:
                OnDecided(decided);
                break;
            case RegionMeasured measured:
                OnMeasured(measured);
                UpdateLeadership();
                break;
            case PeerMessage.Counted counted:
                OnCounted(counted);
                UpdateLeadership();
                break;
            case DataSynced synced:
                _failPoints.Hit(RegionFailPoints.TruncateSynced);
                _peer.DataSynced(synced.Number);
                break;
            case LogEntriesRead read:
                _peer.ProvideEntries(read.Read, read.Entries);
                break;
            case PeerMessage.ApplyFailed failed:
                ReportIfDamage(failed.Cause);
                throw new PeerFailedException($"{Name}: committed entries cannot be applied", failed.Cause);
            case PeerMessage.ReadFailed failed:
                OnReadFailed(failed.Cause);
                break;
            case RegionToVerify wanted:
                _peer.Submit(new HashRequest(CurrentContext(), wanted, _host.Events), _host.Now);
                break;
            default:
                if (!OnSnapshotMessage(message) && !OnPdMessage(message) && !OnMergeMessage(message))
                    return false;
                break;
        }

        _peer.Hibernation.KeepAwake(_peer.IsLeader && _size.IsSplitDue, _host.Now);
        _peer.Reads.PublishProgress();
        ReportSleep();
        PumpLater();
        return true;
    }

    private Context CurrentContext() =>
        new()
        {
            RegionId = _start.RegionId,
            RegionEpoch = _peer.Region.RegionEpoch,
            Peer = _peer.Self,
        };

    /// <summary>
    /// Tells the store when the peer falls asleep or wakes up. The store wakes it if another store is lost, and sends
    /// its heartbeats to PD.
    /// </summary>
    private void ReportSleep()
    {
        if (_peer.IsAsleep == _isAsleep)
            return;
        _isAsleep = _peer.IsAsleep;
        if (!_isAsleep)
        {
            _host.Woke();
            return;
        }

        if (_peer.IsLeader && HasCaughtUp())
            SendHeartbeat(_host.Now);
        _leadership?.LogLag = (long)_peer.LogLag;
        ReportHibernation();
    }

    private void ReportHibernation()
    {
        var others = _peer.Region.Peers.Where(p => p.Id != _peer.Self.Id).Select(p => p.StoreId);
        _host.Slept(
            new Hibernation(
                _start.RegionId,
                [.. others],
                _peer.Leader?.StoreId ?? 0,
                _peer.IsLeader ? MakeHeartbeat() : null
            )
            {
                IsIncomplete = _peer.HasAbsentMember,
            }
        );
    }

    private void PumpLater()
    {
        if (_pumping || !_peer.HasOutput)
            return;
        _pumping = true;
        _host.PumpLater();
    }

    /// <summary>Takes the output that has accumulated in the peer and has it carried out.</summary>
    public void Pump()
    {
        _pumping = false;
        if (_phase != Phase.Running || !_peer.HasOutput)
            return;
        var output = _peer.TakeOutput(_host.Now);
        _peer.Reads.PublishProgress();
        if (output.Persist is { } advanced)
        {
            _failPoints.Hit(RegionFailPoints.BeforePersist);
            _host.Persist(advanced);
        }

        if (output.Messages.Count > 0)
        {
            _failPoints.Hit(RegionFailPoints.BeforeSend);
            _host.Send(output.Messages);
        }

        if (output.Apply.Count > 0 || output.AwaitsApplication)
        {
            _failPoints.Hit(RegionFailPoints.BeforeApply);
            _host.Apply(output.Apply, output.AwaitsApplication);
        }

        if (output.Reads.Count > 0 || output.Decisions.Count > 0)
        {
            _failPoints.Hit(RegionFailPoints.BeforeRead);
            foreach (var read in output.Reads)
            {
                read.Request.Cleared = _cleared;
                read.Request.Load = _load;
            }
            _host.Read(output.Reads, output.Decisions);
        }

        if (output.Transactions is { } transactions)
            TellPd(transactions);
        foreach (var change in output.RangeChanges)
        {
            if (change is SplitTask split)
                OnSplit(split);
            else
                OnMerge((MergeTask)change);
        }

        foreach (var wanted in output.MergesWanted)
            ReadMergeTarget(wanted);
        if (output.SyncMerge is { } merge)
            SyncMerge(merge);
        if (output.MergeToCompare is { } compared)
            CompareMerge(compared);
        if (output.Replies.Count > 0)
        {
            _failPoints.Hit(RegionFailPoints.BeforeReply);
            Deliver(output.Replies);
        }

        foreach (var read in output.LogReads)
        {
            _failPoints.Hit(RegionFailPoints.BeforeLogRead);
            _host.ReadLog(read);
        }

        foreach (var request in output.SnapshotRequests)
        {
            _failPoints.Hit(RegionFailPoints.SnapshotWanted);
            _host.MakeSnapshot(request);
        }

        if (output.UnusedSnapshot is { } unused)
        {
            _failPoints.Hit(RegionFailPoints.SnapshotUnused);
            DeleteUnused(unused.Message.Snapshot.Metadata);
        }

        if (output.PullSnapshot is { } announcement)
            PullSnapshot(announcement);
        if (output.CancelPull)
            _host.CancelPull();
        else if (output.ExpeditePull)
            _host.ExpeditePull();
        if (output.SyncData is { } sync)
            SyncData(sync);
        if (output.Truncate is { } truncate)
            Truncate(truncate);
        foreach (var split in output.SplitIdsWanted)
            AskForSplitIds(split);
        _gauges.Update(_peer);
        if (_wasLeader != _peer.IsLeader)
            OnRoleChange();
        if (output.ReportToPd)
            ReportToPd();
        if (output.Destroy)
        {
            BeginDestroy();
        }
        else if (output.GiveUp)
        {
            GiveUp();
        }
        else
        {
            if (output.Install is { } install)
                BeginInstall(install);
            PumpLater();
        }

        ReportSleep();
        ReportHandOver();
        AskForTick();
    }

    private void GiveUp()
    {
        _failPoints.Hit(RegionFailPoints.GivesUp);
        _host.Events.PeerGivesUp(_start.RegionId, _start.Self.Id);
        _host.Stop();
    }

    /// <summary>
    /// Notes that the event of the last <see cref="IPeerHost.Persist"/> is durable, under this sequence number.
    /// May be called in every phase.
    /// </summary>
    public void Persisted(long sequenceNr)
    {
        _failPoints.Hit(RegionFailPoints.Persisted);
        _peer.Persisted(sequenceNr, _host.Now);
        if (_phase == Phase.Running)
            PumpLater();
        else
            PurgeJournal();
    }

    /// <summary>
    /// Begins to hand over the leadership. Only a running peer can lead, or one that will campaign as soon as it runs;
    /// every other peer reports at once that it is done.
    /// </summary>
    private void BeginHandOver()
    {
        _handsOver = true;
        if (_phase == Phase.Running)
        {
            _peer.HandOver(_host.Now);
            ReportSleep();
            PumpLater();
        }

        ReportHandOver();
    }

    private void ReportHandOver()
    {
        if (
            !_handsOver
            || (_phase == Phase.Running && (!_peer.HasHandedOver || _peer.HasOutput))
            || (_phase == Phase.Recovering && _start.Campaign)
        )
            return;
        _handsOver = false;
        _host.HandedOver();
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
            _host.Counters.AddAcknowledgedWrites(acknowledged);
    }

    private void OnDecided(PeerMessage.Decided decided)
    {
        _failPoints.Hit(RegionFailPoints.Decided);
        Exception? broken = null;
        foreach (var (request, failure) in decided.Requests)
        {
            if (failure is null)
            {
                _peer.Scheduler.Decided(request, _host.Now);
            }
            else if (DiskErrors.IsLocal(failure))
            {
                _peer.Scheduler.EndStep(request, RegionErrors.Unreadable(_start.RegionId, failure.Message));
                broken = failure;
            }
            else
            {
                _peer.Scheduler.DecisionFailed(
                    request,
                    $"region {_start.RegionId} could not be read: {failure.Message}"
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
        _host.Counters.AddFailedRead();
        ReportIfDamage(cause);
        _peer.StepAside(_host.Now);
    }

    /// <summary>
    /// Has the replica replaced if the error comes from a damaged file. Other errors of the disk may pass.
    /// </summary>
    public void ReportIfDamage(Exception? cause)
    {
        if (DiskErrors.IsLocalDamage(cause) && _phase != Phase.Destroying)
            _host.ReportDamage(cause!.GetBaseException().Message);
    }

    /// <summary>Does what is due after a tick, which <see cref="CountTicks"/> has passed to the peer.</summary>
    private void OnTick()
    {
        // The store sent this tick before the peer fell asleep.
        if (_peer.IsAsleep)
            return;
        var now = _host.Now;
        ReportHandOver();
        if (_peer.IsLeader)
        {
            SendHeartbeatIfDue(now);
            SplitByLoad(now);
            MeasureIfDue();
        }

        ExpireSplits(now);
    }

    /// <summary>
    /// Returns the wanted entries from the events of a <see cref="LogReadTask"/>. Each event overwrites the log from
    /// its own first entry on.
    /// </summary>
    public static List<Entry> ReadEntries(IEnumerable<RaftAdvanced> events, Raft.LogRead wanted)
    {
        var entries = new List<Entry>();
        foreach (var advanced in events)
        {
            if (advanced.Entries.Count == 0)
                continue;
            while (entries.Count > 0 && entries[^1].Index >= advanced.Entries[0].Index)
                entries.RemoveAt(entries.Count - 1);
            entries.AddRange(advanced.Entries.Where(e => e.Index >= wanted.FirstIndex && e.Index <= wanted.LastIndex));
        }

        return entries;
    }
}

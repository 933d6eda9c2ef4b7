using Google.Protobuf;
using TiKvActors.Actors.Regions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Commands;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;
using TiKvActors.Regions;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Peers.Shell;
using TiKvActors.Regions.Scheduler;
using TiKvActors.Regions.Splits;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Simulation.Stores;

/// <summary>
/// One incarnation of a peer: the host of the real <see cref="PeerShell"/>, as <see cref="RegionPeer"/> is in the
/// product.
/// </summary>
internal sealed class SimPeer : IPeerActor, IPeerJournal, IPeerApplier, IPeerTransport, IPeerWorkers
{
    public const string HandoverProbe = "transactions: locks handed over";

    private readonly SimStore _store;
    private readonly Mailbox _mailbox;
    private readonly List<Action> _stash = [];
    private readonly string _persistenceId;
    private bool _isRecovered;

    // Whether this incarnation's journal has been durably deleted. The next incarnation of the peer starts a new
    // journal.
    private bool _isPurged;

    public SimPeer(SimStore store, StoredPeerState start)
    {
        _store = store;
        Start = start;
        _mailbox = store.NewMailbox();
        _persistenceId = PeerShell.PersistenceIdOf(start.RegionId, start.Self.Id);
        var context = new PeerContext(store.Context, start, store.Events);
        Shell = new PeerShell(context, start, this, this, this, this, this);
        if (World.IsTracing)
            World.Trace(
                $"{Name} is started ({start.State?.State.ToString() ?? "uninitialised"}, "
                    + $"applied {start.Apply?.AppliedIndex})"
            );
        store.Journal.Read(disk => _mailbox.Post(() => Run(() => Recover(disk))));
    }

    public StoredPeerState Start { get; }

    public PeerShell Shell { get; }

    public ulong RegionId => Start.RegionId;

    public bool IsStopped => _mailbox.IsClosed;

    public string Name => $"{_store.Id}/region {RegionId}, peer {Start.Self.Id}";

    public SimStore Store => _store;

    private World World => _store.World;

    /// <summary>Sends a message to the peer. Until the peer has recovered, the message waits.</summary>
    public void Post(object message) =>
        Post(() =>
        {
            if (World.IsTracing && message is RaftMessage raft)
                World.Trace($"{Name} <- {Describe(raft)}");
            Shell.Receive(message);
        });

    /// <summary>Stops the peer's actor for a while, as if one message took that long. Its store continues.</summary>
    public void Hang(TimeSpan length)
    {
        if (_store.PeerWatchdog.Enter(Shell.Peer!) is not { } turn)
            return;
        _mailbox.IsHung = true;
        _store.Outside(length, () =>
        {
            turn.Dispose();
            _mailbox.IsHung = false;
            _mailbox.Wake();
        });
    }

    /// <summary>Makes the peer's actor fail. Its store starts another incarnation.</summary>
    public void Fail() => Post(() => throw new SimulatedFaultException("a message"));

    private void Post(Action work)
    {
        if (_isRecovered)
            _mailbox.Post(() => Run(work));
        else
            _stash.Add(work);
    }

    private void Recover(JournalDisk disk)
    {
        var recovered = new RecoveredLog(Start.Apply?.AppliedIndex ?? 0);
        if (disk.Find(_persistenceId) is { } log)
        {
            if (log.Snapshot is { } truncated)
                recovered.Add(truncated);
            foreach (var (sequenceNr, advanced) in log.Replayed)
                recovered.Add(advanced, sequenceNr);
            LastSequenceNr = log.Highest;
        }

        _isRecovered = true;
        foreach (var work in _stash)
            _mailbox.Post(() => Run(work));
        _stash.Clear();
        Shell.Start(recovered);
    }

    /// <summary>Runs work of this peer. An exception stops this peer and nothing else.</summary>
    private void Run(Action work)
    {
        try
        {
            work();
            _store.Cluster.Checker.Observe(this);
        }
        catch (Exception e) when (e is not (CrashException or ViolationException))
        {
            if (World.IsTracing)
                World.Trace($"{Name} fails: {e.Message}");
            _store.Cluster.Checker.ObserveFailure(this, e);
            World.Coverage.Count("peers failed");
            Stop();
        }
    }

    public void Stop()
    {
        _mailbox.Close();
        Shell.Stopped();
        _store.OnStopped(this);
    }

    public static string Describe(RaftMessage m)
    {
        if (m.Merge is not null || m.Staging is not null)
            return $"region {m.RegionId}: {m.FromPeer.Id} -> {m.ToPeer.Id} {m.Merge}{m.Staging}";
        if (m.Message is null)
            return $"region {m.RegionId}: {m.FromPeer?.Id} -> {m.ToPeer?.Id} "
                + $"{(m.IsTombstone ? "is gone" : "asks whether it is a member")} epoch "
                + $"{m.RegionEpoch?.Version}.{m.RegionEpoch?.ConfVer}";
        return $"region {m.RegionId}: {m.FromPeer.Id} -> {m.ToPeer.Id} {m.Message.MsgType} term {m.Message.Term} "
            + $"index {m.Message.Index}/{m.Message.LogTerm} commit {m.Message.Commit}"
            + (
                m.Message.Entries.Count > 0
                    ? $" entries {m.Message.Entries[0].Index}..{m.Message.Entries[^1].Index}"
                    : ""
            )
            + (m.Message.Reject ? $" rejected, hint {m.Message.RejectHint}" : "")
            + (m.Message.Snapshot is { } s ? $" snapshot {s.Metadata.Index}/{s.Metadata.Term}" : "")
            + $" epoch {m.RegionEpoch?.Version}.{m.RegionEpoch?.ConfVer}";
    }

    // ---- what the shell wants done

    public Random NewRandom() => new(World.Random.Next());

    /// <summary>The ticks that the peer needs; null until it serves.</summary>
    public PeerTickFilter? Ticks { get; set; }

    public long LastSequenceNr { get; private set; }

    public JournalDisk.Log? DurableLog => _store.JournalDisk.Find(_persistenceId);

    public void Persist(RaftAdvanced advanced)
    {
        var sequenceNr = ++LastSequenceNr;
        // The journal stores the event as it is now, not as it may be changed later.
        var copy = new RaftAdvanced { HardState = advanced.HardState.Clone(), Entries = { advanced.Entries } };
        _store.Journal.Write(
            disk =>
            {
                CheckNotPurged();
                var log = disk.Get(_persistenceId);
                _store.Cluster.Checker.ObservePersisted(this, log, copy);
                log.Append(sequenceNr, copy);
            },
            () => Post(() => Shell.Persisted(sequenceNr))
        );
    }

    public void SaveSnapshot(long sequenceNr, RaftTruncated snapshot) =>
        _store.Journal.WriteSnapshot(
            disk =>
            {
                CheckNotPurged();
                _store.Cluster.Checker.ObserveTruncation(this, snapshot);
                disk.Get(_persistenceId).Save(sequenceNr, snapshot.Clone());
            },
            () => Post(() => Shell.SnapshotSaved(sequenceNr, null))
        );

    public void DeleteEvents(long toSequenceNr) =>
        _store.Journal.Delete(
            disk => disk.Find(_persistenceId)?.DeleteEvents(toSequenceNr),
            () => Post(() => Shell.EventsDeleted(toSequenceNr, null))
        );

    public void DeleteSnapshots(long toSequenceNr) =>
        _store.Journal.WriteSnapshot(disk => disk.Find(_persistenceId)?.DeleteSnapshots(toSequenceNr), () => { });

    public void Purge() =>
        _store.Journal.Purge(
            disk =>
            {
                _store.Cluster.Checker.ObservePurge(this);
                disk.Logs.Remove(_persistenceId);
                _isPurged = true;
            },
            () => Post(() => Shell.JournalPurged())
        );

    private void CheckNotPurged() =>
        _store.Cluster.Checker.Check(!_isPurged, () =>
            $"{Name} has deleted its journal, and what it wrote before comes into it now: nobody will ever delete that"
        );

    public void ReadLog(LogReadTask task) =>
        _store.RunSlow(
            () =>
                new PeerMessage.LogEntriesRead(
                    task.Read,
                    RecoveredLog.ReadEntries(
                        DurableLog?.Read(task.FromSequenceNr, task.ToSequenceNr, task.Read.MaxBytes) ?? [],
                        task.Read
                    )
                ),
            Post,
            "reading entries"
        );

    public void Register(RegionApplier applier) => _store.Register(this, applier);

    public void Unregister() => _store.Unregister(RegionId, Post);

    public void Apply(IReadOnlyList<Entry> entries, bool isAwaited)
    {
        _store.Cluster.Checker.ObserveHandedOut(this, entries);
        if (_store.Cluster.Profile.HasHotKeys && Shell.Peer!.IsLeader && entries.Any(HandsLockOver))
            World.Coverage.Count(HandoverProbe);
        _store.Apply(RegionId, entries, isAwaited);
    }

    private static bool HandsLockOver(Entry entry)
    {
        if (!RaftCommandCodec.ChangesRows(entry.Data.Span))
            return false;
        var writes = RaftCommandCodec.Decode(entry.Data.Span).Requests;
        return writes.Any(w => w.Put is { Cf: "lock" } put && writes.Any(other => other.Delete?.Key == put.Key));
    }

    public void Measure(Region region, RegionLimits? splitAt)
    {
        if (_store.Cluster.Profile.SplitBytes == 0)
            return;
        _store.RunSlow(
            () =>
            {
                using var snapshot = _store.Engine.NewSnapshot();
                return SplitKeySearch.Run(snapshot, region, splitAt ?? _store.Cluster.PeerConfig.Split.Limits, key =>
                    key[0] is not ((byte)'k' or RawKeySpace.RawPrefix)
                );
            },
            Post,
            "measuring the region's data"
        );
    }

    public void Resolve(ResolveTsRequest query) => _store.Resolve(query);

    public void Read(IReadOnlyList<ReadTask> reads, IReadOnlyList<EvaluateCommandTask> decisions) =>
        _store.Read(this, reads, decisions);

    public void RunSlow(string what, Func<object> work) => _store.RunSlow(work, Post, what);

    public void RunSync(string what, Func<object> work) => _store.RunSync(work, Post, what);

    public void RunUpload(string what, Func<object> work) => _store.RunUpload(work, Post, what);

    public void Send(IReadOnlyList<RaftMessage> messages)
    {
        foreach (var message in messages)
        {
            if (World.IsTracing)
                World.Trace($"{Name} sends {Describe(message)}");
            _store.Cluster.Checker.ObserveSent(this, message);
        }

        _store.Send(messages);
    }

    public void TellPd(IMessage message)
    {
        if (message is ReportHashRequest report)
            _store.Cluster.Checker.ObserveHash(this, report);
        _store.Cluster.Pd.Tell(this, message);
    }

    public void TellStore(StoreMessage message)
    {
        switch (message)
        {
            case StoreMessage.HeartbeatDue:
                _store.OnHeartbeatDue(RegionId);
                return;
            case StoreMessage.PeerHandedOver:
                _store.OnHandedOver(RegionId);
                return;
            case StoreMessage.ReplicaDamaged damaged:
                _store.Cluster.Checker.Check(false, () => $"{Name} takes itself for damaged: {damaged.Damage}");
                return;
            case StoreMessage.PeerDestroyed destroyed:
                _store.Cluster.Checker.ObserveDestroyed(this, destroyed.Region);
                break;
            case StoreMessage.RegionMerged merged:
                if (World.IsTracing)
                    World.Trace($"{Name} has taken over region {merged.Source.Id}");
                World.Coverage.Count("merges: applied by a replica");
                break;
        }

        _store.Post(this, message);
    }

    public void MakeSnapshot(SnapshotRequest request) => _store.MakeSnapshot(this, request);

    public void Serve(ReadProgress progress, PeerTickFilter ticks) => _store.OnServing(this, progress, ticks);

    public void TellLater(object message, TimeSpan delay) => _store.Outside(delay, () => Post(message));

    public void PumpLater() => Post(Shell.Pump);
}

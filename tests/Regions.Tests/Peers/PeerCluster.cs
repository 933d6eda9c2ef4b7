using Google.Protobuf;
using TiKvActors.Placement;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Deadlockpb;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Meta;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Peers.Shell;
using TiKvActors.Regions.Scheduler;
using TiKvActors.Regions.Tests.Liveness;
using TiKvActors.Regions.Tests.Meta;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;
using PeerMachine = TiKvActors.Regions.Peers.Peer;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Regions.Tests.Peers;

/// <summary>
/// Stores with their peers on one thread. Messages, journals and data are in memory, and the test advances the time.
/// All work is done immediately, unless a test cuts a store off or holds its journal.
/// </summary>
internal sealed class PeerCluster
{
    private readonly Dictionary<(ulong Store, ulong Region), Replica> _replicas = [];
    private readonly Queue<RaftMessage> _network = new();
    private readonly HashSet<ulong> _cutOff = [];
    private readonly HashSet<ulong> _heldJournals = [];
    private readonly Func<PeerConfig, PeerConfig> _configure;
    private readonly Func<SharedPeerResources, SharedPeerResources> _resources;
    private int _seed = 1;

    public PeerCluster(
        int stores,
        Func<PeerConfig, PeerConfig>? configure = null,
        ulong regionId = 1,
        Func<SharedPeerResources, SharedPeerResources>? resources = null,
        KeyRange? range = null
    )
    {
        _configure = configure ?? (c => c);
        _resources = resources ?? (r => r);
        Liveness = new TestStores(new RaftConfig { Id = 1 })
        {
            IsCut = (from, to) => _cutOff.Contains(from) || _cutOff.Contains(to),
        };
        var region = new Region
        {
            Id = regionId,
            StartKey = range?.StartKey ?? ByteString.Empty,
            EndKey = range?.EndKey ?? ByteString.Empty,
            RegionEpoch = new RegionEpoch { ConfVer = 1, Version = 1 },
        };
        for (var i = 1; i <= stores; i++)
        {
            region.Peers.Add(new Protocol.Metapb.Peer { Id = 10 + (ulong)i, StoreId = (ulong)i });
            Stores[(ulong)i] = new MemoryStore();
        }

        foreach (var peer in region.Peers)
            Create(peer.StoreId, peer, region);
    }

    public TimeSpan Now => Liveness.Now;

    public TestStores Liveness { get; }

    /// <summary>The number of messages that peers have sent.</summary>
    public int MessagesSent { get; private set; }

    /// <summary>Returns whether a message is lost, although the heartbeats of stores arrive.</summary>
    public Predicate<RaftMessage> IsLost { get; set; } = _ => false;

    /// <summary>The number of ticks that stores would have sent to their peers as messages.</summary>
    public int TicksSent { get; private set; }

    public Dictionary<ulong, MemoryStore> Stores { get; } = [];

    /// <summary>
    /// The deadlock detector. A test can replace it with a new one, which knows of no waits, as after PD has moved.
    /// </summary>
    public DeadlockDetector Deadlocks { get; set; } = new(TimeSpan.FromSeconds(3));

    public IEnumerable<Replica> Replicas => _replicas.Values;

    public Replica this[ulong store, ulong region] => _replicas[(store, region)];

    public bool Has(ulong store, ulong region) => _replicas.ContainsKey((store, region));

    public Replica LeaderOf(ulong region) =>
        _replicas.Values.Single(r => r.Peer.Region.Id == region && r.Peer.IsLeader && !_cutOff.Contains(r.StoreId));

    public bool HasLeader(ulong region) =>
        _replicas.Values.Any(r => r.Peer.Region.Id == region && r.Peer.IsLeader && !_cutOff.Contains(r.StoreId));

    public void CutOff(ulong store) => _cutOff.Add(store);

    public void Reconnect(ulong store) => _cutOff.Remove(store);

    public void HoldJournal(ulong store) => _heldJournals.Add(store);

    public void ReleaseJournal(ulong store) => _heldJournals.Remove(store);

    /// <summary>Ticks and runs until the region has a leader.</summary>
    public Replica Elect(ulong region = 1)
    {
        for (var i = 0; i < 200; i++)
        {
            var leader = HasLeader(region) ? LeaderOf(region) : null;
            if (leader is not null && leader.Peer.Replica.AppliedIndex == leader.Peer.Raft.LastIndex)
                return leader;
            Tick();
        }

        throw new InvalidOperationException($"no leader of region {region} after 200 ticks");
    }

    /// <summary>Advances the time. An idle peer gets a tick only if its store tells it of a change.</summary>
    public void Tick(int times = 1)
    {
        for (var i = 0; i < times; i++)
        {
            var wishes = _replicas.Select(r => (r.Key, r.Value.Peer, r.Value.Peer.IdleTicks)).ToList();
            var told = Liveness.Tick();
            foreach (var (key, peer, idleTicks) in wishes)
            {
                var isSent = idleTicks == 0 || told.Contains(key);
                if (isSent)
                    TicksSent++;
                if (isSent || idleTicks != int.MaxValue)
                    peer.Tick(Now);
                else
                    Assert.True(peer.IdleTicks == int.MaxValue, $"{key} needs ticks, but nothing has told it");
            }

            Run();
        }
    }

    public void Submit(Replica replica, params RegionRequest[] requests)
    {
        foreach (var request in requests)
            replica.Peer.Submit(request, Now);
        Run();
    }

    /// <summary>Restarts a peer as after a failure: only its journal and what its store keeps are left.</summary>
    public Replica Restart(ulong store, ulong region)
    {
        var old = _replicas[(store, region)];
        old.Peer.Liveness.StepDown();
        return _replicas[(store, region)] = new Replica(
            this,
            store,
            old.Peer.Self,
            Stores[store].States[region].Region,
            old.Journal,
            NextRandom()
        );
    }

    public void Run()
    {
        var busy = true;
        while (busy)
        {
            busy = false;
            foreach (var replica in _replicas.Values.ToList())
                busy |= replica.Work();
            for (var n = _network.Count; n > 0; n--, busy = true)
                Deliver(_network.Dequeue());
        }
    }

    private Random NextRandom() => new(_seed++);

    private void Create(ulong store, Protocol.Metapb.Peer self, Region region)
    {
        Stores[store].PutRegionState(new RegionLocalState { State = PeerState.Normal, Region = region });
        Stores[store].PutApplyState(region.Id, RegionTransitions.InitialApplyState());
        _replicas[(store, region.Id)] = new Replica(this, store, self, region, new MemoryJournal(), NextRandom());
    }

    private void Deliver(RaftMessage message)
    {
        var from = message.FromPeer.StoreId;
        var to = message.ToPeer.StoreId;
        MessagesSent++;
        Liveness.Send(from, to);
        if (Liveness.IsCut(from, to) || IsLost(message))
            return;
        // The receiver gets a copy, as it does over a network.
        message = RaftMessage.Parser.ParseFrom(message.ToByteArray());
        if (!_replicas.TryGetValue((to, message.RegionId), out var replica))
        {
            if (
                message.IsTombstone
                || message.Message is null
                || !RaftSender.MayCreatePeer(message.Message)
                || Stores[to].States.ContainsKey(message.RegionId)
            )
                return;
            replica = _replicas[(to, message.RegionId)] = new Replica(
                this,
                to,
                message.ToPeer,
                new Region { Id = message.RegionId },
                new MemoryJournal(),
                NextRandom()
            );
        }

        replica.Peer.Step(message, Now);
    }

    internal sealed class MemoryJournal
    {
        public List<(long SequenceNr, RaftAdvanced Event)> Events { get; } = [];

        public RaftTruncated? Snapshot { get; set; }

        public long LastSequenceNr { get; set; }
    }

    /// <summary>The shell of one peer.</summary>
    internal sealed class Replica
    {
        private readonly PeerCluster _cluster;
        private readonly Queue<RaftAdvanced> _persisting = new();
        private RegionApplier? _applier;

        public Replica(
            PeerCluster cluster,
            ulong store,
            Protocol.Metapb.Peer self,
            Region region,
            MemoryJournal journal,
            Random random
        )
        {
            _cluster = cluster;
            StoreId = store;
            Journal = journal;
            var initialized = region.Peers.Count > 0;
            var memory = cluster.Stores[store];
            var log = new RecoveredLog();
            if (journal.Snapshot is { } truncated)
                log.Add(truncated);
            foreach (var (sequenceNr, advanced) in journal.Events)
                log.Add(advanced, sequenceNr);
            var start = initialized
                ? new StoredPeerState(region.Id, self, memory.States[region.Id], memory.Applied[region.Id])
                : new StoredPeerState(region.Id, self);
            var config = cluster._configure(
                new PeerConfig
                {
                    StoreId = store,
                    Raft = new RaftConfig { Id = 1, MaxPendingBytes = 64 << 20 },
                }
            );
            Resources = cluster._resources(new SharedPeerResources(new WriteTimestampCache(100)));
            Peer = new PeerMachine(
                config,
                Resources,
                log.ToInitialState(start, journal.LastSequenceNr),
                cluster.Liveness[store],
                random,
                cluster.Now
            );
            if (initialized)
                _applier = new RegionApplier(
                    region,
                    self.Id,
                    store,
                    memory.Applied[region.Id].AppliedIndex,
                    memory.Applied[region.Id].TruncatedState,
                    memory.States[region.Id].MergeState
                );
        }

        /// <summary>Returns the context of a request to this replica.</summary>
        public Context Context(ulong term = 0) =>
            new()
            {
                RegionId = Peer.Region.Id,
                RegionEpoch = Peer.Region.RegionEpoch,
                Peer = Peer.Self,
                Term = term,
            };

        public ulong StoreId { get; }

        public SharedPeerResources Resources { get; }

        public PeerMachine Peer { get; }

        public MemoryJournal Journal { get; }

        /// <summary>
        /// If set, the rows are in this engine, and the replica serves real requests. A split starts no peers.
        /// </summary>
        public (DataEngine Engine, MonotonicClock Clock)? Real { get; set; }

        public bool IsDestroyed { get; private set; }

        /// <summary>If true, committed entries are handed out, but not applied.</summary>
        public bool HoldApply { get; set; }

        /// <summary>
        /// If true, committed entries gather forever, unless the peer says that something waits for them.
        /// </summary>
        public bool AppliesOnlyIfAwaited { get; set; }

        /// <summary>If true, syncs do not finish. The requested syncs are in <see cref="HeldSyncs"/>.</summary>
        public bool HoldSyncs { get; set; }

        public List<long> HeldSyncs { get; } = [];

        /// <summary>
        /// If true, snapshots are announced, but not received. The announcements are in <see cref="HeldPulls"/>.
        /// </summary>
        public bool HoldPulls { get; set; }

        public List<RaftMessage> HeldPulls { get; } = [];

        /// <summary>Whether the peer has ever called a pull urgent.</summary>
        public bool HasExpeditedPull { get; private set; }

        /// <summary>Whether the peer has ever asked to cancel a pull.</summary>
        public bool HasCancelledPull { get; private set; }

        /// <summary>The number of snapshots that this peer has made for its followers.</summary>
        public int SnapshotsMade { get; private set; }

        private readonly Queue<IReadOnlyList<Entry>> _held = new();

        private MemoryStore Memory => _cluster.Stores[StoreId];

        public bool Work()
        {
            if (IsDestroyed)
                return false;
            var worked = PersistNext();
            if (!HoldApply)
            {
                while (_held.TryDequeue(out var entries))
                {
                    Apply(entries);
                    worked = true;
                }
            }

            if (!Peer.HasOutput)
                return worked;
            var output = Peer.TakeOutput(_cluster.Now);
            foreach (var message in output.Messages)
                _cluster._network.Enqueue(message);
            if (output.Persist is { } advanced)
                _persisting.Enqueue(advanced);
            if (output.Apply.Count > 0)
                _held.Enqueue(output.Apply);
            if (AppliesOnlyIfAwaited)
                HoldApply = !output.AwaitsApplication;
            if (Real is var (engine, clock))
                ReadEngine(output, engine, clock);
            else
                ReadMemory(output);
            foreach (var reply in output.Replies)
                reply.Deliver();
            if (output.Transactions is { } transactions)
                ReportLockWaits(transactions);
            foreach (var read in output.LogReads)
                Peer.Storage.ProvideEntries(read.Read, ReadLog(read));
            foreach (var request in output.SnapshotRequests)
            {
                SnapshotsMade++;
                Peer.OutgoingSnapshots.Provide(
                    request.To,
                    Memory.States[Peer.Region.Id].Region,
                    Memory.Applied[Peer.Region.Id].AppliedIndex
                );
            }

            if (output.PullSnapshot is { } held && HoldPulls)
                HeldPulls.Add(held);
            else if (output.PullSnapshot is { } announced)
                Peer.IncomingSnapshot.Staged(announced, _cluster.Now);
            HasExpeditedPull |= output.ExpeditePull;
            HasCancelledPull |= output.CancelPull;
            if (output.UnusedSnapshot is not null)
                Peer.IncomingSnapshot.UnusedDeleted();
            if (output.Install is { } install)
                Install(install);
            if (output.SyncData is { } sync && HoldSyncs)
                HeldSyncs.Add(sync);
            else if (output.SyncData is { } now)
                Peer.Storage.DataSynced(now);
            if (output.Truncate is { } truncate)
                Truncate(truncate);
            foreach (var split in output.SplitIdsWanted)
                GiveIds(split);
            foreach (var change in output.RangeChanges)
            {
                if (change is SplitResult split)
                    StartCreated(split);
                else
                    _cluster[StoreId, ((MergeResult)change).Source.Id].Peer.Removal.BecomeTombstone();
            }

            foreach (var merge in output.MergesWanted)
                Peer.Merge.Propose(merge, Memory.States.GetValueOrDefault(merge.Target.Id));
            if (output.SyncMerge is { } stored)
                Peer.Merge.Stored(stored);
            if (output.MergeToCompare is { } compared)
                Peer.Merge.Compare(Memory.States[Peer.Region.Id], Memory.States.GetValueOrDefault(compared.Target.Id));
            if (output.GiveUp)
                _cluster._replicas.Remove((StoreId, Peer.Region.Id));
            if (output.Destroy)
            {
                IsDestroyed = true;
                Peer.Liveness.StepDown();
                if (!RegionTransitions.IsMerged(Memory.States[Peer.Region.Id]))
                    Memory.States[Peer.Region.Id] = new RegionLocalState
                    {
                        State = PeerState.Tombstone,
                        Region = Peer.Region,
                    };
                _cluster._replicas.Remove((StoreId, Peer.Region.Id));
            }

            return true;
        }

        private void ReadMemory(PeerOutput output)
        {
            foreach (var read in output.Reads)
                ((TestRead)read.Request).Serve(Memory);
            foreach (var decision in output.Decisions)
            {
                var request = (TestDecision)decision.Request;
                request.View = decision;
                request.Decide(Memory, decision.Region);
                Peer.Requests.Scheduler.Decided(decision.Request, _cluster.Now);
            }
        }

        private void ReadEngine(PeerOutput output, DataEngine engine, MonotonicClock clock)
        {
            using var snapshot = engine.NewSnapshot();
            foreach (var read in output.Reads)
            {
                do ReadExecutor.Execute(read, snapshot, clock);
                while (read.Request.HasNextSlice);
            }

            foreach (var decision in output.Decisions)
            {
                decision.Request.Decide(snapshot, decision, clock);
                Peer.Requests.Scheduler.Decided(decision.Request, _cluster.Now);
            }
        }

        private void ReportLockWaits(TxnSchedulerOutput output)
        {
            var cycles = _cluster.Deadlocks.Report(
                output.EndedLockWaits.Select(ToEntry),
                output.LockWaits.Select(ToEntry),
                _cluster.Now
            );
            foreach (var cycle in cycles)
                Peer.Requests.Scheduler.DeadlockFound(
                    cycle.Wait.Txn,
                    cycle.Wait.Key,
                    new Deadlock { LockTs = cycle.Wait.WaitForTxn }
                );

            static WaitForEntry ToEntry(LockWaiter wait) =>
                new()
                {
                    Txn = wait.StartTs,
                    WaitForTxn = wait.LockTs,
                    Key = wait.Key,
                };
        }

        private bool PersistNext()
        {
            if (_cluster._heldJournals.Contains(StoreId) || !_persisting.TryDequeue(out var advanced))
                return false;
            // The journal stores the event as it is now, not as it may be changed later.
            Journal.Events.Add((++Journal.LastSequenceNr, RaftAdvanced.Parser.ParseFrom(advanced.ToByteArray())));
            Peer.Persisted(Journal.LastSequenceNr);
            return true;
        }

        private void Apply(IReadOnlyList<Entry> entries)
        {
            var effects = new List<ApplyEffect>();
            using var rows = Real is null ? null : new EngineBatch(Real.Value.Engine);
            var batch = rows ?? (IApplyBatch)Memory;
            _applier!.Apply(entries, batch, effects);
            _applier.WriteApplied(batch);
            Real?.Engine.Write((DataBatch)rows!.Writes);
            Peer.Applied(_applier.AppliedIndex, effects, _applier.LockCount, _cluster.Now);
        }

        private List<Entry> ReadLog(LogReadTask task)
        {
            var events = Journal.Events.Where(e =>
                e.SequenceNr >= task.FromSequenceNr && e.SequenceNr <= task.ToSequenceNr
            );
            return RecoveredLog.ReadEntries(events.Select(e => e.Event), task.Read);
        }

        private void Install(InstallSnapshotTask install)
        {
            var from = _cluster.Stores[install.Message.FromPeer.StoreId];
            Memory.DeleteRange("", install.Region.StartKey, install.Region.EndKey);
            foreach (var (key, value) in from.Data.Where(d => KeyRanges.Contains(install.Region, d.Key)))
                Memory.Data[key] = value;
            var apply = new RaftApplyState
            {
                AppliedIndex = install.Record.Snapshot.Index,
                TruncatedState = install.Record.Snapshot,
            };
            Memory.PutRegionState(new RegionLocalState { State = PeerState.Normal, Region = install.Region });
            Memory.PutApplyState(install.Region.Id, apply);
            Journal.Events.Clear();
            Journal.Snapshot = new RaftTruncated
            {
                HardState = install.Record.HardState,
                Index = install.Record.Snapshot.Index,
                Term = install.Record.Snapshot.Term,
            };
            _applier = new RegionApplier(
                install.Region,
                Peer.Self.Id,
                StoreId,
                apply.AppliedIndex,
                apply.TruncatedState
            );
            _held.Clear();
            Peer.Installed(install.Region, Journal.LastSequenceNr);
        }

        private void Truncate(TruncateLogTask task)
        {
            Journal.Snapshot = task.Snapshot;
            Journal.Events.RemoveAll(e => e.SequenceNr <= task.SequenceNr);
            Peer.Storage.Truncated();
        }

        private void GiveIds(SplitRequest split)
        {
            var ids = split
                .SplitKeys.Select(_ =>
                {
                    var id = _cluster._nextId;
                    _cluster._nextId += 1 + (ulong)Peer.Region.Peers.Count;
                    return new Protocol.Pdpb.SplitID
                    {
                        NewRegionId = id,
                        NewPeerIds = { Enumerable.Range(1, Peer.Region.Peers.Count).Select(n => id + (ulong)n) },
                    };
                })
                .ToList();
            Peer.Split.Propose(split, ids);
        }

        private void StartCreated(SplitResult split)
        {
            foreach (var region in Real is null ? split.Created : [])
            {
                var self = region.Peers.Single(p => p.StoreId == StoreId);
                var replica = _cluster._replicas[(StoreId, region.Id)] = new Replica(
                    _cluster,
                    StoreId,
                    self,
                    region,
                    new MemoryJournal(),
                    _cluster.NextRandom()
                );
                if (split.Campaign)
                    replica.Peer.Raft.Campaign(_cluster.Now);
            }
        }
    }

    private ulong _nextId = 1000;
}

/// <summary>A store's data engine.</summary>
internal sealed class MemoryStore : IApplyBatch
{
    public SortedDictionary<ByteString, ByteString> Data { get; } = new(Comparer<ByteString>.Create(KeyRanges.Compare));

    public Dictionary<ulong, RegionLocalState> States { get; } = [];

    public Dictionary<ulong, RaftApplyState> Applied { get; } = [];

    public void Put(string cf, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value) =>
        Data[ByteString.CopyFrom(key)] = ByteString.CopyFrom(value);

    public void Put(string cf, ByteString key, ByteString value) => Data[key] = value;

    public void Delete(string cf, ByteString key) => Data.Remove(key);

    public void DeleteRange(string cf, ByteString startKey, ByteString endKey)
    {
        foreach (
            var key in Data
                .Keys.Where(k =>
                    KeyRanges.Compare(k, startKey) >= 0 && (endKey.IsEmpty || KeyRanges.Compare(k, endKey) < 0)
                )
                .ToList()
        )
            Data.Remove(key);
    }

    public void DeleteData(Region region) => DeleteRange("", region.StartKey, region.EndKey);

    public void PutRegionState(RegionLocalState state) => States[state.Region.Id] = state;

    public void PutApplyState(ulong regionId, RaftApplyState state) => Applied[regionId] = state;

    public RegionLocalState? ReadRegionState(ulong regionId) => States.GetValueOrDefault(regionId);

    public RaftApplyState? ReadApplyState(ulong regionId) => Applied.GetValueOrDefault(regionId);

    public MemoryMetaRows Meta { get; } = new();

    IMutableMetaRows IApplyBatch.Meta => Meta;
}

using TiKvActors.Protocol;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Liveness;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Peers.Shell;
using TiKvActors.Regions.Scheduler;
using TiKvActors.Regions.Snapshots;
using TiKvActors.Regions.Stores;
using TiKvActors.Regions.Transactions;
using TiKvActors.Storage;

namespace TiKvActors.Simulation.Stores;

/// <summary>
/// Simulates one store in virtual time: the real logic of src/Regions on models of both engines. Each actor of
/// src/Actors is a <see cref="Mailbox"/> here.
/// <code>
/// Down -> Loading -> Serving (-> paused -> Serving) -> Down
/// </code>
/// </summary>
internal sealed partial class SimStore : IStoreHost<SimPeer>
{
    private readonly List<Mailbox> _mailboxes = [];
    private readonly Dictionary<ulong, SimPeer> _router = [];
    private readonly double _clockRate;
    private StorePeers<SimPeer>? _peers;
    private List<(EntryApplier<SimPeer> Applier, Mailbox Mailbox)> _appliers = [];
    private SafeTsAdvancer _safeTimestamps = null!;
    private RegionHeartbeatSchedule _reports = null!;
    private ServedSnapshots<SimPeer> _offers = null!;
    private SnapshotPulls<SimPeer, SimReceiver> _pulls = null!;
    private Mailbox _mailbox = null!;
    private Mailbox _slow = null!;
    private Mailbox _syncer = null!;
    private Mailbox _builder = null!;
    private Mailbox _hasher = null!;
    private Mailbox _source = null!;
    private Mailbox _points = null!;
    private Mailbox _scans = null!;
    private Mailbox _gateway = null!;
    private RequestFactory _factory = null!;
    private readonly HashSet<ulong> _handingOver = [];
    private Action _handedOver = () => { };
    private TimeSpan _heldUntil;

    // Until the peers are loaded, messages of other stores and clients are dropped.
    private bool _isServing;

    public SimStore(StoreCluster cluster, ulong id)
    {
        Cluster = cluster;
        Id = id;
        // The rates of any two clocks stay within the drift bound. The extremes are picked often, because they are the
        // most likely to show bugs.
        var spread = 1 / (1 - cluster.Raft.ClockDriftBound) - 1;
        _clockRate = 1 + spread * World.Pick([0.0, 0.999, World.Random.NextDouble()]);
        FailPoints.SetAny(name => cluster.Hits.Hit(this, name));
    }

    public StoreCluster Cluster { get; }

    public ulong Id { get; }

    public World World => Cluster.World;

    public int Incarnation { get; private set; }

    public bool IsUp { get; private set; }

    public bool IsPaused { get; private set; }

    /// <summary>
    /// Whether the store's machine is gone. A restart that an earlier fault has planned does not start the store again.
    /// </summary>
    public bool IsGone { get; set; }

    public FailPoints FailPoints { get; } = new();

    public DataDisk Data { get; } = new();

    public JournalDisk JournalDisk { get; } = new();

    public SimEngine Engine { get; private set; } = null!;

    public SimJournal Journal { get; private set; } = null!;

    public SimFeeds? Feeds { get; private set; }

    public SimLinks? Links { get; private set; }

    public RangeOwnership Ranges { get; private set; } = new();

    public ReadProgressTable Progress { get; private set; } = new();

    public StoreCounters Counters { get; private set; } = new();

    public StoreTickCounter Ticks { get; private set; } = null!;

    public StoreContext Context { get; private set; } = null!;

    public StoreLiveness Liveness { get; private set; } = null!;

    public SimHealth Health { get; private set; } = null!;

    public PeerWatchdog<Peer> PeerWatchdog { get; private set; } = null!;

    public MonotonicClock Clock { get; private set; } = null!;

    public TimeSpan Now => Clock.Now;

    public IRegionEventListener Events => IRegionEventListener.None;

    /// <summary>Empty while the store is down.</summary>
    public IEnumerable<SimPeer> Peers => _peers?.Peers ?? [];

    public bool IsPulling => _pulls.Receivers.Any();

    /// <summary>The factor by which disk operations are slower than usual.</summary>
    public double DiskSlowness { get; set; } = 1;

    public double ApplierSlowness { get; set; } = 1;

    /// <summary>The disk finishes no new write before this time.</summary>
    public TimeSpan DiskStallsUntil { get; set; }

    /// <summary>The time that is added to each sync of the journal.</summary>
    public TimeSpan SyncDelay { get; set; }

    public TimeSpan? ReadsHangSince { get; private set; }

    /// <summary>What the store takes its disk space to be. Its writes succeed regardless.</summary>
    public StoreSpace Space { get; set; } = StoreSpace.Unlimited;

    public TimeSpan DiskLatency =>
        World.Now < DiskStallsUntil
            ? DiskStallsUntil - World.Now
            : SyncDelay + (World.Between(TimeSpan.Zero, Cluster.Timeout / 40) * DiskSlowness);

    /// <summary>
    /// The delay before messages that are sent now leave the process: the rest of a pause in the middle of a step, or
    /// zero.
    /// </summary>
    public TimeSpan DepartsIn => _heldUntil > World.Now ? _heldUntil - World.Now : TimeSpan.Zero;

    // ---- start, crash and pause

    public void Start()
    {
        if (IsUp || IsGone)
            return;
        Incarnation++;
        IsUp = true;
        _isServing = false;
        _heldUntil = TimeSpan.Zero;
        // When RocksDB is opened, it writes the content of its log to SST files, which are durable.
        Data.Sync();
        Clock = new MonotonicClock(new SimTime(World, _clockRate));
        Data.Staging.Check = Cluster.Checker.Check;
        Engine = new SimEngine(Data, FailPoints, Cluster)
        {
            Written = (regions, rows) => Cluster.Checker.ObserveWritten(this, regions, rows),
            Watches = Cluster.Watches,
        };
        Data.Staging.Records = Engine.Records;
        Ranges = new RangeOwnership();
        Progress = new ReadProgressTable();
        Counters = new StoreCounters();
        var resources = Cluster.Resources[Id] with
        {
            Pressure = new StoreWritePressure(Cluster.Profile.BacklogBytes),
            Space = () => Space,
            // Every third store is short of space.
            RaftLogSpace = new RaftLogSpace(() => Id % 3 == 0 ? 8000 : long.MaxValue),
        };
        Ticks = new StoreTickCounter(Cluster.Settings.TickInterval);
        _mailbox = NewMailbox();
        _slow = NewMailbox(() => 10 * DiskSlowness);
        _syncer = NewMailbox(() => 10 * DiskSlowness);
        _builder = NewMailbox(() => 10 * DiskSlowness);
        _hasher = NewMailbox(() => 100 * DiskSlowness);
        _source = NewMailbox();
        _points = NewMailbox(() => 2);
        _scans = NewMailbox(() => 10);
        _gateway = NewMailbox();
        _factory = new RequestFactory(Clock, new PdTime(Clock), World.Random);
        Journal = new SimJournal(this, JournalDisk);
        var hashes = new ReplicaHasher(Engine, Cluster.Mode, Clock);
        Feeds = Cluster.Profile.HasFeeds ? new SimFeeds(this) : null;
        _appliers = [.. Enumerable.Range(0, 2).Select(_ => NewApplier(hashes))];
        _offers = new ServedSnapshots<SimPeer>(
            Engine,
            Cluster.Snapshots.ChunkTimeout,
            StoreCluster.ClusterId,
            Id,
            (peer, message) => peer.Post(message),
            Events
        );
        _pulls = new SnapshotPulls<SimPeer, SimReceiver>(
            Cluster.Snapshots.MaxReceiving,
            Cluster.Snapshots.ChunkTimeout,
            (peer, announcement, _) => new SimReceiver(this, peer, announcement),
            receiver => receiver.StopNow(),
            (peer, failed) => peer.Post(failed)
        );
        _peers = new StorePeers<SimPeer>(this, Engine, Ranges, Cluster.Settings, Id);
        Liveness = new StoreLiveness(
            resources.Bind(Cluster.Raft),
            (ulong)World.Random.NextInt64(1, long.MaxValue),
            () => World.Now.Ticks,
            OnSupportChanged
        )
        {
            Space = resources.Space,
        };
        Context = new StoreContext(
            StoreCluster.ClusterId,
            Cluster.PeerConfig with
            {
                StoreId = Id,
            },
            resources,
            Clock,
            Ticks,
            Liveness,
            Engine,
            Ranges,
            Progress,
            Counters
        );
        Health = new SimHealth(this);
        Health.Start();
        Links = Cluster.Profile.HasLinks ? new SimLinks(this) : null;
        PeerWatchdog = new PeerWatchdog<Peer>(threads: 1, Cluster.Raft.ElectionTimeoutTicks);
        _reports = new RegionHeartbeatSchedule(Counters.Leaderships, SendReport);
        _safeTimestamps = new SafeTsAdvancer(
            Id,
            Progress,
            Cluster.Settings.SafeTsInterval * World.Pick([3, 60]),
            to =>
                Cluster.Network.Send(this, to, store =>
                    store._mailbox.Post(() => store._safeTimestamps.NoteDemand(store.Now))
                ),
            (regionId, timestamp) => _router.GetValueOrDefault(regionId)?.Post(new PeerMessage.Resolve(timestamp)),
            (to, request) => Cluster.Network.Send(this, to, store => store.OnCheckLeader(Id, request))
        );
        if (World.IsTracing)
            World.Trace($"store {Id} starts");
        var engine = Engine;
        Slow(() => PeerStateLoader.ReadAll(engine, Id), OrReopen(Loaded));
    }

    private (EntryApplier<SimPeer> Applier, Mailbox Mailbox) NewApplier(ReplicaHasher hashes)
    {
        var mailbox = NewMailbox(() => 4 * ApplierSlowness);
        EntryApplier<SimPeer> applier = null!;
        applier = new EntryApplier<SimPeer>(
            Engine,
            Cluster.ApplyBatchBytes,
            (peer, message) => peer.Post(message),
            () => mailbox.Post(() => applier.Write()),
            () => Outside(Cluster.Settings.ApplyGatherTime, () => mailbox.Post(() => applier.WriteGathered())),
            Events,
            (peer, wanted) => RunSlow(_hasher, hashes.Begin(wanted), peer.Post, "hashing"),
            Feeds?.Tap
        );
        return (applier, mailbox);
    }

    private void Loaded(object states)
    {
        _peers!.Load((LoadedPeerStates)states);
        _isServing = true;
        ScheduleTick();
        ScheduleReport();
        ScheduleDropIdle();
        // Without transactions, no client uses safe timestamps.
        if (Cluster.Profile.TransactionPairs > 0)
            ScheduleRound();
        if (
            Cluster.FirstRegion.Peers.FirstOrDefault(p => p.StoreId == Id) is not { } self
            || !_peers.ExpectFirst(Cluster.FirstRegion)
        )
            return;
        var engine = Engine;
        Slow(
            () => new FirstPeer(PeerStateLoader.WriteFirst(engine, Cluster.FirstRegion, self)),
            OrReopen(first => _peers.FirstWritten(Cluster.FirstRegion.Id, ((FirstPeer)first).Start))
        );
    }

    /// <summary>
    /// Handles the result of a job. If the job has failed, as after a disk error, the store stops instead, and restarts
    /// after a backoff.
    /// </summary>
    private Action<object> OrReopen(Action<object> then) =>
        result =>
        {
            if (result is not JobFailed)
            {
                then(result);
                return;
            }

            Crash(powerFails: false);
            Outside(Cluster.Settings.EngineRestartBackoff, Start);
        };

    private sealed record FirstPeer(StoredPeerState? Start);

    /// <param name="powerFails">Whether the machine loses power; otherwise only the process exits.</param>
    public void Crash(bool powerFails)
    {
        if (!IsUp)
            return;
        if (World.IsTracing)
            World.Trace($"store {Id} {(powerFails ? "loses power" : "is killed")}");
        IsUp = IsPaused = false;
        Engine.IsClosed = true;
        Journal.Crash();
        Incarnation++;
        if (powerFails)
            Data.LosePower(World);
        else
            Data.Kill();
        _peers = null;
        _router.Clear();
        _mailboxes.Clear();
        Cluster.Checker.ObserveCrash(this);
    }

    /// <summary>
    /// Stops the process until <see cref="Resume"/>. Its clock continues, and messages wait in the mailboxes.
    /// </summary>
    /// <param name="midStep">
    /// Whether the pause comes in the middle of a step, so that the step's messages leave the process only after the
    /// pause.
    /// </param>
    public void Pause(TimeSpan length, bool midStep)
    {
        if (!IsUp || IsPaused)
            return;
        if (World.IsTracing)
            World.Trace($"store {Id} pauses for {length.TotalMilliseconds:F0} ms");
        IsPaused = true;
        if (midStep)
            _heldUntil = World.Now + length;
        Outside(length, Resume);
    }

    public void Resume()
    {
        if (!IsPaused)
            return;
        IsPaused = false;
        foreach (var mailbox in _mailboxes)
            mailbox.Wake();
    }

    public void HangReads(bool hang)
    {
        ReadsHangSince = hang ? World.Now : null;
        foreach (var readers in new[] { _points, _scans })
        {
            readers.IsHung = hang;
            readers.Wake();
        }
    }

    // ---- time and mailboxes

    public Mailbox NewMailbox(Func<double>? slowness = null)
    {
        var mailbox = new Mailbox(this, Cluster.Timeout / 800) { Slowness = slowness ?? (() => 1) };
        _mailboxes.RemoveAll(m => m.IsClosed);
        _mailboxes.Add(mailbox);
        return mailbox;
    }

    /// <summary>
    /// Runs an action outside the process, such as a timer or the end of a disk write. It also runs while the process
    /// is paused, but not after a crash.
    /// </summary>
    public void Outside(TimeSpan delay, Action action)
    {
        var incarnation = Incarnation;
        World.After(delay, () =>
        {
            if (incarnation == Incarnation)
                action();
        });
    }

    /// <summary>Runs work inside the process. A crash skips the rest of the work.</summary>
    public void Perform(Action work)
    {
        try
        {
            work();
        }
        catch (CrashException)
        {
            // The process has crashed at a fail point.
        }
    }

    /// <summary>Runs a job on the slow worker, and handles its result in the store's mailbox.</summary>
    private void Slow(Func<object> work, Action<object> then) =>
        RunSlow(_slow, work, result => _mailbox.Post(() => then(result)));

    public void RunSlow(Func<object> work, Action<object> then, string what) => RunSlow(_slow, work, then, what);

    public void RunSync(Func<object> work, Action<object> then, string what) => RunSlow(_syncer, work, then, what);

    public void RunUpload(Func<object> work, Action<object> then, string what) => RunSlow(_builder, work, then, what);

    private void RunSlow(Mailbox worker, Func<object> work, Action<object> then, string what = "") =>
        worker.Post(() =>
        {
            object result;
            try
            {
                result = work();
            }
            catch (Exception e) when (e is not CrashException)
            {
                result = new JobFailed(what, e);
            }

            then(result);
        });

    private void ScheduleTick()
    {
        var interval = Cluster.Settings.TickInterval / _clockRate;
        Outside(World.Between(interval, interval * 1.1), () =>
        {
            _mailbox.Post(Tick);
            ScheduleTick();
        });
    }

    private void Tick()
    {
        var pressure = Context.Resources.Pressure;
        if (pressure.Level > 1)
            World.Coverage.Count("overload: leaders are full");
        if (pressure.AreFollowersFull)
            World.Coverage.Count("overload: followers are full");
        Liveness.SetHealth(Health.Node.Report);
        foreach (var to in Liveness.TakeDueHeartbeats())
            Cluster.Network.SendRaft(this, to, []);
        Links?.Tick();
        if (!Ticks.Advance(Now))
            return;
        foreach (var peer in _router.Values.Where(p => p.Ticks!.IsDue()))
            peer.Post(PeerMessage.Tick.Instance);
        foreach (var regionId in Liveness.Tick(Now, maxRegions: 2))
            PeerOf(regionId)?.Post(PeerMessage.Tick.Instance);
        foreach (var hung in PeerWatchdog.Tick())
            World.Coverage.Count("leases: hung leaders deposed", hung.Liveness.Depose() ? 1 : 0);
    }

    private void OnSupportChanged(ulong other, bool isSupported)
    {
        World.Coverage.Count(isSupported ? "leases: support returned" : "leases: support withdrawn");
        if (World.IsTracing)
            World.Trace($"store {Id} {(isSupported ? "supports" : "no longer supports")} store {other}");
    }

    private void ScheduleReport() => Outside(Cluster.Settings.RegionHeartbeatInterval, () =>
        {
            _mailbox.Post(_reports.Poll);
            ScheduleReport();
        });

    public void OnHeartbeatDue(ulong regionId) =>
        _mailbox.Post(() =>
        {
            _reports.AddUrgent(regionId);
            _reports.SendUrgent(Now);
        });

    private void SendReport(RegionHeartbeatsRequest request)
    {
        var mailbox = _mailbox;
        Cluster.Pd.Report(this, request, response => mailbox.Post(() => OnReportAnswered(response)));
    }

    private void OnReportAnswered(RegionHeartbeatsResponse response)
    {
        _reports.Answered(response, Now);
        foreach (var regionId in response.Wanted)
            _router.GetValueOrDefault(regionId)?.Post(PeerMessage.ReportToPd.Instance);
    }

    private void ScheduleDropIdle() => Outside(Cluster.Snapshots.ChunkTimeout / 2, () =>
        {
            _source.Post(() => _offers.DropIdle(Now));
            ScheduleDropIdle();
        });

    // ---- safe timestamps

    private void ScheduleRound() => Outside(Cluster.Settings.SafeTsInterval, () =>
        {
            var mailbox = _mailbox;
            var rounds = _safeTimestamps;
            mailbox.Post(() =>
            {
                if (rounds.Tick(Now))
                    Cluster.Pd.Issue(this, timestamp => mailbox.Post(() => rounds.Begin(timestamp)));
            });
            ScheduleRound();
        });

    public void BeginRound(IReadOnlyList<ulong> regionIds)
    {
        var mailbox = _mailbox;
        var rounds = _safeTimestamps;
        Cluster.Pd.Issue(this, timestamp => mailbox.Post(() => rounds.Begin(timestamp, regionIds)));
    }

    private void OnCheckLeader(ulong from, CheckLeaderRequest request) =>
        _mailbox.Post(() =>
        {
            if (!_isServing)
                return;
            var response = _safeTimestamps.Respond(request);
            Cluster.Network.Send(this, from, store =>
                store._mailbox.Post(() => store._safeTimestamps.Checked(Id, response))
            );
        });

    public void Resolve(ResolveTsRequest query)
    {
        var (at, mailbox) = ApplierOf(query.RegionId);
        mailbox.Post(() =>
        {
            if (at.Resolve(query.RegionId) is { } state)
                _mailbox.Post(() => _safeTimestamps.Resolved(query, state));
        });
    }

    // ---- the table of peers

    SimPeer IStoreHost<SimPeer>.Start(StoredPeerState start)
    {
        Cluster.Checker.ObserveStart(this, start);
        return new SimPeer(this, start);
    }

    void IStoreHost<SimPeer>.Stop(SimPeer peer) => peer.Post(PeerMessage.Stop.Instance);

    void IStoreHost<SimPeer>.Deliver(SimPeer peer, RaftMessage message) => peer.Post(message);

    void IStoreHost<SimPeer>.EndMerged(SimPeer peer) => peer.Post(PeerMessage.MergedAway.Instance);

    void IStoreHost<SimPeer>.Send(RaftMessage message) => Send([message]);

    void IStoreHost<SimPeer>.UnregisterApplier(ulong regionId) =>
        Unregister(regionId, _ => _mailbox.Post(() => _peers!.Unregistered(regionId)));

    void IStoreHost<SimPeer>.ReadStateOfFailed(ulong regionId, IReadOnlySet<ulong> known)
    {
        var engine = Engine;
        Slow(
            () => PeerStateLoader.ReadFailedPeer(engine, Id, regionId, known),
            OrReopen(read => _peers!.StateRead((FailedPeerState)read))
        );
    }

    void IStoreHost<SimPeer>.RestartLater(StoredPeerState start, TimeSpan backoff) =>
        Outside(backoff, () => _mailbox.Post(() => _peers!.Restart(start)));

    public void OnStopped(SimPeer peer)
    {
        if (_router.GetValueOrDefault(peer.RegionId) == peer)
            _router.Remove(peer.RegionId);
        if (peer.Shell.Peer is { } stopped)
            Progress.Remove(peer.RegionId, stopped.Requests.Reads.Progress);
        _mailbox.Post(() =>
        {
            _pulls.PeerStopped(peer);
            _peers!.Stopped(peer);
        });
    }

    public void Post(SimPeer sender, StoreMessage message) => _mailbox.Post(() => Receive(sender, message));

    private void Receive(SimPeer peer, StoreMessage message)
    {
        switch (message)
        {
            case StoreMessage.RegionsCreated created:
                _peers!.StartCreated(created.Regions, created.Campaign);
                break;
            case StoreMessage.RegionMerged merged:
                _peers!.Merged(merged.Source, merged.PreparedAt);
                break;
            case StoreMessage.PeerDestroyed destroyed:
                _peers!.Destroyed(destroyed.RegionId, destroyed.PeerId, destroyed.Region);
                break;
            case StoreMessage.PullSnapshot pull:
                _pulls.Pull(peer, pull.Announcement, Now);
                break;
            case StoreMessage.ExpeditePull:
                // Changes only the order of pulls, because the simulation has no rate limit.
                _pulls.Expedite(peer, Now);
                break;
            case StoreMessage.CancelPull:
                _pulls.Cancel(peer);
                break;
            default:
                throw new NotSupportedException($"the simulated store does not handle {message}");
        }
    }

    /// <summary>
    /// Stops the store gracefully: the process exits when all peers have handed over their leadership, or after
    /// <paramref name="timeout"/>.
    /// </summary>
    public void StopInOrder(TimeSpan timeout, Action stopped)
    {
        _handingOver.Clear();
        void End()
        {
            World.Coverage.Count(_handingOver.Count == 0 ? "hand-overs done" : "hand-overs given up");
            Crash(powerFails: false);
            stopped();
        }

        var incarnation = Incarnation;
        _handedOver = () =>
        {
            if (_handingOver.Count == 0 && incarnation == Incarnation)
                End();
        };
        Outside(timeout, End);
        foreach (var (regionId, peer) in _router.OrderBy(p => p.Key))
        {
            _handingOver.Add(regionId);
            peer.Post(PeerMessage.HandOver.Instance);
        }
    }

    public void OnHandedOver(ulong regionId)
    {
        if (_handingOver.Remove(regionId))
            _mailbox.Post(() => _handedOver());
    }

    public void OnServing(SimPeer peer, ReadProgress progress, PeerTickFilter ticks)
    {
        peer.Ticks = ticks;
        Progress.Add(peer.RegionId, progress);
        _router[peer.RegionId] = peer;
    }

    // ---- appliers and readers

    private (EntryApplier<SimPeer> Applier, Mailbox Mailbox) ApplierOf(ulong regionId) =>
        _appliers[(int)(regionId % (ulong)_appliers.Count)];

    public void Register(SimPeer peer, RegionApplier applier)
    {
        var (at, mailbox) = ApplierOf(peer.RegionId);
        mailbox.Post(() => at.Register(peer, applier));
    }

    public void Unregister(ulong regionId, Action<object> then)
    {
        var (at, mailbox) = ApplierOf(regionId);
        mailbox.Post(() =>
        {
            at.Unregister(regionId);
            then(new PeerMessage.ApplierReleased(regionId));
        });
    }

    public void Apply(ulong regionId, IReadOnlyList<Protocol.Eraftpb.Entry> entries, bool isAwaited)
    {
        var (at, mailbox) = ApplierOf(regionId);
        mailbox.Post(() => at.Apply(regionId, entries, isAwaited));
    }

    public void Read(SimPeer peer, IReadOnlyList<ReadTask> reads, IReadOnlyList<EvaluateCommandTask> decisions)
    {
        var snapshot = Engine.NewSnapshot();
        foreach (var task in reads)
            (task.Request.IsScan ? _scans : _points).Post(() => ReadExecutor.Execute(task, snapshot, Clock, Events));
        foreach (var tasks in decisions.GroupBy(task => task.Request.IsScan))
            (tasks.Key ? _scans : _points).Post(() =>
                peer.Post(ReadExecutor.Execute([.. tasks], snapshot, Clock, Events))
            );
    }

    // ---- other stores

    public void Send(IReadOnlyList<RaftMessage> messages)
    {
        foreach (var link in messages.GroupBy(m => m.ToPeer.StoreId))
        {
            if (link.Key == Id)
                _mailbox.Post(() => DeliverHere([.. link]));
            else
                Cluster.Network.SendRaft(this, link.Key, [.. link]);
        }
    }

    private void DeliverHere(List<RaftMessage> messages)
    {
        foreach (var message in messages)
            _peers!.Deliver(message);
    }

    public void OnRaftBatch(ulong from, StoreHeartbeat heartbeat, List<RaftMessage> batch)
    {
        _mailbox.Post(() =>
        {
            if (!_isServing)
                return;
            var roundTrip = Liveness.Receive(from, heartbeat, Now);
            if (roundTrip is not null)
                Health.Node.Receive($"{from}", heartbeat.Vitals?.Health, roundTrip.Value, Now);
            if (heartbeat is { Released.Followers.Count: > 0 })
                World.Coverage.Count("leases: followers released");
            foreach (var message in batch)
                _peers!.Deliver(message);
        });
    }

    public void OnLinkBatch(ulong from, StoreRaftBatch batch) =>
        _mailbox.Post(() =>
        {
            if (_isServing)
                OnRaftBatch(from, batch.Heartbeat, Links!.Unpack(from, batch));
        });

    public void MakeSnapshot(SimPeer peer, Raft.SnapshotRequest request) =>
        _source.Post(() => _offers.Make(peer.RegionId, request.To, request.MinIndex, peer, Now));

    /// <param name="incarnation">The incarnation of the receiver's store.</param>
    public void OnChunkRequest(SnapshotChunkRequest request, SimReceiver receiver, int incarnation) =>
        _source.Post(() =>
        {
            if (!_isServing || _offers.Serve(request, Now) is not { } response)
                return;
            if (Links is not null)
            {
                Links.Send(receiver, response);
                return;
            }

            Cluster.Network.Send(this, receiver.Store.Id, to =>
            {
                if (to.Incarnation == incarnation)
                    receiver.Post(response);
            });
        });

    public void OnReceiverStopped(SimReceiver receiver) => _mailbox.Post(() => _pulls.ReceiverStopped(receiver, Now));

    // ---- clients

    /// <summary>Handles a request that names its region, as the gateway does.</summary>
    public void Handle(IRegionRequest message, Func<TimeSpan, RequestScope> scope, double timeouts = 4) =>
        _gateway.Post(() =>
        {
            if (!_isServing)
                return;
            var (request, refusal) = _factory.Create(message, Now + Cluster.Timeout * timeouts, scope(DepartsIn));
            World.Check(request is not null, () => $"the gateway refuses {message}: {refusal}");
            Submit(message.Context.RegionId, request!);
        });

    public void Handle(ulong regionId, RegionRequest request) =>
        _gateway.Post(() =>
        {
            if (_isServing)
                Submit(regionId, request);
        });

    private void Submit(ulong regionId, RegionRequest request)
    {
        if (_router.TryGetValue(regionId, out var peer))
            peer.Post(new PeerMessage.Submit([request]));
        else
            request.Fail(RegionErrors.RegionNotFound(regionId));
    }

    public SimPeer? PeerOf(ulong regionId) => _peers?.Find(regionId);
}

/// <summary>
/// Thrown at a fail point where the process has just crashed, so that the rest of the work doesn't run.
/// </summary>
internal sealed class CrashException : Exception;

/// <summary>An injected fault: a disk error, or a bug in a handler.</summary>
internal sealed class SimulatedFaultException(string where) : IOException($"simulated fault at {where}");

/// <summary>The clocks of a store in virtual time. The monotonic clock drifts, the wall clock doesn't.</summary>
internal sealed class SimTime(World world, double rate) : TimeProvider
{
    private static readonly DateTimeOffset Begin = new(2030, 1, 1, 0, 0, 0, TimeSpan.Zero);

    public override long TimestampFrequency => TimeSpan.TicksPerSecond;

    public override long GetTimestamp() => (world.Now * rate).Ticks;

    public override DateTimeOffset GetUtcNow() => Begin + world.Now;
}

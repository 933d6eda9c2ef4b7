using Akka.Actor;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Dispatchers;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions;
using TiKvActors.Regions.Feeds;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Peers.Shell;
using TiKvActors.Regions.Scheduler;
using TiKvActors.Regions.Snapshots;
using TiKvActors.Regions.Space;
using TiKvActors.Regions.Splits;
using TiKvActors.Regions.Stores;
using TiKvActors.Regions.Transactions.Reads;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Stores;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Actors.Regions;

/// <summary>
/// The actors that apply, read and run slow jobs for a store's peers. Results go to the calling actor. Thread-safe.
/// </summary>
internal sealed class StoreWorkers : IDisposable
{
    private static readonly int _workersOfEachKind = Math.Max(1, Environment.ProcessorCount / 4);

    private readonly DataEngine _engine;
    private readonly KeyKindClassifier _keys;
    private readonly StoreQueueLengths _queues;
    private readonly OpenSnapshots _snapshots;
    private readonly ReplicaHasher _hashes;
    private readonly InlineReads _inlineReads;
    private readonly ReaderPool _pointReaders;
    private readonly ReaderPool _scanReaders;
    private readonly RowMemory _rowMemory;
    private readonly IActorRef _slowWorker;
    private readonly IActorRef _measurer;

    /// <summary>Reads whole regions, for which no estimate should wait.</summary>
    private readonly IActorRef _searcher;
    private readonly CancellationTokenSource _stopping = new();
    private readonly WorkersByRegion<ApplierInbox> _appliers;
    private readonly WorkersByRegion<IActorRef> _snapshotSources;
    private readonly WorkersByRegion<IActorRef> _logReaders;
    private readonly WorkersByRegion<IActorRef> _fileBuilders;

    /// <summary>Syncs the data engine. It runs nothing else, so syncs never wait for other jobs.</summary>
    private readonly IActorRef _syncer;

    public StoreWorkers(
        OwnerActorContext host,
        TikvSettings settings,
        StoreContext store,
        KeyKindClassifier keys,
        StoreQueueLengths queues,
        DataEngine engine,
        OpenSnapshots snapshots,
        SnapshotRateLimiter sendRate
    )
    {
        _engine = engine;
        _keys = keys;
        _queues = queues;
        _snapshots = snapshots;
        _slowWorker = host.Worker;
        _syncer = host.ActorOf(BlockingIoWorker.Props(), "syncer");
        _measurer = host.ActorOf(BlockingIoWorker.Props(), "measurer");
        _searcher = host.ActorOf(BlockingIoWorker.Props(), "split-searcher");
        host.ActorOf(Props.Create(() => new StopSignal(_stopping)), "stop-signal");
        _logReaders = new(Pool("log-reader", _workersOfEachKind, BlockingIoWorker.Props()));
        _fileBuilders = new(Pool("file-builder", _workersOfEachKind, BlockingIoWorker.Props()));

        _hashes = new ReplicaHasher(_engine, keys.ApiVersion, store.Clock, _stopping.Token);
        var recent = new RecentCommits(settings.Feeds.RecentCommitBytes, store.Clock);
        Changes = new ChangeObserver(_engine, settings.Feeds.MemoryBytes, recent);
        var hasher = host.ActorOf(BlockingIoWorker.Props(), "hasher");
        _appliers = new([.. Enumerable.Range(1, settings.Store.Appliers).Select(StartApplier)]);

        _pointReaders = StartReaders("point", settings.Store.PointReaders, "tikv.internal.dispatchers.point-read");
        _scanReaders = StartReaders("scan", settings.Store.ScanReaders, "tikv.internal.dispatchers.scan-read");
        _rowMemory = new RowMemory(
            settings.Budget.ComputedRowBytes,
            settings.Store.ScanReaders + ReaderPool.SpareReaders
        );
        _inlineReads = new InlineReads(() => _engine.NewSnapshot(onlyMemory: true), store.Clock);

        var source = Props.Create(() =>
            new SnapshotSource(_engine, store.Clock, settings.Snapshot, store.ClusterId, store.StoreId, sendRate)
        );
        _snapshotSources = new(
            Pool("snapshots", _workersOfEachKind, source.WithDispatcher("tikv.internal.dispatchers.slow"))
        );

        IActorRef[] Pool(string name, int count, Props props) =>
            [.. Enumerable.Range(1, count).Select(i => host.ActorOf(props, $"{name}-{i}"))];

        ReaderPool StartReaders(string name, int count, string dispatcher)
        {
            return new ReaderPool(count, StartReader, host.System.DeadLetters);

            IActorRef StartReader(ReaderPool pool, int index)
            {
                var props = Props.Create(() => new Reader(store.Clock, queues.Reading, pool, index));
                return host.ActorOf(props.WithDispatcher(dispatcher), $"{Reader.NamePrefix}{name}-{index + 1}");
            }
        }

        ApplierInbox StartApplier(int number) =>
            new(inbox =>
            {
                var props = Props.Create(() =>
                    new Applier(inbox, _engine, settings.Store, queues, _hashes, hasher, Changes)
                );
                return host.ActorOf(props.WithDispatcher("tikv.internal.dispatchers.apply"), $"applier-{number}");
            });
    }

    public ChangeObserver Changes { get; }

    public ApplierInbox ApplierOf(ulong regionId) => _appliers.Of(regionId);

    public IActorRef SnapshotSourceOf(ulong regionId) => _snapshotSources.Of(regionId);

    public void Apply(
        IActorRef peer,
        ApplierInbox applier,
        ulong regionId,
        IReadOnlyList<Entry> entries,
        bool isAwaited
    )
    {
        _queues.Applying.Enter(entries.Count);
        applier.Tell(new Applier.Apply(regionId, entries, isAwaited || Changes.IsWatched(regionId)), peer);
    }

    /// <summary>
    /// Takes one snapshot of the data engine for all reads and decisions that need a reader. It is taken on the peer's
    /// thread, at the moment when the reads were found to be linearizable, and before the peer can destroy or replace
    /// the data.
    /// </summary>
    public void Read(IActorRef peer, IReadOnlyList<ReadTask> reads, IReadOnlyList<EvaluateCommandTask> decisions)
    {
        reads = _inlineReads.Respond(reads);
        decisions = _inlineReads.Decide(decisions, out var decided);
        // The result comes back as a message, as a reader's does.
        if (decided is not null)
            peer.Tell(decided);
        if (reads.Count + decisions.Count == 0)
            return;
        _queues.Reading.Enter(reads.Count + decisions.Count);
        var points = new List<ReadTask>(reads.Count);
        var unbatched = 0;
        foreach (var task in reads)
        {
            if (RunsAlone(task.Request, task.Request.IsScan))
                unbatched++;
            else
                points.Add(task);
        }

        var lookups = new List<EvaluateCommandTask>(decisions.Count);
        foreach (var task in decisions)
        {
            if (RunsAlone(task.Request, task.Request.IsScan))
                unbatched++;
            else
                lookups.Add(task);
        }

        var users = unbatched + (points.Count > 0 ? 1 : 0) + (lookups.Count > 0 ? 1 : 0);
        var snapshot = new SharedSnapshot(_engine.NewSnapshot(), users, _snapshots);
        if (points.Count > 0)
            Submit(new Reader.Read(snapshot, points, peer));
        if (lookups.Count > 0)
            Submit(new Reader.Decide(snapshot, lookups, peer));
        if (unbatched == 0)
            return;
        foreach (var task in reads)
        {
            if (task.Request is CoprocessorRead plan)
                plan.RowMemory = _rowMemory;
            if (RunsAlone(task.Request, task.Request.IsScan))
                Submit(new Reader.Read(snapshot, [task], peer));
        }

        foreach (var task in decisions)
        {
            if (RunsAlone(task.Request, task.Request.IsScan))
                Submit(new Reader.Decide(snapshot, [task], peer));
        }
    }

    public void Measure(Region region, RegionLimits? splitAt)
    {
        var worker = splitAt is null ? _measurer : _searcher;
        worker.Tell(new BlockingIoWorker.Run("measuring the region's data", () =>
            {
                try
                {
                    return Measure();
                }
                catch (Exception e) when (DiskErrors.IsLocalDamage(e))
                {
                    // A restart would not help, and a region without other replicas should serve what it can.
                    return new PeerMessage.DamageFound(e);
                }
            }));

        SplitCheckResult Measure()
        {
            // Without the kind of keys, a split could separate the versions of a transactional key. The search is
            // repeated later.
            if (splitAt is not { } limits || !_keys.KnowsKeyKind)
                return new SplitCheckResult(
                    region.RegionEpoch.Version,
                    SavedSizeScans.FindSize(_engine, region)
                        ?? _engine.EstimateSize(region.StartKey.Span, region.EndKey.Span),
                    IsExact: false,
                    []
                );
            using var snapshot = _engine.NewSnapshot();
            return SplitKeySearch.Run(snapshot, region, limits, _keys.IsTransactional, _stopping.Token);
        }
    }

    public void RunSlow(BlockingIoWorker.Run job) => _slowWorker.Tell(job);

    public void RunSync(BlockingIoWorker.Run job) => _syncer.Tell(job);

    public void RunUpload(ulong regionId, BlockingIoWorker.Run job) => _fileBuilders.Of(regionId).Tell(job);

    public void ReadLog(ulong regionId, BlockingIoWorker.Run job) => _logReaders.Of(regionId).Tell(job);

    public void Dispose()
    {
        _pointReaders.Dispose();
        _scanReaders.Dispose();
        _hashes.Dispose();
        _stopping.Dispose();
    }

    /// <summary>A node's request joins no batch, because it has another <see cref="ReadTenant"/>.</summary>
    private static bool RunsAlone(RegionRequest request, bool isScan) =>
        isScan || request.Context.Sender == RequestSender.Node;

    private void Submit(Reader.Read message)
    {
        var first = message.Tasks[0];
        var readers = first.Request.IsScan ? _scanReaders : _pointReaders;
        readers.Submit(message, ReadTenant.Of(first.Request.Context, first.Region, first.Request is KvScanLock));
    }

    private void Submit(Reader.Decide message)
    {
        var first = message.Tasks[0];
        var readers = first.Request.IsScan ? _scanReaders : _pointReaders;
        readers.Submit(message, ReadTenant.Of(first.Request.Context, first.Region));
    }

    /// <summary>Ends the long jobs when the store stops. The store itself has to wait for their workers first.</summary>
    private sealed class StopSignal(CancellationTokenSource stopping) : UntypedActor
    {
        protected override void OnReceive(object message) => Unhandled(message);

        protected override void PostStop() => stopping.Cancel();
    }
}

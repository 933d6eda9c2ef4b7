using Akka.Actor;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Dispatchers;
using TiKvActors.Actors.Network;
using TiKvActors.Protocol;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Stores;

namespace TiKvActors.Actors.Stores;

/// <summary>
/// The actor <c>/user/tikv/store</c>. Receives all messages from other stores, and supervises everything that the
/// store's peers share.
/// <code>
///   Joining (a new directory: cluster id and store id from PD) ──► Loading (states from disk) ──► Serving
/// </code>
/// A directory that already belongs to a store doesn't wait for PD. If a peer fails, only that peer stops. A failure of
/// the journal is handled by the node.
/// </summary>
internal sealed partial class Store : PeerSupervisor
{
    private readonly ICanTell _pd;
    private readonly string _address;
    private readonly ClientAddresses _clients;
    private IActorRef _collector = ActorRefs.Nobody;

    public Store(TikvSettings settings, NodeState node, string address, ClientAddresses clients)
        : base(settings, node, NodePaths.StoreName)
    {
        _address = address;
        _clients = clients;
        _pd = Context.ActorSelection(NodePaths.LocalPd);
    }

    public static Props Props(TikvSettings settings, NodeState node, string address, ClientAddresses clients) =>
        Akka
            .Actor.Props.Create(() => new Store(settings, node, address, clients))
            .WithDispatcher("tikv.internal.dispatchers.store");

    protected override bool IsRestartable(IActorRef child) =>
        child.Equals(_node.Feeds) || child.Equals(_node.LockCleaner);

    protected override void PreStart()
    {
        base.PreStart();
        if (_node.Engines.Ident is { } ident)
            Load(ident);
        else
            Join();
    }

    protected override string NameOf(ulong id) => $"store {id}";

    protected override void PostStop()
    {
        _node.Services = null;
        _node.Feeds = null;
        base.PostStop();
    }

    protected override void OnReceive(object message) => Joining(message);

    // ---- Loading

    private void Load(StoreIdent ident)
    {
        OpenServices(ident.ClusterId, ident.StoreId, ident.ApiVersion, _node.Counters, _pd);
        _services.KeyKind = _node.Engines.KeyKind;
        _node.Identity.SetCluster(ident.ClusterId);
        _log.NodeOpened(_node.Engines.Directory, ident.StoreId, ident.ClusterId);
        Become(Loading);
        var engine = _node.Engines.Data;
        _slowWorker.Tell(
            new SlowWorker.Run("reading the states of the store's regions", () =>
                PeerStates.ReadAll(engine, ident.StoreId)
            )
        );
    }

    private void Loading(object message)
    {
        switch (message)
        {
            case StoreStates read:
                _peers.Load(read);
                _log.StoreStartedRegions(_services.StoreId, read.Peers.Count);
                Serve();
                break;
            case JobFailed failed:
                throw new PeerFailedException($"store {_services.StoreId}: {failed.What} failed", failed.Cause);
            default:
                if (!OnPlacement(message) && message is not (StoreRaftBatch or SnapshotChunkRequest))
                    Unhandled(message);
                break;
        }
    }

    // ---- Serving

    private void Serve()
    {
        Become(Serving);
        _node.Services = _services;
        _collector = Context.ActorOf(GarbageCollector.Props(_services, _node), "garbage");
        _node.LockCleaner = Context.ActorOf(LockCleaner.Props(_services, _settings.LockCheckInterval), "locks");
        _node.Feeds = Context.ActorOf(FeedServer.Props(_services, _node.LockCleaner), "feeds");
        StartTicks();
        BeginRegistration();
        _node.Engines.Data.Damaged.PipeTo(Self, success: _ => Heartbeat.Instance);
        BeginRounds();
    }

    private void Serving(object message)
    {
        switch (message)
        {
            case JobFailed failed:
                // The job would not be tried again. Fail, so that the node reopens the engines and the store restarts
                // from their contents.
                throw new PeerFailedException($"store {_services.StoreId}: {failed.What} failed", failed.Cause);
            case StoreStatisticsRequest:
                Sender.Tell(Statistics());
                break;
            case LocklessRangesRequest:
                _node.LockCleaner.Forward(message);
                break;
            default:
                if (!OnPeerMessage(message) && !OnRound(message) && !OnPlacement(message))
                    Unhandled(message);
                break;
        }
    }

    private StoreStatistics Statistics()
    {
        var journal = _services.Engines.Journal.Statistics;
        var process = _node.ReadProcess();
        return new StoreStatistics
        {
            StoreId = _services.StoreId,
            Regions = (uint)_peers.Count,
            Leaders = (uint)Math.Max(0, _services.Counters.Leaders),
            JournalBatches = (ulong)journal.Batches,
            JournalSyncs = (ulong)journal.Syncs,
            JournalEvents = (ulong)journal.Events,
            AcknowledgedWrites = (ulong)_services.Counters.AcknowledgedWrites,
            ProcessId = process.Id,
            ProcessCpuMicros = process.CpuMicros,
            ProcessMemoryBytes = process.MemoryBytes,
        };
    }
}

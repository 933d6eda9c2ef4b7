using System.Collections.Concurrent;
using Akka.Actor;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Journal;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions;
using TiKvActors.Regions.Feeds;
using TiKvActors.Regions.Liveness;
using TiKvActors.Regions.Monitoring;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Peers.Shell;
using TiKvActors.Regions.Snapshots;
using TiKvActors.Regions.Stores;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Actors.Regions;

/// <summary>The services and settings that the peers of a store share.</summary>
internal sealed record StoreServices
{
    private volatile KeyKind _keyKind;

    public required ulong StoreId { get; init; }

    public required ulong ClusterId { get; init; }

    public required APIVersion ApiVersion { get; init; }

    /// <summary>Whether a cluster in API mode v1 has raw or transactional keys, as far as this store knows.</summary>
    public KeyKind KeyKind
    {
        get => _keyKind;
        set => _keyKind = value;
    }

    /// <summary>
    /// Whether the cluster has transactional keys. If not, the column families for locks and versions don't contain
    /// transactional rows.
    /// </summary>
    public bool HasTransactions => ApiVersion == APIVersion.V2 || KeyKind == KeyKind.Transactional;

    /// <summary>
    /// False if the store can't tell transactional keys from raw ones yet. It may have got rows from other stores
    /// before it knows.
    /// </summary>
    public bool KnowsKeyKind => ApiVersion != APIVersion.V1 || KeyKind != KeyKind.Unknown;

    /// <summary>Returns whether a region key is transactional. Otherwise it is raw.</summary>
    public bool IsTransactional(ReadOnlySpan<byte> regionKey) =>
        ApiVersion == APIVersion.V2 ? !KeyspaceKeys.IsRawRow(regionKey) : KeyKind == KeyKind.Transactional;

    public required TikvSettings Settings { get; init; }

    public required PeerConfig PeerConfig { get; init; }

    public StoreTopology Topology => PeerConfig.Topology;

    public required StoreEngines Engines { get; init; }

    public required StorageExtension Storage { get; init; }

    public required OpenSnapshots Snapshots { get; init; }

    public required MonotonicClock Clock { get; init; }

    public required PdTime PdTime { get; init; }

    public required PeerRouter Router { get; init; }

    public required RegionRanges Ranges { get; init; }

    public ReadProgressTable Progress { get; } = new();

    public required StoreCounters Counters { get; init; }

    public required StoreTicks Ticks { get; init; }

    public required StoreLiveness Liveness { get; init; }

    public required HangWatch<Peer> HangWatch { get; init; }

    public required StoreQueues Queues { get; init; }

    public required RegionShards<ApplierInbox> Appliers { get; init; }

    public required ChangeTap Changes { get; init; }

    public StreamTotals FeedTotals { get; } = new();

    public required ReaderPool Readers { get; init; }

    public required QuickReads QuickReads { get; init; }

    public required RequestMonitor RequestMonitor { get; init; }

    /// <summary>Syncs the data engine. It runs nothing else, so syncs never wait for other jobs.</summary>
    public required IActorRef Syncer { get; init; }

    /// <summary>Runs slow jobs such as installing snapshots and destroying peers.</summary>
    public required IActorRef SlowWorker { get; init; }

    /// <summary>Measures regions, and searches for the keys at which to split them.</summary>
    public required IActorRef Measurer { get; init; }

    /// <summary>Make and serve snapshots of regions.</summary>
    public required RegionShards<IActorRef> SnapshotSources { get; init; }

    /// <summary>Read old entries from the journal.</summary>
    public required RegionShards<IActorRef> LogReaders { get; init; }

    /// <summary>Build the table files of imports.</summary>
    public required RegionShards<IActorRef> FileBuilders { get; init; }

    /// <summary>Limits the snapshots that the store receives.</summary>
    public required SnapshotRate ReceiveRate { get; init; }

    public required ICanTell Pd { get; init; }

    public required IActorRef Store { get; init; }

    /// <summary>The name of <see cref="Store"/> below <c>/user/tikv</c>. It is the same on all nodes.</summary>
    public required string ActorName { get; init; }

    /// <summary>
    /// The links to other stores, by store id. If a peer finds no link, it drops its message and tells the store to
    /// create one.
    /// </summary>
    public ConcurrentDictionary<ulong, IActorRef> Links { get; } = new();

    /// <summary>The host:port of the other stores, by store id.</summary>
    public ConcurrentDictionary<ulong, string> Addresses { get; } = new();

    /// <summary>Rates the round trips from this store to the other stores.</summary>
    public NetworkScore Network { get; } = new();

    /// <summary>How slow the store's disk or its network is, whichever is worse: from 1 (good) to 100.</summary>
    public int SlowScore => Math.Max(Engines.Journal.SlowScore, Network.At(Clock.Now));

    /// <summary>The store's health, in the form that TiKV's clients expect.</summary>
    public HealthFeedback Health =>
        new()
        {
            // Clients ignore feedback whose number is not above the last one. PD's time is used because this machine's
            // clock may be set back.
            StoreId = StoreId,
            FeedbackSeqNo = (ulong)(PdTime.Milliseconds ?? 1),
            SlowScore = SlowScore,
        };

    /// <summary>Sends a message to a peer on another store. Drops it if there is no link yet.</summary>
    public void Send(RaftMessage message)
    {
        if (Links.TryGetValue(message.ToPeer.StoreId, out var link))
        {
            Queues.Linking.Enter(1);
            link.Tell(message);
        }
        else
        {
            Store.Tell(new StoreMessage.LinkNeeded(message.ToPeer.StoreId));
        }
    }
}

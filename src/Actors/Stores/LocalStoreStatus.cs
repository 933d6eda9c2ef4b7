using Akka.Actor;
using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Regions;
using TiKvActors.Regions;
using TiKvActors.Regions.Feeds;
using TiKvActors.Regions.Peers.Shell;
using TiKvActors.Regions.Stores;

namespace TiKvActors.Actors.Stores;

/// <summary>What the store's actor publishes. Other actors can only read it, through <see cref="NodeState"/>.</summary>
internal sealed class LocalStoreStatus(NodeAcceptance acceptance, IReadOnlyList<Protocol.Metapb.Store> knownStores)
{
    public volatile StoreHandle? Serving;
    public volatile NodeAcceptance Acceptance = acceptance;
    public volatile IReadOnlyList<Protocol.Metapb.Store> KnownStores = knownStores;
}

/// <summary>A store that serves, as the gateway, the metrics and the node's owner see it.</summary>
internal sealed record StoreHandle(
    IActorRef Actor,
    StoreContext Context,
    KeyKindClassifier Keys,
    PeerRouter Router,
    StoreTransport Transport,
    StoreQueueLengths Queues,
    IActorRef LockCleaner,
    IActorRef Feeds,
    FeedStreamTotals FeedTotals
)
{
    public ulong ClusterId => Context.ClusterId;

    public ulong StoreId => Context.StoreId;

    public StoreWritePressure Pressure => Context.Resources.Pressure;
}

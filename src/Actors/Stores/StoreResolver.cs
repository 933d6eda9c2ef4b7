using Akka.Actor;
using TiKvActors.Actors.Network;
using TiKvActors.Actors.Regions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Regions;
using TiKvActors.Regions.Peers.Shell;

namespace TiKvActors.Actors.Stores;

/// <summary>Learns the addresses and sites of the other stores from PD, and saves them in the directory.</summary>
internal sealed class StoreResolver(
    OwnerActorContext host,
    StoreContext store,
    StoreTransport transport,
    StoreAddressFile file,
    LocalStoreStatus status,
    TimeSpan retryInterval
)
{
    private readonly StoreTopology _topology = store.Resources.Topology;

    /// <summary>The address from which each store last sent, if it is the store's registered one.</summary>
    private readonly Dictionary<ulong, Address> _senderAddresses = [];

    private TimeSpan _storesAskedAt;

    public void Start()
    {
        transport.AddressMissing += AskForStores;
        transport.HeardFrom += HeardFrom;
        LearnAddresses(file.Read());
    }

    public void Refresh()
    {
        AskForStores();
        // After the loss of other sites, a recovery tells from this file how old the replicas here are.
        if (_topology.HasRemoteStores)
            file.Write(status.KnownStores, host);
    }

    public void AskForStores()
    {
        _storesAskedAt = store.Now;
        host.TellPd(new GetAllStoresRequest { Header = store.PdHeader(), ExcludeTombstoneStores = true });
    }

    public void OnStores(IReadOnlyList<Protocol.Metapb.Store> stores)
    {
        if (LearnAddresses(stores) || stores.Count != status.KnownStores.Count)
            file.Write(stores, host);
        status.KnownStores = stores;
    }

    /// <summary>
    /// Asks PD for the stores' addresses if a store sends from an unknown address. The store may have moved, and
    /// responses have to reach it there.
    /// </summary>
    private void HeardFrom(ulong storeId, bool isAccepted)
    {
        if (isAccepted && transport.Addresses.ContainsKey(storeId))
            file.HeardAt[storeId] = store.Clock.UnixMilliseconds;
        var from = host.SenderAddress;
        if (_senderAddresses.TryGetValue(storeId, out var last) && last.Equals(from))
            return;
        if (transport.Addresses.TryGetValue(storeId, out var told) && told == from.HostAndPort())
        {
            _senderAddresses[storeId] = from;
            return;
        }

        if (store.Now - _storesAskedAt >= retryInterval)
            AskForStores();
    }

    private bool LearnAddresses(IReadOnlyList<Protocol.Metapb.Store> stores)
    {
        _topology.SetSites(stores.DistinctBy(s => s.Id).ToDictionary(s => s.Id, s => Sites.Of(s.Labels)));
        var changed = false;
        foreach (var other in stores.Where(s => s.Id != store.StoreId))
            changed |= transport.SetAddress(other.Id, other.Address);
        return changed;
    }
}

using TiKvActors.Protocol;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Stores;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Actors.Stores;

/// <summary>The part of the store that helps PD to recover regions after other stores were lost for good.</summary>
internal sealed partial class Store
{
    /// <param name="Number">The number of PD's question.</param>
    private sealed record RegionsRead(ulong Number, IReadOnlyList<Region> Regions);

    /// <summary>The number of the question that the store is working on; 0 if there is none.</summary>
    private ulong _currentRecoveryRequest;

    private void OnRecovery(StorePeersResponse wanted)
    {
        foreach (var region in wanted.Regions)
            _services.Router.Find(region.RegionId)
                ?.Tell(new PeerMessage.IgnoreStores(region.Epoch, wanted.LostStoreIds, region.MinVersion), Self);
        foreach (var peer in wanted.GivenUp)
            _services.Router.Find(peer.RegionId)?.Tell(new PeerMessage.GiveUp(peer.Epoch), Self);
        foreach (var region in wanted.Created)
            CreateFirstPeer(region);
        // PD repeats its question if the answer takes long.
        if (wanted.Number == 0 || wanted.Number == _currentRecoveryRequest)
            return;
        _currentRecoveryRequest = wanted.Number;
        var engine = _services.Engines.Data;
        _slowWorker.Tell(
            new SlowWorker.Run("reading the regions for PD", () => new RegionsRead(wanted.Number, PeerStates.RegionsIn(engine))), Self);
    }

    /// <summary>Sends the regions in messages of limited size. A store without regions sends an empty one.</summary>
    private void ReportRegions(RegionsRead read)
    {
        if (read.Number == _currentRecoveryRequest)
            _currentRecoveryRequest = 0;
        for (var sent = 0; sent == 0 || sent < read.Regions.Count; sent += MaxHeartbeats)
        {
            _pd.Tell(new StorePeersRequest
            {
                Header = PdHeader(),
                Number = read.Number,
                Regions = { read.Regions.Skip(sent).Take(MaxHeartbeats) },
                Total = (uint)read.Regions.Count,
            }, Self);
        }
    }
}

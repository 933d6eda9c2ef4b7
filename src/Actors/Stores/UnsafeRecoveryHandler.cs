using System.Collections.Concurrent;
using TiKvActors.Actors.Regions;
using TiKvActors.Protocol;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Peers.Shell;
using TiKvActors.Regions.Stores;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Actors.Stores;

/// <summary>Helps PD to recover regions after other stores were lost permanently.</summary>
internal sealed class UnsafeRecoveryHandler(
    OwnerActorContext host,
    StoreContext store,
    PeerSupervisor peers,
    PeerRouter router,
    StoreAddressFile file
)
{
    /// <param name="Number">The number of PD's request.</param>
    private sealed record RegionsRead(
        ulong Number,
        IReadOnlyList<Region> Regions,
        IReadOnlyDictionary<ulong, ulong> LearnerIndices
    );

    /// <summary>
    /// The regions that a learner here was told to take over, with their epochs then. A new PD must choose the same.
    /// </summary>
    private readonly ConcurrentDictionary<ulong, Protocol.Metapb.RegionEpoch> _inherited = new();

    /// <summary>The number of the request that the store is working on; 0 if none.</summary>
    private ulong _currentRecoveryRequest;

    public bool Receive(object message)
    {
        switch (message)
        {
            case StorePeersResponse { Header.Error: null } recovery:
                OnRecovery(recovery);
                return true;
            case RegionsRead read:
                ReportRegions(read);
                return true;
            default:
                return false;
        }
    }

    private void OnRecovery(StorePeersResponse wanted)
    {
        foreach (var region in wanted.Regions.Where(r => r.IsSuccessor))
            _inherited[region.RegionId] = region.Epoch;
        foreach (var region in wanted.Regions)
            router
                .Find(region.RegionId)
                ?.Tell(
                    new PeerMessage.IgnoreStores(
                        region.Epoch,
                        wanted.LostStoreIds,
                        region.MinVersion,
                        region.IsSuccessor
                    ),
                    host.Self
                );
        foreach (var peer in wanted.PeersToAbandon)
            router.Find(peer.RegionId)?.Tell(new PeerMessage.GiveUp(peer.Epoch), host.Self);
        foreach (var region in wanted.Created)
            peers.CreateFirstPeer(region);
        // PD retries its request if the response takes long.
        if (wanted.Number == 0 || wanted.Number == _currentRecoveryRequest)
            return;
        _currentRecoveryRequest = wanted.Number;
        var engine = store.Engine;
        var storeId = store.StoreId;
        host.RunSlow("reading the regions for PD", () =>
        {
            var regions = PeerStateLoader.RegionsIn(engine);
            var indices = regions
                .Where(r => r.Peers.Any(p => p.StoreId == storeId && p.Role == Protocol.Metapb.PeerRole.Learner))
                .ToDictionary(
                    r => r.Id,
                    r =>
                        r.RegionEpoch.Equals(_inherited.GetValueOrDefault(r.Id))
                            ? ulong.MaxValue
                            : engine.ReadApplyState(r.Id)?.AppliedIndex ?? 0
                );
            return new RegionsRead(wanted.Number, regions, indices);
        });
    }

    /// <summary>Sends the regions in messages of limited size. A store without regions sends an empty one.</summary>
    private void ReportRegions(RegionsRead read)
    {
        if (read.Number == _currentRecoveryRequest)
            _currentRecoveryRequest = 0;
        for (var sent = 0; sent == 0 || sent < read.Regions.Count; sent += RegionHeartbeatSchedule.MaxRegions)
        {
            host.TellPd(
                new StorePeersRequest
                {
                    Header = store.PdHeader(),
                    Number = read.Number,
                    Regions = { read.Regions.Skip(sent).Take(RegionHeartbeatSchedule.MaxRegions) },
                    LearnerIndices =
                    {
                        read.LearnerIndices.Skip(sent).Take(RegionHeartbeatSchedule.MaxRegions).ToDictionary(),
                    },
                    HeardAt = { file.HeardAt },
                    Total = (uint)read.Regions.Count,
                }
            );
        }
    }
}

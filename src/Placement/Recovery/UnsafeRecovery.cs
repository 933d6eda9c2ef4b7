using Google.Protobuf;
using TiKvActors.Placement.Identity;
using TiKvActors.Placement.Requests;
using TiKvActors.Placement.Settings;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;
using KeyRange = TiKvActors.Protocol.Pdpb.KeyRange;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Placement.Recovery;

/// <summary>
/// Recovers regions whose majority was lost permanently. The caller retries its request until nothing is left to do.
/// Each time PD compares the reports of the remaining stores, and tells them the next step. So a recovery can be
/// interrupted anywhere, and PD may move to another node. Compare PD's pkg/unsaferecovery.
/// </summary>
internal sealed class UnsafeRecovery(
    ClusterInfo cluster,
    IdAllocator ids,
    StoreTable stores,
    RegionTable regions,
    MaxReplicasSetting replicas
)
{
    /// <summary>The maximum number of regions, and of lost ranges, in the response to the caller.</summary>
    private const int MaxListed = 10_000;

    /// <summary>
    /// The maximum number of regions in one message to a store. The next message contains the remaining ones.
    /// </summary>
    private const int MaxRecovered = 10_000;

    /// <summary>
    /// The maximum number of lost ranges that get a region with one request. All their events are stored in one write.
    /// </summary>
    private const int MaxCreated = 500;

    /// <summary>
    /// A recovery counts as abandoned or complete when its caller has not repeated the request for this long.
    /// </summary>
    private static readonly TimeSpan _callerTimeout = TimeSpan.FromSeconds(10);

    private readonly PeerReports _reports = new();

    /// <summary>
    /// The stores of the learners that were told to take over, by region. A second successor would make a second group.
    /// </summary>
    private IReadOnlyDictionary<ulong, ulong> _successors = RecoveryPlan.Empty.Successors;
    private TimeSpan? _lastRequestAt;

    /// <summary>The lost stores for which this incarnation has recorded that writes are lost.</summary>
    private HashSet<ulong> _recordedLoss = [];

    /// <summary>
    /// Returns whether a caller is recovering regions. The stores report at different times, so their reports fit
    /// together only while regions neither merge nor move.
    /// </summary>
    public bool IsInProgress(TimeSpan now) => now - _lastRequestAt < _callerTimeout;

    public void ReportPeers(StorePeersRequest request, PdCall<StorePeersResponse> call)
    {
        if (
            request.Regions.Select(RegionValidation.ValidateRange).FirstOrDefault(reason => reason is not null) is
            { } invalid
        )
            call.FailInvalid(invalid);
        else
            _reports.Take(request, call.Now);
    }

    public void Recover(RecoverRegionsRequest request, PdCall<RecoverRegionsResponse> call)
    {
        var response = call.Response;
        var events = call.Events;
        var now = call.Now;
        var lost = stores.All.Where(StoreTable.IsGone).Select(s => s.Id).Concat(request.StoreIds).ToHashSet();
        var survivors = stores.All.Where(s => !lost.Contains(s.Id)).ToList();
        if (CheckCanRecover(request, survivors, now) is { } reason)
        {
            call.FailInvalid(reason);
            return;
        }

        _lastRequestAt = now;
        // These events are durable before any store is called. From then on the lost stores can't return.
        if (request.Confirmed)
        {
            events.AddRange(
                request
                    .StoreIds.Distinct()
                    .Select(id => stores.Find(id)!)
                    .Where(s => !StoreTable.IsGone(s))
                    .Select(MarkDestroyed)
            );
            // Otherwise regions would keep the number of replicas that they are left with.
            replicas.MakeExplicit(events);
        }

        response.WaitsForStoreIds.AddRange(survivors.Where(s => _reports.Find(s.Id, now) is null).Select(s => s.Id));
        var plan = RecoveryPlan.Empty;
        if (response.WaitsForStoreIds.Count == 0)
        {
            plan = RecoveryPlan.Make(
                survivors.ToDictionary(s => s.Id, s => _reports.Find(s.Id, now)!),
                lost.Contains,
                (store, region) =>
                    _successors.GetValueOrDefault(region) == store
                        ? ulong.MaxValue
                        : _reports.LearnerIndex(store, region)
            );
            if (request.Confirmed)
                _successors = plan.Successors;
        }

        if (request.Confirmed && plan.Regions.Count + plan.LostRanges.Count > 0 && !_recordedLoss.SetEquals(lost))
        {
            events.Add(new WritesLost());
            _recordedLoss = lost;
        }

        response.HeardAt.Add(FindLastContacts(plan, lost));
        response.Regions.AddRange(plan.Regions.Take(MaxListed));
        response.LostRanges.AddRange(plan.LostRanges.Take(MaxListed));
        response.RegionsWithoutLeader = (uint)
            plan.Others.Count(r => LeaderOf(r) is not { } leader || lost.Contains(leader.StoreId));
        var givenUp = new HashSet<StalePeer>();
        if (request.Confirmed)
        {
            ForgetLeaders(plan.Regions, lost);
            givenUp.UnionWith(plan.Leftovers.Where(l => l.Kind == StalePeerKind.Obsolete));
        }

        var created = new List<Region>();
        // A region that was just recovered may still apply a split, and so cover a range that seems to be lost.
        if (request is { Confirmed: true, FillsLostRanges: true } && plan.Regions.Count == 0)
        {
            created.AddRange(
                plan.LostRanges.Take(MaxCreated)
                    .Select(range => CreateEmptyRegion(range, survivors, lost, plan.Leftovers, givenUp, events))
                    .OfType<Region>()
            );
        }

        // The caller has to wait for these stores: they can accept no replicas of the new regions until they have
        // destroyed the old peers.
        response.WaitsForStoreIds.AddRange(givenUp.Select(l => l.StoreId).Distinct());
        var calls = new List<MessageToStore>();
        foreach (var store in survivors)
        {
            var number = _reports.Ask(store.Id, now);
            if (number == 0)
                continue;
            var message = new StorePeersResponse { Header = cluster.OkHeader(), Number = number };
            if (request.Confirmed)
            {
                message.LostStoreIds.AddRange(lost);
                message.Regions.AddRange(
                    plan.Regions.Where(r => r.HasPeerOn(store.Id))
                        .Take(MaxRecovered)
                        .Select(r => new RegionToRecover
                        {
                            RegionId = r.Id,
                            Epoch = r.RegionEpoch,
                            MinVersion = MinVersion(r),
                            IsSuccessor = plan.Successors.GetValueOrDefault(r.Id) == store.Id,
                        })
                );
                message.Created.AddRange(created.Where(r => r.HasPeerOn(store.Id)));
                message.PeersToAbandon.AddRange(
                    givenUp
                        .Where(l => l.StoreId == store.Id)
                        .Take(MaxRecovered)
                        .Select(l => new PeerToAbandon { RegionId = l.Region.Id, Epoch = l.Region.RegionEpoch })
                );
            }

            calls.Add(new MessageToStore(store.Address, message));
        }

        call.StoreCalls = calls;
    }

    /// <summary>
    /// Returns the leader of a reported region, or of the region into which it has merged since; null if none is known.
    /// </summary>
    private Peer? LeaderOf(Region reported)
    {
        if (regions.Find(reported.Id) is { } known)
            return known.Leader;
        if (
            regions.FindByKey(reported.StartKey) is { } other
            && other.Region.RegionEpoch.Version > reported.RegionEpoch.Version
        )
            return other.Leader;
        return null;
    }

    /// <summary>
    /// Returns for each lost voter's store the earliest time at which a replica that continues last heard from it.
    /// </summary>
    private Dictionary<ulong, long> FindLastContacts(RecoveryPlan plan, HashSet<ulong> lost)
    {
        var contacts = new Dictionary<ulong, long>();
        foreach (var region in plan.Regions)
        {
            var voters = region.Peers.Where(RecoveryPlan.HasVote).Select(p => p.StoreId).ToLookup(lost.Contains);
            var left = plan.Successors.TryGetValue(region.Id, out var successor) ? [successor] : voters[false];
            foreach (var gone in voters[true])
                contacts[gone] = Math.Min(
                    contacts.GetValueOrDefault(gone, long.MaxValue),
                    left.Max(id => _reports.HeardAt(id, gone))
                );
        }

        return contacts;
    }

    /// <returns>Null if the regions can be recovered.</returns>
    private string? CheckCanRecover(RecoverRegionsRequest request, List<Store> survivors, TimeSpan now)
    {
        if (request.StoreIds.Count == 0)
            return "name the stores that are destroyed";
        foreach (var id in request.StoreIds)
        {
            if (stores.Find(id) is not { } store)
                return $"there is no store {id}: tkv ctl store list shows the stores";
            if (!StoreTable.IsGone(store) && stores.IsAlive(id, now))
            {
                return $"store {id} may be alive: PD heard from it, or started, "
                    + $"{stores.SilenceOf(id, now).TotalSeconds:0} s ago. If the store is destroyed, "
                    + $"try again when it has been unresponsive for {stores.DisconnectTime.TotalSeconds:0} s";
            }
        }

        if (survivors.Count == 0)
            return "no store would be left";
        return survivors.Find(s => !stores.IsAlive(s.Id, now)) is { } silent
            ? $"store {silent.Id} at {silent.Address} is unresponsive, and may have newer data than the others. "
                + "Start it, or name it, too, if it is destroyed"
            : null;
    }

    private static StoreTableChanged MarkDestroyed(Store store) =>
        new()
        {
            Store = new Store(store)
            {
                State = StoreState.Offline,
                NodeState = NodeState.Removing,
                PhysicallyDestroyed = true,
            },
        };

    /// <summary>
    /// Discards lost leaders and their terms. The next leader may have a lower term, and PD would ignore its reports.
    /// </summary>
    private void ForgetLeaders(IReadOnlyList<Region> recovered, HashSet<ulong> lost)
    {
        foreach (var region in recovered)
        {
            if (regions.Find(region.Id) is not { Leader: { } leader } known || !lost.Contains(leader.StoreId))
                continue;
            regions.Remove(region.Id);
            regions.Put(known.Region);
        }
    }

    /// <summary>
    /// Returns the version that the region needs to replace PD's record of its range; 0 if it can keep its own. The
    /// lost stores may have reported a split or another change that no remaining peer has.
    /// </summary>
    private ulong MinVersion(Region region)
    {
        var newer = regions
            .Scan(region.StartKey, region.EndKey, limit: 0)
            .Select(r => r.Region)
            .Where(r => r.RegionEpoch.Version >= region.RegionEpoch.Version && !IsSameOrEarlier(r))
            .ToList();
        return newer.Count == 0 ? 0 : newer.Max(r => r.RegionEpoch.Version) + 1;

        bool IsSameOrEarlier(Region known) =>
            known.Id == region.Id
            && known.StartKey.Equals(region.StartKey)
            && known.EndKey.Equals(region.EndKey)
            && known.RegionEpoch.Version == region.RegionEpoch.Version
            && known.RegionEpoch.ConfVer <= region.RegionEpoch.ConfVer;
    }

    /// <summary>
    /// Creates an empty region with a single peer for a key range that has lost all replicas. PD adds more peers later.
    /// </summary>
    /// <param name="givenUp">Receives the peers that block the region on every store.</param>
    /// <returns>
    /// Null if no store can take it yet, or if a region there is alive and has moved during the reports.
    /// </returns>
    private Region? CreateEmptyRegion(
        KeyRange range,
        List<Store> survivors,
        HashSet<ulong> lost,
        IReadOnlyList<StalePeer> leftovers,
        HashSet<StalePeer> givenUp,
        List<IMessage> events
    )
    {
        var known = regions.Scan(range.StartKey, range.EndKey, limit: 0);
        // PD has created the region before, but its store has not reported it yet.
        if (
            known is [{ Region: { Peers.Count: 1 } earlier, Leader: null }]
            && earlier.StartKey.Equals(range.StartKey)
            && earlier.EndKey.Equals(range.EndKey)
            && !lost.Contains(earlier.Peers[0].StoreId)
        )
        {
            return earlier;
        }

        if (known.Exists(r => r.Region.IsMajority(p => !lost.Contains(p.StoreId))))
            return null;
        var overlapping = leftovers
            .Where(l => KeyRanges.Overlaps(l.Region.StartKey, l.Region.EndKey, range.StartKey, range.EndKey))
            .ToList();
        var free = survivors.Where(s => !overlapping.Exists(l => l.StoreId == s.Id)).ToList();
        if (free.Count == 0)
        {
            givenUp.UnionWith(overlapping.Where(l => l.Kind == StalePeerKind.Abandoned));
            return null;
        }

        // Above every earlier region of these keys.
        var version =
            regions
                .All.Select(r => r.Region)
                .Concat(overlapping.Select(l => l.Region))
                .Select(r => r.RegionEpoch.Version)
                .DefaultIfEmpty()
                .Max() + 1;
        var region = new Region
        {
            Id = ids.Take(1, events),
            StartKey = range.StartKey,
            EndKey = range.EndKey,
            RegionEpoch = new RegionEpoch { ConfVer = 1, Version = version },
            Peers =
            {
                new Peer { Id = ids.Take(1, events), StoreId = free.MinBy(s => regions.PeersOn(s.Id))!.Id },
            },
        };
        events.Add(
            new RegionTableChanged { RemovedRegionIds = { known.Select(r => r.Region.Id) }, Regions = { region } }
        );
        return region;
    }
}

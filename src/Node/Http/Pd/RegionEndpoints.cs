using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using static TiKvActors.Node.Http.Pd.EndpointErrors;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Node.Http.Pd;

internal static class RegionEndpoints
{
    /// <summary>The number of regions in a list that can have a limit, if the request has none.</summary>
    private const int DefaultLimit = 16;

    /// <summary>PD's names of the lists of regions with a problem.</summary>
    private static readonly Dictionary<string, RegionProblem> _checks = new(StringComparer.Ordinal)
    {
        ["miss-peer"] = RegionProblem.MissingPeer,
        ["extra-peer"] = RegionProblem.ExtraPeer,
        ["down-peer"] = RegionProblem.DownPeer,
        ["pending-peer"] = RegionProblem.PendingPeer,
        ["learner-peer"] = RegionProblem.LearnerPeer,
        ["offline-peer"] = RegionProblem.RemovingPeer,
        ["empty-region"] = RegionProblem.EmptyRegion,
    };

    public static void Map(PdEndpoints endpoints)
    {
        endpoints.Get("v1/region/id/{id}", call => OneAsync(call, new GetRegionByIDRequest { RegionId = call.Id }));
        endpoints.Get("v1/region/key/{*key}", call =>
            OneAsync(
                call,
                new GetRegionRequest { RegionKey = KeyParameters.InFormat(call, call.PathAfter("/region/key/")) }
            )
        );
        endpoints.Get("v1/regions", async call => Describe(await ScanAsync(call, new ListRegionsRequest())));
        endpoints.Get("v1/regions/key", InRangeAsync);
        endpoints.Get("v1/regions/keyspace/id/{id}", InKeyspaceAsync);
        endpoints.Get("v1/regions/store/{id}", OnStoreAsync);
        endpoints.Get("v1/regions/sibling/{id}", SiblingsAsync);
        endpoints.Get("v1/regions/range-holes", HolesAsync);
        endpoints.Get("v1/stats/region", StatisticsAsync);
        endpoints.Get("v1/regions/check/{name}", async call =>
            _checks.TryGetValue(call.Route("name"), out var problem)
                ? Describe(await ScanAsync(call, new ListRegionsRequest { Problem = problem }))
                : throw Invalid($"unknown check {call.Route("name")}: use one of {string.Join(", ", _checks.Keys)}")
        );
        endpoints.Get("v1/regions/size", call => TopAsync(call, RegionOrder.BySize));
        endpoints.Get("v1/regions/keys", call => TopAsync(call, RegionOrder.ByKeys));
        endpoints.Get("v1/regions/writeflow", call => TopAsync(call, RegionOrder.ByWrites));
        endpoints.Get("v1/regions/readflow", call => TopAsync(call, RegionOrder.ByReads));
        endpoints.Get("v1/regions/writequery", call => TopAsync(call, r => r.Statistics.WriteRequests));
        endpoints.Get("v1/regions/readquery", call => TopAsync(call, r => r.Statistics.ReadRequests));
        endpoints.Get("v1/regions/confver", call => TopAsync(call, r => r.Region.RegionEpoch.ConfVer));
        endpoints.Get("v1/regions/version", call => TopAsync(call, r => r.Region.RegionEpoch.Version));
    }

    /// <summary>Returns the region with this id, or ends the request with status 404.</summary>
    public static async Task<Region> FindAsync(EndpointCall call, ulong id) =>
        (await call.AskAsync<GetRegionResponse>(new GetRegionByIDRequest { RegionId = id })).Region
        ?? throw NotFound($"region {id} not found");

    private static async Task<object?> OneAsync(EndpointCall call, IPdRequest request)
    {
        if (await call.AskAsync<GetRegionResponse>(request) is not { Region: { } region } found)
            return null;
        var listed = await ScanAsync(call, new ListRegionsRequest { StartKey = region.StartKey }, limit: 1);
        // The region may have been split or merged between the two requests.
        return Describe(
            listed.Find(r => r.Region.Equals(region)) ?? new RegionStatus { Region = region, Leader = found.Leader }
        );
    }

    private static async Task<object?> InRangeAsync(EndpointCall call)
    {
        var start = KeyParameters.InFormat(call, call.QueryBytes("key"));
        var end = KeyParameters.InFormat(call, call.QueryBytes("end_key"));
        return !end.IsEmpty && KeyRanges.Compare(start, end) > 0
            ? throw Invalid("end_key must not come before key")
            : Describe(await ScanAsync(call, new ListRegionsRequest { StartKey = start, EndKey = end }, Limit(call)));
    }

    /// <summary>Sums the regions of a range. TiDB estimates the size of a table by this.</summary>
    private static async Task<object?> StatisticsAsync(EndpointCall call)
    {
        var start = call.QueryBytes("start_key") ?? ByteString.Empty;
        var end = call.QueryBytes("end_key") ?? ByteString.Empty;
        var regions = await ScanAsync(call, new ListRegionsRequest { StartKey = start, EndKey = end });
        if (call.QueryFlag("count"))
            return new { regions.Count };
        return new
        {
            regions.Count,
            EmptyCount = regions.Count(r => r.Statistics.ApproximateKeys == 0),
            StorageSize = regions.Sum(r => (long)r.Statistics.ApproximateSize) >> 20,
            StorageKeys = regions.Sum(r => (long)r.Statistics.ApproximateKeys),
            StoreLeaderCount = regions
                .Select(r => r.Leader)
                .OfType<Peer>()
                .CountBy(peer => peer.StoreId)
                .ToDictionary(),
            StorePeerCount = regions.SelectMany(r => r.Region.Peers).CountBy(peer => peer.StoreId).ToDictionary(),
        };
    }

    private static async Task<object?> InKeyspaceAsync(EndpointCall call)
    {
        var id = new KeyspaceId((await KeyspaceEndpoints.FindByIdAsync(call)).Id);
        var found = new List<RegionStatus>();
        var limit = Limit(call);
        foreach (var keys in new KeySpace[] { new RawKeySpace(APIVersion.V2, id), new TxnKeySpace(APIVersion.V2, id) })
        {
            var start = keys.ToRegionKey(keys.ToRequestStart([]));
            var end = keys.ToRegionKey(keys.ToRequestEnd([]));
            found.AddRange(await ScanAsync(call, new ListRegionsRequest { StartKey = start, EndKey = end }, limit));
        }

        return Describe([.. found.DistinctBy(r => r.Region.Id).Take(limit)]);
    }

    private static async Task<object?> OnStoreAsync(EndpointCall call)
    {
        Func<RegionStatus, Peer, bool> isWanted = call.Query("type") switch
        {
            null or "all" => (_, _) => true,
            "leader" => (region, peer) => peer.Id == region.Leader?.Id,
            "follower" => (region, peer) => peer.Id != region.Leader?.Id && peer.Role != PeerRole.Learner,
            "learner" => (_, peer) => peer.Role == PeerRole.Learner,
            "pending" => (region, peer) => region.PendingPeerIds.Contains(peer.Id),
            _ => throw Invalid("type must be all, leader, follower, learner or pending"),
        };
        var id = (await StoreEndpoints.FindAsync(call)).Store.Id;
        var regions = await ScanAsync(call, new ListRegionsRequest { StoreId = id });
        return Describe(regions.FindAll(r => r.Region.Peers.Any(p => p.StoreId == id && isWanted(r, p))));
    }

    private static async Task<object?> SiblingsAsync(EndpointCall call)
    {
        var region = await FindAsync(call, call.Id);
        var left = (
            await call.AskAsync<GetRegionResponse>(new GetPrevRegionRequest { RegionKey = region.StartKey })
        ).Region;
        var around = await ScanAsync(call, new ListRegionsRequest { StartKey = (left ?? region).StartKey }, limit: 3);
        return Describe(around.FindAll(r => Touch(r.Region, region) || Touch(region, r.Region)));

        static bool Touch(Region first, Region second) => !first.EndKey.IsEmpty && first.EndKey.Equals(second.StartKey);
    }

    /// <summary>Returns the ranges of which no region has reported.</summary>
    private static async Task<object?> HolesAsync(EndpointCall call)
    {
        var regions = (await ScanAsync(call, new ListRegionsRequest())).ConvertAll(r => r.Region);
        var ends = regions.Select(r => r.EndKey);
        var starts = regions.Select(r => r.StartKey);
        return ends.Prepend(ByteString.Empty)
            .Zip(starts.Append(ByteString.Empty))
            .Where(gap => KeyRanges.Compare(gap.First, gap.Second) < 0 || (gap.Second.IsEmpty && !gap.First.IsEmpty))
            .Select(gap => new[] { Convert.ToHexString(gap.First.Span), Convert.ToHexString(gap.Second.Span) });
    }

    private static async Task<object?> TopAsync(EndpointCall call, RegionOrder order) =>
        Describe([
            .. (
                await call.AskAsync<ListRegionsResponse>(
                    new ListRegionsRequest { Order = order, Limit = (uint)Limit(call) }
                )
            ).Regions,
        ]);

    /// <summary>Sorts by an order that PD itself doesn't have.</summary>
    private static async Task<object?> TopAsync(EndpointCall call, Func<RegionStatus, ulong> order) =>
        Describe([.. (await ScanAsync(call, new ListRegionsRequest())).OrderByDescending(order).Take(Limit(call))]);

    /// <summary>Returns the parameter <c>limit</c>. In PD's Go client, -1 means all regions.</summary>
    private static int Limit(EndpointCall call) =>
        call.Query("limit") is "0" or "-1"
            ? int.MaxValue
            : (int)Math.Min(call.QueryNumber("limit") ?? DefaultLimit, int.MaxValue);

    /// <summary>Returns regions in key order, even if they don't fit in one response from PD.</summary>
    private static async Task<List<RegionStatus>> ScanAsync(
        EndpointCall call,
        ListRegionsRequest request,
        int limit = int.MaxValue
    )
    {
        var found = new List<RegionStatus>();
        var start = request.StartKey;
        while (true)
        {
            var response = await call.AskAsync<ListRegionsResponse>(
                new ListRegionsRequest(request) { StartKey = start, Limit = (uint)(limit - found.Count) }
            );
            found.AddRange(response.Regions);
            if (
                !response.HasMore
                || found.Count >= limit
                || response.Regions is not [.., { Region.EndKey: { IsEmpty: false } next }]
            )
                return found;
            start = next;
        }
    }

    // ---- JSON

    private static object Describe(List<RegionStatus> regions) =>
        new { regions.Count, Regions = regions.Select(Describe) };

    private static object Describe(RegionStatus status)
    {
        var region = status.Region;
        var statistics = status.Statistics;
        return new
        {
            region.Id,
            StartKey = Convert.ToHexString(region.StartKey.Span),
            EndKey = Convert.ToHexString(region.EndKey.Span),
            Epoch = new { region.RegionEpoch.ConfVer, region.RegionEpoch.Version },
            Peers = region.Peers.Select(Describe),
            Leader = status.Leader is null ? null : Describe(status.Leader),
            PendingPeers = status.PendingPeerIds.Count == 0
                ? null
                : region.Peers.Where(p => status.PendingPeerIds.Contains(p.Id)).Select(Describe),
            statistics?.WrittenBytes,
            statistics?.ReadBytes,
            statistics?.WrittenKeys,
            statistics?.ReadKeys,
            // PD counts in MiB.
            ApproximateSize = statistics?.ApproximateSize >> 20,
            statistics?.ApproximateKeys,
        };
    }

    private static object Describe(Peer peer) =>
        new
        {
            peer.Id,
            peer.StoreId,
            Role = (int)peer.Role,
            RoleName = peer.Role.ToString(),
        };
}

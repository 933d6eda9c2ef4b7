using Google.Protobuf;
using TiKvActors.Placement.Requests;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Pdpb;
using KeyRange = TiKvActors.Protocol.Pdpb.KeyRange;

namespace TiKvActors.Placement.Regions;

/// <summary>Tells clients which regions have their keys, and which peers lead them.</summary>
internal sealed class RegionQueries(RegionTable regions)
{
    /// <summary>
    /// The number of unknown ids that get an empty entry in a response; further ones get none. A client can choose ids
    /// whose hash codes collide in the response's map.
    /// </summary>
    private const int MaxUnknownIds = 256;

    public void GetByKey(GetRegionRequest request, PdCall<GetRegionResponse> call) =>
        Respond(call.Response, regions.FindByKey(request.RegionKey));

    public void GetPrevious(GetPrevRegionRequest request, PdCall<GetRegionResponse> call) =>
        Respond(call.Response, regions.FindPrevious(request.RegionKey));

    public void GetById(GetRegionByIDRequest request, PdCall<GetRegionResponse> call) =>
        Respond(call.Response, regions.Find(request.RegionId));

    public void Query(QueryRegionRequest request, PdCall<QueryRegionResponse> call)
    {
        var response = call.Response;
        response.KeyIdMap.AddRange(request.Keys.Select(key => Add(regions.FindByKey(key))));
        response.PrevKeyIdMap.AddRange(request.PrevKeys.Select(key => Add(regions.FindPrevious(key))));
        var unknownIds = new List<ulong>();
        foreach (var id in request.Ids)
        {
            if (Add(regions.Find(id)) == 0 && unknownIds.Count < MaxUnknownIds)
                unknownIds.Add(id);
        }

        foreach (var id in unknownIds)
            response.RegionsById[id] = new RegionResponse();

        ulong Add(TrackedRegion? info)
        {
            if (info is null)
                return 0;
            if (!response.RegionsById.ContainsKey(info.Id))
                response.RegionsById.Add(
                    info.Id,
                    new RegionResponse { Region = info.Region, Leader = info.LeaderAmongPeers }
                );
            return info.Id;
        }
    }

    public void Scan(ScanRegionsRequest request, PdCall<ScanRegionsResponse> call)
    {
        var response = call.Response;
        foreach (var info in regions.Scan(request.StartKey, request.EndKey, request.Limit))
        {
            var leader = info.LeaderAmongPeers;
            response.Regions.Add(new Region { Region_ = info.Region, Leader = leader });
            response.RegionMetas.Add(info.Region);
            response.Leaders.Add(leader ?? new MetaPeer());
        }
    }

    public void BatchScan(BatchScanRegionsRequest request, PdCall<BatchScanRegionsResponse> call)
    {
        if (!AreInOrder(request.Ranges))
        {
            call.FailInvalid("a range begins after its end, or before the end of the previous range");
            return;
        }

        var response = call.Response;
        foreach (var range in request.Ranges)
        {
            if (!AddRegionsOf(range, request.Limit, response) && request.ContainAllKeyRange)
            {
                call.Fail(
                    ErrorType.RegionsNotContainAllKeyRange,
                    "some keys of the ranges are not in any region that has reported"
                );
                response.Regions.Clear();
                return;
            }

            if (request.Limit > 0 && response.Regions.Count == request.Limit)
                return;
        }
    }

    private static void Respond(GetRegionResponse response, TrackedRegion? info)
    {
        response.Region = info?.Region;
        response.Leader = info?.LeaderAmongPeers;
    }

    private static bool AreInOrder(IEnumerable<KeyRange> ranges)
    {
        ByteString? last = null;
        foreach (var range in ranges)
        {
            if (last is not null && (last.IsEmpty || KeyRanges.Compare(last, range.StartKey) > 0))
                return false;
            last = range.EndKey;
            if (!last.IsEmpty && KeyRanges.Compare(range.StartKey, last) > 0)
                return false;
        }

        return true;
    }

    /// <summary>
    /// Adds the regions of a range, up to the limit. Skips the first region if the previous range ended in it.
    /// </summary>
    /// <returns>Whether regions cover the whole range, or its part up to the limit, without gaps.</returns>
    private bool AddRegionsOf(KeyRange range, int limit, BatchScanRegionsResponse response)
    {
        var covered = range.StartKey;
        var isWhole = true;
        foreach (var info in regions.From(range.StartKey))
        {
            if (!range.EndKey.IsEmpty && KeyRanges.Compare(info.Region.StartKey, range.EndKey) >= 0)
                break;
            isWhole &= KeyRanges.Compare(info.Region.StartKey, covered) <= 0;
            covered = info.Region.EndKey;
            if (response.Regions.LastOrDefault()?.Region_.Id != info.Id)
                response.Regions.Add(new Region { Region_ = info.Region, Leader = info.LeaderAmongPeers });
            if (covered.IsEmpty || response.Regions.Count == limit)
                return isWhole;
        }

        return isWhole && !range.EndKey.IsEmpty && KeyRanges.Compare(covered, range.EndKey) >= 0;
    }
}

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
    public void GetByKey(GetRegionRequest request, PdCall<GetRegionResponse> call) =>
        Answer(call.Response, regions.FindByKey(request.RegionKey));

    public void GetPrevious(GetPrevRegionRequest request, PdCall<GetRegionResponse> call) =>
        Answer(call.Response, regions.FindPrevious(request.RegionKey));

    public void GetById(GetRegionByIDRequest request, PdCall<GetRegionResponse> call) =>
        Answer(call.Response, regions.Find(request.RegionId));

    public void Query(QueryRegionRequest request, PdCall<QueryRegionResponse> call)
    {
        var answer = call.Response;
        answer.KeyIdMap.AddRange(request.Keys.Select(key => Add(regions.FindByKey(key))));
        answer.PrevKeyIdMap.AddRange(request.PrevKeys.Select(key => Add(regions.FindPrevious(key))));
        foreach (var id in request.Ids)
        {
            if (Add(regions.Find(id)) == 0)
                answer.RegionsById[id] = new RegionResponse();
        }

        ulong Add(RegionInfo? info)
        {
            if (info is null)
                return 0;
            if (!answer.RegionsById.ContainsKey(info.Region.Id))
                answer.RegionsById.Add(
                    info.Region.Id,
                    new RegionResponse { Region = info.Region, Leader = info.LeaderAmongPeers }
                );
            return info.Region.Id;
        }
    }

    public void Scan(ScanRegionsRequest request, PdCall<ScanRegionsResponse> call)
    {
        var answer = call.Response;
        foreach (var info in regions.Scan(request.StartKey, request.EndKey, request.Limit))
        {
            var leader = info.LeaderAmongPeers;
            answer.Regions.Add(new Region { Region_ = info.Region, Leader = leader });
            answer.RegionMetas.Add(info.Region);
            answer.Leaders.Add(leader ?? new MetaPeer());
        }
    }

    public void BatchScan(BatchScanRegionsRequest request, PdCall<BatchScanRegionsResponse> call)
    {
        if (!AreInOrder(request.Ranges))
        {
            call.Fail(ErrorType.InvalidValue, "a range begins after its end, or before the end of the previous range");
            return;
        }

        var answer = call.Response;
        foreach (var range in request.Ranges)
        {
            if (!AddRegionsOf(range, request.Limit, answer) && request.ContainAllKeyRange)
            {
                call.Fail(
                    ErrorType.RegionsNotContainAllKeyRange,
                    "some keys of the ranges are not in any region that has reported"
                );
                answer.Regions.Clear();
                return;
            }

            if (request.Limit > 0 && answer.Regions.Count == request.Limit)
                return;
        }
    }

    private static void Answer(GetRegionResponse answer, RegionInfo? info)
    {
        answer.Region = info?.Region;
        answer.Leader = info?.LeaderAmongPeers;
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
    private bool AddRegionsOf(KeyRange range, int limit, BatchScanRegionsResponse answer)
    {
        var covered = range.StartKey;
        var isWhole = true;
        foreach (var info in regions.Scan(range.StartKey, range.EndKey, limit: 0))
        {
            isWhole &= KeyRanges.Compare(info.Region.StartKey, covered) <= 0;
            covered = info.Region.EndKey;
            if (answer.Regions.LastOrDefault()?.Region_.Id != info.Region.Id)
                answer.Regions.Add(new Region { Region_ = info.Region, Leader = info.LeaderAmongPeers });
            if (covered.IsEmpty || answer.Regions.Count == limit)
                return isWhole;
        }

        return isWhole && !range.EndKey.IsEmpty && KeyRanges.Compare(covered, range.EndKey) >= 0;
    }
}

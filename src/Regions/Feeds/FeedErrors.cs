using TiKvActors.Protocol.Cdcpb;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Regions.Feeds;

/// <summary>Creates the errors that end subscriptions.</summary>
internal static class FeedErrors
{
    public static Error NotLeader(ulong regionId) => new() { NotLeader = new() { RegionId = regionId } };

    public static Error RegionNotFound(ulong regionId) => new() { RegionNotFound = new() { RegionId = regionId } };

    public static Error EpochNotMatch(Region current) =>
        new() { EpochNotMatch = new() { CurrentRegions = { current } } };

    public static Error Congested(ulong regionId) => new() { Congested = new() { RegionId = regionId } };

    public static Error Busy(string reason) => new() { ServerIsBusy = new() { Reason = reason } };

    public static Error Collected(ulong safePoint) =>
        new() { HistoryLost = $"old versions were removed up to timestamp {safePoint}, the region's safe point" };

    public static Error RangeDeleted(ulong timestamp) =>
        new() { HistoryLost = $"old versions in a range of keys were deleted or added at timestamp {timestamp}" };
}

using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Tests.Transactions;

internal static class ReadRequestExtensions
{
    /// <returns>The number of slices.</returns>
    public static int ExecuteAllSlices(
        this ReadRequest read,
        IDataSnapshot snapshot,
        Region region,
        MonotonicClock clock,
        EmptyRangeCache? cleared = null
    )
    {
        for (var slices = 1; ; slices++)
        {
            read.HasNextSlice = false;
            read.Execute(snapshot, new PeerView(region) { Cleared = cleared }, clock);
            if (!read.HasNextSlice)
                return slices;
        }
    }
}

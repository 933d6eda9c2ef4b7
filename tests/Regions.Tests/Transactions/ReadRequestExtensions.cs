using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Data;

namespace TiKvActors.Regions.Tests.Transactions;

internal static class ReadRequestExtensions
{
    /// <returns>The number of slices.</returns>
    public static int ExecuteAllSlices(
        this ReadRequest read,
        IDataSnapshot snapshot,
        Region region,
        MonotonicClock clock
    )
    {
        for (var slices = 1; ; slices++)
        {
            read.HasNextSlice = false;
            read.Execute(snapshot, region, clock);
            if (!read.HasNextSlice)
                return slices;
        }
    }
}

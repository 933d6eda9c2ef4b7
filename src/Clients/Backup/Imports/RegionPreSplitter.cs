using System.Diagnostics;
using Google.Protobuf;
using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Client;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Backup.Imports;

/// <summary>
/// Splits and scatters regions before an import, so that all stores share its writes and no data has to move
/// afterwards.
/// </summary>
internal sealed class RegionPreSplitter(BulkClient cluster, Action<string>? notice)
{
    private static readonly TimeSpan _pollInterval = TimeSpan.FromMilliseconds(50);

    /// <summary>Returns the keys at which new regions should begin, in ascending order.</summary>
    public static IEnumerable<ByteString> ChooseSplitKeys(
        RowRange range,
        IEnumerable<SizeSample> samples,
        TargetRegionSize size
    )
    {
        var keys = 0L;
        var bytes = 0L;
        var inside = samples.Where(sample => RegionKeys.Contains(range.Start.Span, range.End.Span, sample.Key.Span));
        foreach (var sample in inside.OrderBy(sample => sample.Key, ByteStringComparer.Instance))
        {
            var fits = keys + sample.Keys <= size.Keys && bytes + sample.Bytes <= size.Bytes;
            if (keys > 0 && !fits && RequestLimits.CheckKey(sample.Key.Span) is null)
            {
                yield return sample.Key;
                keys = 0;
                bytes = 0;
            }

            keys += sample.Keys;
            bytes += sample.Bytes;
        }
    }

    public async Task RunAsync(ImportPlan plan, CancellationToken cancellation)
    {
        var size = await TargetRegionSize.OfAsync(cluster, cancellation);
        foreach (var range in plan.Ranges.DistinctBy(range => range.Start))
        {
            if (ChooseSplitKeys(range, plan.Samples, size).Distinct().ToList() is not { Count: > 0 } keys)
                continue;
            notice?.Invoke($"splitting and scattering {keys.Count + 1} regions for the {range}");
            await cluster.SplitAsync(range, keys, cancellation);
            try
            {
                await ScatterAsync(range, keys.Count, cancellation);
            }
            catch (Exception e) when (e is TikvException or TimeoutException)
            {
                notice?.Invoke($"not all regions are scattered, so PD will balance them later: {e.Message}");
            }
        }
    }

    private async Task ScatterAsync(RowRange range, int splits, CancellationToken cancellation)
    {
        // PD can scatter a new region only after its leader has reported.
        var regions = await WaitAsync(
            range,
            all => Math.Max(all.Count, splits) - all.Count(r => r.Leader is not null),
            "have no leader",
            cancellation
        );
        await Concurrently.ForEachAsync(
            regions.ToAsyncEnumerable(),
            BulkClient.RegionsAtATime,
            (region, token) => cluster.Admin.Scheduling.ScatterRegionAsync(region.Region.Id, token),
            cancellation
        );
        await WaitAsync(range, all => all.Count(r => r.Operator is not null), "are still moving", cancellation);
    }

    /// <summary>Waits until no region of a range has a problem, as long as their number keeps falling.</summary>
    private async Task<List<RegionStatus>> WaitAsync(
        RowRange range,
        Func<List<RegionStatus>, int> count,
        string problem,
        CancellationToken cancellation
    )
    {
        var fewest = int.MaxValue;
        var stalled = Stopwatch.StartNew();
        while (true)
        {
            var regions = await cluster.ListRegionsAsync(range, cancellation);
            var left = count(regions);
            if (left == 0)
                return regions;
            if (left < fewest)
            {
                fewest = left;
                stalled = Stopwatch.StartNew();
            }
            if (stalled.Elapsed > cluster.Connection.Environment.Options.CallTimeout)
                throw new TimeoutException($"{left} of them {problem}");
            await Task.Delay(_pollInterval * (1 + (regions.Count / 100)), cancellation);
        }
    }
}

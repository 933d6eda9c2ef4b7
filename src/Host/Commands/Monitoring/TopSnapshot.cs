using System.Text.Json;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Commands.Regions;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Commands.Monitoring;

/// <summary>A node's recent load. The rates are per second.</summary>
/// <param name="P99Micros">The higher of the values for reads and writes; 0 without requests.</param>
/// <param name="Cores">The CPU that the node's process has used: 1 is one core.</param>
internal sealed record NodeLoad(double Reads, double Writes, double Errors, uint P99Micros, uint Leaders, double Cores)
{
    /// <summary>Averages the newest samples that cover a time.</summary>
    /// <returns>Null if the node has no sample yet.</returns>
    public static NodeLoad? Of(NodeReport node, TimeSpan time)
    {
        if (node.Samples is not [.., var last])
            return null;
        // The ends of samples are not exactly an interval apart.
        var recent = node
            .Samples.Where(s => s == last || last.EndMillis - s.EndMillis + (s.Millis / 2) < time.TotalMilliseconds)
            .ToList();
        var seconds = Math.Max(1, recent.Sum(s => s.Millis)) / 1000.0;
        return new NodeLoad(
            Rate(s => s.Reads),
            Rate(s => s.Writes),
            Rate(s => s.Errors),
            recent.Max(s => Math.Max(s.ReadP99Micros, s.WriteP99Micros)),
            last.Leaders,
            Rate(s => s.CpuMicros) / 1e6
        );

        double Rate(Func<NodeSample, ulong> count) => recent.Sum(s => (double)count(s)) / seconds;
    }
}

/// <summary>The statistics that <c>tkv ctl top</c> shows at one time.</summary>
/// <param name="Report">Null if no node has responded.</param>
/// <param name="Error">Why the report or the hot regions are missing. Empty if they are there.</param>
/// <param name="Interval">The time over which rates are averaged.</param>
internal sealed record TopSnapshot(
    DateTimeOffset Time,
    TimeSpan Interval,
    ClusterReport? Report,
    IReadOnlyList<RegionInfo> HotRegions,
    string Error
)
{
    private const int MaxHotRegions = 5;

    /// <summary>The time that a node may need for its next sample.</summary>
    private const uint SampleSeconds = 2;

    private static readonly TimeSpan _pdTimeout = TimeSpan.FromSeconds(2);

    /// <exception cref="TikvException">No node responds.</exception>
    public static async Task<TopSnapshot> TakeAsync(
        TikvClient tikv,
        Func<ClusterReport, Task> checkQueues,
        TimeSpan interval,
        CancellationToken cancellation
    )
    {
        var parts = new NodeReportRequest
        {
            HistorySeconds = (uint)Math.Ceiling(interval.TotalSeconds) + (2 * SampleSeconds),
        };
        var report = await tikv.Admin.Monitoring.GetReportAsync(parts, cancellation);
        var snapshot = new TopSnapshot(DateTimeOffset.Now, interval, report, [], report.PdError);
        if (report.PdError.Length > 0)
            return snapshot;
        await checkQueues(report);
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        limit.CancelAfter(_pdTimeout);
        try
        {
            var lists = await Task.WhenAll(
                new[] { RegionOrder.ByReads, RegionOrder.ByWrites }.Select(order =>
                    tikv.Admin.Regions.ListAsync(new RegionFilter { Order = order, Limit = MaxHotRegions }, limit.Token)
                )
            );
            var busy = lists.SelectMany(list => list.Regions).DistinctBy(r => r.Region.Id).Where(r => Requests(r) > 0);
            return snapshot with { HotRegions = [.. busy.OrderByDescending(Requests).Take(MaxHotRegions)] };
        }
        catch (Exception e)
            when (e is TikvException or OperationCanceledException && !cancellation.IsCancellationRequested)
        {
            return snapshot with { Error = e is TikvException ? e.Message : "PD did not list the regions in time" };
        }

        static double Requests(RegionInfo region) =>
            RegionPrinter.PerSecond(region, s => s.ReadRequests + s.WriteRequests);
    }

    /// <summary>
    /// Returns the number of regions with a replica on a node; null without a store, or while PD is unavailable.
    /// </summary>
    public uint? RegionsOf(NodeReport node) => Report?.Stores.FirstOrDefault(s => s.Store.Id == node.StoreId)?.Regions;

    public void Write(Utf8JsonWriter json, RegionPrinter.KeyFormat format)
    {
        json.WriteStartObject();
        json.WriteString("time", Time.ToUniversalTime());
        json.WriteString("health", Report is null ? "unknown" : FindingPrinter.Health(Report));
        if (Error.Length > 0)
            json.WriteString("error", Error);
        if (Report?.Regions is { } regions)
            json.WriteNumber("regions", regions.Regions);
        FindingPrinter.Write(json, Report?.Findings ?? []);
        json.WriteArray("nodes", Report?.Nodes ?? [], node => Write(json, node));
        json.WriteArray("hotRegions", HotRegions, region => RegionPrinter.Write(json, region, format));
        json.WriteEndObject();
    }

    private void Write(Utf8JsonWriter json, NodeReport node)
    {
        json.WriteStartObject();
        json.WriteString("address", node.Address);
        if (node.StoreId != 0)
            json.WriteNumber("store", node.StoreId);
        if (node.Error.Length > 0)
            json.WriteString("error", node.Error);
        if (RegionsOf(node) is { } regions)
            json.WriteNumber("regions", regions);
        if (NodeLoad.Of(node, Interval) is { } load)
        {
            json.WriteNumber("leaders", load.Leaders);
            json.WriteNumber("readsPerSecond", Math.Round(load.Reads, 1));
            json.WriteNumber("writesPerSecond", Math.Round(load.Writes, 1));
            json.WriteNumber("errorsPerSecond", Math.Round(load.Errors, 1));
            json.WriteNumber("p99Micros", load.P99Micros);
            json.WriteNumber("cpuCores", Math.Round(load.Cores, 3));
        }

        if (node.Resources is { } resources)
        {
            json.WriteNumber("usedBytes", resources.UsedBytes);
            json.WriteNumber("availableBytes", resources.AvailableBytes);
            json.WriteNumber("memoryBytes", resources.MemoryBytes);
        }

        json.WriteEndObject();
    }
}

using System.Diagnostics;
using TiKvActors.Client;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Transfer;

/// <summary>Splits and scatters regions before an import, so that all stores share its writes and no data has to move afterwards.</summary>
/// <param name="patience">How long to wait for the leader of a new region, and for the end of the moves.</param>
internal sealed class ImportSplitter(AdminApi admin, Output output, TimeSpan patience)
{
    private static readonly TimeSpan _pollInterval = TimeSpan.FromMilliseconds(50);

    /// <summary>Begins a region at each key. A failure is only a warning, because regions also split by themselves as they grow.</summary>
    public async Task RunAsync(IReadOnlyList<byte[]> keys, CancellationToken cancellation)
    {
        var step = "split";
        try
        {
            // The regions of an earlier attempt hold data by now, so they stay where they are.
            var starts = new List<TikvBytes>();
            foreach (var key in keys)
            {
                if (await admin.GetRegionOfKeyAsync(key, cancellation) is not { } region || !region.StartKey.AsSpan().SequenceEqual(key))
                    starts.Add(key);
            }

            if (starts.Count == 0)
                return;
            output.Message($"splitting off and scattering {starts.Count} {(starts.Count == 1 ? "region" : "regions")} ahead of the import");
            output.Flush();
            await admin.SplitRegionsAsync(starts, KeyKind.Raw, cancellation);
            step = "scatter";
            await ScatterAsync(starts, cancellation);
        }
        catch (Exception e) when (e is TikvException or TimeoutException)
        {
            output.Alert($"warning: could not {step} the regions, importing anyway: {e.Message}");
        }
    }

    private async Task ScatterAsync(List<TikvBytes> starts, CancellationToken cancellation)
    {
        var ids = new HashSet<ulong>();
        foreach (var start in starts)
        {
            // PD can scatter a new region only after its leader has reported.
            RegionInfo? region = null;
            await UntilAsync(
                async () => (region = await admin.GetRegionOfKeyAsync(start, cancellation)) is { Leader: not null }
                    && start.Span.SequenceEqual(region.StartKey),
                "a new region has no leader", cancellation);
            await admin.ScatterRegionAsync(region!.Region.Id, cancellation);
            ids.Add(region.Region.Id);
        }

        await UntilAsync(
            async () => !(await admin.ListOperatorsAsync(cancellationToken: cancellation)).Any(o => ids.Contains(o.RegionId)),
            "some are still moving", cancellation);
    }

    private async Task UntilAsync(Func<Task<bool>> condition, string problem, CancellationToken cancellation)
    {
        var waiting = Stopwatch.StartNew();
        while (!await condition())
        {
            if (waiting.Elapsed > patience)
                throw new TimeoutException($"{problem} after {patience.TotalSeconds:0.#} s");
            await Task.Delay(_pollInterval, cancellation);
        }
    }
}

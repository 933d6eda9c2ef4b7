using System.Globalization;
using TiKvActors.Client;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Protocol.Rows;
using TiKvActors.Storage;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Faults;

/// <summary>Compares the replicas in the directories of a playground.</summary>
internal static class Replicas
{
    /// <summary>
    /// Checks that every region has the same content in all stores of a playground that isn't running. If a follower
    /// was stopped before it applied the last entries, runs the playground until it has applied them.
    /// </summary>
    /// <exception cref="LostWriteException">Replicas differ.</exception>
    public static async Task CheckAsync(string root, Func<Task<PlaygroundProcess>> start)
    {
        // PD may still move a leader just before the stop. The new leader's first entry then
        // needs another run.
        const int maxRuns = 3;
        for (var runs = 0; !AreEqual(root); runs++)
        {
            if (runs == maxRuns)
                throw new LostWriteException(
                    $"replicas have different applied indexes although all regions were idle, in {maxRuns} runs"
                );
            await using var playground = await start();
            await AllIdleAsync(playground);
            if (await playground.TerminateAsync() is not 0 and var status)
                throw new InvalidOperationException($"exit status {status}:\n{playground.Output}");
        }
    }

    /// <summary>
    /// Waits until all peers of all stores are idle, and so have applied their leader's whole log.
    /// </summary>
    private static async Task AllIdleAsync(PlaygroundProcess playground)
    {
        await using var tikv = await TikvClient.ConnectAsync(playground.Endpoints);
        var peers = (await tikv.Admin.Regions.ListAsync()).Sum(region => region.Region.Peers.Count);
        using var http = new HttpClient();
        await Eventually.TrueAsync(
            async () =>
            {
                var metrics = await http.GetStringAsync($"{playground.Management}/metrics");
                return Sum(metrics, "region_count", "type=\"region\"") >= peers
                    && Sum(metrics, "active_peers") + Sum(metrics, "unapplied_entries") == 0;
            },
            () => $"all {peers} peers to be idle:\n{playground.Output}"
        );
    }

    private static int Sum(string metrics, string name, string label = "") =>
        metrics
            .Split('\n')
            .Where(line =>
                line.StartsWith($"tikv_raftstore_{name}{{", StringComparison.Ordinal)
                && line.Contains(label, StringComparison.Ordinal)
            )
            .Sum(line => int.Parse(line.Split(' ')[^1], CultureInfo.InvariantCulture));

    /// <returns>False if the replicas of a region have not applied the same entries and so can't be compared.</returns>
    private static bool AreEqual(string root)
    {
        var replicas = Directory.GetDirectories(root, "store-*").SelectMany(Read).ToLookup(r => r.RegionId);
        if (replicas.Count == 0)
            throw new LostWriteException($"there is no region in {root}");
        foreach (var region in replicas)
        {
            var first = region.First();
            if (region.Any(r => r.AppliedIndex != first.AppliedIndex))
                return false;
            if (region.Any(r => r.Content != first.Content))
                throw new LostWriteException($"replicas differ: {string.Join("; ", region)}");
        }

        return true;
    }

    /// <summary>
    /// Reads a store's replicas. Omits the meta group, in which PD writes until the moment when it stops.
    /// </summary>
    private static List<Replica> Read(string directory)
    {
        using var engines = StoreEngines.Open(directory);
        using var snapshot = engines.Data.NewSnapshot();
        return engines
            .Data.ReadRegionStates()
            .Where(s => s.State == PeerState.Normal && s.Region.Id != MetaRegion.Id)
            .Select(s => new Replica(
                s.Region.Id,
                Path.GetFileName(directory),
                engines.Data.ReadApplyState(s.Region.Id)!.AppliedIndex,
                snapshot.Checksum(s.Region.StartKey.Span, s.Region.EndKey.Span)
            ))
            .ToList();
    }

    private sealed record Replica(ulong RegionId, string Store, ulong AppliedIndex, RangeChecksum Content);
}

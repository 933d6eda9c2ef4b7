using TiKvActors.Protocol;
using Role = TiKvActors.Protocol.MetaMembersResponse.Types.Role;

namespace TiKvActors.Cluster.Diagnosis;

/// <summary>
/// Determines which further failures would leave PD and every region with a majority. Nodes that are degraded,
/// or whose disks hang, don't count, because all writes would wait for them.
/// </summary>
internal static class FaultToleranceCheck
{
    private const uint HangMillis = 2000;

    public static IEnumerable<Survival> Run(ClusterReport report, ClusterLayout layout, OutageImpact outage)
    {
        if (layout.VoterSets is null || report.PdError.Length > 0)
            yield break;
        var away = outage.Absent.Concat(outage.Silent).Select(n => n.Address).ToHashSet();
        var degraded = report.Nodes.Where(IsTooSlow).Select(n => n.Address).ToHashSet();
        var stores = layout
            .Stores.Where(s => !outage.LostStores.Contains(s.Id))
            .ToDictionary(s => s.Id, s => s.Address);
        var servingPdNodes = report.Nodes.Select(n => n.Address).Except(outage.LostPdNodes).ToHashSet();
        // During joint consensus, a Raft group needs a majority of both its old and its new voters.
        var members = report.Meta?.Members ?? [];
        var oldPdNodes = members.Any(m => m.Role is Role.Incoming or Role.Outgoing)
            ? members.Where(m => m.Role is Role.Voter or Role.Outgoing).Select(m => m.Address).ToList()
            : layout.PdNodes;
        yield return Judge("any one node", [], anyNodes: 1);
        yield return Judge("any two nodes", [], anyNodes: 2);

        var sites = report.Nodes.Where(node => node.Site.Length > 0 && !away.Contains(node.Address));
        foreach (
            var site in sites
                .GroupBy(node => node.Site, node => node.Address)
                .OrderBy(site => site.Key, StringComparer.Ordinal)
        )
            yield return Judge($"site {site.Key}", [.. site], anyNodes: 0);

        Survival Judge(string failure, HashSet<string> lost, int anyNodes)
        {
            var regions = (ulong)
                layout
                    .VoterSets.Where(set =>
                        StoresFail(set.StoreIds) || (set.OldStoreIds.Count > 0 && StoresFail(set.OldStoreIds))
                    )
                    .Sum(set => (long)set.Regions);
            string?[] victims =
            [
                PdFails(layout.PdNodes) || PdFails(oldPdNodes) ? "PD" : null,
                regions > 0 ? FindingText.Count(regions, "region") : null,
            ];
            return new Survival { Failure = failure, Stops = FindingText.List(victims.OfType<string>()) };

            bool StoresFail(IEnumerable<ulong> ids) => Fails([.. ids.Select(stores.GetValueOrDefault)]);

            bool PdFails(IEnumerable<string> nodes) =>
                Fails([.. nodes.Select(node => servingPdNodes.Contains(node) ? node : null)]);

            bool Fails(List<string?> voters) =>
                voters.Count(node => node is not null && !lost.Contains(node) && !degraded.Contains(node)) - anyNodes
                <= voters.Count / 2;
        }
    }

    /// <summary>Hung disks degrade no node if most nodes have one.</summary>
    private static bool IsTooSlow(NodeReport node) =>
        node.Slowdown
            is { IsDegraded: true }
                or { Cause: HealthCause.DiskReads or HealthCause.DiskWrites, DelayMillis: >= HangMillis };
}

using TiKvActors.Protocol;
using TiKvActors.Regions.Stores;

namespace TiKvActors.Cluster.Diagnosis;

/// <summary>Says what the loss of any one or two nodes, or of a site, would stop.</summary>
internal static class FaultToleranceCheck
{
    public static IEnumerable<Survival> Run(ClusterReport report, ClusterLayout layout, OutageImpact outage)
    {
        if (layout.VoterSets is null || report.PdError.Length > 0)
            yield break;
        yield return Judge("any one node", [], anyNodes: 1);
        yield return Judge("any two nodes", [], anyNodes: 2);

        var unavailable = outage.Absent.Concat(outage.Silent).Select(n => n.Address).ToHashSet();
        var sites = report.Nodes.Where(node => node.Site.Length > 0 && !unavailable.Contains(node.Address));
        foreach (
            var site in sites
                .GroupBy(node => node.Site, node => node.Address)
                .OrderBy(site => site.Key, StringComparer.Ordinal)
        )
            yield return Judge($"site {site.Key}", [.. site], anyNodes: 0);

        Survival Judge(string failure, HashSet<string> nodes, int anyNodes)
        {
            var quorums = outage.Quorums;
            var stores = layout.Stores.Where(s => nodes.Contains(s.Address)).Select(s => s.Id).ToHashSet();
            var regions = quorums.CountRegions(region => !region.Survives(stores, anyNodes));
            string?[] victims =
            [
                quorums.Pd.Survives(nodes, anyNodes) ? null : "PD",
                regions > 0 ? FindingText.Count(regions, "region") : null,
            ];
            var stops = FindingText.List(victims.OfType<string>());
            var survivesLater =
                CaughtUp(quorums.Pd).Survives(nodes, anyNodes)
                && quorums.CountRegions(region => !CaughtUp(region).Survives(stores, anyNodes)) == 0;
            return new Survival
            {
                Failure = failure,
                Stops = stops,
                IsDueToLag = stops.Length > 0 && survivesLater,
            };
        }
    }

    private static Quorum<T> CaughtUp<T>(Quorum<T> quorum) =>
        quorum with
        {
            ConditionOf = voter =>
                quorum.ConditionOf(voter) == VoterCondition.Lagging ? VoterCondition.Ready : quorum.ConditionOf(voter),
        };
}

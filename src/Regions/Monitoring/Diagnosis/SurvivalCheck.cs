using TiKvActors.Protocol;

namespace TiKvActors.Regions.Monitoring.Diagnosis;

/// <summary>Finds out which further failures would leave PD and every region with a majority.</summary>
internal static class SurvivalCheck
{
    public static IEnumerable<Survival> Run(ClusterReport report, ClusterLayout layout, Outage outage)
    {
        if (layout.VoterSets is null || report.PdError.Length > 0)
            yield break;
        var away = outage.Absent.Concat(outage.Silent).Select(n => n.Address).ToHashSet();
        var stores = layout.Stores.Where(s => !s.PhysicallyDestroyed).ToDictionary(s => s.Id, s => s.Address);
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
                    .VoterSets.Where(set => Fails([.. set.StoreIds.Select(stores.GetValueOrDefault)]))
                    .Sum(set => (long)set.Regions);
            string?[] victims =
            [
                Fails([.. layout.PdNodes]) ? "PD" : null,
                regions > 0 ? Wording.Count(regions, "region") : null,
            ];
            return new Survival { Failure = failure, Stops = Wording.List(victims.OfType<string>()) };

            bool Fails(List<string?> voters) =>
                voters.Count(node => node is not null && !away.Contains(node) && !lost.Contains(node)) - anyNodes
                <= voters.Count / 2;
        }
    }
}

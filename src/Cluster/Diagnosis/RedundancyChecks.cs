using TiKvActors.Protocol;
using TiKvActors.Regions.Stores;
using static TiKvActors.Cluster.Diagnosis.FindingText;
using Severity = TiKvActors.Protocol.Finding.Types.Severity;

namespace TiKvActors.Cluster.Diagnosis;

/// <summary>
/// Checks what one more failure would break, apart from what follows from nodes that are unavailable.
/// </summary>
internal static class RedundancyChecks
{
    private const int SafeReplicas = 3;

    /// <summary>
    /// Phrases of those warnings of PD that the checks find on their own, in the statistics of the report.
    /// </summary>
    private static readonly string[] _knownWarnings =
    [
        "fewer replicas than they should",
        "each region has only",
        "is stored on a single node",
        "has a damaged file",
    ];

    public static IEnumerable<Finding> Run(ClusterReport report, ClusterLayout layout, OutageImpact outage)
    {
        if (report.Replication is not { } replication)
            yield break;
        var problems = report.Regions.Problems;
        var missing = problems.FirstOrDefault(p => p.Problem == RegionProblem.MissingPeer);
        var incomplete = Math.Max(replication.Incomplete, missing?.Regions ?? 0);
        if (incomplete > 0)
        {
            yield return Warning(
                    CheckNames.Redundancy,
                    $"{RegionsHave(incomplete)} too few replicas",
                    "PD adds them as soon as there are stores that can take them"
                )
                .Quoting(replication.WaitsFor);
        }
        else if (outage is { HasNodes: false, RegionsAtRisk: > 0 })
        {
            yield return Warning(
                CheckNames.Redundancy,
                $"a store was destroyed, so one more failure could stop {Count(outage.RegionsAtRisk, "region")}",
                "stop no node until PD has replaced the lost replicas"
            );
        }

        foreach (var member in outage.MissingMembers.Where(m => outage.Silent.All(n => n.Address != m.Address)))
        {
            yield return Warning(
                CheckNames.Redundancy,
                $"the node at {member.Address} does not run member {member.Id} of the meta group, so PD lacks a voter",
                "if its directory was lost, a node with the role pd replaces the member automatically. "
                    + "Stop no other node until then"
            );
        }

        var weakness = CheckPdSize(report, layout);
        if (!outage.HasNodes)
            weakness ??= TooSmall(report, layout) ?? CheckPdSites(report, layout);
        if (weakness is not null)
            yield return weakness;
        if (incomplete == 0 && CheckRuleCounts(replication.Replicas, layout) is { } thin)
            yield return thin;

        // PD has a warning for each region with different or damaged replicas. The check of the regions counts them.
        var hasSuspects = problems.Any(p => p.Problem is RegionProblem.InconsistentPeer or RegionProblem.DamagedPeer);
        var others = replication
            .Warnings.Where(w =>
                !Array.Exists(_knownWarnings, known => w.Contains(known, StringComparison.Ordinal))
                && !(hasSuspects && w.Contains("region", StringComparison.Ordinal))
            )
            .ToList();
        if (others.Count > 0)
            yield return Warning(CheckNames.Pd, $"PD has {Count((ulong)others.Count, "warning")}", "").Quoting(others);
    }

    /// <summary>
    /// Returns a warning if PD survives fewer failures than the regions, although there are enough nodes.
    /// </summary>
    private static Finding? CheckPdSize(ClusterReport report, ClusterLayout layout)
    {
        var needed = MetaMemberCounts.NeededFor(report.Replication.Replicas);
        var storesByRemoval = report.Stores.ToLookup(s => s.Condition == StoreCondition.Removing, s => s.Store.Address);
        var nodes = layout.PdNodes.Except(storesByRemoval[true]).Union(storesByRemoval[false]).Count();
        if (layout.PdNodes.Count == 0 || layout.PdNodes.Count >= needed || nodes < needed)
            return null;
        return Warning(
                CheckNames.Redundancy,
                $"PD has only {Count((ulong)layout.PdNodes.Count, "node")}, so it survives fewer failures than "
                    + $"the regions with their {report.Replication.Replicas} replicas",
                $"give PD {needed} nodes (docs/operating/nodes.md#pd-nodes)"
            )
            .Quoting(report.Replication.MembersProgress);
    }

    /// <summary>Returns a warning if the regions survive the loss of any site, but PD does not.</summary>
    private static Finding? CheckPdSites(ClusterReport report, ClusterLayout layout)
    {
        var regionsSurvive = (layout.VoterSets ?? []).All(set =>
            NeededSite(report.Nodes.Where(n => set.StoreIds.Contains(n.StoreId))) is null
        );
        var site = NeededSite(report.Nodes.Where(n => layout.PdNodes.Contains(n.Address)));
        if (!regionsSurvive || string.IsNullOrEmpty(site))
            return null;
        return Warning(
            CheckNames.Redundancy,
            $"the loss of site {site} would stop PD, although the regions survive the loss of any site",
            "move a member to another site: tkv ctl member replace (docs/operating/nodes.md#pd-nodes)"
        );

        // This finding is about where the voters are, whatever their present condition.
        static string? NeededSite(IEnumerable<NodeReport> voters)
        {
            var quorum = new Quorum<NodeReport>([.. voters], [], _ => VoterCondition.Ready);
            return voters.GroupBy(n => n.Site).FirstOrDefault(site => !quorum.Survives([.. site]))?.Key;
        }
    }

    /// <summary>Warns if placement rules let regions survive fewer failures than max-replicas promises.</summary>
    private static Finding? CheckRuleCounts(uint replicas, ClusterLayout layout)
    {
        var regions = (layout.VoterSets ?? [])
            .Where(set => (set.StoreIds.Count - 1) / 2 < ((long)replicas - 1) / 2)
            .Sum(set => (long)set.Regions);
        if (regions == 0)
            return null;
        return Warning(
            CheckNames.Redundancy,
            $"{RegionsHave((ulong)regions)} fewer than {replicas} voters, and survive fewer failures than others",
            "unless you can afford to lose those keys, raise the count of their rule: tkv ctl placement show"
        );
    }

    /// <summary>Returns a finding if the cluster was set up so that it can't lose a node.</summary>
    private static Finding? TooSmall(ClusterReport report, ClusterLayout layout)
    {
        var replicas = report.Replication.Replicas;
        var stores = report.Stores.Count(s => s.Condition != StoreCondition.Removing);
        var lacks = new List<string>();
        var steps = new List<string>();
        if (replicas < SafeReplicas)
        {
            lacks.Add($"each region has only {Count(replicas, "replica")}");
            steps.Add(
                $"{(stores < SafeReplicas ? $"run {SafeReplicas} stores and " : "")}raise the number of replicas to "
                    + $"{SafeReplicas}"
            );
        }

        if (layout.PdNodes.Count is > 0 and < SafeReplicas)
        {
            lacks.Add($"PD has only {Count((ulong)layout.PdNodes.Count, "node")}");
            steps.Add($"give PD {SafeReplicas} nodes");
        }

        // It is probably a mistake if the stores are there, and the replicas are not.
        return lacks.Count == 0
            ? null
            : Found(
                replicas < SafeReplicas && stores >= SafeReplicas ? Severity.Warning : Severity.Note,
                CheckNames.Redundancy,
                $"{List(lacks)}, so the failure of one node could stop the cluster",
                $"to survive that, {string.Join(", then ", steps)} (docs/operating/nodes.md#add-a-node)"
            );
    }
}

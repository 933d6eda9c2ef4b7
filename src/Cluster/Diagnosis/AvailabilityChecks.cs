using TiKvActors.Protocol;
using static TiKvActors.Cluster.Diagnosis.FindingText;
using Severity = TiKvActors.Protocol.Finding.Types.Severity;

namespace TiKvActors.Cluster.Diagnosis;

/// <summary>Checks that the nodes, PD and the meta group respond.</summary>
internal static class AvailabilityChecks
{
    public static IEnumerable<Finding> Run(ClusterReport report, OutageImpact outage)
    {
        if (FindFailedLinks(report) is { } links)
            yield return links;
        if (outage.HasNodes && !IsExplainedByLinks(report, outage))
            yield return Describe(outage, isPdUnavailable: report.PdError.Length > 0);
        if (outage is { HasNodes: true, HasLostPdNode: true })
            yield break;
        if (outage.PdLacksMajority)
        {
            yield return Critical(
                CheckNames.Pd,
                "PD has no majority, because most of its nodes run without their data",
                "give them their directories back. If the data is permanently lost, recover PD "
                    + "(docs/operating/recovery.md#recover-pd-after-most-pd-nodes-are-lost)"
            );
        }
        else if (report.PdError.Length > 0)
        {
            yield return Critical(
                CheckNames.Pd,
                $"PD does not serve ({report.PdError}), so clients can't connect or begin transactions",
                "PD needs a few seconds to start or to move to another node. "
                    + "If this lasts longer, read the logs of the PD nodes"
            );
        }
        else if (report.Meta is null && report.Cluster.Members.Count > 0)
        {
            yield return Warning(
                CheckNames.Pd,
                "the meta group, which stores PD's state, does not respond",
                "an election takes a few seconds. If this lasts longer, check the disks and the logs of the PD nodes"
            );
        }
    }

    /// <summary>A node behind a failed link doesn't respond to the reporting one, although it serves.</summary>
    private static bool IsExplainedByLinks(ClusterReport report, OutageImpact outage) =>
        report.PdError.Length == 0
        && outage is { Silent: [], RegionsWithoutMajority: 0, PdLacksMajority: false }
        && outage.Absent.All(absent => report.Nodes.Any(node => node.FailedLinks.Contains(absent.Address)));

    private static Finding? FindFailedLinks(ClusterReport report)
    {
        var links = report
            .Nodes.SelectMany(node => node.FailedLinks, (node, other) => new[] { node.Address, other })
            .Select(ends => $"between {List(ends.Order(StringComparer.Ordinal))}")
            .Distinct()
            .ToList();
        if (links.Count == 0)
            return null;
        var finding = Warning(
            CheckNames.Nodes,
            $"the network has failed {List(links)}, although these nodes are running",
            "check the routes and firewalls between them. Stop no other node until then"
        );
        finding.RelatedChecks.AddRange([CheckNames.Regions, CheckNames.Redundancy]);
        return finding;
    }

    /// <summary>Returns one finding for all nodes that are out of service, with all that follows from it.</summary>
    private static Finding Describe(OutageImpact outage, bool isPdUnavailable)
    {
        var causes = new List<string>();
        if (outage.Absent.Count > 0)
            causes.Add($"{Nodes(outage.Absent)} {(outage.Absent.Count == 1 ? "does" : "do")} not respond");
        if (outage.Silent.Where(n => n.IsClosed).ToList() is [_, ..] closed)
            causes.Add($"{Nodes(closed)} {(closed.Count == 1 ? "has closed its store" : "have closed their stores")}");
        if (outage.Silent.Where(n => !n.IsClosed).ToList() is [_, ..] silent)
            causes.Add($"PD gets no heartbeats from {Nodes(silent)}");

        var broken = new List<string>();
        var atRisk = new List<string>();
        var related = new List<string>();
        if (outage.PdLacksMajority || (isPdUnavailable && outage.HasLostPdNode))
        {
            broken.Add(
                outage.PdLacksMajority ? "PD has no majority" : "PD does not serve until another node has taken over"
            );
            related.Add(CheckNames.Pd);
        }

        if (outage.RegionsWithoutMajority > 0)
            broken.Add($"{RegionsHave(outage.RegionsWithoutMajority)} no majority");
        if (outage.RegionsAwaitingVoter > 0)
            broken.Add($"{RegionsHave(outage.RegionsAwaitingVoter)} no majority until a lagging replica has caught up");
        if (outage.IsPdAtRisk)
            atRisk.Add("PD");
        if (outage.RegionsAtRisk > 0)
            atRisk.Add(Count(outage.RegionsAtRisk, "region"));
        if (outage.RegionsWithLostVoter > 0)
            related.Add(CheckNames.Regions);
        if (outage.RegionsWithLostVoter > 0 || outage.HasLostPdNode)
            related.Add(CheckNames.Redundancy);

        var effect = "";
        if (broken.Count > 0)
            effect = $", so {List(broken)}";
        else if (atRisk.Count > 0)
            effect = $", so one more failure could stop {List(atRisk)}";
        var finding = Found(
            broken.Count > 0 ? Severity.Critical : Severity.Warning,
            CheckNames.Nodes,
            List(causes) + effect,
            Remedy(outage)
        );
        finding.RelatedChecks.AddRange(related);
        return finding.Quoting(outage.Silent.SelectMany(n => n.Problems));
    }

    private static string Remedy(OutageImpact outage)
    {
        var isOne = outage.Absent.Count + outage.Silent.Count == 1;
        var first =
            outage.Absent.Count == 0
                ? $"read the {(isOne ? "node's log" : "nodes' logs")}, and check the network"
                : $"start the {(isOne ? "node" : "nodes")} again, or check the network";
        var (what, section) = outage switch
        {
            { PdLacksMajority: true } => ("recover PD", "recovery.md#recover-pd-after-most-pd-nodes-are-lost"),
            { RegionsWithoutMajority: > 0 } => (
                "recover the regions",
                "recovery.md#recover-regions-that-lost-their-majority"
            ),
            _ => (isOne ? "replace the node" : "replace the nodes", "nodes.md#replace-a-dead-node"),
        };
        return $"{first}. If the data is permanently lost, {what} (docs/operating/{section})";
    }
}

using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using static TiKvActors.Cluster.Diagnosis.FindingText;

namespace TiKvActors.Cluster.Diagnosis;

/// <summary>
/// Checks the problems that PD has found with regions. Transient states of splits and moves are not reported, and
/// neither are empty regions.
/// </summary>
internal static class RegionChecks
{
    private const string AskPd = "PD's explanation of a region says what its repair waits for";

    public static IEnumerable<Finding?> Run(ClusterReport report, OutageImpact outage)
    {
        if (report.Regions is not { } check)
            yield break;
        if (outage is { HasNodes: false, RegionsWithoutMajority: > 0 })
        {
            yield return Critical(
                CheckNames.Regions,
                $"{RegionsHave(outage.RegionsWithoutMajority)} no majority, because stores were destroyed",
                "recover them (docs/operating/recovery.md#recover-regions-that-lost-their-majority)"
            );
        }

        if (
            Of(RegionProblem.NoLeader) is { } leaderless
            && !check.AwaitsLeaders
            && leaderless.Regions > outage.RegionsWithoutMajority
        )
        {
            yield return Critical(
                CheckNames.Regions,
                $"{RegionsHave(leaderless.Regions)} no leader{Examples(leaderless)}",
                "an election takes a few seconds. If this lasts longer, read the logs of their stores, "
                    + "and check the network between them"
            );
        }

        if (Of(RegionProblem.InconsistentPeer) is { } different)
        {
            yield return Critical(
                CheckNames.Regions,
                $"{RegionsHave(different.Regions)} replicas that differ{Examples(different)}",
                "decide which replica is right, and replace the others "
                    + "(docs/operating/recovery.md#repair-replicas-that-differ)"
            );
        }

        yield return Damage(report, Of(RegionProblem.DamagedPeer));
        if (Of(RegionProblem.MisplacedPeer) is { WithoutOperator: > 0 } misplaced)
        {
            yield return Warning(
                CheckNames.Regions,
                $"{RegionsHave(misplaced.Regions)} a replica on a store that a placement rule "
                    + $"forbids{Examples(misplaced)}",
                $"add a store that satisfies the rule, or change the rule. {AskPd}"
            );
        }

        if (Of(RegionProblem.MisplacedLeader) is { } away && !outage.HasNodes)
        {
            yield return Note(
                CheckNames.Regions,
                $"{RegionsHave(away.Regions)} a leader outside of the preferred stores{Examples(away)}",
                "PD moves leaders back within a minute of a store's return. "
                    + "Its explanation of a region says what it waits for"
            );
        }

        if (Of(RegionProblem.PendingPeer) is { WithoutOperator: > 0 } pending && !outage.HasNodes)
        {
            yield return Note(
                CheckNames.Regions,
                $"{RegionsHave(pending.WithoutOperator)} a replica that is catching up",
                "wait for it before you stop a node. tikv.snapshot.min-rate sets the rate under load"
            );
        }

        var surplus =
            (Of(RegionProblem.ExtraPeer)?.WithoutOperator ?? 0) + (Of(RegionProblem.LearnerPeer)?.WithoutOperator ?? 0);
        if (surplus > 0)
        {
            yield return Note(
                CheckNames.Regions,
                $"{RegionsHave(surplus)} more replicas than needed",
                "PD removes them, unless remove-extra-replica is off"
            );
        }

        if (!check.CoversAllKeys)
        {
            yield return Note(
                CheckNames.Regions,
                "PD knows no region for some keys",
                "after a split that lasts a moment. If it lasts longer, check that all stores run"
            );
        }

        foreach (var leaving in report.Stores.Where(s => s.Condition == StoreCondition.Removing))
        {
            var progress =
                leaving.Regions == 0 ? "has no regions left" : $"still has {Count(leaving.Regions, "region")}";
            yield return Note(
                    CheckNames.Regions,
                    $"store {leaving.Store.Id} is being removed, and {progress}",
                    "wait until it is a tombstone"
                )
                .Quoting(leaving.WaitsFor);
        }

        RegionProblemCount? Of(RegionProblem problem) => check.Problems.FirstOrDefault(p => p.Problem == problem);
    }

    private static Finding? Damage(ClusterReport report, RegionProblemCount? replicas)
    {
        // A node that responds names the damage among its problems.
        if (
            report
                .Nodes.SelectMany(n => n.Problems)
                .Any(problem => problem.Contains("damaged", StringComparison.Ordinal))
        )
            return null;
        if (report.Stores.Where(s => s.Damage.Length > 0).ToList() is [_, ..] stores)
        {
            var names = $"{Plurals.Plural(stores.Count, "store")} {List(stores.Select(s => $"{s.Store.Id}"))}";
            return Warning(
                    CheckNames.Disks,
                    $"files of {names} are damaged",
                    report.Stores.Count == 1
                        ? "restore a backup, or export the other keys (docs/operating/recovery.md#replace-a-damaged-store)"
                        : $"replace {names} (docs/operating/recovery.md#replace-a-damaged-store)"
                )
                .Quoting(stores.Select(s => s.Damage));
        }

        return replicas is null
            ? null
            : Warning(
                CheckNames.Regions,
                $"{RegionsHave(replicas.Regions)} a damaged replica{Examples(replicas)}",
                $"PD replaces damaged replicas. {AskPd}"
            );
    }

    private static string Examples(RegionProblemCount count) =>
        count.SampleRegionIds.Count == 0
            ? ""
            : " "
                + $"({(count.Regions > 3 ? "for example " : "")}{List(count.SampleRegionIds.Take(3).Select(id => $"region {id}"))})";
}

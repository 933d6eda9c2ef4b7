using TiKvActors.Protocol;

namespace TiKvActors.Cluster.Diagnosis;

/// <summary>
/// Checks a cluster report. One cause gives one finding: a node that is unavailable has no further findings for PD and
/// for regions, and nodes that fail the same check share one.
/// </summary>
internal static class ClusterDiagnosis
{
    /// <summary>Fills the report's findings and its lists of checks.</summary>
    public static void AddFindings(ClusterReport report, ClusterLayout layout)
    {
        var outage = new OutageImpact(report, layout);
        var answered = report.Nodes.Where(n => n.Error.Length == 0).ToList();
        var inspected = answered.FindAll(n => !outage.Explains(n));
        Finding?[] findings =
        [
            .. AvailabilityChecks.Run(report, outage),
            .. RegionChecks.Run(report, outage),
            .. RedundancyChecks.Run(report, layout, outage),
            .. SlowNodeChecks.Run(answered),
            .. ResourceChecks.Run(inspected),
            .. KeyspaceChecks.Run(report),
            KeyspaceChecks.ClientBarrier(report),
            // An outage has its own finding.
            inspected.Count == report.Nodes.Count
                ? KeyspaceChecks.GarbageCollection(report)
                : null,
            NodeMismatchChecks.Clocks(answered),
            NodeMismatchChecks.Timestamps(report.Timeline?.Lead ?? 0),
            NodeMismatchChecks.Versions(answered, report.PdError.Length == 0 ? report.Cluster?.Versions : null),
            .. NodeMismatchChecks.Settings(answered),
            NodeMismatchChecks.Certificates(answered, report.Limits),
            .. BackupChecks.Run(report),
        ];
        report.Findings.AddRange(findings.OfType<Finding>().OrderByDescending(f => f.Severity));
        report.Survival.AddRange(FaultToleranceCheck.Run(report, layout, outage));
        report.Checks.AddRange(CheckNames.All);
        if (report.PdError.Length > 0)
            report.SkippedChecks.AddRange([CheckNames.Regions, CheckNames.Redundancy, CheckNames.Backups]);
        // A check that has not seen every node can find a problem, but can't rule one out.
        if (inspected.Count < report.Nodes.Count)
            report.SkippedChecks.AddRange([CheckNames.Disks, CheckNames.Descriptors, CheckNames.Memory]);
        if (answered.Count < report.Nodes.Count)
            report.SkippedChecks.AddRange([CheckNames.Clocks, CheckNames.Versions, CheckNames.Settings]);
        else if (answered.TrueForAll(n => n.Settings.Count == 0))
            report.SkippedChecks.Add(CheckNames.Settings);
    }
}

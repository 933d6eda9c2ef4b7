using System.Globalization;
using TiKvActors.Protocol;
using static TiKvActors.Cluster.Diagnosis.FindingText;

namespace TiKvActors.Cluster.Diagnosis;

/// <summary>Names the nodes that are degraded or slow, and the cause.</summary>
internal static class SlowNodeChecks
{
    private const string Guide = "docs/operating/troubleshooting.md#handle-a-degraded-node";

    /// <param name="nodes">The nodes that have responded.</param>
    public static IEnumerable<Finding> Run(IReadOnlyList<NodeReport> nodes) =>
        nodes
            // ResourceChecks reports full disks.
            .Where(node => node.Slowdown is { Cause: not HealthCause.DiskSpace })
            .GroupBy(node => (node.Slowdown.Cause, node.Slowdown.IsDegraded, node.Slowdown.ProbationSeconds > 0))
            .Select(group => FindingOf([.. group]));

    /// <summary>Returns the name of a cause in metrics and in the console.</summary>
    public static string NameOf(HealthCause cause) =>
        cause switch
        {
            HealthCause.Cpu => "cpu",
            HealthCause.DiskWrites => "disk writes",
            HealthCause.DiskReads => "disk reads",
            HealthCause.DiskSpace => "disk space",
            _ => "network",
        };

    /// <summary>Returns a clause such as "disk writes took up to 2.2 s".</summary>
    public static string Describe(Slowdown slowdown)
    {
        var delay = string.Create(CultureInfo.InvariantCulture, $"{slowdown.DelayMillis / 1000.0:0.#} s");
        return slowdown.Cause switch
        {
            HealthCause.Cpu => $"threads waited {delay} for the CPU",
            HealthCause.Network => $"the network delayed messages to all other nodes by {delay}",
            HealthCause.DiskSpace => "the disk is full",
            var cause => $"{NameOf(cause)} took up to {delay}",
        };
    }

    private static Finding FindingOf(List<NodeReport> nodes)
    {
        var worst = nodes.Select(node => node.Slowdown).MaxBy(slowdown => slowdown.DelayMillis)!;
        var (check, advice) = worst.Cause switch
        {
            HealthCause.Cpu => (CheckNames.Nodes, "look for busy neighbours or swapping"),
            HealthCause.Network => (CheckNames.Nodes, "look for packet loss or a saturated link"),
            _ => (CheckNames.Disks, "look for a failing, throttled or overloaded disk"),
        };
        var state = worst.IsDegraded ? "degraded" : "slow";
        var remedy = worst switch
        {
            { ProbationSeconds: > 0 and var left } =>
                $"the delays have eased. Unless they return, this ends in {left} s",
            { IsDegraded: true } => $"{advice}. Healthy nodes take over the leaders. Stop no other node meanwhile",
            { Cause: HealthCause.Network } => $"{advice}. The leaders stay, because the delays are brief",
            _ => $"{advice}. The leaders stay, because too few other nodes are healthy and much faster",
        };
        return Warning(
            check,
            $"{Nodes(nodes)} {(nodes.Count == 1 ? "is" : "are")} {state}: {Describe(worst)}",
            $"{remedy} ({Guide})"
        );
    }
}

using TiKvActors.Cluster.Diagnosis;
using TiKvActors.Protocol;

namespace TiKvActors.WebConsole.Components;

/// <summary>The color of a state. The state's label always conveys the same information.</summary>
public enum StatusColor
{
    Neutral,
    Good,
    Warning,
    Bad,
}

/// <summary>Names the states of the cluster and its parts.</summary>
internal static class HealthLabels
{
    public static (StatusColor StatusColor, string Text) Of(ClusterReport report) =>
        report.Findings.Select(Of).DefaultIfEmpty().Max() switch
        {
            StatusColor.Bad => (StatusColor.Bad, "Critical"),
            StatusColor.Warning => (StatusColor.Warning, "Needs attention"),
            _ => (StatusColor.Good, "Healthy"),
        };

    public static StatusColor Of(Finding finding) =>
        finding.Severity switch
        {
            Finding.Types.Severity.Critical => StatusColor.Bad,
            Finding.Types.Severity.Warning => StatusColor.Warning,
            _ => StatusColor.Neutral,
        };

    public static (StatusColor StatusColor, string Text) Of(NodeReport node)
    {
        if (node.Error.Length > 0)
            return (StatusColor.Bad, "No response");
        if (node.Slowdown is { IsDegraded: true, Cause: var cause })
            return (StatusColor.Warning, $"Degraded: {SlowNodeChecks.NameOf(cause)}");
        if (node.Problems.Count > 0)
            return (StatusColor.Warning, "Has problems");
        if (node.Slowdown is { } slowdown)
            return (StatusColor.Warning, $"Slow: {SlowNodeChecks.NameOf(slowdown.Cause)}");
        return (StatusColor.Good, "Up");
    }

    /// <summary>
    /// Names a store's state. An unresponsive node counts immediately, although PD waits for some heartbeats.
    /// </summary>
    public static (StatusColor StatusColor, string Text) Of(StoreStatus store, NodeReport? node) =>
        store.Condition switch
        {
            StoreCondition.Up when node is { Error.Length: > 0 } => Of(node),
            StoreCondition.Up when store.Damage.Length > 0 => (StatusColor.Bad, "Damaged"),
            StoreCondition.Up when node is { Slowdown: not null } => Of(node),
            StoreCondition.Up => (StatusColor.Good, "Up"),
            StoreCondition.Removing => (StatusColor.Warning, "Removing"),
            _ => (StatusColor.Bad, $"{store.Condition}"),
        };
}

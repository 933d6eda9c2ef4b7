using TiKvActors.Protocol;

namespace TiKvActors.WebConsole.Components;

/// <summary>The color of a state. The state's label always conveys the same information.</summary>
public enum Tone
{
    Neutral,
    Good,
    Warning,
    Bad,
}

/// <summary>Names the states of the cluster and its parts.</summary>
internal static class Health
{
    public static (Tone Tone, string Text) Of(ClusterReport report) =>
        report.Findings.Select(Of).DefaultIfEmpty().Max() switch
        {
            Tone.Bad => (Tone.Bad, "Critical"),
            Tone.Warning => (Tone.Warning, "Needs attention"),
            _ => (Tone.Good, "Healthy"),
        };

    public static Tone Of(Finding finding) =>
        finding.Severity switch
        {
            Finding.Types.Severity.Critical => Tone.Bad,
            Finding.Types.Severity.Warning => Tone.Warning,
            _ => Tone.Neutral,
        };

    public static (Tone Tone, string Text) Of(NodeReport node)
    {
        if (node.Error.Length > 0)
            return (Tone.Bad, "No answer");
        if (node.Problems.Count > 0)
            return (Tone.Warning, "Has problems");
        return (Tone.Good, "Up");
    }

    /// <summary>
    /// Names a store's state. An unresponsive node counts immediately, although PD waits for some heartbeats.
    /// </summary>
    public static (Tone Tone, string Text) Of(StoreStatus store, NodeReport? node) =>
        store.Condition switch
        {
            StoreCondition.Up when node is { Error.Length: > 0 } => Of(node),
            StoreCondition.Up when store.Damage.Length > 0 => (Tone.Bad, "Damaged"),
            StoreCondition.Up => (Tone.Good, "Up"),
            StoreCondition.Removing => (Tone.Warning, "Removing"),
            _ => (Tone.Bad, $"{store.Condition}"),
        };
}

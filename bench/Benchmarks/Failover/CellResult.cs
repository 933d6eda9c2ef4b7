using System.Text.Json.Serialization;

namespace TiKvActors.Benchmarks.Failover;

/// <summary>What a cell has measured. <c>--json</c> prints its properties.</summary>
internal sealed class CellResult(Cell cell)
{
    [JsonIgnore]
    public Cell Cell => cell;

    public string Name => cell.Name;

    /// <summary>The time until each kind of request was served again during the fault; null if never.</summary>
    public Dictionary<RequestKind, double?> RecoverySeconds { get; } = [];

    public int Elections { get; set; }

    /// <summary>The nodes that gave up their leaders because they were degraded.</summary>
    public List<string> Evicted { get; } = [];

    /// <summary>The nodes that lost their membership in the Akka cluster.</summary>
    public List<string> Downed { get; } = [];

    /// <summary>The findings of <c>diagnose</c> that named the victim during the fault.</summary>
    public List<string> Diagnosis { get; } = [];

    /// <summary>Empty if the cell has passed.</summary>
    public List<string> Failures { get; } = [];

    public override string ToString()
    {
        var times = RecoverySeconds.Select(time => $"{time.Key.ToString().ToLowerInvariant()} {Format(time.Value)}");
        List<string> parts = [string.Join(", ", times), $"elections: {Elections}"];
        if (Evicted.Count > 0)
            parts.Add($"evicted: {string.Join(", ", Evicted)}");
        if (Downed.Count > 0)
            parts.Add($"downed: {string.Join(", ", Downed)}");
        string[] lines =
        [
            $"{Name, -22} {string.Join("; ", parts)}",
            .. Diagnosis.Select(finding => $"    diagnose: {finding}"),
            .. Failures.Select(failure => $"    FAILED: {failure}"),
        ];
        return string.Join('\n', lines);
    }

    private static string Format(double? seconds) =>
        seconds is null ? "never" : FormattableString.Invariant($"{seconds:0.#} s");
}

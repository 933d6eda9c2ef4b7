using System.Text.Json;
using Spectre.Console;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;
using Severity = TiKvActors.Protocol.Finding.Types.Severity;

namespace TiKvActors.Host.Commands.Monitoring;

/// <summary>Prints the checks and findings of a cluster report, for display or as JSON.</summary>
internal static class FindingPrinter
{
    /// <returns>Null if there is no finding.</returns>
    public static Severity? Worst(ClusterReport report) => report.Findings.Max(f => (Severity?)f.Severity);

    /// <summary>Returns healthy, warning or critical. A cluster with notes is healthy.</summary>
    public static string Health(ClusterReport report) =>
        Worst(report) is { } worst and > Severity.Note ? EnumNames.Of(worst) : "healthy";

    public static Style StyleOf(ClusterReport report) => StyleOf(Worst(report));

    public static Style StyleOf(Severity? severity) =>
        severity switch
        {
            Severity.Critical => new Style(Color.Red, decoration: Decoration.Bold),
            Severity.Warning => new Style(Color.Olive, decoration: Decoration.Bold),
            _ => new Style(Color.Green),
        };

    /// <summary>Prints each check with its result, and with its findings and their remedies.</summary>
    public static void Print(ClusterReport report, Output output)
    {
        var screen = output.CreateScreen();
        var indent = report.Checks.Max(c => c.Length) + 2;
        foreach (var check in report.Checks)
        {
            var (result, severity, cause) = ResultOf(report, check);
            var findings = report.Findings.Where(f => f.Check == check).ToList();
            var style = result == "unknown" ? Style.Plain : StyleOf(severity);
            screen.Write(
                new Paragraph(check.PadRight(indent))
                    .Append(result, style)
                    .Append(cause is null ? "\n" : $" (see {cause})\n")
            );
            foreach (var finding in findings)
            {
                var problem =
                    findings.Count > 1 ? $"{EnumNames.Of(finding.Severity)}: {finding.Problem}" : finding.Problem;
                PrintWrapped(problem);
                PrintWrapped(finding.Remedy);
            }
        }

        PrintSurvival(report, output);

        // Words stay whole even if they are too long, so that the name of a page can be copied.
        void PrintWrapped(string text)
        {
            var lines = new List<string>();
            foreach (var word in text.Split(' ', StringSplitOptions.RemoveEmptyEntries))
            {
                if (lines.Count > 0 && lines[^1].Length + 1 + word.Length <= screen.Profile.Width)
                    lines[^1] += $" {word}";
                else
                    lines.Add($"    {word}");
            }

            lines.ForEach(output.Line);
        }
    }

    /// <summary>Prints which further failures the cluster would survive, after an empty line.</summary>
    public static void PrintSurvival(ClusterReport report, Output output)
    {
        if (report.Survival.Count > 0)
            output.Line("\nRight now, the loss of");
        foreach (var loss in report.Survival)
            output.Line($"    {loss.Failure, -14} {loss.Outcome}");
    }

    public static void WriteSurvival(Utf8JsonWriter json, ClusterReport report)
    {
        json.WriteStartObject("survives");
        foreach (var outcome in report.Survival)
            json.WriteBoolean(outcome.Failure, outcome.Stops.Length == 0);
        json.WriteEndObject();
    }

    /// <summary>Writes the health of the cluster, the result of each check, and the findings as one object.</summary>
    public static void Write(Utf8JsonWriter json, ClusterReport report)
    {
        json.WriteStartObject();
        json.WriteString("health", Health(report));
        json.WriteStartObject("checks");
        foreach (var check in report.Checks)
            json.WriteString(check, ResultOf(report, check).Result);
        json.WriteEndObject();
        Write(json, report.Findings);
        WriteSurvival(json, report);
        json.WriteEndObject();
    }

    public static void Write(Utf8JsonWriter json, IEnumerable<Finding> findings)
    {
        json.WriteStartArray("findings");
        foreach (var finding in findings)
        {
            json.WriteStartObject();
            json.WriteString("severity", EnumNames.Of(finding.Severity));
            json.WriteString("check", finding.Check);
            json.WriteString("problem", finding.Problem);
            json.WriteString("remedy", finding.Remedy);
            json.WriteEndObject();
        }

        json.WriteEndArray();
    }

    /// <returns>
    /// ok, unknown or a severity, and the other check whose finding explains the result, if there is one.
    /// </returns>
    private static (string Result, Severity? Severity, string? Cause) ResultOf(ClusterReport report, string check)
    {
        if (report.Findings.FirstOrDefault(f => f.Check == check || f.RelatedChecks.Contains(check)) is { } worst)
            return (EnumNames.Of(worst.Severity), worst.Severity, worst.Check == check ? null : worst.Check);
        return (report.SkippedChecks.Contains(check) ? "unknown" : "ok", null, null);
    }
}

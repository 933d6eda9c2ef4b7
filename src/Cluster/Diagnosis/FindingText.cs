using System.Globalization;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using Severity = TiKvActors.Protocol.Finding.Types.Severity;

namespace TiKvActors.Cluster.Diagnosis;

internal static class FindingText
{
    private const int MaxListed = 5;

    /// <param name="problem">
    /// A sentence without its full stop. It may begin in lower case, and so may the remedy.
    /// </param>
    public static Finding Found(Severity severity, string check, string problem, string remedy) =>
        new()
        {
            Severity = severity,
            Check = check,
            Problem = Sentence(problem),
            Remedy = Sentence(remedy),
        };

    public static Finding Note(string check, string problem, string remedy) =>
        Found(Severity.Note, check, problem, remedy);

    public static Finding Warning(string check, string problem, string remedy) =>
        Found(Severity.Warning, check, problem, remedy);

    public static Finding Critical(string check, string problem, string remedy) =>
        Found(Severity.Critical, check, problem, remedy);

    /// <summary>Adds messages of a node or of PD before the remedy.</summary>
    public static Finding Quoting(this Finding finding, params IEnumerable<string> messages)
    {
        if (messages.Where(m => m.Length > 0).Distinct().Select(Sentence).ToList() is [_, ..] quotes)
        {
            finding.Remedy = $"{string.Join(' ', quotes)} {finding.Remedy}".TrimEnd();
            finding.HasQuote = true;
        }
        return finding;
    }

    /// <summary>Adds a finding to a finished report, after those that are at least as severe.</summary>
    public static void Insert(this ClusterReport report, Finding? finding)
    {
        if (finding is not null)
            report.Findings.Insert(report.Findings.Count(other => other.Severity >= finding.Severity), finding);
    }

    /// <summary>Returns "a, b and c". A long list ends with the number of the items that are omitted.</summary>
    public static string List(IEnumerable<string> items)
    {
        var all = items.ToList();
        if (all.Count > MaxListed + 1)
            all = [.. all.Take(MaxListed), $"{all.Count - MaxListed} more"];
        return all.Count < 2 ? string.Concat(all) : $"{string.Join(", ", all.SkipLast(1))} and {all[^1]}";
    }

    /// <summary>
    /// Returns "node a (store 1)", or "nodes a (store 1) and b (store 2)", and their site if they share one.
    /// </summary>
    public static string Nodes(IReadOnlyCollection<NodeReport> nodes) =>
        (nodes.Count == 1 ? "node " : "nodes ")
        + List(nodes.Select(n => n.StoreId == 0 ? n.Address : $"{n.Address} (store {n.StoreId})"))
        + (nodes.Select(n => n.Site).Distinct().ToList() is [{ Length: > 0 } site] ? $" in site {site}" : "");

    /// <summary>Returns "1 region", or "2 regions".</summary>
    public static string Count(ulong count, string noun) =>
        string.Create(CultureInfo.InvariantCulture, $"{count:N0} {Plurals.Plural(count, noun)}");

    public static string RegionsHave(ulong count) => $"{Count(count, "region")} {(count == 1 ? "has" : "have")}";

    private static string Sentence(string text) =>
        text.Length == 0
            ? ""
            : $"{char.ToUpperInvariant(text[0])}{text[1..].TrimEnd('.')}{(text[^1] == '?' ? "" : ".")}";
}

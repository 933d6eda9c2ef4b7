using System.Text.RegularExpressions;

namespace TiKvActors.Repository.Tests.Reference;

/// <summary>
/// Lists the log messages that have a code, with the remarks on their declarations. It reads the sources, because most
/// of them go through Akka's logger, and so have no attribute that reflection could find.
/// </summary>
internal static partial class LogEventsPage
{
    public static ReferencePage Create()
    {
        var page = new ReferencePage("log-events.md", "Log events");
        page.Add(
            """
            The messages of a node begin with a code that doesn't change. In an application, its number is the `EventId`.
            [Monitoring](../operating/monitoring.md#logs) explains the log level, and logs in JSON.
            """
        );
        var rows =
            from file in Checkout.Files("src", "*.cs")
            let source = File.ReadAllText(Path.Combine(Checkout.Root, file))
            from row in Read(Continuation().Replace(source.ReplaceLineEndings("\n"), ""))
            orderby row[0]
            select row;
        page.AddTable(["code", "level", "message", "what to do"], rows);
        return page;
    }

    private static IEnumerable<string[]> Read(string source)
    {
        foreach (Match message in Message().Matches(source))
        {
            var declaration = source[
                source.LastIndexOf("\n\n", message.Index, StringComparison.Ordinal)..message.Index
            ];
            // The level precedes the text, unless that is a constant for the method below it.
            var level = Level().Matches(declaration).LastOrDefault() ?? Level().Match(source, message.Index);
            var remarks = Remarks().Match(declaration).Groups[1].Value.Replace("<c>", "`").Replace("</c>", "`");
            yield return
            [
                message.Groups["code"].Value,
                level.Groups[1].Value.ToLowerInvariant(),
                ReferencePage.Prose(message.Groups["text"].Value).Replace("{", "`{").Replace("}", "}`"),
                ReferencePage.Prose(remarks.Trim()),
            ];
        }
    }

    /// <summary>Matches the break in a string or a comment of several lines.</summary>
    [GeneratedRegex(@"""\s+\+ ""|(?<!\n)\n +///")]
    private static partial Regex Continuation();

    [GeneratedRegex(@"""(?<code>TKA\d{3}) (?<text>(\\.|[^""])*)""")]
    private static partial Regex Message();

    [GeneratedRegex(@"\.(?:Region)?(Debug|Info|Warning|Error|Critical)")]
    private static partial Regex Level();

    [GeneratedRegex("<remarks>(.*)</remarks>")]
    private static partial Regex Remarks();
}

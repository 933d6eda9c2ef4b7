using System.Text;
using System.Text.RegularExpressions;

namespace TiKvActors.Repository.Tests.Reference;

/// <summary>A page in docs/reference that is generated from the code.</summary>
internal sealed partial class ReferencePage(string file, string title)
{
    private const string Notice =
        "<!-- Generated from the code: TKV_REWRITE=1 dotnet test tests/Repository.Tests --filter Reference_ -->";

    private readonly StringBuilder _text = new($"# {title}\n\n{Notice}\n");

    /// <summary>Adds a block of Markdown, such as a heading or a paragraph.</summary>
    public void Add(string markdown) => _text.Append($"\n{markdown}\n");

    /// <summary>Adds a table, unless it has no rows.</summary>
    public void AddTable(string[] columns, IEnumerable<string[]> rows)
    {
        var lines = rows.Select(Row).ToList();
        if (lines.Count > 0)
            Add(string.Join('\n', [Row(columns), Row(columns.Select(_ => "---")), .. lines]));
    }

    /// <summary>Fails if the committed page differs from this one.</summary>
    public void Check() => GoldenFile.Open($"docs/reference/{file}").Compare(_text.ToString());

    /// <summary>Turns plain text into Markdown. The path of a page becomes a link with the page's title.</summary>
    public static string Prose(string text) =>
        CitedPage()
            .Replace(text.Replace("<", "&lt;").Replace("*", "\\*").Replace("$", "\\$"), cited =>
            {
                var heading = File.ReadLines(Path.Combine(Checkout.Root, "docs", cited.Groups["page"].Value)).First();
                return $"[{heading.TrimStart('#', ' ')}](../{cited.Groups["page"]}{cited.Groups["anchor"]})";
            });

    private static string Row(IEnumerable<string> cells) =>
        $"| {string.Join(" | ", cells.Select(cell => cell.Replace("|", "\\|").Replace('\n', ' ')))} |";

    [GeneratedRegex(@"\bdocs/(?<page>[\w/-]+\.md)(?<anchor>#[\w-]+)?")]
    private static partial Regex CitedPage();
}

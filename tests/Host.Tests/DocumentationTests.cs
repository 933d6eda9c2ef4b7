using System.Text.RegularExpressions;

namespace TiKvActors.Host.Tests;

/// <summary>
/// Checks that the references in pages and comments exist, and that the sources follow CONTRIBUTING.md.
/// </summary>
public partial class DocumentationTests
{
    /// <summary>The text of each page without its code blocks, by path.</summary>
    private static readonly Dictionary<string, string> _pages = Repository
        .Files("", "*.md")
        .ToDictionary(
            path => path,
            path => CodeBlock().Replace(File.ReadAllText(Path.Combine(Repository.Root, path)), "")
        );

    private static readonly Dictionary<string, string> _sources = Repository
        .Files("src", "*.cs")
        .Concat(Repository.Files("tools", "*.cs"))
        .ToDictionary(path => path, path => File.ReadAllText(Path.Combine(Repository.Root, path)));

    [Fact]
    public void Link_between_pages_leads_to_a_file_and_a_heading_that_exist()
    {
        var broken =
            from page in _pages
            from Match link in Link().Matches(page.Value)
            let target = link.Groups[1].Value.Split('#')
            let path = target[0].Length == 0 ? page.Key : Path.Join(Path.GetDirectoryName(page.Key), target[0])
            let file = Path.GetRelativePath(Repository.Root, Path.Combine(Repository.Root, path))
            where
                !Path.Exists(Path.Combine(Repository.Root, file))
                || (
                    target.Length > 1
                    && _pages.TryGetValue(file, out var text)
                    && !Headings(text).Select(ToAnchor).Contains(target[1])
                )
            select $"{page.Key}: {link.Groups[1].Value}";
        Assert.Empty(broken);
    }

    [Fact]
    public void Comment_cites_a_heading_that_exists()
    {
        var broken =
            from source in _sources
            from Match cited in CitedHeading().Matches(LineOfComment().Replace(source.Value, " "))
            where
                !_pages.TryGetValue(cited.Groups[2].Value, out var page)
                || !Headings(page).Contains(cited.Groups[1].Value)
            select $"{source.Key}: {cited.Value}";
        Assert.Empty(broken);
    }

    [Fact]
    public void Comment_cites_a_page_that_exists() =>
        Assert.Empty(
            from source in _sources
            from Match cited in CitedPage().Matches(source.Value)
            where !_pages.ContainsKey(cited.Value)
            select $"{source.Key}: {cited.Value}"
        );

    [Fact]
    public void Summary_begins_with_no_bare_preposition() =>
        Assert.Empty(
            from source in _sources
            from Match summary in BarePreposition().Matches(source.Value)
            select $"{source.Key}: {summary.Value}"
        );

    /// <summary>
    /// The generated types of protocol messages need no summary, because their proto files explain them.
    /// </summary>
    [Fact]
    public void Public_type_has_a_summary()
    {
        var types =
            from source in _sources
            from Match type in PublicType().Matches(source.Value)
            where
                !source.Key.StartsWith(Path.Combine("src", "Protocol"), StringComparison.Ordinal)
                || !type.Value.Contains(" partial ", StringComparison.Ordinal)
            group type.Groups[1].Success by type.Groups[2].Value;
        Assert.Empty(types.Where(parts => !parts.Contains(true)).Select(parts => parts.Key));
    }

    /// <summary>The width is <c>max_line_length</c> in .editorconfig, which the compiler doesn't enforce.</summary>
    [Fact]
    public void Line_of_code_fits_the_width() =>
        Assert.Empty(
            from path in Repository.Files("", "*.cs")
            from line in File.ReadLines(Path.Combine(Repository.Root, path)).Index()
            where line.Item.Length > 140
            select $"{path}:{line.Index + 1}"
        );

    private static IEnumerable<string> Headings(string page) =>
        Heading().Matches(page).Select(m => m.Groups[1].Value.Trim());

    /// <summary>Returns the anchor that a heading gets on GitHub.</summary>
    private static string ToAnchor(string heading) =>
        NotInAnchor().Replace(heading, "").ToLowerInvariant().Replace(' ', '-');

    [GeneratedRegex(@"^```.*?^```", RegexOptions.Multiline | RegexOptions.Singleline)]
    private static partial Regex CodeBlock();

    [GeneratedRegex(@"\]\((?!\w+:)([^)\s]+)\)")]
    private static partial Regex Link();

    [GeneratedRegex(@"^#+ (.+)$", RegexOptions.Multiline)]
    private static partial Regex Heading();

    [GeneratedRegex(@"[^\w\- ]")]
    private static partial Regex NotInAnchor();

    [GeneratedRegex(@"\s*\n\s*/// ?")]
    private static partial Regex LineOfComment();

    [GeneratedRegex(@"[""']([A-Z][^""'\n]{3,60})[""'] in (docs/[\w/-]+\.md)")]
    private static partial Regex CitedHeading();

    [GeneratedRegex(@"\bdocs/[\w/-]+\.md")]
    private static partial Regex CitedPage();

    [GeneratedRegex(@"<summary>\s*(///\s*)?(Of|For|With|By|From|In|On|At|To) .{0,40}")]
    private static partial Regex BarePreposition();

    [GeneratedRegex(
        @"^(///.*\n)?(?:\[.*\n|#.*\n)*public (?:(?:static|sealed|abstract|partial|readonly) )*"
            + @"(?:class|record struct|record|struct|interface|enum) (\w+)",
        RegexOptions.Multiline
    )]
    private static partial Regex PublicType();
}

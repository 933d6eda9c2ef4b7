using System.Text.RegularExpressions;

namespace TiKvActors.Repository.Tests;

/// <summary>Checks that the references in pages and comments exist.</summary>
public partial class DocumentationTests
{
    /// <summary>The text of each page without its code blocks, by path.</summary>
    private static readonly Dictionary<string, string> _pages = Checkout
        .Files("", "*.md")
        .ToDictionary(
            path => path,
            path => CodeBlock().Replace(File.ReadAllText(Path.Combine(Checkout.Root, path)), "")
        );

    private static readonly Dictionary<string, string> _sources = Checkout
        .Files("src", "*.cs")
        .Concat(Checkout.Files("tools", "*.cs"))
        .ToDictionary(path => path, path => File.ReadAllText(Path.Combine(Checkout.Root, path)));

    [Fact]
    public void Link_between_pages_leads_to_a_file_and_a_heading_that_exist()
    {
        var broken =
            from page in _pages
            from Match link in Link().Matches(page.Value)
            let target = link.Groups[1].Value.Split('#')
            let path = target[0].Length == 0 ? page.Key : Path.Join(Path.GetDirectoryName(page.Key), target[0])
            let file = Path.GetRelativePath(Checkout.Root, Path.Combine(Checkout.Root, path))
            where
                !Path.Exists(Path.Combine(Checkout.Root, file))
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
}

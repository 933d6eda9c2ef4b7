using System.Text.RegularExpressions;

namespace TiKvActors.Repository.Tests;

/// <summary>Checks that the references in pages, documentation comments and messages exist.</summary>
public partial class DocumentationTests
{
    /// <summary>The text of each page without its code blocks, by path.</summary>
    private static readonly Dictionary<string, string> _pages = Checkout
        .Files("", "*.md")
        .ToDictionary(
            path => path,
            path => CodeBlock().Replace(File.ReadAllText(Path.Combine(Checkout.Root, path)), "")
        );

    private static IEnumerable<(string Member, string Text)> CommentsAndMessages =>
        CompiledProject.All.SelectMany(project =>
            project
                .Comments.Select(comment => (comment.Member, CompiledProject.TextOf(comment.Xml)))
                .Concat(project.Literals.Select(literal => (literal.Method.Name, literal.Text)))
        );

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
            from source in CommentsAndMessages
            from Match cited in CitedHeading().Matches(source.Text)
            where
                !_pages.TryGetValue(cited.Groups[2].Value, out var page)
                || !Headings(page).Contains(cited.Groups[1].Value)
            select $"{source.Member}: {cited.Value}";
        Assert.Empty(broken);
    }

    [Fact]
    public void Comment_cites_a_page_that_exists() =>
        Assert.Empty(
            from source in CommentsAndMessages
            from Match cited in CitedPage().Matches(source.Text)
            where !_pages.ContainsKey(cited.Value)
            select $"{source.Member}: {cited.Value}"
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

    [GeneratedRegex(@"[""']([A-Z][^""'\n]{3,60})[""'] in (docs/[\w/-]+\.md)")]
    private static partial Regex CitedHeading();

    [GeneratedRegex(@"\bdocs/[\w/-]+\.md")]
    private static partial Regex CitedPage();
}

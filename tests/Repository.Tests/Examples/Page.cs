using System.Text.RegularExpressions;

namespace TiKvActors.Repository.Tests.Examples;

/// <summary>A page of the documentation, or one of its sections.</summary>
/// <param name="Path">Relative to the repository's root.</param>
internal sealed partial record Page(string Path, string Text)
{
    /// <summary>The pages for users.</summary>
    public static IEnumerable<Page> All =>
        new[] { "start", "concepts", "coding", "operating" }
            .SelectMany(folder => Checkout.Files($"docs/{folder}", "*.md"))
            .Append("README.md")
            .Select(Read);

    /// <summary>The blocks between fences.</summary>
    public IEnumerable<(string Language, string Code)> Blocks =>
        Block().Matches(Text).Select(block => (block.Groups[1].Value, block.Groups[2].Value));

    /// <summary>The lines of the indented blocks, which are commands or their output.</summary>
    public string[] Lines =>
        [.. IndentedLine().Matches(Block().Replace(Text, "")).Select(line => line.Groups[1].Value)];

    /// <summary>The code within sentences and tables.</summary>
    public IEnumerable<string> Spans =>
        InlineCode().Matches(Block().Replace(Text, "")).Select(span => span.Groups[1].Value.Replace('\n', ' '));

    public static Page Read(string path) => new(path, File.ReadAllText(System.IO.Path.Combine(Checkout.Root, path)));

    /// <summary>Returns the text from a heading to the next heading of any level.</summary>
    public Page Section(string heading) =>
        this with
        {
            Text = Heading()
                .Split(Text)
                .Single(section => section.StartsWith($"{heading}\n", StringComparison.Ordinal)),
        };

    /// <summary>Returns the first inline code that has this text.</summary>
    public string Span(string text) => Spans.First(span => span.Contains(text, StringComparison.Ordinal));

    [GeneratedRegex(@"^```(\w*)\n(.*?)^```", RegexOptions.Multiline | RegexOptions.Singleline)]
    private static partial Regex Block();

    [GeneratedRegex(@"^ {4,}(\S.*)$", RegexOptions.Multiline)]
    private static partial Regex IndentedLine();

    [GeneratedRegex("`([^`]+)`")]
    private static partial Regex InlineCode();

    [GeneratedRegex("^#+ ", RegexOptions.Multiline)]
    private static partial Regex Heading();
}

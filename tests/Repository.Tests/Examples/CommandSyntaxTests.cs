using System.CommandLine;
using System.CommandLine.Parsing;
using System.Text.RegularExpressions;
using TiKvActors.Benchmarks;
using TiKvActors.Host.Commands;
using TiKvActors.Stress.Commands;

namespace TiKvActors.Repository.Tests.Examples;

/// <summary>Parses the command lines of the pages for users, without running them.</summary>
public sealed partial class CommandSyntaxTests
{
    [Fact]
    public void Commands_in_blocks_are_complete_and_valid() => AssertValid(page => page.Lines, isComplete: true);

    /// <summary>
    /// A sentence may name a command without its arguments, and one of <c>ctl</c> or <c>backup</c> without the program.
    /// </summary>
    [Fact]
    public void Commands_in_sentences_exist_and_have_their_options() =>
        AssertValid(
            page => page.Spans.Select(span => span.Split(' ') is ["ctl" or "backup", _, ..] ? $"tkv {span}" : span),
            false
        );

    [Theory]
    [InlineData("./tkv ctl stores list", false)]
    [InlineData("./tkv ctl keyspace limit --sise", false)]
    [InlineData("./tkv backup log pause|halt [NAME]", false)]
    [InlineData("./tkv measure sites --nonsense 1", false)]
    [InlineData("./tkv test --nonsense", false)]
    [InlineData("cat keys | ./tkv raw put", true)]
    public void Wrong_command_is_noticed(string line, bool isComplete) =>
        Assert.NotEmpty(CommandsIn(line).SelectMany(words => ErrorsOf(words, isComplete)));

    private static void AssertValid(Func<Page, IEnumerable<string>> lines, bool isComplete)
    {
        var commands = Page
            .All.SelectMany(page => lines(page).SelectMany(CommandsIn), (page, words) => (page.Path, words))
            .ToList();
        Assert.True(commands.Count > 100, $"only {commands.Count} commands were found");
        var errors = string.Join(
            '\n',
            from command in commands
            from error in ErrorsOf(command.words, isComplete)
            select $"{command.Path}: tkv {string.Join(' ', command.words)}: {error}"
        );
        Assert.True(errors.Length == 0, errors);
    }

    /// <summary>
    /// Returns the arguments of each command in a line. A placeholder becomes 1, and <c>a|b</c> makes two commands.
    /// </summary>
    private static IEnumerable<string[]> CommandsIn(string line) =>
        from Match command in Invocation().Matches(line)
        let text = Placeholder().Replace(Optional().Replace(command.Groups[1].Value, ""), "1")
        let choice = Choice().Match(text).Value
        from chosen in choice.Split('|')
        select Word()
            .Matches(choice.Length == 0 ? text : text.Replace(choice, chosen))
            .Select(w => w.Value.Trim('\'', '"'))
            .ToArray();

    private static IEnumerable<string> ErrorsOf(string[] words, bool isComplete)
    {
        // The script ./tkv reads the options of these commands itself.
        if (words[0] is "pack" or "test")
        {
            Needs.Unix("bash");
            var help = Programs.Run([Path.Combine(Checkout.Root, "tkv"), words[0], "--help"]);
            return words
                .Where(word => word.StartsWith("--") && word != "--help" && !help.Contains(word))
                .Select(word => $"{word} is unknown");
        }

        var root = words[0] switch
        {
            "stress" => StressCommands.Root(),
            "measure" => MeasureCommands.Root(),
            _ => Tkv.Root(),
        };
        var parsed = root.Parse(words, new ParserConfiguration { EnablePosixBundling = false });
        // The parser takes an unknown option for an argument if the command has one left.
        var unknown = parsed
            .Tokens.Where(token => token.Type == TokenType.Argument && token.Value.StartsWith("--"))
            .Select(t => t.Value);
        return unknown
            .Union(parsed.UnmatchedTokens)
            .Select(word => $"{word} is unknown")
            .Concat(
                parsed
                    .Errors.Select(error => error.Message)
                    .Where(message => isComplete && !MissingFile().IsMatch(message))
            );
    }

    /// <summary>
    /// Matches the program where a command begins, and its arguments up to a comment, a pipe or a redirection.
    /// </summary>
    [GeneratedRegex(@"(?<=^|\| |exec \S+ |-- )(?:\./)?tkv (.+?)(?= [#|>]|$)")]
    private static partial Regex Invocation();

    [GeneratedRegex("does not exist|there is no file")]
    private static partial Regex MissingFile();

    [GeneratedRegex(@" \[[A-Z_.]+\]| \.\.\.")]
    private static partial Regex Optional();

    [GeneratedRegex(@"(?<= )\$?[A-Z_]+(?= |$)")]
    private static partial Regex Placeholder();

    [GeneratedRegex(@"\w+(\|\w+)+")]
    private static partial Regex Choice();

    [GeneratedRegex("""'[^']*'|"[^"]*"|\S+""")]
    private static partial Regex Word();
}

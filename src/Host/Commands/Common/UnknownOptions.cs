using System.CommandLine;
using System.CommandLine.Parsing;
using System.Text.RegularExpressions;

namespace TiKvActors.Host.Commands.Common;

/// <summary>Finds options that the parser has taken for a key, a name or another option's value.</summary>
internal static partial class UnknownOptions
{
    /// <returns>A message about the first one; null if there is none.</returns>
    public static string? FindError(ParseResult parsed, string[] args)
    {
        var isCompletion = parsed.Tokens.Any(token => token.Type == TokenType.Directive);
        if (isCompletion || !parsed.CommandResult.Command.TreatUnmatchedTokensAsErrors)
            return null;
        // The value of --option=VALUE is not among the arguments, and may be anything.
        var mistaken = parsed
            .Tokens.TakeWhile(token => token.Type != TokenType.DoubleDash)
            .FirstOrDefault(t => t.Type == TokenType.Argument && LooksLikeOption(t.Value) && args.Contains(t.Value));
        if (mistaken is null)
            return null;
        var owner = parsed
            .CommandResult.Children.OfType<OptionResult>()
            .FirstOrDefault(o => o.Tokens.Contains(mistaken));
        if (owner?.Option.Name is { } name)
            return $"{name} needs a value; if that is {mistaken.Value}, write {name}={mistaken.Value}";
        if (parsed.UnmatchedTokens.Contains(mistaken.Value))
            return $"unknown option {mistaken.Value}";
        return $"unknown option {mistaken.Value}; arguments that begin with a hyphen go after --";
    }

    public static bool LooksLikeOption(string word) => OptionName().IsMatch(word);

    [GeneratedRegex(@"^--?[A-Za-z][\w-]*([=:]|$)")]
    private static partial Regex OptionName();
}

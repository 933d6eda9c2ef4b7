using System.Text.RegularExpressions;

namespace TiKvActors.Node.Lifecycle;

/// <summary>
/// Finds errors that Akka.NET's HOCON parser silently accepts: brackets that don't match, and unterminated strings.
/// </summary>
internal static partial class HoconSyntax
{
    /// <exception cref="FormatException">The text has such an error; the message names the line.</exception>
    public static void Check(string text)
    {
        var open = new Stack<Match>();
        foreach (Match token in Tokens().Matches(text))
        {
            switch (token.Value)
            {
                case "{" or "[":
                    open.Push(token);
                    break;
                case "}" or "]" when !open.TryPop(out var opening) || opening.Value != (token.Value == "}" ? "{" : "["):
                    throw Error(text, token, "is not expected here");
                case "\"":
                    throw Error(text, token, "begins a string that never ends");
            }
        }

        if (open.TryPop(out var unclosed))
            throw Error(text, unclosed, "is never closed");
    }

    private static FormatException Error(string text, Match at, string what) =>
        new($"line {text.AsSpan(0, at.Index).Count('\n') + 1}: {at.Value} {what}");

    /// <summary>
    /// Matches whole strings and comments, so that brackets in them don't count; brackets; and a quote that doesn't
    /// begin a complete string.
    /// </summary>
    [GeneratedRegex(
        """
            \"{3}.*?\"{3}|"(?:\\.|[^"\\\n])*"|(?:\#|//)[^\n]*|[{}\[\]"]
            """,
        RegexOptions.Singleline | RegexOptions.IgnorePatternWhitespace
    )]
    private static partial Regex Tokens();
}

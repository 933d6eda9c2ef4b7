using System.Text;
using System.Text.RegularExpressions;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.WebConsole.Web;

/// <summary>Writes JSON, or its beginning, for display. Numbers and repeated members stay as they are.</summary>
internal static partial class JsonText
{
    /// <summary>Returns JSON with one member a line, cut after about <paramref name="maxChars"/>.</summary>
    public static string Indent(string json, int maxChars)
    {
        var text = new StringBuilder();
        var depth = 0;
        for (var token = Token().Match(json); token.Success && text.Length <= maxChars; token = token.NextMatch())
        {
            if (token.Value is "}" or "]")
            {
                depth--;
                text.Append('\n').Append(' ', 2 * depth);
            }

            text.Append(token.Value == ":" ? ": " : token.Value);
            if (token.Value is "{" or "[")
                depth++;
            if (token.Value is "{" or "[" or ",")
                text.Append('\n').Append(' ', 2 * depth);
        }

        return Shorten(text.ToString(), maxChars);
    }

    /// <summary>Cuts JSON, and undoes the escapes that JSON writers use for printable characters.</summary>
    public static string Shorten(string json, int maxChars)
    {
        const int EscapeChars = 6;
        var text = Escape().Replace(json[..Math.Min(json.Length, EscapeChars * (maxChars + 1))], Unescape);
        return text.Length > maxChars ? $"{text[..maxChars]}…" : text;
    }

    private static string Unescape(Match escape)
    {
        var character = Regex.Unescape(escape.Value);
        if (character is "\"" or @"\")
            return $@"\{character}";
        return KeyText.Escape(Encoding.UTF8.GetBytes(character)) == character ? character : escape.Value;
    }

    [GeneratedRegex(""" "(?>[^"\\]+|\\.)*"? | \{\} | \[\] | [-+.\w]+ | \S """, RegexOptions.IgnorePatternWhitespace)]
    private static partial Regex Token();

    [GeneratedRegex(@"\\\\|(?:\\u[dD][89abAB][0-9a-fA-F]{2})?\\u[0-9a-fA-F]{4}")]
    private static partial Regex Escape();
}

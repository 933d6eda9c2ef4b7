using System.CommandLine;

namespace TiKvActors.Stress;

/// <summary>What the charts of all commands have in common. Lengths are in pixels.</summary>
internal static class SvgChart
{
    /// <summary>Returns the option <c>--chart FILE</c>.</summary>
    /// <param name="subject">What the chart shows, such as "the rates".</param>
    public static Option<string> Option(string subject) =>
        new("--chart") { Description = $"Also write {subject} as an SVG chart", HelpName = "FILE" };

    /// <summary>Returns an image with the given elements on a white background.</summary>
    public static string Image(int width, int height, IEnumerable<FormattableString> elements)
    {
        const string Font = "font-family='sans-serif' font-size='12'";
        FormattableString[] lines =
        [
            $"<svg xmlns='http://www.w3.org/2000/svg' width='{width}' height='{height}' {Font}>",
            $"<rect width='100%' height='100%' fill='white'/>",
            .. elements,
            $"</svg>",
        ];
        return string.Concat(lines.Select(line => FormattableString.Invariant(line) + "\n"));
    }

    /// <summary>Moves elements, so that their origin is at the given point.</summary>
    public static IEnumerable<FormattableString> At(int x, int y, IEnumerable<FormattableString> elements) =>
        [$"<g transform='translate({x} {y})'>", .. elements, $"</g>"];
}

using System.Globalization;
using System.Text.RegularExpressions;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Commands;

/// <summary>Reads lengths of time, such as 90s, 1h30m or 7d.</summary>
internal static partial class Durations
{
    /// <param name="option">The name of the option, for the message.</param>
    /// <exception cref="CommandException">The text is something else.</exception>
    public static TimeSpan Parse(string option, string text) =>
        TryParse(text)
        ?? throw new CommandException(ExitCode.BadUsage, $"{option} {text}: must be a time such as 90s, 1h30m or 7d");

    public static TimeSpan? TryParse(string text) =>
        Duration().Match(text) is { Success: true, Groups: var parts }
            ? TimeSpan.FromSeconds(
                parts["count"]
                    .Captures.Zip(parts["unit"].Captures)
                    .Sum(part =>
                        long.Parse(part.First.Value, CultureInfo.InvariantCulture)
                        * part.Second.Value switch
                        {
                            "s" => 1,
                            "m" => 60,
                            "h" => 3600,
                            _ => 86_400,
                        }
                    )
            )
            : null;

    [GeneratedRegex(@"\A((?<count>[0-9]{1,5})(?<unit>[smhd])){1,4}\z")]
    private static partial Regex Duration();
}

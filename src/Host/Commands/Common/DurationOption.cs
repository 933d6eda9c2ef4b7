using TiKvActors.Host.Terminal;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Host.Commands.Common;

/// <summary>Reads the value of an option that is a duration.</summary>
internal static class DurationOption
{
    /// <exception cref="CommandException">The text is something else.</exception>
    public static TimeSpan Parse(string option, string text) =>
        Durations.TryParse(text)
        ?? throw new CommandException(
            ExitCode.BadUsage,
            $"{option} {text}: must be a duration such as 90s, 1h30m or 7d"
        );
}

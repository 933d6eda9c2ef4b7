using System.CommandLine;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Commands;

/// <summary>
/// Placeholders for the commands that the script <c>./tkv</c> builds from the sources and runs itself. Help and
/// completion show them only if the script has started this binary.
/// </summary>
internal static class PlaceholderCommands
{
    public static Command Create(string name, string description)
    {
        var command = new Command(name, description)
        {
            Hidden = !LauncherScript.IsInUse,
            TreatUnmatchedTokensAsErrors = false,
        };
        command.SetAction(
            int (ParseResult _) =>
                throw new CommandException(
                    ExitCode.BadUsage,
                    $"'{name}' needs the sources: run ./tkv {name} in a checkout of the repository"
                )
        );
        return command;
    }
}

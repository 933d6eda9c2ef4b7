using System.CommandLine;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Commands;

/// <summary>
/// Placeholders for the commands that the script <c>./tkv</c> builds from the sources and runs itself. Help and
/// completion show them only if the script has started this program.
/// </summary>
internal static class ScriptCommand
{
    /// <param name="path">The words of the command after <c>./tkv</c>.</param>
    public static Command Create(string path, string description)
    {
        var command = new Command(path.Split(' ')[^1], description)
        {
            Hidden = !RepositoryScript.IsInUse,
            TreatUnmatchedTokensAsErrors = false,
        };
        command.SetAction(
            int (ParseResult _) =>
                throw new CommandException(
                    ExitCode.BadUsage,
                    $"'{path}' needs the sources: run ./tkv {path} in a checkout of the repository"
                )
        );
        return command;
    }
}

using System.CommandLine;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Commands.Common;

/// <summary>Asks before a step that cannot be undone.</summary>
internal static class Confirmation
{
    public static Option<bool> Yes { get; } = new("--yes") { Description = "Don't ask for a confirmation" };

    /// <exception cref="CommandException">The user has not confirmed it.</exception>
    public static async Task RequireAsync(
        ParseResult parsed,
        Output output,
        string request,
        CancellationToken cancellation
    )
    {
        if (parsed.GetValue(Yes))
            return;
        output.Flush();
        if (Console.IsInputRedirected)
            throw new CommandException(
                ExitCode.BadUsage,
                "not confirmed: nothing was changed. Without a terminal the command cannot ask, so add --yes"
            );
        await Console.Error.WriteAsync($"{request} Type yes to continue: ", cancellation);
        if ((await Console.In.NextLineAsync(cancellation))?.Trim() != "yes")
            throw new CommandException(ExitCode.Failed, "not confirmed: this step was not begun");
    }
}

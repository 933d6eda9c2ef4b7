using System.CommandLine;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Commands.Common;

/// <summary>
/// A file for the result of a long measurement. It is checked before the measurement, and replaced only after it.
/// </summary>
internal sealed class ResultFile(string option, string path)
{
    /// <returns>Null if the option is not given.</returns>
    /// <exception cref="CommandException">The file cannot be written.</exception>
    public static ResultFile? Of(ParseResult parsed, Option<string> option)
    {
        if (parsed.GetValue(option) is not { } path)
            return null;
        var file = new ResultFile(option.Name, path);
        var isNew = !File.Exists(path);
        file.Write(_ => { }, append: true, ExitCode.BadUsage);
        // A measurement that fails must not leave an empty file.
        if (isNew)
            File.Delete(path);
        return file;
    }

    /// <exception cref="CommandException">The file cannot be written.</exception>
    public void Write(Action<TextWriter> write) => Write(write, append: false, ExitCode.Failed);

    private void Write(Action<TextWriter> write, bool append, int exitCode)
    {
        try
        {
            using var writer = new StreamWriter(path, append);
            write(writer);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or ArgumentException)
        {
            throw new CommandException(exitCode, $"{option} '{path}' cannot be written: {e.Message}");
        }
    }
}

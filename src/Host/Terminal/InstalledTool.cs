using System.CommandLine;
using System.Text;

namespace TiKvActors.Host.Terminal;

/// <summary>
/// Adapts help and messages to a program that was installed as a .NET tool. Its user types <c>tkv</c>, not
/// <c>./tkv</c>.
/// </summary>
internal static class InstalledTool
{
    /// <summary>
    /// True if the process is the tool's own executable. The repository's script starts the program with <c>dotnet</c>.
    /// </summary>
    public static bool IsRunning { get; } = Path.GetFileNameWithoutExtension(Environment.ProcessPath) == "tkv";

    /// <summary>Rewords the descriptions of a command, and of all that belongs to it.</summary>
    public static void RewordHelp(Symbol symbol)
    {
        symbol.Description = Reword(symbol.Description);
        foreach (var child in (symbol as Command)?.Children ?? [])
            RewordHelp(child);
    }

    /// <summary>Returns a writer that rewords each message.</summary>
    public static TextWriter Reword(TextWriter messages) => new RewordingWriter(messages);

    private static string? Reword(string? text) => text?.Replace("./tkv", "tkv", StringComparison.Ordinal);

    private sealed class RewordingWriter(TextWriter inner) : TextWriter
    {
        public override Encoding Encoding => inner.Encoding;

        public override void Write(char value) => inner.Write(value);

        public override void Write(string? value) => inner.Write(Reword(value));

        public override void Flush() => inner.Flush();
    }
}

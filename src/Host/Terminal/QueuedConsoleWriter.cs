using System.Text;
using TiKvActors.Actors.Diagnostics;

namespace TiKvActors.Host.Terminal;

/// <summary>Writes to standard output or standard error through <see cref="LogQueue.Console"/>. Thread-safe.</summary>
internal sealed class QueuedConsoleWriter(TextWriter console) : TextWriter
{
    public override Encoding Encoding => console.Encoding;

    public override void Write(char value) => Write(value.ToString());

    public override void Write(char[] buffer, int index, int count) => Write(new string(buffer, index, count));

    public override void Write(string? value) => LogQueue.Console.Add(value?.Length ?? 0, () => console.Write(value));
}

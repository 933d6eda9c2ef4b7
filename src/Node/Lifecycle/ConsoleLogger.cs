using Akka.Configuration;
using Akka.Event;
using TiKvActors.Actors.Diagnostics;

namespace TiKvActors.Node.Lifecycle;

/// <summary>
/// Prints a node's log through <see cref="LogQueue.Console"/>. It replaces Akka's printer for standard output, so it
/// also gets what an actor system logs while it starts and stops. Thread-safe.
/// </summary>
internal class ConsoleLogger : StandardOutLogger
{
    protected const string ClassKey = "akka.stdout-logger-class";

    /// <summary>The setting with which Akka uses this class.</summary>
    public static Config TextConfig { get; } = ConfigOf(typeof(ConsoleLogger));

    protected static Config ConfigOf(Type logger) =>
        ConfigurationFactory.ParseString($"{ClassKey} = \"{logger.FullName}, TiKvActors.Node\"");

    protected sealed override void Log(object message)
    {
        if (message is LogEvent entry)
            LogQueue.Console.Add(LengthOf(entry), () => Print(entry), ReportGap);
    }

    /// <summary>Writes to standard output, which may block.</summary>
    protected virtual void Print(LogEvent entry) => base.Log(entry);

    private static int LengthOf(LogEvent entry) =>
        entry.GetTemplate().Length + entry.GetParameters().OfType<string>().Sum(text => text.Length);

    private void ReportGap(long count) =>
        Print(new Warning(nameof(ConsoleLogger), typeof(ConsoleLogger), LogMessages.DescribeDroppedMessages(count)));
}

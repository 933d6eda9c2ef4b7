using Akka.Configuration;
using Akka.Event;

namespace TiKvActors.Node.Lifecycle;

/// <summary>
/// Prints the problems that an embedded node logs before its logger has started, or after it has stopped. Standard
/// output belongs to the application. Thread-safe.
/// </summary>
internal sealed class StandardErrorLogger : ConsoleLogger
{
    /// <summary>The setting with which Akka uses this class.</summary>
    public static Config AkkaConfig { get; } = ConfigOf(typeof(StandardErrorLogger));

    protected override void Print(LogEvent entry)
    {
        if (entry.LogLevel() >= LogLevel.WarningLevel)
            Console.Error.WriteLine(entry);
    }
}

using System.Globalization;
using Akka.Actor;
using Akka.Actor.Setup;
using Akka.Configuration;
using Akka.Dispatch;
using Akka.Event;
using Microsoft.Extensions.Logging;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Nodes;
using TiKvActors.Node.Lifecycle;
using AkkaLevel = Akka.Event.LogLevel;
using LogLevel = Microsoft.Extensions.Logging.LogLevel;

namespace TiKvActors.Hosting.Applications;

/// <summary>
/// Writes the log of a node's actor system to an <see cref="ILogger"/>. Akka.Hosting's logger would use the same
/// category as for the application's own actors, and no event ids.
/// </summary>
internal sealed class NodeLogger : UntypedActor, IRequiresMessageQueue<ILoggerMessageQueueSemantics>
{
    public const string Category = "TiKvActors.Node";

    /// <summary>The category of the messages that Akka.NET itself writes in the node's actor system.</summary>
    private const string AkkaCategory = $"{Category}.Akka";

    private const string IdPrefix = "TKA";
    private const int IdDigits = 3;

    /// <summary>
    /// The ids of routine steps: regions start, elect leaders and split, and the node forms its Akka cluster.
    /// </summary>
    private static readonly int[] _routineIds = [106, 201, 206, 602, 603];

    private readonly ILogger _own = Context.System.Settings.Setup.Get<Target>().Value.CreateLogger(Category);
    private readonly ILogger _akka = Context.System.Settings.Setup.Get<Target>().Value.CreateLogger(AkkaCategory);
    private readonly LogFilterEvaluator _filter = Context.System.Settings.LogFilter;

    /// <summary>
    /// Returns the settings with which an actor system logs through this class, and only what the logger wants.
    /// </summary>
    public static Config ConfigFor(ILogger log)
    {
        string level;
        if (log.IsEnabled(LogLevel.Debug))
            level = "DEBUG";
        else if (log.IsEnabled(LogLevel.Information))
            level = "INFO";
        else
            level = "WARNING";
        return ConfigurationFactory
            .ParseString($"akka {{ loglevel = {level}, loggers = [\"{typeof(NodeLogger).AssemblyQualifiedName}\"] }}")
            .WithFallback(StandardErrorLogger.AkkaConfig);
    }

    /// <summary>
    /// Returns a setup that refuses to make the log more verbose than the logger allows: it would drop the messages.
    /// </summary>
    public static LogLevelGuard GuardFor(ILogger log) =>
        new(level =>
            log.IsEnabled(LevelOf(level))
                ? null
                : "the node's application drops such messages. "
                    + $"First enable the level {LevelOf(level)} for its logging category {Category}"
        );

    protected override void OnReceive(object message)
    {
        if (message is InitializeLogger)
            Sender.Tell(new LoggerInitialized());
        else if (message is LogEvent entry)
            Write(entry);
        else
            Unhandled(message);
    }

    private void Write(LogEvent entry)
    {
        var text = entry.Message?.ToString() ?? "";
        var id = IdOf(text);
        var log = id == 0 ? _akka : _own;
        var level =
            entry.LogLevel() == AkkaLevel.InfoLevel && IsRoutine(entry, id)
                ? LogLevel.Debug
                : LevelOf(entry.LogLevel());
        if (!log.IsEnabled(level) || !_filter.ShouldTryKeepMessage(entry, out _))
            return;
        List<KeyValuePair<string, object?>> values = [new("LogSource", entry.LogSource)];
        if (entry.TryGetProperties(out var properties))
            values.AddRange(properties!.Select(p => KeyValuePair.Create<string, object?>(p.Key, p.Value)));
        values.Add(new("{OriginalFormat}", entry.GetTemplate()));
        log.Log(level, id, values, entry.Cause, (_, _) => text);
    }

    /// <summary>Returns 604 for a message that begins with TKA604, and 0 for a message of Akka.</summary>
    private static int IdOf(string text) =>
        text.StartsWith(IdPrefix, StringComparison.Ordinal)
        && text.Length >= IdPrefix.Length + IdDigits
        && int.TryParse(text.AsSpan(IdPrefix.Length, IdDigits), CultureInfo.InvariantCulture, out var id)
            ? id
            : 0;

    /// <summary>
    /// Returns whether a message would only clutter an application's log. The application's own actors keep their
    /// level.
    /// </summary>
    private static bool IsRoutine(LogEvent entry, int id) =>
        id == 0 ? entry.LogClass?.Namespace?.Split('.')[0] == "Akka" : _routineIds.Contains(id);

    private static LogLevel LevelOf(AkkaLevel level) =>
        level switch
        {
            AkkaLevel.DebugLevel => LogLevel.Debug,
            AkkaLevel.InfoLevel => LogLevel.Information,
            AkkaLevel.WarningLevel => LogLevel.Warning,
            _ => LogLevel.Error,
        };

    /// <summary>Passes the loggers to the actor system.</summary>
    public sealed class Target(ILoggerFactory loggers, LogQueue queue) : Setup
    {
        public ILogger CreateLogger(string category) => new QueuedLogger(loggers.CreateLogger(category), queue);
    }
}

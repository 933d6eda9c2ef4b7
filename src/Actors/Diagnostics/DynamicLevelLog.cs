using Akka.Actor;
using Akka.Event;

namespace TiKvActors.Actors.Diagnostics;

/// <summary>
/// Creates logging adapters that follow changes of the log level. Akka's own adapters keep the level that they were
/// created with. Asking whether a level is enabled still only compares a field.
/// </summary>
internal static class DynamicLevelLog
{
    public static ILoggingAdapter Of(IActorContext context) =>
        new Adapter(context.System, LogSource.Create(context, context.System));

    public static ILoggingAdapter Of(ActorSystem system, Type source) =>
        new Adapter(system, LogSource.Create(source, system));

    private sealed class Adapter(ActorSystem system, LogSource source)
        : LoggingAdapterBase(system.Settings.LogFormatter)
    {
        private readonly LoggingBus _bus = system.EventStream;

        public override bool IsDebugEnabled => _bus.LogLevel <= LogLevel.DebugLevel;

        public override bool IsInfoEnabled => _bus.LogLevel <= LogLevel.InfoLevel;

        public override bool IsWarningEnabled => _bus.LogLevel <= LogLevel.WarningLevel;

        public override bool IsErrorEnabled => _bus.LogLevel <= LogLevel.ErrorLevel;

        protected override void NotifyLog(LogLevel logLevel, object message, Exception? cause = null) =>
            _bus.Publish(
                logLevel switch
                {
                    LogLevel.DebugLevel => new Debug(cause, source.Source, source.Type, message),
                    LogLevel.InfoLevel => new Info(cause, source.Source, source.Type, message),
                    LogLevel.WarningLevel => new Warning(cause, source.Source, source.Type, message),
                    _ => new Error(cause, source.Source, source.Type, message),
                }
            );
    }
}

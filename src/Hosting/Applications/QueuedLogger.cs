using Microsoft.Extensions.Logging;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Node;

namespace TiKvActors.Hosting.Applications;

/// <summary>
/// Writes to an application's logger through a <see cref="LogQueue"/>. A provider may block, as the console's does by
/// default when its own queue is full.
/// </summary>
internal sealed class QueuedLogger(ILogger target, LogQueue queue) : ILogger
{
    public IDisposable? BeginScope<TState>(TState state)
        where TState : notnull => null;

    public bool IsEnabled(LogLevel logLevel) => target.IsEnabled(logLevel);

    public void Log<TState>(
        LogLevel logLevel,
        EventId eventId,
        TState state,
        Exception? exception,
        Func<TState, Exception?, string> formatter
    ) =>
        queue.Add(
            formatter(state, exception).Length,
            () => target.Log(logLevel, eventId, state, exception, formatter),
            target.MessagesDropped
        );
}

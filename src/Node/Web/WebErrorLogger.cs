using Microsoft.Extensions.Logging;

namespace TiKvActors.Node.Web;

/// <summary>
/// Forwards what the web server and the gRPC package log as errors, except for connections that clients have closed.
/// </summary>
/// <param name="report">Called on any thread.</param>
internal sealed class WebErrorLogger(Action<string, Exception?> report) : ILoggerProvider, ILogger
{
    /// <summary>
    /// How Kestrel's errors begin if another thread completes a response in the middle of a write. They have no type of
    /// their own.
    /// </summary>
    private static readonly string[] _endedResponses =
    [
        "Invalid ordering of calling StartAsync or CompleteAsync and Advance",
        "Writing is not allowed after writer was completed",
    ];

    /// <summary>
    /// The gRPC package logs this event if it cannot set the status of a call whose deadline has passed, because the
    /// response has just begun.
    /// </summary>
    private const string DeadlineEvent = "DeadlineCancellationError";

    public ILogger CreateLogger(string categoryName) => this;

    public IDisposable? BeginScope<TState>(TState state)
        where TState : notnull => null;

    public bool IsEnabled(LogLevel logLevel) => logLevel >= LogLevel.Error;

    public void Log<TState>(
        LogLevel logLevel,
        EventId eventId,
        TState state,
        Exception? exception,
        Func<TState, Exception?, string> formatter
    )
    {
        if (
            IsEnabled(logLevel)
            && exception is not (IOException or OperationCanceledException)
            && !IsFromEndedCall(eventId, exception)
        )
            report(formatter(state, exception), exception);
    }

    public void Dispose() { }

    /// <summary>The call was reset, or its deadline passed, while its response was being written.</summary>
    private static bool IsFromEndedCall(EventId eventId, Exception? exception) =>
        exception is InvalidOperationException
        && (
            eventId.Name == DeadlineEvent
            || exception.Source == "System.IO.Pipelines"
            || _endedResponses.Any(start => exception.Message.StartsWith(start, StringComparison.Ordinal))
        );
}

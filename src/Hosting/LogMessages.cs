using Akka.Event;
using Microsoft.Extensions.Logging;

namespace TiKvActors.Hosting;

/// <summary>The log events of this project, each with a stable id: TKA1xx for nodes, TKA8xx for transaction sessions.</summary>
internal static class LogMessages
{
    private const string NameAwaitedText = "TKA166 Waiting to start the actor system: {Reason}";

    private static readonly Action<ILogger, string, Exception?> _nameAwaited =
        LoggerMessage.Define<string>(Microsoft.Extensions.Logging.LogLevel.Warning, 166, NameAwaitedText);

    public static void NameAwaited(this ILoggingAdapter log, string reason) => log.Warning(NameAwaitedText, reason);

    /// <summary>Logs to the application's logger, because the node has no actor system yet.</summary>
    public static void NameAwaited(this ILogger log, string reason) => _nameAwaited(log, reason, null);

    public static void SessionsNotStarted(this ILoggingAdapter log, Exception cause) =>
        log.Error(cause, "TKA801 Cannot start transaction sessions, so this node offers none until it restarts: {Reason}", cause.Message);

    public static void SessionsRolledBack(this ILoggingAdapter log, int sessionCount, TimeSpan timeout) => log.Warning(
        "TKA802 Rolling back {SessionCount} transaction sessions that did not end within {TimeoutSeconds} s, because this node is stopping",
        sessionCount, timeout.TotalSeconds);

    public static void RequestFailed(this ILoggingAdapter log, string request, string sessionId, Exception cause) =>
        log.Error(
            cause, "TKA803 {Request} of transaction session {SessionId} failed unexpectedly: {Reason}", request, sessionId, cause.Message);
}

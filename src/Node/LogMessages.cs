using Akka.Event;
using Microsoft.Extensions.Logging;
using LogLevel = Microsoft.Extensions.Logging.LogLevel;

namespace TiKvActors.Node;

/// <summary>
/// The log events of this project, each with a stable id: TKA1xx for nodes, TKA7xx for shards, TKA8xx for transaction
/// sessions.
/// </summary>
internal static partial class LogMessages
{
    private const string MessagesDroppedText = "TKA195 Dropped {Count} log messages, because the log was blocked";
    private const string HostNameUnresolvedText = "TKA166 Waiting to start the actor system: {Reason}";

    /// <remarks>
    /// The node's name does not resolve to its machine. Wait, or correct the name or its DNS record.
    /// </remarks>
    public static void HostNameUnresolved(this ILoggingAdapter log, string reason) =>
        log.Warning(HostNameUnresolvedText, reason);

    /// <summary>Logs to the application's logger, because the node has no actor system yet.</summary>
    [LoggerMessage(166, LogLevel.Warning, HostNameUnresolvedText)]
    public static partial void HostNameUnresolved(this ILogger log, string reason);

    /// <remarks>
    /// Normal during a restart. If the other process is not stopping, give each node its own directory and ports.
    /// </remarks>
    [LoggerMessage(167, LogLevel.Warning, "TKA167 Waiting to start the node: {Reason}")]
    public static partial void PredecessorAwaited(this ILogger log, string reason);

    /// <remarks>The health check tikv-node says what is missing.</remarks>
    [LoggerMessage(168, LogLevel.Information, "TKA168 The application takes no shards until its node serves")]
    public static partial void ShardsDelayed(this ILogger log);

    /// <remarks>Remove the cause, then start the application again.</remarks>
    [LoggerMessage(190, LogLevel.Critical, "TKA190 Stopping the application, because its node has failed: {Reason}")]
    public static partial void NodeFailed(this ILogger log, Exception cause, string reason);

    [LoggerMessage(191, LogLevel.Warning, "TKA191 Stopping the application, because its node has left the cluster")]
    public static partial void NodeLeft(this ILogger log);

    /// <remarks>Start the nodes that are missing, or let them catch up.</remarks>
    [LoggerMessage(192, LogLevel.Warning, "TKA192 Waiting until this node is safe to stop: {Reason}")]
    public static partial void StopAwaited(this ILogger log, string reason);

    /// <remarks>
    /// Normal if all nodes stop. Otherwise raise HostOptions.ShutdownTimeout, or stop nodes further apart.
    /// </remarks>
    [LoggerMessage(193, LogLevel.Warning, "TKA193 The wait has timed out, so this node stops although {Reason}")]
    public static partial void StoppingUnsafely(this ILogger log, string reason);

    /// <remarks>
    /// Find the code that blocks, such as Task.Wait or Thread.Sleep, for example with dotnet-stack. If no threads were
    /// added, other nodes may take this one for dead.
    /// </remarks>
    [LoggerMessage(
        194,
        LogLevel.Warning,
        "TKA194 Thread pool starvation: the node's work has waited {WaitedMs} ms, because {BusyThreads} threads "
            + "of .NET's pool are blocked. The node has added {AddedThreads}"
    )]
    public static partial void ThreadPoolStarved(this ILogger log, long waitedMs, int busyThreads, int addedThreads);

    /// <remarks>Check the program that reads the node's output, or the application's logging providers.</remarks>
    [LoggerMessage(195, LogLevel.Warning, MessagesDroppedText)]
    public static partial void MessagesDropped(this ILogger log, long count);

    [LoggerMessage(
        197,
        LogLevel.Information,
        "TKA197 This node is private: it opens no port, and its addresses are only names. "
            + "Commands reach it with 'tkv ... --data {Directory}'"
    )]
    public static partial void NodeIsPrivate(this ILogger log, string directory);

    public static string DescribeDroppedMessages(long count) =>
        MessagesDroppedText.Replace("{Count}", $"{count}", StringComparison.Ordinal);

    public static void ShardNotWithLeader(
        this ILoggingAdapter log,
        string entityType,
        string shardId,
        string address,
        string? leader
    ) =>
        log.Info(
            "TKA701 Placing shard {ShardId} of {EntityType} on {Address}, away from the leader of its data: {Reason}",
            shardId,
            entityType,
            address,
            leader is null ? "the leader is unknown" : $"the leader's node {leader} accepts no shards"
        );

    public static void SessionsNotStarted(this ILoggingAdapter log, Exception cause) =>
        log.Error(
            cause,
            "TKA801 Cannot start transaction sessions, so this node offers none until it restarts: {Reason}",
            cause.Message
        );

    public static void SessionsRolledBack(this ILoggingAdapter log, int sessionCount, TimeSpan timeout) =>
        log.Warning(
            "TKA802 Rolling back {SessionCount} transaction sessions that did not end within {TimeoutSeconds} s, "
                + "because this node is stopping",
            sessionCount,
            timeout.TotalSeconds
        );

    public static void RequestFailed(this ILoggingAdapter log, string request, string sessionId, Exception cause) =>
        log.Error(
            cause,
            "TKA803 {Request} of transaction session {SessionId} failed unexpectedly: {Reason}",
            request,
            sessionId,
            cause.Message
        );
}

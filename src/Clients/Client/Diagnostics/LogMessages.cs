using Microsoft.Extensions.Logging;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Diagnostics;

/// <summary>
/// The messages that a client logs. The errors of calls are not among them, because their callers get exceptions.
/// </summary>
internal static partial class LogMessages
{
    [LoggerMessage(1, LogLevel.Information, "Connected to cluster {ClusterId} at {Endpoints}, keyspace {KeyspaceId}")]
    public static partial void Connected(this ILogger log, ulong clusterId, string endpoints, uint keyspaceId);

    [LoggerMessage(2, LogLevel.Warning, "Cannot connect; the next call tries again: {Reason}")]
    public static partial void NotConnected(this ILogger log, string reason);

    [LoggerMessage(3, LogLevel.Debug, "An attempt has failed: {Operation}: {Reason}")]
    public static partial void AttemptFailed(this ILogger log, CallDescription operation, string reason);

    [LoggerMessage(4, LogLevel.Warning, "The response to a write was lost, so the write may have taken effect")]
    public static partial void ResponseLost(this ILogger log);
}

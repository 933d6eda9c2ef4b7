using Akka.Event;

namespace TiKvActors.Node.Grpc;

/// <summary>The log events of the client ports, with stable ids: TKA90x.</summary>
internal static class LogMessages
{
    public static void PortFailed(this ILoggingAdapter log, string problem, Exception? cause) =>
        log.Error(
            cause,
            "TKA901 Error at a client port: {Reason}",
            cause is null ? problem : $"{problem}: {cause.Message}"
        );
}

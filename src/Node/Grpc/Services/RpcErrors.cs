using Grpc.Core;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>Creates the exceptions with which handlers end a call.</summary>
internal static class RpcErrors
{
    public static RpcException Unavailable(string message) => Of(StatusCode.Unavailable, message);

    /// <summary>Refuses a call before any of its requests has reached the store, so a client may repeat a write.</summary>
    public static RpcException Unexecuted(string message) =>
        new(
            new Status(StatusCode.Unavailable, message),
            new Metadata { { StoreUnreachableException.UnexecutedTrailer, "true" } }
        );

    public static RpcException Of(StatusCode status, string message) => new(new Status(status, message));
}

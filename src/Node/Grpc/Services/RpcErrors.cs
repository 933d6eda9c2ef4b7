using Grpc.Core;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>Creates the exceptions with which handlers end a call.</summary>
internal static class RpcErrors
{
    public static RpcException Unavailable(string message) => Of(StatusCode.Unavailable, message);

    public static RpcException Of(StatusCode status, string message) => new(new Status(status, message));
}

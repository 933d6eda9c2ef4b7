using Google.Protobuf;
using Grpc.Core;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Node.Grpc.Admission;

/// <summary>Why a port doesn't read or parse a request.</summary>
/// <param name="IsTemporary">Whether a retry can succeed.</param>
internal sealed record Refusal(StatusCode Code, string Reason, bool IsTemporary = false)
{
    private static readonly TimeSpan _backoff = TimeSpan.FromMilliseconds(100);

    public static Refusal NoMemory { get; } =
        Busy("this node has no memory for more requests of this caller (tikv.grpc.max-receiving-size): retry");

    public static Refusal Busy(string reason) => new(StatusCode.ResourceExhausted, reason, IsTemporary: true);

    /// <summary>
    /// Returns the refusal as a response, which tells clients that the request had no effect. A gRPC status leaves that
    /// open, and TiKV's clients retry after any of them.
    /// </summary>
    /// <param name="request">The parser of a request to a region.</param>
    public IRegionResponse ToResponse(MessageParser request)
    {
        var response = ResponseTypeLookup.ResponseTo(request.ParseFrom(ByteString.Empty));
        if (Code == StatusCode.PermissionDenied)
            return response.WithRefusal(Reason);
        if (!IsTemporary)
            return response.WithRequestTooLarge(Reason);
        response.RegionError = RegionErrors.ServerIsBusy(Reason, _backoff);
        return response;
    }
}

/// <summary>Ends a call with the status of a refusal.</summary>
internal sealed class RefusalException(Refusal refusal) : RpcException(new Status(refusal.Code, refusal.Reason))
{
    public Refusal Refusal => refusal;
}

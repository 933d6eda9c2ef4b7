using TiKvActors.Protocol;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Cluster.Access;

/// <summary>The result of the access check for a request to a region. The default allows the request.</summary>
/// <param name="Response">The response that the client gets instead.</param>
/// <param name="Denial">The error, if the caller lacks a grant.</param>
internal readonly record struct AccessDecision(IRegionResponse? Response, string? Denial = null)
{
    private static readonly TimeSpan _backoff = TimeSpan.FromMilliseconds(50);

    /// <summary>Returns an error after which clients don't retry.</summary>
    public static AccessDecision Deny(IRegionRequest request, string denial) =>
        new(ResponseTypeLookup.ResponseTo(request).WithRefusal(denial), denial);

    /// <summary>Returns an error after which clients wait, and retry.</summary>
    public static AccessDecision Busy(IRegionRequest request, string reason) =>
        Retry(request, RegionErrors.ServerIsBusy(reason, _backoff));

    public static AccessDecision Retry(IRegionRequest request, Protocol.Errorpb.Error error)
    {
        var response = ResponseTypeLookup.ResponseTo(request);
        response.RegionError = error;
        return new(response);
    }
}

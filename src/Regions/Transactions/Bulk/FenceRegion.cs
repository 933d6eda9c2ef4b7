using TiKvActors.Protocol;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Regions.Transactions.Bulk;

/// <summary>A client's request to fence or unfence a region for an import.</summary>
internal sealed class FenceRegion(FenceRegionRequest request, TimeSpan deadline, RequestScope scope)
    : ImportFenceRequest(request.Context, deadline, request.Fence)
{
    public static string? Check(FenceRegionRequest request, APIVersion mode) =>
        BulkKeyValidator.CheckKind(request.Kind, mode)
        ?? (
            request.Fence is { ImportId: > 0 and <= long.MaxValue } fence && Enum.IsDefined(fence.Change)
                ? null
                : "the request must name an import and a change"
        );

    public override void Succeed() => scope.Responder.Respond(new FenceRegionResponse());

    public override void Fail(Error error) => scope.Responder.Respond(new FenceRegionResponse { RegionError = error });
}

using Grpc.Core;
using TiKvActors.Protocol;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>
/// Serves <c>tikvactors.Bulk</c>, whose requests go to regions as those of <see cref="KvService"/> do.
/// </summary>
internal sealed class BulkService(KvService kv) : Bulk.BulkBase
{
    public override Task<ExportRowsResponse> ExportRows(ExportRowsRequest request, ServerCallContext context) =>
        kv.AskAsync<ExportRowsResponse>(request, context);

    public override Task<ImportRowsResponse> ImportRows(ImportRowsRequest request, ServerCallContext context) =>
        kv.AskAsync<ImportRowsResponse>(request, context);

    public override Task<FenceRegionResponse> FenceRegion(FenceRegionRequest request, ServerCallContext context) =>
        kv.AskAsync<FenceRegionResponse>(request, context);
}

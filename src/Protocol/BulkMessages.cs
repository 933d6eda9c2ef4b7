using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Protocol;

/// <summary>A request of the service <c>Bulk</c>, which serves raw and transactional keys alike.</summary>
internal interface IBulkRequest : IRegionRequest
{
    KeyKind Kind { get; }
}

internal sealed partial class ExportRowsRequest : IBulkRequest
{
    public KeyKind Kind => Space?.Kind ?? KeyKind.Unknown;
}

internal sealed partial class ExportRowsResponse : IKeyErrorResponse;

internal sealed partial class ImportRowsRequest : IBulkRequest
{
    public KeyKind Kind => Space?.Kind ?? KeyKind.Unknown;
}

internal sealed partial class ImportRowsResponse : IErrorTextResponse;

internal sealed partial class FenceRegionRequest : IBulkRequest;

internal sealed partial class FenceRegionResponse : IErrorTextResponse;

using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Protocol;

/// <summary>A request of the service <c>Bulk</c>, which serves raw and transactional keys alike.</summary>
public interface IBulkRequest : IRegionRequest
{
    KeyKind Kind { get; }
}

public sealed partial class ExportRowsRequest : IBulkRequest
{
    public KeyKind Kind => Space?.Kind ?? KeyKind.Unknown;
}

public sealed partial class ExportRowsResponse : IKeyErrorResponse;

public sealed partial class ImportRowsRequest : IBulkRequest
{
    public KeyKind Kind => Space?.Kind ?? KeyKind.Unknown;
}

public sealed partial class ImportRowsResponse : IErrorTextResponse;

public sealed partial class FenceRegionRequest : IBulkRequest;

public sealed partial class FenceRegionResponse : IErrorTextResponse;

using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Protocol;

/// <summary>A request of a backup or an import. It says itself which kind of keys it has.</summary>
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

using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Protocol.ImportSstpb;

internal sealed partial class DuplicateDetectRequest : IRegionRequest;

internal sealed partial class DuplicateDetectResponse : IErrorTextResponse
{
    string IErrorTextResponse.Error
    {
        get => KeyError?.Message ?? "";
        set => KeyError = new Error { Message = value };
    }
}

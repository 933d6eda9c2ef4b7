using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Protocol.ImportSstpb;

public sealed partial class DuplicateDetectRequest : IRegionRequest;

public sealed partial class DuplicateDetectResponse : IErrorTextResponse
{
    string IErrorTextResponse.Error
    {
        get => KeyError?.Message ?? "";
        set => KeyError = new Error { Message = value };
    }
}

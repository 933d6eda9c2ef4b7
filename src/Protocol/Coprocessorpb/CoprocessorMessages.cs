using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Protocol.Coprocessorpb;

public sealed partial class Request : IRegionRequest;

public sealed partial class Response : IErrorTextResponse
{
    string IErrorTextResponse.Error
    {
        get => OtherError;
        set => OtherError = value;
    }
}

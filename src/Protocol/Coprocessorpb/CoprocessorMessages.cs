using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Protocol.Coprocessorpb;

internal sealed partial class Request : IRegionRequest;

internal sealed partial class Response : IErrorTextResponse
{
    string IErrorTextResponse.Error
    {
        get => OtherError;
        set => OtherError = value;
    }
}

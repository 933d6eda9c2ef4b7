using System.Collections.Frozen;
using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Tikvpb;

namespace TiKvActors.Protocol;

/// <summary>Finds the response type of a request, using the service's descriptor.</summary>
internal static class ResponseTypeLookup
{
    private static readonly FrozenDictionary<Type, MessageParser> ByRequest = TikvpbReflection
        .Descriptor.Services[0]
        .Methods.Concat(BulkReflection.Descriptor.Services[0].Methods)
        .Concat(ImportSstpb.ImportSST.Descriptor.Methods)
        .Where(m => m.InputType.ClrType.IsAssignableTo(typeof(IRegionRequest)))
        .ToFrozenDictionary(m => m.InputType.ClrType, m => m.OutputType.Parser);

    /// <summary>Returns an empty response to the request.</summary>
    /// <exception cref="ArgumentException">The service has no such request.</exception>
    public static IRegionResponse ResponseTo(IMessage request) =>
        ByRequest.TryGetValue(request.GetType(), out var parser)
            ? (IRegionResponse)parser.ParseFrom(ByteString.Empty)
            : throw new ArgumentException(
                $"{request.Descriptor.FullName} is not a request to a region",
                nameof(request)
            );
}

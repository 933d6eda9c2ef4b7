using System.Collections.Frozen;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using Grpc.Core;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Cdcpb;
using TiKvActors.Protocol.Keyspacepb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Routing;
using TiKvActors.Protocol.Tikvpb;

namespace TiKvActors.Client.Transport;

/// <summary>A request that is sent as a unary call.</summary>
/// <param name="Delivery">
/// Records that the request is sent. That happens when gRPC serializes it, which it does once there is a connection.
/// </param>
internal sealed record UnaryRequest(IMessage Message, RequestSendState Delivery);

/// <summary>The gRPC methods of all requests that are sent as unary calls, and the streams.</summary>
internal static class GrpcMethods
{
    private static readonly FrozenDictionary<Type, Method<UnaryRequest, IMessage>> _unary = UnaryMethods();

    public static Method<BatchCommandsRequest, BatchCommandsResponse> BatchCommands { get; } =
        Stream(TikvpbReflection.Descriptor, "BatchCommands", BatchCommandsRequest.Parser, BatchCommandsResponse.Parser);

    public static Method<TsoRequest, TsoResponse> Tso { get; } =
        Stream(PdpbReflection.Descriptor, "Tso", TsoRequest.Parser, TsoResponse.Parser);

    public static Method<ChangeDataRequest, ChangeDataEvent> EventFeed =>
        field ??= Stream(CdcpbReflection.Descriptor, "EventFeed", ChangeDataRequest.Parser, ChangeDataEvent.Parser);

    /// <summary>
    /// gRPC's own health service. The content of the messages does not matter: any response shows that the server is
    /// running.
    /// </summary>
    public static Method<byte[], byte[]> Health { get; } =
        new(
            MethodType.Unary,
            "grpc.health.v1.Health",
            "Check",
            Marshallers.Create<byte[]>(b => b, b => b),
            Marshallers.Create<byte[]>(b => b, b => b)
        );

    /// <exception cref="ArgumentException">No service has a method for this message.</exception>
    public static Method<UnaryRequest, IMessage> Of(IMessage request) =>
        _unary.TryGetValue(request.GetType(), out var method)
            ? method
            : throw new ArgumentException($"no gRPC method takes a {request.Descriptor.FullName}", nameof(request));

    private static FrozenDictionary<Type, Method<UnaryRequest, IMessage>> UnaryMethods()
    {
        var methods = new Dictionary<Type, Method<UnaryRequest, IMessage>>();
        FileDescriptor[] files =
        [
            TikvpbReflection.Descriptor,
            PdpbReflection.Descriptor,
            KeyspacepbReflection.Descriptor,
            AdministrationReflection.Descriptor,
            BulkReflection.Descriptor,
            Protocol.Etcdserverpb.RpcReflection.Descriptor,
        ];
        foreach (
            var method in files
                .SelectMany(file => file.Services[0].Methods)
                .Where(m => !m.IsClientStreaming && !m.IsServerStreaming)
        )
        {
            // Two methods of PD take the same message; the second has its own type here, with the same fields.
            var request = method.Name == "GetPrevRegion" ? typeof(GetPrevRegionRequest) : method.InputType.ClrType;
            methods.Add(
                request,
                new Method<UnaryRequest, IMessage>(
                    MethodType.Unary,
                    method.Service.FullName,
                    method.Name,
                    new Marshaller<UnaryRequest>(Serialize, _ => throw new NotSupportedException()),
                    new Marshaller<IMessage>(
                        (_, _) => throw new NotSupportedException(),
                        context => method.OutputType.Parser.ParseFrom(context.PayloadAsReadOnlySequence())
                    )
                )
            );
        }

        return methods.ToFrozenDictionary();
    }

    private static Method<TRequest, TResponse> Stream<TRequest, TResponse>(
        FileDescriptor file,
        string name,
        MessageParser<TRequest> requests,
        MessageParser<TResponse> responses
    )
        where TRequest : class, IMessage<TRequest>
        where TResponse : class, IMessage<TResponse> =>
        new(
            MethodType.DuplexStreaming,
            file.Services[0].FullName,
            name,
            MarshallerOf(requests),
            MarshallerOf(responses)
        );

    private static Marshaller<T> MarshallerOf<T>(MessageParser<T> parser)
        where T : class, IMessage<T> => new(Write, context => parser.ParseFrom(context.PayloadAsReadOnlySequence()));

    private static void Serialize(UnaryRequest request, SerializationContext context)
    {
        if (!request.Delivery.TryMarkSent())
            throw new OperationCanceledException("the caller gave up before there was a connection");
        Write(request.Message, context);
    }

    private static void Write(IMessage message, SerializationContext context)
    {
        context.SetPayloadLength(message.CalculateSize());
        message.WriteTo(context.GetBufferWriter());
        context.Complete();
    }
}

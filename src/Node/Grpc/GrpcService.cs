using Google.Protobuf;
using Google.Protobuf.Reflection;
using Grpc.Core;
using TiKvActors.Node.Access;
using TiKvActors.Protocol.Serialization;

namespace TiKvActors.Node.Grpc;

/// <summary>
/// A gRPC service: its description, and the generated code that binds its methods to an implementation.
/// </summary>
internal sealed record GrpcService(ServiceDescriptor Descriptor, Action<ServiceBinderBase> Bind)
{
    /// <param name="guard">Checks every call; null if the server checks no access.</param>
    /// <param name="stopping">Cancelled when the server stops, which ends all streams.</param>
    public ServerServiceDefinition Define(GrpcAuthorizer? guard, CancellationToken stopping)
    {
        var definition = ServerServiceDefinition.CreateBuilder();
        Bind(new Binder(definition, guard, new StreamCanceller(guard, stopping)));
        return definition.Build();
    }

    /// <summary>
    /// Replaces the generated parsing of requests. That trusts the lengths in nested messages, so a hostile message can
    /// make it allocate gigabytes.
    /// </summary>
    private sealed class Binder(ServerServiceDefinition.Builder definition, GrpcAuthorizer? guard, StreamCanceller ends)
        : ServiceBinderBase
    {
        public override void AddMethod<TRequest, TResponse>(
            Method<TRequest, TResponse> method,
            UnaryServerMethod<TRequest, TResponse>? handler
        ) => definition.AddMethod(WithCheckedRequests(method), guard?.Wrap(method.FullName, handler!) ?? handler!);

        public override void AddMethod<TRequest, TResponse>(
            Method<TRequest, TResponse> method,
            ClientStreamingServerMethod<TRequest, TResponse>? handler
        ) => definition.AddMethod(WithCheckedRequests(method), ends.Wrap(handler!));

        public override void AddMethod<TRequest, TResponse>(
            Method<TRequest, TResponse> method,
            ServerStreamingServerMethod<TRequest, TResponse>? handler
        ) => definition.AddMethod(WithCheckedRequests(method), ends.Wrap(handler!));

        public override void AddMethod<TRequest, TResponse>(
            Method<TRequest, TResponse> method,
            DuplexStreamingServerMethod<TRequest, TResponse>? handler
        ) => definition.AddMethod(WithCheckedRequests(method), ends.Wrap(handler!));

        private static Method<TRequest, TResponse> WithCheckedRequests<TRequest, TResponse>(
            Method<TRequest, TResponse> method
        )
            where TRequest : class
            where TResponse : class
        {
            var message = ((IMessage)Activator.CreateInstance<TRequest>()).Descriptor;
            var marshaller = Marshallers.Create(method.RequestMarshaller.ContextualSerializer, context =>
                (TRequest)Parse(message, context)
            );
            return new Method<TRequest, TResponse>(
                method.Type,
                method.ServiceName,
                method.Name,
                marshaller,
                method.ResponseMarshaller
            );
        }

        private static IMessage Parse(MessageDescriptor message, DeserializationContext context)
        {
            try
            {
                return message.Parse(context.PayloadAsReadOnlySequence());
            }
            catch (InvalidDataException e)
            {
                throw new RpcException(
                    new Status(
                        StatusCode.Internal,
                        $"a message of {context.PayloadLength} bytes cannot be parsed: {e.Message}"
                    )
                );
            }
        }
    }
}

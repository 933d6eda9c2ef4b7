using Google.Protobuf;
using Google.Protobuf.Reflection;
using Grpc.Core;
using TiKvActors.Node.Access;
using TiKvActors.Node.Grpc.Admission;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Serialization;
using TiKvActors.Protocol.Tikvpb;

namespace TiKvActors.Node.Grpc;

/// <summary>
/// A gRPC service: its description, and the generated code that binds its methods to an implementation.
/// </summary>
internal sealed record GrpcService(ServiceDescriptor Descriptor, Action<ServiceBinderBase> Bind)
{
    /// <param name="stopping">Cancelled when the server stops, which ends all streams.</param>
    public ServerServiceDefinition Define(GrpcSettings settings, CancellationToken stopping)
    {
        var guard = settings.Access is { } access ? new GrpcAuthorizer(access) : null;
        var definition = ServerServiceDefinition.CreateBuilder();
        Bind(new Binder(definition, settings, guard, new StreamCanceller(guard, stopping)));
        return definition.Build();
    }

    /// <summary>
    /// Leaves all requests to a <see cref="RequestReader"/>. Each method is bound as if its client streamed, which is
    /// the same on the wire, so the gRPC package calls the handler before it reads anything.
    /// </summary>
    private sealed class Binder(
        ServerServiceDefinition.Builder definition,
        GrpcSettings settings,
        GrpcAuthorizer? guard,
        StreamCanceller ends
    ) : ServiceBinderBase
    {
        public override void AddMethod<TRequest, TResponse>(
            Method<TRequest, TResponse> method,
            UnaryServerMethod<TRequest, TResponse>? handler
        )
        {
            var guarded = guard?.Wrap(method.FullName, handler!) ?? handler!;
            var meter = MeterOf<TRequest>();
            var isForRegion = typeof(TRequest).IsAssignableTo(typeof(IRegionRequest));
            definition.AddMethod(WithType(method, MethodType.ClientStreaming), ServeAsync);

            async Task<TResponse> ServeAsync(IAsyncStreamReader<TRequest> unused, ServerCallContext call)
            {
                try
                {
                    var reader = await OpenAsync(call, isForRegion);
                    var request = await reader.ReadSingleAsync(meter, takesTurns: isForRegion, call.CancellationToken);
                    var response = await guarded((TRequest)request, call);
                    reader.EndTurns();
                    reader.Account.PayForResponse((IMessage)response);
                    return response;
                }
                catch (RefusalException e) when (isForRegion)
                {
                    return (TResponse)e.Refusal.ToResponse(meter.Descriptor.Parser);
                }
            }
        }

        public override void AddMethod<TRequest, TResponse>(
            Method<TRequest, TResponse> method,
            ServerStreamingServerMethod<TRequest, TResponse>? handler
        )
        {
            var guarded = ends.Wrap(handler!);
            var meter = MeterOf<TRequest>();
            definition.AddMethod(WithType(method, MethodType.DuplexStreaming), ServeAsync);

            async Task ServeAsync(
                IAsyncStreamReader<TRequest> unused,
                IServerStreamWriter<TResponse> responses,
                ServerCallContext call
            )
            {
                var reader = await OpenAsync(call, isForRegions: false);
                var request = await reader.ReadSingleAsync(meter, takesTurns: false, call.CancellationToken);
                await guarded((TRequest)request, responses, call);
            }
        }

        public override void AddMethod<TRequest, TResponse>(
            Method<TRequest, TResponse> method,
            ClientStreamingServerMethod<TRequest, TResponse>? handler
        )
        {
            var guarded = ends.Wrap(handler!);
            definition.AddMethod(method, ServeAsync);

            async Task<TResponse> ServeAsync(IAsyncStreamReader<TRequest> unused, ServerCallContext call) =>
                await guarded(await OpenStreamAsync<TRequest>(call), call);
        }

        public override void AddMethod<TRequest, TResponse>(
            Method<TRequest, TResponse> method,
            DuplexStreamingServerMethod<TRequest, TResponse>? handler
        )
        {
            var guarded = ends.Wrap(handler!);
            definition.AddMethod(method, ServeAsync);

            async Task ServeAsync(
                IAsyncStreamReader<TRequest> unused,
                IServerStreamWriter<TResponse> responses,
                ServerCallContext call
            ) => await guarded(await OpenStreamAsync<TRequest>(call), responses, call);
        }

        private static ProtobufMeter MeterOf<T>() =>
            ProtobufMeter.Of(((IMessage)Activator.CreateInstance<T>()!).Descriptor);

        private static Method<TRequest, TResponse> WithType<TRequest, TResponse>(
            Method<TRequest, TResponse> method,
            MethodType type
        ) => new(type, method.ServiceName, method.Name, method.RequestMarshaller, method.ResponseMarshaller);

        private async ValueTask<RequestStream<T>> OpenStreamAsync<T>(ServerCallContext call)
            where T : class => new(await OpenAsync(call, typeof(T) == typeof(BatchCommandsRequest)), MeterOf<T>());

        /// <summary>Creates the reader of a call. It is disposed of when the call's last byte is sent.</summary>
        private async ValueTask<RequestReader> OpenAsync(ServerCallContext call, bool isForRegions)
        {
            var http = call.GetHttpContext();
            var caller = CallerIdentification.Of(http);
            if (settings.Access is { } access)
                await access.WaitForRulesAsync(caller);
            var account = new CallAccount(settings.Admission, caller, call.Method, isForRegions);
            var reader = new RequestReader(http, account, settings.MaxReceiveBytes, settings.Admission.Time);
            http.Response.RegisterForDispose(reader);
            http.Features.Set(reader);
            account.TakeBuffers(PortAdmission.CallBytes, PortAdmission.NewCallsShare);
            return reader;
        }
    }

    private sealed class RequestStream<T>(RequestReader reader, ProtobufMeter meter) : IAsyncStreamReader<T>
        where T : class
    {
        private T? _current;

        public T Current => _current ?? throw new InvalidOperationException("the stream has no current request");

        public async Task<bool> MoveNext(CancellationToken cancellationToken)
        {
            // The previous request no longer pays for its memory.
            _current = null;
            _current = (T?)await reader.ReadNextAsync(meter, cancellationToken);
            return _current is not null;
        }
    }
}

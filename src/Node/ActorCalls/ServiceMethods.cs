using Akka.Event;
using Grpc.Core;
using TiKvActors.Node.Grpc;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Node.ActorCalls;

/// <summary>Runs the calls that arrive as actor messages, with the handlers of the gRPC ports. Thread-safe.</summary>
internal sealed class ServiceMethods : ServiceBinderBase
{
    private readonly Dictionary<string, Func<ActorCall, Task>> _handlers = [];

    public ServiceMethods(ClientServices services)
    {
        var actors = services.Actors;
        GrpcService[] all =
        [
            services.OfAdministration,
            services.OfBackups,
            .. ClientServices.OfPd(actors, namesActorPorts: true),
            .. services.OfStore(actors, services.Settings.Access),
        ];
        // A node that stops closes its connections, which ends their streams.
        foreach (var service in all)
            service.Define(services.Settings, stopping: CancellationToken.None).BindService(this);
    }

    /// <summary>Runs a call, and ends it with its status. Never fails.</summary>
    public async Task ServeAsync(ActorCall call, ILoggingAdapter log)
    {
        var status = new CallStatus();
        try
        {
            var handler = _handlers.GetValueOrDefault(call.Method)
                ?? throw new RpcException(new Status(StatusCode.Unimplemented, $"{call.Method} is not supported"));
            await handler(call).ConfigureAwait(false);
        }
        catch (RpcException e)
        {
            status.Code = (int)e.StatusCode;
            status.Detail = e.Status.Detail;
            status.IsUnexecuted = e.Trailers.Get(StoreUnreachableException.UnexecutedTrailer) is not null;
        }
        catch (Exception e)
        {
            status.Code = (int)StatusCode.Unknown;
            status.Detail = e.Message;
            if (!call.CancellationToken.IsCancellationRequested)
                log.PortFailed($"{call.Method} has failed", e);
        }

        await call.EndAsync(status).ConfigureAwait(false);
    }

    // GrpcService binds each method as if its client streamed, and reads the requests from the call's HttpContext.

    public override void AddMethod<TRequest, TResponse>(
        Method<TRequest, TResponse> method,
        ClientStreamingServerMethod<TRequest, TResponse>? handler
    ) =>
        _handlers.Add(method.FullName, async call =>
            await call.WriteAsync(await handler!(null!, call).ConfigureAwait(false), default).ConfigureAwait(false)
        );

    public override void AddMethod<TRequest, TResponse>(
        Method<TRequest, TResponse> method,
        DuplexStreamingServerMethod<TRequest, TResponse>? handler
    ) => _handlers.Add(method.FullName, call => handler!(null!, call, call));
}

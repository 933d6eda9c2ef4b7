using Grpc.Core;
using TiKvActors.Node.Access;
using TiKvActors.Node.Grpc.Services;

namespace TiKvActors.Node.Grpc;

/// <summary>
/// Ends streams when the server stops, which would otherwise wait for them. Clients then open new streams on other
/// nodes. Also ends a stream whose caller has lost a grant. Handlers write to a stream without a cancellation token: if
/// such a token is cancelled, the gRPC package resets the stream, and the client gets no status.
/// </summary>
/// <param name="guard">Null if the server checks no access.</param>
internal sealed class StreamCanceller(GrpcAuthorizer? guard, CancellationToken stopping)
{
    public ServerStreamingServerMethod<TRequest, TResponse> Wrap<TRequest, TResponse>(
        ServerStreamingServerMethod<TRequest, TResponse> handler
    )
        where TRequest : class
        where TResponse : class =>
        (request, responses, context) => RunAsync(context, call => WithoutResult(handler(request, responses, call)));

    public ClientStreamingServerMethod<TRequest, TResponse> Wrap<TRequest, TResponse>(
        ClientStreamingServerMethod<TRequest, TResponse> handler
    )
        where TRequest : class
        where TResponse : class => (requests, context) => RunAsync(context, call => handler(requests, call));

    public DuplexStreamingServerMethod<TRequest, TResponse> Wrap<TRequest, TResponse>(
        DuplexStreamingServerMethod<TRequest, TResponse> handler
    )
        where TRequest : class
        where TResponse : class =>
        (requests, responses, context) => RunAsync(context, call => WithoutResult(handler(requests, responses, call)));

    private static async Task<bool> WithoutResult(Task task)
    {
        await task.ConfigureAwait(false);
        return true;
    }

    private async Task<T> RunAsync<T>(ServerCallContext context, Func<ServerCallContext, Task<T>> handler)
    {
        using var permit = guard is null ? null : await guard.AdmitAsync(context);
        using var end = CancellationTokenSource.CreateLinkedTokenSource(
            context.CancellationToken,
            stopping,
            permit?.Revoked ?? default
        );
        // GetHttpContext looks under this key if the call is not the package's own.
        context.UserState["__HttpContext"] = context.GetHttpContext();
        try
        {
            return await handler(new Call(context, end.Token));
        }
        catch (OperationCanceledException)
            when (!context.CancellationToken.IsCancellationRequested && end.IsCancellationRequested)
        {
            throw permit?.Failure ?? RpcErrors.Unavailable("the server is stopping");
        }
        catch (InvalidOperationException e) when (context.GetHttpContext().RequestAborted.IsCancellationRequested)
        {
            // This is how the gRPC package reports a write after the client has disconnected.
            throw new OperationCanceledException(e.Message, e);
        }
    }

    private sealed class Call(ServerCallContext inner, CancellationToken end) : ServerCallContext
    {
        protected override string MethodCore => inner.Method;

        protected override string HostCore => inner.Host;

        protected override string PeerCore => inner.Peer;

        protected override DateTime DeadlineCore => inner.Deadline;

        protected override Metadata RequestHeadersCore => inner.RequestHeaders;

        protected override CancellationToken CancellationTokenCore => end;

        protected override Metadata ResponseTrailersCore => inner.ResponseTrailers;

        protected override Status StatusCore
        {
            get => inner.Status;
            set => inner.Status = value;
        }

        protected override WriteOptions? WriteOptionsCore
        {
            get => inner.WriteOptions;
            set => inner.WriteOptions = value;
        }

        protected override AuthContext AuthContextCore => inner.AuthContext;

        protected override IDictionary<object, object> UserStateCore => inner.UserState;

        protected override ContextPropagationToken CreatePropagationTokenCore(ContextPropagationOptions? options) =>
            inner.CreatePropagationToken(options);

        protected override Task WriteResponseHeadersAsyncCore(Metadata responseHeaders) =>
            inner.WriteResponseHeadersAsync(responseHeaders);
    }
}

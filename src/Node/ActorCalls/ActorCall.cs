using System.Buffers.Binary;
using Google.Protobuf;
using Grpc.Core;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using TiKvActors.ActorProtocol.Calls;
using TiKvActors.Cluster.Access;
using TiKvActors.Node.Grpc.Admission;
using TiKvActors.Protocol;

namespace TiKvActors.Node.ActorCalls;

/// <summary>
/// A call that has arrived as actor messages, as a gRPC handler sees it. Handlers read their requests, and hold their
/// memory, through an <see cref="HttpContext"/>, so the call has one.
/// </summary>
internal sealed class ActorCall : ServerCallContext, IServerStreamWriter<object>
{
    /// <summary>The status must fit into a frame, even if it quotes a long key.</summary>
    private const int MaxDetailLength = CallStream.MaxDataBytes / 4;

    private readonly CallStream _stream;
    private readonly HttpFeatures _http;

    /// <param name="header">The call's first frame.</param>
    public ActorCall(CallStream stream, CallFrame header, Caller caller)
    {
        _stream = stream;
        _http = new HttpFeatures(stream);
        MethodCore = header.Method;
        PeerCore = caller.Name;
        DeadlineCore =
            header.TimeoutMillis == 0
                ? DateTime.MaxValue
                : DateTime.UtcNow.AddMilliseconds(Math.Min(header.TimeoutMillis, uint.MaxValue));
        var http = new DefaultHttpContext { Request = { Body = stream } };
        http.Features.Set(caller);
        http.Features.Set<IHttpResponseFeature>(_http);
        http.Features.Set<IHttpRequestLifetimeFeature>(_http);
        // GetHttpContext looks under this key if the call is not the gRPC package's own.
        UserState["__HttpContext"] = http;
    }

    protected override string MethodCore { get; }

    protected override string PeerCore { get; }

    protected override DateTime DeadlineCore { get; }

    protected override CancellationToken CancellationTokenCore => _stream.Ended;

    protected override string HostCore => "";

    protected override Metadata RequestHeadersCore => Metadata.Empty;

    protected override Metadata ResponseTrailersCore => throw new NotSupportedException();

    protected override AuthContext AuthContextCore => throw new NotSupportedException();

    protected override Status StatusCore { get; set; }

    protected override WriteOptions? WriteOptionsCore { get; set; }

    public Task WriteAsync(object message) => WriteAsync(message, CancellationToken.None);

    /// <summary>Sends a response. Completes when at most a window of it is unread.</summary>
    public async Task WriteAsync(object message, CancellationToken cancellationToken)
    {
        var response = (IMessage)message;
        var length = response.CalculateSize();
        var buffer = MessageBuffers.Rent(RequestReader.HeaderBytes + length);
        try
        {
            buffer[0] = 0;
            BinaryPrimitives.WriteInt32BigEndian(buffer[1..], length);
            response.WriteTo(buffer.AsSpan(RequestReader.HeaderBytes));
            await _stream.WriteAsync(buffer, cancellationToken).ConfigureAwait(false);
        }
        finally
        {
            MessageBuffers.Return(buffer);
        }
    }

    /// <summary>Sends the status, and releases what the call holds.</summary>
    public async Task EndAsync(CallStatus status)
    {
        status.Detail = string.Concat(status.Detail.EnumerateRunes().Take(MaxDetailLength));
        _stream.End(status);
        while (_http.Completions.TryPop(out var completion))
            await completion.Callback(completion.State).ConfigureAwait(false);
    }

    protected override ContextPropagationToken CreatePropagationTokenCore(ContextPropagationOptions? options) =>
        throw new NotSupportedException();

    protected override Task WriteResponseHeadersAsyncCore(Metadata responseHeaders) => Task.CompletedTask;

    private sealed class HttpFeatures(CallStream stream) : HttpResponseFeature, IHttpRequestLifetimeFeature
    {
        public Stack<(Func<object, Task> Callback, object State)> Completions { get; } = [];

        public CancellationToken RequestAborted { get; set; } = stream.Ended;

        public void Abort() =>
            stream.End(
                new CallStatus
                {
                    Code = (int)global::Grpc.Core.StatusCode.Unavailable,
                    Detail = "the client does not read its responses",
                }
            );

        public override void OnCompleted(Func<object, Task> callback, object state) =>
            Completions.Push((callback, state));
    }
}

using System.Diagnostics;
using Grpc.Core;
using TiKvActors.Node.Grpc;
using TiKvActors.Node.Grpc.Services;

namespace TiKvActors.Conformance;

/// <summary>
/// Echoes messages, counts its calls, and delays or fails a call as its messages ask. Returns the metadata of the call
/// both before and after the messages.
/// </summary>
internal sealed class EchoService : Echo.EchoBase
{
    private static readonly string[] _echoed = ["x-echo", "x-echo-bin"];

    private int _running;
    private long _begun;
    private long _written;
    private long _waitsSince;

    /// <summary>The number of calls that have not ended.</summary>
    public int Running => Volatile.Read(ref _running);

    public long Begun => Interlocked.Read(ref _begun);

    /// <summary>The number of payload bytes that server streams have written.</summary>
    public long Written => Interlocked.Read(ref _written);

    /// <summary>For how long a server stream has been waiting for its client.</summary>
    public TimeSpan Waiting
    {
        get
        {
            var since = Interlocked.Read(ref _waitsSince);
            return since == 0 ? TimeSpan.Zero : Stopwatch.GetElapsedTime(since);
        }
    }

    public GrpcService ToService() => new(Echo.Descriptor, binder => Echo.BindService(binder, this));

    public override Task<EchoResponse> Unary(EchoRequest request, ServerCallContext context) =>
        RunAsync(context, () => EchoAsync(request, context));

    public override Task ServerStream(
        EchoRequest request,
        IServerStreamWriter<EchoResponse> responseStream,
        ServerCallContext context
    ) => RunAsync(context, async () =>
        {
            for (var i = 0; request.Answers < 0 || i < request.Answers; i++)
            {
                context.CancellationToken.ThrowIfCancellationRequested();
                Interlocked.Exchange(ref _waitsSince, Stopwatch.GetTimestamp());
                await responseStream.WriteAsync(new EchoResponse { Payload = request.Payload, Number = i });
                Interlocked.Exchange(ref _waitsSince, 0);
                Interlocked.Add(ref _written, request.Payload.Length);
            }

            return await EchoAsync(request, context);
        });

    public override Task<EchoResponse> ClientStream(
        IAsyncStreamReader<EchoRequest> requestStream,
        ServerCallContext context
    ) => RunAsync(context, async () =>
        {
            var response = new EchoResponse();
            while (await requestStream.MoveNext(context.CancellationToken))
            {
                response.Number++;
                response.Payload = (await EchoAsync(requestStream.Current, context)).Payload;
            }

            return response;
        });

    public override Task Bidirectional(
        IAsyncStreamReader<EchoRequest> requestStream,
        IServerStreamWriter<EchoResponse> responseStream,
        ServerCallContext context
    ) => RunAsync(context, async () =>
        {
            for (var i = 0; await requestStream.MoveNext(context.CancellationToken); i++)
            {
                var response = await EchoAsync(requestStream.Current, context);
                response.Number = i;
                await responseStream.WriteAsync(response);
            }

            return true;
        });

    private async Task<T> RunAsync<T>(ServerCallContext context, Func<Task<T>> handler)
    {
        Interlocked.Increment(ref _begun);
        Interlocked.Increment(ref _running);
        try
        {
            var before = new Metadata();
            foreach (var entry in context.RequestHeaders.Where(entry => _echoed.Contains(entry.Key)))
            {
                before.Add(entry);
                context.ResponseTrailers.Add(
                    entry.IsBinary
                        ? new Metadata.Entry("after-" + entry.Key, entry.ValueBytes)
                        : new Metadata.Entry("after-" + entry.Key, entry.Value)
                );
            }

            if (before.Count > 0)
                await context.WriteResponseHeadersAsync(before);
            return await handler();
        }
        finally
        {
            Interlocked.Decrement(ref _running);
        }
    }

    private static async Task<EchoResponse> EchoAsync(EchoRequest request, ServerCallContext context)
    {
        if (request.Waits)
            await Task.Delay(Timeout.Infinite, context.CancellationToken);
        if (request.Fails)
            throw new InvalidOperationException("it was told to fail");
        if (request.Status != 0)
            throw new RpcException(new Status((StatusCode)request.Status, request.Message));
        return new EchoResponse
        {
            Payload = request.Payload,
            TimeLeft = (long?)CallDeadline.Of(context).Left?.TotalMilliseconds ?? 0,
        };
    }
}

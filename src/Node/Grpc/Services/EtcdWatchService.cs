using System.Diagnostics;
using System.Threading.Channels;
using Grpc.Core;
using TiKvActors.Placement.Etcd;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Etcdserverpb;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>
/// Serves <c>etcdserverpb.Watch</c>. A stream polls PD again once its client has taken the last events, so nothing
/// piles up for a slow one.
/// </summary>
internal sealed class EtcdWatchService(EtcdForwarder calls) : Watch.WatchBase
{
    public override Task Watch(
        IAsyncStreamReader<WatchRequest> requestStream,
        IServerStreamWriter<WatchResponse> responseStream,
        ServerCallContext context
    )
    {
        // The channel is never completed: watches continue after the client has sent its last request.
        var requests = Channel.CreateBounded<WatchRequest>(1);
        return DuplexStreaming.RunAsync(
            context.CancellationToken,
            async cancellation =>
            {
                while (await requestStream.MoveNext(cancellation))
                    await requests.Writer.WriteAsync(requestStream.Current, cancellation);
            },
            cancellation => ServeAsync(requests.Reader, responseStream, cancellation)
        );
    }

    private async Task ServeAsync(
        ChannelReader<WatchRequest> requests,
        IServerStreamWriter<WatchResponse> responses,
        CancellationToken cancellation
    )
    {
        var watches = new WatchSet(Random.Shared.NextInt64(1, long.MaxValue));
        var age = Stopwatch.StartNew();
        while (true)
        {
            var next = requests.ReadAsync(cancellation).AsTask();
            // Poll at least once between two requests, so that a client with many requests still gets its events.
            while (watches.NeedsPoll)
            {
                foreach (
                    var events in watches.Deliver(await PollAsync(watches.NextPoll(), next, cancellation), age.Elapsed)
                )
                    await responses.WriteAsync(events, CancellationToken.None);
                if (next.IsCompleted)
                    break;
            }

            if (watches.Handle(await next, await calls.HeaderAsync(cancellation)) is { } response)
                await responses.WriteAsync(response, CancellationToken.None);
        }
    }

    /// <summary>Waits for events. When the client's next request arrives, returns those that are there.</summary>
    private async Task<EtcdResponse> PollAsync(EtcdRequest poll, Task nextRequest, CancellationToken cancellation)
    {
        using var waiting = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        var reply = calls.AskAsync(poll, waiting.Token);
        if (await Task.WhenAny(reply, nextRequest) == reply)
            return await reply;
        await waiting.CancelAsync();
        return await calls.AskAsync(new EtcdRequest { Poll = new EtcdPoll(poll.Poll) { WaitId = 0 } }, cancellation);
    }
}

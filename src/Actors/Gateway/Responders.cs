using System.Collections.Concurrent;
using Akka.Actor;
using Google.Protobuf;
using TiKvActors.Protocol.Tikvpb;
using TiKvActors.Regions;

namespace TiKvActors.Actors.Gateway;

/// <summary>Responds to a request that did not come in a batch.</summary>
internal sealed class DirectResponder(IActorRef sender) : IResponder
{
    public void Respond(IMessage response) => sender.Tell(response);
}

/// <summary>Responds to one request of a batch.</summary>
internal sealed class BatchResponder(BatchReplies replies, ulong requestId) : IResponder
{
    public void Respond(IMessage response) => replies.Add(requestId, BatchCommandsCases.ToResponse(response));
}

/// <summary>Releases the request's place in an <see cref="Admission"/> when the request is answered.</summary>
internal sealed class AdmittedResponder(IResponder inner, Admission admission, int bytes = 0) : IResponder
{
    public void Respond(IMessage response)
    {
        admission.Leave(bytes);
        inner.Respond(response);
    }
}

/// <summary>
/// Collects the responses for one sender of batches. A response is sent as soon as it is ready, together with all others that are ready at
/// that time. The gateway is notified once, and again only after it has taken all responses.
/// </summary>
internal sealed class BatchReplies(IActorRef sender, IActorRef gateway)
{
    private readonly ConcurrentQueue<(ulong RequestId, BatchCommandsResponse.Types.Response Response)> _ready = new();
    private int _announced;

    public IActorRef Sender => sender;

    /// <summary>The number of requests without a response. Only the gateway may use it.</summary>
    public int Outstanding { get; set; }

    public void Add(ulong requestId, BatchCommandsResponse.Types.Response response)
    {
        _ready.Enqueue((requestId, response));
        if (Interlocked.Exchange(ref _announced, 1) == 0)
            gateway.Tell(this);
    }

    /// <summary>Sends all responses that are ready. Only the gateway may call it.</summary>
    /// <param name="maxBytes">The size at which a message is complete. The last response in it may exceed that size.</param>
    public void Flush(int maxBytes)
    {
        Volatile.Write(ref _announced, 0);
        while (!_ready.IsEmpty)
        {
            var batch = new BatchCommandsResponse();
            var bytes = 0;
            while (bytes < maxBytes && _ready.TryDequeue(out var next))
            {
                bytes += next.Response.CalculateSize() + 16;
                batch.RequestIds.Add(next.RequestId);
                batch.Responses.Add(next.Response);
                Outstanding--;
            }

            if (batch.RequestIds.Count > 0)
                sender.Tell(batch);
        }
    }
}

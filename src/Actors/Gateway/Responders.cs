using System.Collections.Concurrent;
using Akka.Actor;
using Google.Protobuf;
using TiKvActors.Actors.Regions;
using TiKvActors.Actors.Routing;
using TiKvActors.Actors.Workarounds;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Tikvpb;
using TiKvActors.Regions;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Actors.Gateway;

/// <summary>Tracks the memory that the responses to one sender have reserved.</summary>
/// <param name="IsMetered">
/// True if the sender releases the memory (<see cref="MemoryTrackedRequest"/>). Otherwise it is released when the
/// response is sent.
/// </param>
/// <param name="Producer">The gateway's account: see <see cref="ResponseQuota.Reservation.Producer"/>.</param>
internal readonly record struct ResponseMemory(
    ResponseQuota.Account Account,
    bool IsMetered,
    ResponseQuota.Account? Producer = null
);

/// <summary>Reserves the memory of one response.</summary>
internal abstract class MemoryReservingResponder(ResponseMemory memory) : IResponder
{
    private bool _isAnswered;

    /// <summary>The keyspace whose share applies if the account has no user.</summary>
    public uint Keyspace { get; set; }

    /// <summary>True if the request is a <see cref="RestartableRead"/>.</summary>
    public bool CanWait { get; set; }

    /// <summary>Null until the response needs memory.</summary>
    public ResponseQuota.Reservation? Reservation { get; private set; }

    public bool IsCanceled => memory.Account.IsDisposed;

    protected ResponseMemory Memory => memory;

    public void Respond(IMessage response)
    {
        // A lock object of its own would cost every request an allocation.
        lock (this)
            _isAnswered = true;
        Send(response);
    }

    public virtual bool TryReserve(long bytes)
    {
        if (HeapMonitor.OfProcess.IsNearlyFull())
            return false;
        lock (this)
        {
            // A leader that steps down fails its commands, even those that a reader is still evaluating. Memory that
            // the reader reserved after that response would leak.
            if (_isAnswered)
                return false;
            Reservation ??= memory.Account.Open(Keyspace, CanWait);
            Reservation?.Producer = memory.Producer;
            return Reservation?.TryGrow(bytes) == true;
        }
    }

    protected abstract void Send(IMessage response);

    protected void ReleaseUnused(IMessage response)
    {
        Reservation?.DetachProducer();
        if (response is IRegionResponse { RegionError: not null })
            Reservation?.Dispose();
        else
            Reservation?.Complete();
    }
}

/// <summary>Responds to a request that did not come in a batch.</summary>
internal sealed class UnaryResponder(IActorRef sender, ResponseMemory memory) : MemoryReservingResponder(memory)
{
    private IActorRef _sender = sender;

    protected override void Send(IMessage response)
    {
        if (Memory.IsMetered)
            ReleaseUnused(response);
        else
            Reservation?.Dispose();
        // Forget the sender. The sender of an Ask keeps a reference to the response, and this responder lives until all
        // requests of its batch are done. The response would otherwise stay on the heap although its memory no longer
        // counts against the quota.
        Interlocked.Exchange(ref _sender, ActorRefs.Nobody).Tell(response);
    }
}

/// <summary>Responds to a request that another node has forwarded.</summary>
internal sealed class ForwardedResponder(IActorRef sender, BulkRoute route, ResponseMemory memory)
    : MemoryReservingResponder(memory)
{
    public override bool TryReserve(long bytes)
    {
        var total = (Reservation?.Bytes ?? 0) + bytes;
        return (total < BulkRoute.MinBytes || route.Backlog.AdmitsResponse(total)) && base.TryReserve(bytes);
    }

    protected override void Send(IMessage response)
    {
        Reservation?.Dispose();
        if (response.CalculateSize() < BulkRoute.MinBytes)
            sender.Tell(response);
        else
            route.Tell(sender.Path, response);
    }
}

/// <summary>Responds to one request of a batch.</summary>
internal sealed class BatchResponder(BatchResponseCollector replies, ulong requestId)
    : MemoryReservingResponder(replies.Memory)
{
    protected override void Send(IMessage response)
    {
        ReleaseUnused(response);
        replies.Add(requestId, BatchCommandsCases.ToResponse(response), Reservation);
    }
}

/// <summary>Releases the request's slot in an <see cref="AdmissionControl"/> when the request is answered.</summary>
internal sealed class AdmittedResponder(IResponder inner, AdmissionControl admission, long bytes = 0) : IResponder
{
    public bool IsCanceled => inner.IsCanceled;

    public void Respond(IMessage response)
    {
        admission.Leave(bytes);
        inner.Respond(response);
    }

    public bool TryReserve(long responseBytes) => inner.TryReserve(responseBytes);
}

/// <summary>
/// Collects the responses for one sender of batches. A response is sent as soon as it is ready, together with all
/// others that are ready at that time. The gateway is notified once, and again only after it has taken all responses.
/// </summary>
internal sealed class BatchResponseCollector(IActorRef sender, IActorRef gateway, ResponseMemory memory)
{
    private readonly ConcurrentQueue<(
        ulong RequestId,
        BatchCommandsResponse.Types.Response Response,
        ResponseQuota.Reservation? Reservation
    )> _ready = new();
    private int _announced;

    public IActorRef Sender => sender;

    public ResponseMemory Memory => memory;

    /// <summary>The number of requests without a response. Only the gateway may use it.</summary>
    public int Outstanding { get; set; }

    public void Add(
        ulong requestId,
        BatchCommandsResponse.Types.Response response,
        ResponseQuota.Reservation? reservation = null
    )
    {
        _ready.Enqueue((requestId, response, reservation));
        if (Interlocked.Exchange(ref _announced, 1) == 0)
            gateway.Tell(this);
    }

    /// <summary>Sends all responses that are ready. Only the gateway may call it.</summary>
    /// <param name="maxBytes">
    /// The size at which a message is complete. The last response in it may exceed that size.
    /// </param>
    public void Flush(int maxBytes)
    {
        Volatile.Write(ref _announced, 0);
        while (!_ready.IsEmpty)
        {
            var batch = new BatchCommandsResponse();
            var bytes = 0;
            List<ResponseQuota.Reservation>? reserved = null;
            while (bytes < maxBytes && _ready.TryDequeue(out var next))
            {
                bytes += next.Response.CalculateSize() + 16;
                if (!memory.IsMetered)
                    next.Reservation?.Dispose();
                else if (next.Reservation is { } reservation)
                    (reserved ??= []).Add(reservation);
                batch.RequestIds.Add(next.RequestId);
                batch.Responses.Add(next.Response);
                Outstanding--;
            }

            if (batch.RequestIds.Count > 0)
                sender.Tell(memory.IsMetered ? new MemoryTrackedResponses(batch, reserved) : batch);
        }
    }
}

using Akka.Actor;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions;

namespace TiKvActors.Actors.Gateway;

/// <summary>
/// A request whose response can be large. If it is refused for lack of memory, it sends itself to the gateway, where it
/// waits and then runs again. A client's retry would start at the end of the queue, and so could starve.
/// </summary>
/// <param name="memory">The responder at the end of the chain that begins with <paramref name="inner"/>.</param>
/// <param name="start">Runs the request, with this object as its responder.</param>
/// <param name="waitsUntil">The time from which the client gets the refusal.</param>
internal sealed class RestartableRead(
    IResponder inner,
    MemoryReservingResponder memory,
    IActorRef gateway,
    Action<IResponder> start,
    TimeSpan waitsUntil
) : IResponder, INoSerializationVerificationNeeded
{
    private IMessage? _refusal;

    public static TimeSpan MaxWait { get; } = TimeSpan.FromSeconds(30);

    public bool IsCanceled => inner.IsCanceled;

    /// <summary>Returns whether a request's response can have many rows. It has no effect if they don't fit.</summary>
    public static bool AppliesTo(IRegionRequest request) =>
        request
            is IScanRequest
                or RawBatchScanRequest
                or RawBatchGetRequest
                or BatchGetRequest
                or Protocol.Coprocessorpb.Request
                or ScanLockRequest
                or MvccGetByKeyRequest
                or MvccGetByStartTsRequest
                or ExportRowsRequest
                or CheckSecondaryLocksRequest
                or LockAvailableRequest
                or PessimisticLockRequest { ReturnValues: true, Mutations.Count: > 1 };

    public bool TryReserve(long bytes) => inner.TryReserve(bytes);

    public void Respond(IMessage response)
    {
        var isBusy = response is IRegionResponse { RegionError.ServerIsBusy: not null };
        if (!isBusy || memory.Reservation?.TryEnqueue() != true)
        {
            inner.Respond(response);
            return;
        }

        _refusal = response;
        gateway.Tell(this);
    }

    /// <summary>Restarts the request if it gets its memory, or refuses it if its time is up.</summary>
    /// <returns>False if the request still waits.</returns>
    public bool Poll(TimeSpan now)
    {
        if (memory.Reservation!.TryDequeue())
            start(this);
        else if (now >= waitsUntil || IsCanceled)
            Refuse();
        else
            return false;
        return true;
    }

    public void Refuse() => inner.Respond(_refusal!);
}

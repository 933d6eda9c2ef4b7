using Google.Protobuf;
using TiKvActors.Protocol.Tikvpb;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Actors.Gateway;

/// <summary>
/// A request or a batch for the gateway, from a sender in this process that passes the responses on to a client. Their
/// memory stays reserved until the sender releases it. A batch is answered with <see cref="MemoryTrackedResponses"/>, a
/// single request with its response.
/// </summary>
/// <param name="Memory">The sender's account of the node's <see cref="ResponseQuota"/>.</param>
internal sealed record MemoryTrackedRequest(IMessage Request, ResponseQuota.Account Memory)
{
    /// <summary>
    /// When the message was made, as a timestamp of <see cref="TimeProvider.System"/>. Requests are timed from here.
    /// </summary>
    internal long ArrivedAt { get; } = TimeProvider.System.GetTimestamp();

    /// <summary>The tenant whose share of the node's limits applies; null for a trusted sender.</summary>
    internal string? Tenant { get; init; }

    /// <summary>The memory of each request's objects, if the sender has measured it.</summary>
    internal IReadOnlyList<long>? ObjectBytes { get; init; }
}

/// <summary>Responses to the batches of <see cref="MemoryTrackedRequest"/>s.</summary>
/// <param name="Reservations">Null if all responses are small.</param>
internal sealed record MemoryTrackedResponses(
    BatchCommandsResponse Batch,
    List<ResponseQuota.Reservation>? Reservations = null
)
{
    /// <summary>Releases the memory of the responses, once they have left the process.</summary>
    public void Release() => Reservations?.ForEach(reservation => reservation.Dispose());
}

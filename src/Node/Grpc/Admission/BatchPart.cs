using TiKvActors.Protocol.Tikvpb;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Node.Grpc.Admission;

/// <summary>Consecutive requests of a batch, divided into the admitted and the refused ones.</summary>
/// <param name="tenant">Null for a trusted caller.</param>
/// <param name="capacity">The expected number of requests.</param>
internal sealed class BatchPart(string? tenant, int capacity)
{
    public string? Tenant => tenant;

    public BatchCommandsRequest Admitted { get; } =
        new() { Requests = { Capacity = capacity }, RequestIds = { Capacity = capacity } };

    /// <summary>The memory of the objects of each admitted request.</summary>
    public List<long> ObjectBytes { get; } = new(capacity);

    /// <summary>The charges of the admitted requests that are not free.</summary>
    public List<RequestCharge> Charges { get; } = [];

    /// <summary>The responses to the refused requests; null if there are none.</summary>
    public BatchCommandsResponse? Refusals { get; private set; }

    public void Admit(ulong id, BatchCommandsRequest.Types.Request request, long objectBytes)
    {
        Admitted.RequestIds.Add(id);
        Admitted.Requests.Add(request);
        ObjectBytes.Add(objectBytes);
    }

    public void Refuse(ulong id, BatchCommandsResponse.Types.Response response)
    {
        Refusals ??= new BatchCommandsResponse();
        Refusals.RequestIds.Add(id);
        Refusals.Responses.Add(response);
    }
}

/// <summary>
/// What a request of a batch holds: its slots until it is answered, and its memory until the response is sent.
/// </summary>
/// <param name="MessageTurn">The slot of the whole message, if this is its largest request.</param>
internal sealed record RequestCharge(
    ulong Id,
    MemoryAccount Memory,
    long Bytes,
    IDisposable? ObjectsTurn,
    IDisposable? MessageTurn
)
{
    public void EndTurns()
    {
        ObjectsTurn?.Dispose();
        MessageTurn?.Dispose();
    }

    public void Release() => Memory.Release(Bytes);
}
